package access

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/taskrole"
)

const typeIAM = "aws-iam"

// method is an auth method with its decoded settings and its binding rules.
type method struct {
	*authmethod.Method
	settings
	trust    *taskrole.Policy
	lifetime time.Duration
	rules    []*authmethod.BindingRule
}

// settings are the keys of a Config, of any type, that decide who logs in.
type settings struct {
	BoundIAMPrincipalARNs, IAMEntityTags []string
	WebIdentityIssuers, OtherServerIDs   []string
	EnableIAMEntityDetails               bool
	STSEndpoint, IAMEndpoint             string
	TaskRoles                            map[string]taskrole.Trust
	WeakerRoles                          taskrole.WeakerRoles
	People                               people.Mapping // see newMethod

	BoundIssuer, OIDCDiscoveryURL, JWKSURL, Host string
	BoundAudiences, JWTValidationPubKeys         []string
	MapNamespaces                                bool

	Others map[string]any `mapstructure:",remain"` // can have secrets
}

func (d *deriver) newMethod(stored *authmethod.Method) (*method, error) {
	m := &method{Method: stored}
	if err := authmethod.DecodeConfig(stored.Config, &m.settings); err != nil {
		return nil, err
	}
	m.People = people.Stored(m.People).Mapping()
	terms, err := stored.LoginPolicy()
	if err != nil {
		return nil, err
	}
	m.lifetime = max(terms.MaxTokenLifetime, m.MaxTokenTTL) // the default overflows for a TTL of decades
	for _, r := range d.Rules {
		if r.Scope == m.Scope && strings.EqualFold(r.AuthMethod, m.Name) {
			m.rules = append(m.rules, r)
		}
	}
	m.trust, err = taskrole.NewPolicy(m.BoundIAMPrincipalARNs, m.TaskRoles)
	return m, err
}

func (m *method) String() string { return qualified(m.Scope, m.Name) }

// principal is an IAM role or user, or a class of identities, that an auth method admits.
type principal struct {
	who        string
	name       string     // in IAM; a template if it is not known
	listed     bool       // as a task role
	weaker     bool       // its tokens do not expire
	identities []identity // several for a role that is listed with several services of a namespace
}

func (m *method) principals() (all []principal) {
	if m.Type != typeIAM {
		return []principal{m.issuerPrincipal()}
	}
	for _, arn := range slices.Compact(slices.Sorted(slices.Values(m.People.ARNs()))) {
		all = append(all, m.person(arn))
	}
	for _, entry := range m.trust.Entries() {
		all = append(all, m.listedRole(entry)...)
	}
	var classes []string
	for _, owner := range slices.Sorted(maps.Keys(m.TaskRoles)) {
		t := m.TaskRoles[owner]
		for _, account := range t.Accounts {
			classes = union(classes, []string{taggedPattern(account, t.Cluster)})
		}
	}
	for _, arn := range union(classes, m.BoundIAMPrincipalARNs) {
		if _, listed := m.trust.Listed(arn); !listed && accountOf(arn) != noAccount {
			all = append(all, m.trusted(arn))
		}
	}
	return all
}

// taggedPattern returns the principal for the roles that are tagged for a cluster, in the account of an ARN.
func taggedPattern(arn, cluster string) string {
	return fmt.Sprintf("%s tagged %s=%s", roleIn(arn, "*"), taskrole.TagCluster, cluster)
}

// noAccount is in the ARN with which an auth method trusts nobody.
const noAccount = "000000000000"

func accountOf(arn string) string {
	if parts := strings.SplitN(arn, ":", 6); len(parts) == 6 {
		return parts[4]
	}
	return ""
}

func (m *method) issuerPrincipal() principal {
	who := fmt.Sprintf("anyone with a token (%s) of %s", m.Type, cmp.Or(m.BoundIssuer, "the method's issuer"))
	if len(m.BoundAudiences) > 0 {
		who += " for " + strings.Join(m.BoundAudiences, " or ")
	}
	var id identity
	if m.MapNamespaces {
		id.Namespace = unknown("mapped_namespace")
	}
	return principal{who: who, name: unknown(entityName), identities: []identity{id}}
}

func (m *method) person(arn string) principal {
	entity, _ := people.ParseARN(arn) // the servers have validated it
	name := strings.Replace(entity.Name, "*", unknown("suffix"), 1)
	entity.Name = strings.Replace(entity.Name, "*", strings.Repeat("0", 16), 1) // any role of the permission set
	id := m.iamIdentity(entity.Account, name, "", nil)
	id.Attributes[people.Attribute] = m.People.Roles(entity)
	return principal{who: arn, name: name, identities: []identity{id}}
}

// listedRole returns a principal for each namespace that a login of the role can request.
func (m *method) listedRole(entry taskrole.Entry) (all []principal) {
	role, services := entry.Role, entry.Services
	if !slices.Contains(m.IAMEntityTags, taskrole.TagServiceName) {
		services = []taskrole.Service{{}}
	}
	byNamespace := map[string][]identity{}
	for _, service := range services {
		id := m.iamIdentity(role.Account, role.Name, role.Path, service.Tags())
		id.Namespace = service.Namespace
		byNamespace[id.Namespace] = append(byNamespace[id.Namespace], id)
	}
	arn := arnOf(role)
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		all = append(all, principal{
			who: arn, name: role.Name, listed: true, weaker: m.WeakerRoles.Has(arn), identities: byNamespace[namespace],
		})
	}
	return all
}

func arnOf(role taskrole.Role) string {
	return fmt.Sprintf("arn:%s:iam::%s:role%s%s", role.Partition, role.Account, role.Path, role.Name)
}

// trusted returns the principal for an ARN or a pattern, whose tags only IAM knows.
func (m *method) trusted(arn string) principal {
	tags := map[string]string{}
	for _, key := range m.IAMEntityTags {
		tags[key] = unknown("entity_tags." + key)
	}
	p := principal{who: arn, name: arn[strings.LastIndexByte(arn, '/')+1:], weaker: m.WeakerRoles.Has(arn)}
	if strings.Contains(arn, "*") {
		p.name = unknown(entityName)
		p.weaker = slices.ContainsFunc(m.WeakerRoles.All(), func(role string) bool { return accountOf(role) == accountOf(arn) })
	}
	p.identities = []identity{m.iamIdentity(accountOf(arn), p.name, unknown("entity_path"), tags)}
	return p
}

// withName returns the role or user of a pattern that has a name.
func (p principal) withName(name string) principal {
	id := p.identities[0]
	id.Attributes = maps.Clone(id.Attributes)
	id.Attributes[entityName] = name
	id.Variables = maps.Clone(id.Variables)
	id.Variables[entityName] = name
	p.name = name
	p.identities = []identity{id}
	return p
}
