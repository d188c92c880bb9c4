package setuprecord

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Grant is one thing that a controller adds to the ACL objects of a partition. Its fields are stored data.
type Grant struct {
	// Owner is the controller whose settings have the grant, as in the key TaskRoles of an auth method. It is "" for what all
	// controllers of the partition share.
	Owner string
	Kind  Kind
	Name  string
	Value string
}

// Kind is what a Grant adds.
type Kind string

// The kinds whose Name is that of a policy, role or namespace.
const (
	Policy          Kind = "policy"
	AnonymousPolicy Kind = "anonymous-policy" // The anonymous token has the policy.
	DefaultPolicy   Kind = "default-policy"   // All tokens of the default namespace have the policy.
	Role            Kind = "role"             // Value is the role's namespace, or "" for the default one.
	RolePolicy      Kind = "role-policy"      // The role has the policy in Value.
	Namespace       Kind = "namespace"
)

// The kinds whose Name is that of an auth method.
const (
	Method        Kind = "method"
	MainRule      Kind = "main-rule"      // The method has the rule for services or client agents, or an admin's replacement.
	Rule          Kind = "rule"           // Value has the bind type and the bind name of a further binding rule.
	Tag           Kind = "tag"            // The method reads the IAM tag in Value.
	NamespaceRule Kind = "namespace-rule" // A tag selects the namespace.
	Path          Kind = "path"           // Value is an entry of BoundIAMPrincipalARNs.
	Tagged        Kind = "tagged"         // Value has the cluster's name and an account whose tags are trusted.
	Listed        Kind = "listed"         // Value is the Digest of a role's ARN and one of its services.
	Weaker        Kind = "weaker"         // Value is the Digest of the ARN of a role of published_consul_ecs.
	ServerID      Kind = "server-id"      // The method accepts the server ID in Value.
	NotStrict     Kind = "not-strict"
)

// The kinds that grant nothing. Name is that of an auth method.
const (
	FormerPath   Kind = "former-path"   // Value is a path that the method may trust, and that is removed unless it becomes a Path.
	EditedRule   Kind = "edited-rule"   // Value is the JSON of a binding rule that was last in the place of a MainRule or a Rule.
	MethodLimits Kind = "method-limits" // Value is the JSON of the settings that last restricted the method.
)

// Started marks an owner whose grants are recorded. Name is its command. Value is Adopted if the partition had been set up before.
const Started Kind = "started"

// Adopted is a Value of the kind Started.
const Adopted = "adopted"

var methodKinds = []Kind{Method, MainRule, Rule, Tag, NamespaceRule, Path, Tagged, Listed, Weaker, ServerID, NotStrict}

// Digest returns the Value for an entry of a list of roles. The entries themselves would not fit into the 64 KiB of a policy.
func Digest(fields ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(fields, " ")))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}

// RoleIn returns the grant of a role in a namespace.
func RoleIn(namespace, name string) Grant {
	if namespace == tenancy.DefaultName {
		namespace = ""
	}
	return Grant{Kind: Role, Name: name, Value: namespace}
}

// OfNamespace returns the grants of a namespace of tasks: the namespace itself, and its role for terminating gateways.
func OfNamespace(name string) (namespace, role Grant) {
	return Grant{Kind: Namespace, Name: name}, RoleIn(name, ecsstatus.TerminatingGatewayRole)
}

// Method returns the auth method that g is a part of, or "".
func (g Grant) Method() string {
	if slices.Contains(methodKinds, g.Kind) {
		return g.Name
	}
	return ""
}

// String describes g. The entries of one list of roles have the same text.
func (g Grant) String() string {
	method := "auth method " + g.Name
	switch g.Kind {
	case Policy, Namespace:
		return fmt.Sprintf("%s %s", g.Kind, g.Name)
	case AnonymousPolicy:
		return "the anonymous token has the policy " + g.Name
	case DefaultPolicy:
		return "all tokens of the namespace default have the policy " + g.Name
	case Role:
		return fmt.Sprintf("role %s in the namespace %s", g.Name, cmp.Or(g.Value, tenancy.DefaultName))
	case RolePolicy:
		return fmt.Sprintf("role %s has the policy %s", g.Name, g.Value)
	case Method:
		return method
	case MainRule:
		return method + " has the binding rule for all trusted roles"
	case Rule:
		return method + " has a binding rule for the " + g.Value
	case Tag:
		return method + " reads the tag " + g.Value
	case NamespaceRule:
		return method + " takes the namespace from a tag"
	case Path:
		return method + " trusts " + g.Value
	case Tagged:
		cluster, account, _ := strings.Cut(g.Value, " ")
		return fmt.Sprintf("%s trusts the roles of %s that are tagged for the cluster %s", method, account, cluster)
	case Listed:
		return method + " trusts all roles in the list of " + g.Owner
	case Weaker:
		return method + " has weaker logins for all of published_consul_ecs"
	case ServerID:
		return method + " accepts the server ID " + g.Value
	case NotStrict:
		return method + " is not strict"
	}
	return strings.TrimSpace(fmt.Sprintf("%s %s %s", g.Kind, g.Name, g.Value))
}

// RepairCommand returns the command that lets the controllers of a partition repeat the removed grants whose description has a text.
func RepairCommand(partition, text string) string {
	command := "lictor setup -repair"
	if partition != "" && partition != tenancy.DefaultName {
		command += " -partition " + partition
	}
	if text != "" {
		command += fmt.Sprintf(" -only '%s'", text)
	}
	return command
}

// NamespaceDeleted returns the message for a namespace that running tasks need and an admin has deleted.
func NamespaceDeleted(partition, name string) string {
	return "it was deleted, and stays deleted, so its tasks cannot log in: stop them, or run " + RepairCommand(partition, "namespace "+name)
}
