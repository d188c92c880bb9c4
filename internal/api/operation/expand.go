package operation

import (
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
)

// Expansion lists everything a token is linked to, in the JSON format of the API.
type Expansion struct {
	ExpandedPolicies          []acl.Policy
	ExpandedRoles             []acl.Role
	NamespaceDefaultPolicyIDs []string
	NamespaceDefaultRoleIDs   []string
	AgentACLDefaultPolicy     string
	AgentACLDownPolicy        string
	ResolvedByAgent           string
}

// Expand resolves the links of t. Each policy is listed once, in the order of discovery, including policies limited to
// other datacenters.
func (r *Resolver) Expand(tx *state.Tx, t *acl.Token) (*Expansion, error) {
	all, err := r.collectRights(tx, t, false)
	if err != nil {
		return nil, err
	}
	out := &Expansion{
		ExpandedPolicies:      []acl.Policy{},
		AgentACLDefaultPolicy: "deny",
		AgentACLDownPolicy:    r.DownPolicy,
		ResolvedByAgent:       r.NodeName,
	}
	if r.DefaultPolicyAllow {
		out.AgentACLDefaultPolicy = "allow"
	}
	for _, s := range slices.Concat(all.own, all.defaults) {
		p, err := s.policy()
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(out.ExpandedPolicies, func(have acl.Policy) bool { return have.ID == p.ID }) {
			out.ExpandedPolicies = append(out.ExpandedPolicies, p)
		}
	}
	for _, row := range all.roles {
		role, err := ShowRole(tx, row)
		if err != nil {
			return nil, err
		}
		out.ExpandedRoles = append(out.ExpandedRoles, *role)
	}
	if all.ns != nil && all.ns.ACLs != nil {
		for _, l := range all.ns.ACLs.PolicyDefaults {
			out.NamespaceDefaultPolicyIDs = append(out.NamespaceDefaultPolicyIDs, l.ID)
		}
		for _, l := range all.ns.ACLs.RoleDefaults {
			out.NamespaceDefaultRoleIDs = append(out.NamespaceDefaultRoleIDs, l.ID)
		}
	}
	return out, nil
}
