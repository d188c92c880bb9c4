// Package taskrole decides which IAM roles may log in as which services: by the operator's list, by their tags, or by their path
// (docs/access/logins.md). The aws-iam auth method applies the decision, and lictor doctor predicts it.
package taskrole

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/strict"
)

// Tags of a task's IAM role. The name of a binding rule's variable cannot contain a slash.
const (
	TagServiceName = "consul.hashicorp.com.service-name"
	TagNamespace   = "consul.hashicorp.com.namespace"
	TagGatewayKind = "consul.hashicorp.com.gateway-kind"
	TagCluster     = "lictor.cluster"
)

// MetaNamespace is the key in a login's Meta that selects one of the namespaces in which the role is listed.
const MetaNamespace = "consul.hashicorp.com/namespace"

// ConfigKey is the key in the Config of an aws-iam auth method that has a Trust for each owner. An owner, such as lictor setup or
// a controller, replaces only its own.
const ConfigKey = "TaskRoles"

// Environment variables of a controller and of the servers of the control plane.
const (
	ClusterVariable = "LICTOR_CLUSTER"
	RolesVariable   = "LICTOR_ROLES"
)

// Trust has the roles that one owner admits in addition to BoundIAMPrincipalARNs.
type Trust struct {
	Cluster  string              `json:",omitempty"` // the value of TagCluster that admits a role of Accounts
	Accounts []string            `json:",omitempty"` // see AccountARN
	Roles    map[string][]string `json:",omitempty"` // services by role ARN, each as [KIND:]service[.namespace]
	// KeepBound has the entries of BoundIAMPrincipalARNs that other owners must not remove. It admits nothing.
	KeepBound []string `json:",omitempty"`
}

// AccountARN identifies an account: its ID is unique only within an AWS partition.
func AccountARN(partition, id string) string { return "arn:" + partition + ":iam::" + id + ":root" }

// IsEmpty reports whether t admits no role.
func (t Trust) IsEmpty() bool { return t.Cluster == "" && len(t.Roles) == 0 }

// Lists reports whether t lists a role, with any path and in any case.
func (t Trust) Lists(arn string) bool {
	role, _ := ParseRole(arn)
	for listed := range t.Roles {
		if other, ok := ParseRole(listed); ok && other.key() == role.key() {
			return true
		}
	}
	return false
}

var (
	clusterName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)
	accountARN  = regexp.MustCompile(`^arn:aws[a-z-]*:iam::[0-9]{12}:root$`)
)

// Validate returns an error that begins with the invalid field in lower case.
func (t Trust) Validate() error {
	if t.Cluster != "" && (len(t.Cluster) > 64 || !clusterName.MatchString(t.Cluster)) {
		return fmt.Errorf("cluster: %q is not the name of a Lictor cluster: use at most 64 letters, digits and _.-", t.Cluster)
	}
	for _, account := range t.Accounts {
		if !accountARN.MatchString(account) {
			return fmt.Errorf("accounts: %q is not an ARN such as %s", account, AccountARN("aws", "111122223333"))
		}
	}
	seen := map[Role]string{}
	for _, arn := range slices.Sorted(maps.Keys(t.Roles)) {
		entry, err := parseEntry(arn, t.Roles[arn])
		if err != nil {
			return fmt.Errorf("roles: %q: %w", arn, err)
		}
		if other, ok := seen[entry.Role.key()]; ok {
			return fmt.Errorf("roles: %q and %q are the same role, since only account and name count, in any case: list it once", other, arn)
		}
		seen[entry.Role.key()] = arn
	}
	return nil
}

// FromEnv returns the validated Cluster and Roles of ClusterVariable and RolesVariable.
func FromEnv(getenv func(string) string) (Trust, error) {
	t := Trust{Cluster: strings.TrimSpace(getenv(ClusterVariable))}
	if err := t.Validate(); err != nil {
		return Trust{}, fmt.Errorf("%s: %w", ClusterVariable, err)
	}
	text := []byte(strings.TrimSpace(getenv(RolesVariable)))
	if len(text) == 0 {
		return t, nil
	}
	err := strict.JSON{Depth: strict.MaxDepth}.Check(text)
	if err == nil {
		err = json.Unmarshal(text, &t.Roles)
	}
	if err != nil {
		return Trust{}, fmt.Errorf(`%s must be JSON such as {"arn:aws:iam::111122223333:role/web": ["web"]}: %w`, RolesVariable, err)
	}
	if err := t.Validate(); err != nil {
		return Trust{}, fmt.Errorf("%s: %w", RolesVariable, err)
	}
	return t, nil
}

// Entry is a listed role.
type Entry struct {
	Role     Role // as it is listed; nothing verifies the path
	Services []Service
}

func parseEntry(arn string, services []string) (Entry, error) {
	role, ok := ParseRole(arn)
	switch {
	case strings.Contains(arn, "*"):
		return Entry{}, errors.New("a wildcard is not allowed: list each role")
	case !ok:
		return Entry{}, errors.New("use the ARN of an IAM role, such as arn:aws:iam::111122223333:role/web")
	case len(services) == 0:
		return Entry{}, errors.New("name at least one service, or remove the role")
	}
	entry := Entry{Role: role}
	for _, text := range services {
		service, err := parseService(text)
		if err != nil {
			return Entry{}, err
		}
		entry.Services = append(entry.Services, service)
	}
	return entry, nil
}

// Role is the parsed ARN of an IAM role.
type Role struct {
	Partition, Account string
	Path               string // with a slash at both ends
	Name               string
}

var roleARN = regexp.MustCompile(`^arn:(aws[a-z-]*):iam::([0-9]{12}):role(/|/[!-~]+/)([\w+=,.@-]+)$`)

// ParseRole returns false for any other ARN, such as that of a user or a session.
func ParseRole(arn string) (Role, bool) {
	parts := roleARN.FindStringSubmatch(arn)
	if parts == nil {
		return Role{}, false
	}
	return Role{Partition: parts[1], Account: parts[2], Path: parts[3], Name: parts[4]}, true
}

// key identifies the role: its name is unique in the account, regardless of path and case.
func (r Role) key() Role {
	return Role{Partition: r.Partition, Account: r.Account, Name: strings.ToLower(r.Name)}
}
