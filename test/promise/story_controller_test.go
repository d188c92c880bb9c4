//go:build linux && (ci || release)

package promise

import (
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
)

// These are among the objects that the controller has created.
const (
	serviceMethod = "iam-ecs-service-token"
	editedRole    = "consul-ecs-api-gateway-role"
	editedPolicy  = "consul-ecs-api-gateway-policy"
	deletedRole   = "consul-ecs-mesh-gateway-role"
	deletedPolicy = "consul-ecs-mesh-gateway-policy"
)

// observeController deletes and edits objects of the controller as an operator, and returns what there is after a round.
func (s story) observeController(t *testing.T) object {
	acl := s.API.ACL()
	deletedRules := deleteAndEditRules(t, acl)
	deleteAndEditRoles(t, acl)

	// The first cleanup may belong to a round that has begun before the changes.
	s.awaitCleanup(t)
	s.awaitCleanup(t)

	deleted, edited := object{}, object{}
	rules, _, err := acl.BindingRuleList(serviceMethod, nil)
	must(t, err)
	for _, name := range deletedRules {
		exists := slices.ContainsFunc(rules, func(rule *api.ACLBindingRule) bool { return rule.BindName == name })
		deleted["binding rule for "+name] = object{"exists": exists}
	}
	var selectors []any
	for _, rule := range rules {
		if rule.BindName == editedRole {
			selectors = append(selectors, rule.Selector)
		}
	}
	edited["selectors"] = selectors

	deleted["role"] = object{"exists": readRole(t, acl, deletedRole) != nil}
	deleted["policy"] = object{"exists": readPolicy(t, acl, deletedPolicy) != nil}
	edited["role"] = asJSON(t, readRole(t, acl, editedRole))
	edited["policy"] = asJSON(t, readPolicy(t, acl, editedPolicy))
	return object{"deleted": deleted, "edited": without(edited, "ID", "Hash", "CreateIndex", "ModifyIndex")}
}

// deleteAndEditRules narrows the binding rule for editedRole. It deletes the others, and returns what they have bound.
func deleteAndEditRules(t *testing.T, acl *api.ACL) (deleted []string) {
	rules, _, err := acl.BindingRuleList(serviceMethod, nil)
	must(t, err)
	for _, rule := range rules {
		if rule.BindName == editedRole {
			rule.Selector += ` and entity_name == "edge"`
			_, _, err = acl.BindingRuleUpdate(rule, nil)
		} else {
			deleted = append(deleted, rule.BindName)
			_, err = acl.BindingRuleDelete(rule.ID, nil)
		}
		must(t, err)
	}
	return deleted
}

func deleteAndEditRoles(t *testing.T, acl *api.ACL) {
	_, err := acl.RoleDelete(readRole(t, acl, deletedRole).ID, nil)
	must(t, err)
	_, err = acl.PolicyDelete(readPolicy(t, acl, deletedPolicy).ID, nil)
	must(t, err)

	role := readRole(t, acl, editedRole)
	role.Policies = nil
	_, _, err = acl.RoleUpdate(role, nil)
	must(t, err)

	policy := readPolicy(t, acl, editedPolicy)
	policy.Rules = `mesh = "read"`
	_, _, err = acl.PolicyUpdate(policy, nil)
	must(t, err)
}

// readRole returns nil if there is no such role.
func readRole(t *testing.T, acl *api.ACL, name string) *api.ACLRole {
	role, _, err := acl.RoleReadByName(name, nil)
	must(t, err)
	return role
}

// readPolicy returns nil if there is no such policy.
func readPolicy(t *testing.T, acl *api.ACL, name string) *api.ACLPolicy {
	policy, _, err := acl.PolicyReadByName(name, nil)
	must(t, err)
	return policy
}

// awaitCleanup registers an instance of a task that ECS does not have, and waits until the controller has deregistered it. That is
// the last step of a round, and a round that changes nothing else leaves no other trace.
func (s story) awaitCleanup(t *testing.T) {
	const name = "leftover"
	_, err := s.API.Catalog().Register(&api.CatalogRegistration{
		Node: controlplane.ClusterARN, SkipNodeUpdate: true,
		Service: &api.AgentService{Service: name, Meta: map[string]string{"task-id": "not a task"}},
	}, nil)
	must(t, err)

	harness.Await(t, "the controller has deregistered "+name, func() error {
		instances, _, err := s.API.Catalog().Service(name, "", &api.QueryOptions{RequireConsistent: true})
		if err == nil && len(instances) > 0 {
			return errors.New("it is still registered")
		}
		return err
	})
}
