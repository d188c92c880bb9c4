package people

import (
	"fmt"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Prefixes of the built-in roles for the setting call_as. Partitions and namespaces contain no underscore, so no two names share a role.
const (
	callAsPrefix = "lictor-call-as_"
	callerPrefix = "lictor-caller_"
)

// CallName is a service name under which a person calls services. It needs no instances.
type CallName struct {
	tenancy.Scope
	Name string
}

// ParseCallName parses NAME, NAMESPACE/NAME or PARTITION/NAMESPACE/NAME.
func ParseCallName(text string) (CallName, error) {
	parts := strings.Split(text, "/")
	all := append([]string{tenancy.DefaultName, tenancy.DefaultName}, parts...)
	partition, namespace, name := all[len(all)-3], all[len(all)-2], all[len(all)-1]
	scope, err := tenancy.Parse(partition, namespace)
	n := CallName{Scope: scope, Name: name}

	var cause string
	switch {
	case strings.Contains(text, "*"):
		cause = "has a wildcard: list each name"
	case text != strings.ToLower(text):
		cause = fmt.Sprintf("has upper case: write %q", strings.ToLower(text))
	case strings.ContainsAny(text, ", "):
		cause = `is not one name: list several as ["a", "b"]`
	case len(parts) > 3 || partition == "" || namespace == "" || name == "" || err != nil:
		cause = "is not NAME, NAMESPACE/NAME or PARTITION/NAMESPACE/NAME"
	case strings.Contains(name, "."):
		cause = "has a dot: write a name in a namespace as NAMESPACE/NAME"
	case len(n.Role()) > acl.MaxPolicyName:
		cause = fmt.Sprintf("is too long by %d characters for the name of its policy", len(n.Role())-acl.MaxPolicyName)
	case !acl.ValidServiceName(name):
		cause = "is not a service name: use letters, digits, and inner - and _"
	case strings.HasSuffix(name, "-sidecar-proxy"):
		cause = "ends with -sidecar-proxy, as the proxies of services do: choose another name"
	default:
		return n, nil
	}
	return CallName{}, fmt.Errorf("%.200q %s", text, cause)
}

// String returns the shortest text that ParseCallName accepts for n.
func (n CallName) String() string {
	switch {
	case n.IsDefault():
		return n.Name
	case n.Partition == tenancy.DefaultName:
		return n.Namespace + "/" + n.Name
	}
	return n.Scope.String() + "/" + n.Name
}

// Role returns the built-in role that grants the name, and nothing else.
func (n CallName) Role() string { return callAsPrefix + n.Partition + "_" + n.Namespace + "_" + n.Name }

// CallNameOf is the inverse of CallName.Role.
func CallNameOf(role string) (CallName, bool) {
	rest, found := strings.CutPrefix(role, callAsPrefix)
	if !found {
		return CallName{}, false
	}
	n, err := ParseCallName(strings.Replace(rest, "_", "/", 2))
	return n, err == nil && n.Role() == role
}

// CallerIn returns the built-in role that reads the catalog of a partition, as its tasks do. Those who have only names get it.
//
// These reads are no part of a name's role: rules for one partition take precedence over rules for all, so they would take the
// writes from an operator or admin who has the name. Its rule secrets = "deny" would limit an admin too.
func CallerIn(partition string) string { return callerPrefix + partition }

// callerPartition is the inverse of CallerIn.
func callerPartition(role string) (string, bool) {
	partition, found := strings.CutPrefix(role, callerPrefix)
	return partition, found && tenancy.ValidatePartition(partition) == nil
}

// IsOfCallAs reports whether role is a result of CallName.Role or of CallerIn.
func IsOfCallAs(role string) bool {
	_, isName := CallNameOf(role)
	_, isCaller := callerPartition(role)
	return isName || isCaller
}

// CallNames returns the names that roles grant.
func CallNames(roles []string) (names []CallName) {
	for _, role := range roles {
		if n, ok := CallNameOf(role); ok {
			names = append(names, n)
		}
	}
	return names
}
