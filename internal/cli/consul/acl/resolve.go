package acl

import (
	"errors"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
)

const (
	uuidLen = 36

	anonymousAccessor = "00000000-0000-0000-0000-000000000002"
)

// Commands accept the ID of a policy, role, token or binding rule, or a unique prefix of it. Only a prefix needs a list
// request.

// noMatchError is the error if no ID begins with prefix.
type noMatchError struct{ kind, prefix string }

func (e noMatchError) Error() string {
	return "No such " + e.kind + " ID with prefix: " + e.prefix
}

// byPrefix returns the ID that begins with prefix. It returns a noMatchError if there is none, and another error if
// there are several. kind is the type of object in errors.
func byPrefix(kind, prefix string, ids []string) (string, error) {
	found := ""
	for _, id := range ids {
		switch {
		case !strings.HasPrefix(id, prefix):
		case id == prefix:
			return id, nil
		case found != "":
			return "", command.Errorf("Partial %s ID is not unique", kind)
		default:
			found = id
		}
	}
	if found == "" {
		return "", noMatchError{kind, prefix}
	}
	return found, nil
}

// idsOf returns the IDs of a list.
func idsOf[T any](list []T, id func(T) string) []string {
	ids := make([]string, len(list))
	for i, v := range list {
		ids[i] = id(v)
	}
	return ids
}

func policyID(client *api.Client, q *api.QueryOptions, prefix string) (string, error) {
	if len(prefix) == uuidLen {
		return prefix, nil
	}
	policies, _, err := client.ACL().PolicyList(q)
	if err != nil {
		return "", err
	}
	return byPrefix("policy", prefix, idsOf(policies, func(p *api.ACLPolicyListEntry) string { return p.ID }))
}

// policyIDByName returns the ID of the policy with a name.
func policyIDByName(client *api.Client, q *api.QueryOptions, name string) (string, error) {
	policy, _, err := client.ACL().PolicyReadByName(name, q)
	if err != nil {
		return "", err
	}
	if policy == nil {
		return "", command.Errorf("No such policy with name: %s", name)
	}
	return policy.ID, nil
}

func roleID(client *api.Client, q *api.QueryOptions, prefix string) (string, error) {
	if len(prefix) == uuidLen {
		return prefix, nil
	}
	roles, _, err := client.ACL().RoleList(q)
	if err != nil {
		return "", err
	}
	return byPrefix("role", prefix, idsOf(roles, func(r *api.ACLRole) string { return r.ID }))
}

// roleIDByName returns the ID of the role with a name.
func roleIDByName(client *api.Client, q *api.QueryOptions, name string) (string, error) {
	role, _, err := client.ACL().RoleReadByName(name, q)
	if err != nil {
		return "", err
	}
	if role == nil {
		return "", command.Errorf("No such role with name %s", name)
	}
	return role.ID, nil
}

// tokenAccessor returns the accessor ID that begins with prefix. It also accepts "anonymous".
func tokenAccessor(client *api.Client, q *api.QueryOptions, prefix string) (string, error) {
	if prefix == "anonymous" {
		return anonymousAccessor, nil
	}
	if len(prefix) == uuidLen {
		return prefix, nil
	}
	tokens, _, err := client.ACL().TokenList(q)
	if err != nil {
		return "", err
	}
	return byPrefix("token", prefix, idsOf(tokens, func(t *api.ACLTokenListEntry) string { return t.AccessorID }))
}

func bindingRuleID(client *api.Client, q *api.QueryOptions, prefix string) (string, error) {
	if len(prefix) == uuidLen {
		return prefix, nil
	}
	rules, _, err := client.ACL().BindingRuleList("", q)
	if err != nil {
		return "", err
	}
	id, err := byPrefix("rule", prefix, idsOf(rules, func(r *api.ACLBindingRule) string { return r.ID }))
	var none noMatchError
	if errors.As(err, &none) {
		return "", command.Errorf("no such rule ID with prefix: %s: ACL not found", prefix)
	}
	return id, err
}
