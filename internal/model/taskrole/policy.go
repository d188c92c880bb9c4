package taskrole

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/authmethod"
)

// Way is the reason why a role may log in.
type Way string

// The ways, in the order in which they apply.
const (
	ByList Way = "list"
	ByTags Way = "tags"
	ByPath Way = "path" // any entry of BoundIAMPrincipalARNs
	Denied Way = ""
)

// Policy is all that an auth method trusts. It is immutable.
type Policy struct {
	bound       []string
	clusters    []string            // the names of this cluster; owners normally agree on one
	tagged      map[string][]string // the cluster names that admit a role, by AccountARN
	listed      map[Role]Entry      // by Role.key
	listedNames map[string]bool     // in lower case, of any account
	namespaces  bool
}

// NewPolicy combines the validated BoundIAMPrincipalARNs of an auth method with the Trust of each owner.
func NewPolicy(bound []string, owners map[string]Trust) (*Policy, error) {
	p := &Policy{bound: bound, tagged: map[string][]string{}, listed: map[Role]Entry{}, listedNames: map[string]bool{}}
	for _, owner := range slices.Sorted(maps.Keys(owners)) {
		t := owners[owner]
		if err := t.Validate(); err != nil {
			return nil, fmt.Errorf("%s[%q]: %w", ConfigKey, owner, err)
		}
		if (t.Cluster == "") != (len(t.Accounts) == 0) {
			return nil, fmt.Errorf("%s[%q]: set both Cluster and Accounts, or neither", ConfigKey, owner)
		}
		for _, account := range t.Accounts {
			p.clusters, p.tagged[account] = appendNew(p.clusters, t.Cluster), appendNew(p.tagged[account], t.Cluster)
		}
		for _, arn := range slices.Sorted(maps.Keys(t.Roles)) {
			entry, _ := parseEntry(arn, t.Roles[arn]) // Validate has returned its errors
			p.list(entry)
		}
	}
	return p, nil
}

// ListedIn returns the listed roles in the Config of an auth method; none if that is invalid.
func ListedIn(config map[string]any) []Entry {
	var decoded struct {
		TaskRoles map[string]Trust
		Others    map[string]any `mapstructure:",remain"`
	}
	if authmethod.DecodeConfig(config, &decoded) != nil {
		return nil
	}
	policy, err := NewPolicy(nil, decoded.TaskRoles)
	if err != nil {
		return nil
	}
	return policy.Entries()
}

// list adds the services of entry to those of its role.
func (p *Policy) list(entry Entry) {
	key := entry.Role.key()
	services := p.listed[key].Services
	for _, s := range entry.Services {
		services = appendNew(services, s)
		p.namespaces = p.namespaces || s.Namespace != ""
	}
	p.listed[key], p.listedNames[key.Name] = Entry{Role: entry.Role, Services: services}, true
}

func appendNew[T comparable](list []T, element T) []T {
	if slices.Contains(list, element) {
		return list
	}
	return append(list, element)
}

// Listed returns the entry of a role. arn needs no path.
func (p *Policy) Listed(arn string) (Entry, bool) {
	role, _ := ParseRole(arn)
	entry, ok := p.listed[role.key()]
	return entry, ok
}

// ListsName reports whether a role of this name is listed for any account.
func (p *Policy) ListsName(name string) bool { return p.listedNames[strings.ToLower(name)] }

// ListsNamespaces reports whether a listed service is outside the default namespace.
func (p *Policy) ListsNamespaces() bool { return p.namespaces }

// Entries returns the listed roles, sorted by account and name.
func (p *Policy) Entries() []Entry {
	return slices.SortedFunc(maps.Values(p.listed), func(a, b Entry) int {
		return strings.Compare(a.Role.Account+a.Role.Name, b.Role.Account+b.Role.Name)
	})
}

// Clusters returns the values of TagCluster that name this cluster. The result is read-only.
func (p *Policy) Clusters() []string { return p.clusters }

// ClustersFor returns the values of TagCluster that admit a role; none unless tags are trusted in its account.
func (p *Policy) ClustersFor(arn string) []string {
	role, _ := ParseRole(arn)
	return p.tagged[AccountARN(role.Partition, role.Account)]
}

// TrustsPartition reports whether any principal of an AWS partition may log in.
func (p *Policy) TrustsPartition(partition string) bool {
	for role := range p.listed {
		if role.Partition == partition {
			return true
		}
	}
	arns := slices.AppendSeq(slices.Clone(p.bound), maps.Keys(p.tagged))
	return slices.ContainsFunc(arns, func(arn string) bool { return strings.HasPrefix(arn, "arn:"+partition+":") })
}

// Admits decides on a role or user. Only tags in the exact spelling admit a role, so that an IAM policy which restricts them
// cannot be evaded with another. A wildcard does not admit a role that is tagged for another cluster.
func (p *Policy) Admits(arn string, tags map[string]string) Way {
	if _, ok := p.Listed(arn); ok {
		return ByList
	}
	if tags[TagServiceName] != "" && slices.Contains(p.ClustersFor(arn), tags[TagCluster]) {
		return ByTags
	}
	for _, bound := range p.bound {
		prefix, wildcard := strings.CutSuffix(bound, "*")
		if arn == bound || wildcard && strings.HasPrefix(arn, prefix) && p.OtherCluster(tags) == "" {
			return ByPath
		}
	}
	return Denied
}

// OtherCluster returns the cluster in tags if this one has a different name, else "".
func (p *Policy) OtherCluster(tags map[string]string) string {
	for key, value := range tags {
		if len(p.clusters) > 0 && strings.EqualFold(key, TagCluster) && value != "" && !slices.Contains(p.clusters, value) {
			return value
		}
	}
	return ""
}
