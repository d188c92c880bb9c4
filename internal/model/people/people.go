// Package people maps the IAM roles and users of people and pipelines to the built-in ACL roles.
package people

import (
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Names in the auth method of people.
const (
	Method    = "lictor-people"
	ConfigKey = "People"    // holds a Mapping, as Stored
	Attribute = "acl_roles" // of an identity: the ACL roles that the Mapping gives it
)

// The built-in ACL roles.
const (
	Viewer   = "lictor-viewer"
	Operator = "lictor-operator"
	Admin    = "lictor-admin"
)

// ServerID returns the value that binds logins to servers on ECS. Clients get both parts from AWS, so a cluster cannot
// claim the ID of another.
func ServerID(ecsClusterARN, name string) string { return ecsClusterARN + "/" + name }

// HeaderSuffix follows the server ID in the signed header. Tasks may sign an ID that their servers name, but none with this suffix.
const HeaderSuffix = "#people"

// OperatorIn returns the ACL role of the operators of one namespace.
func OperatorIn(s tenancy.Scope) string { return Operator + "_" + s.Partition + "_" + s.Namespace }

// ScopeOf is the inverse of OperatorIn.
func ScopeOf(role string) (tenancy.Scope, bool) {
	partition, namespace, _ := strings.Cut(strings.TrimPrefix(role, Operator+"_"), "_")
	s, err := tenancy.Parse(partition, namespace)
	return s, err == nil && OperatorIn(s) == role
}

// Rank orders the built-in roles: each includes those of a lower rank. It is 0 for other roles, and for those of call_as.
func Rank(role string) int {
	if _, scoped := ScopeOf(role); scoped {
		return 2
	}
	return map[string]int{Viewer: 1, Operator: 3, Admin: 4}[role]
}

// IsBuiltin reports whether role is one of the built-in roles.
func IsBuiltin(role string) bool { return Rank(role) > 0 || IsOfCallAs(role) }

// Rules returns the rules of a built-in role, for a policy in the default scope.
func Rules(role string) string {
	if name, ok := CallNameOf(role); ok {
		return acl.CallAsRules(name.Scope, name.Name)
	}
	if partition, ok := callerPartition(role); ok {
		return acl.CallerRules(partition)
	}
	switch scope, scoped := ScopeOf(role); {
	case scoped:
		return acl.OperatorRules([]tenancy.Scope{scope})
	case role == Operator:
		return acl.OperatorRules(nil)
	case role == Admin:
		return acl.BuiltinPolicies()[0].Rules
	}
	return acl.ViewerRules()
}

// Covers reports whether roles include the permissions of the built-in role. No rank includes a name.
func Covers(roles []string, role string) bool {
	_, isName := CallNameOf(role)
	return slices.ContainsFunc(roles, func(r string) bool { return r == role || !isName && Rank(r) > Rank(role) })
}

// Title returns built-in roles in words, such as "operator in default/shop" or "viewer, calling as developers".
func Title(roles []string) string {
	var titles, names []string
	for _, role := range roles {
		if s, scoped := ScopeOf(role); scoped {
			titles = append(titles, "operator in "+s.String())
		} else if name, ok := CallNameOf(role); ok {
			names = append(names, name.String())
		} else if _, ok := callerPartition(role); !ok {
			titles = append(titles, strings.TrimPrefix(role, "lictor-"))
		}
	}
	if len(titles) == 0 && len(roles) > 0 {
		titles = []string{"caller"}
	}
	if len(names) > 0 {
		titles = append(titles, "calling as "+strings.Join(names, " or "))
	}
	return strings.Join(titles, ", ")
}

// Grants are the built-in roles for each IAM ARN.
type Grants map[string][]string

// Mapping has the grants of each owner, such as the Terraform module. An owner replaces only its own.
type Mapping map[string]Grants

// ARNs returns the ARNs of all owners, in any order.
func (m Mapping) ARNs() (arns []string) {
	for _, grants := range m {
		arns = slices.AppendSeq(arns, maps.Keys(grants))
	}
	return arns
}

// Roles returns the roles of the caller's login, sorted: the highest that are granted, and those of its names.
func (m Mapping) Roles(caller Entity) []string {
	var all []string
	for _, grants := range m {
		for arn, roles := range grants {
			if e, err := ParseARN(arn); err == nil && e.matches(caller) {
				all = append(all, roles...)
			}
		}
	}
	for _, name := range CallNames(all) {
		all = append(all, CallerIn(name.Partition))
	}

	included := func(role string) bool {
		return slices.ContainsFunc(all, func(other string) bool { return other != role && Covers([]string{other}, role) })
	}
	return slices.Compact(slices.DeleteFunc(slices.Sorted(slices.Values(all)), included))
}
