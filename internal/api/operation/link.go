package operation

import (
	"slices"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// BuiltinPolicy reports whether id belongs to a built-in policy. Built-in policies exist in the default namespace of
// the default partition, grant permissions everywhere, and can be linked from every namespace.
func BuiltinPolicy(id string) bool {
	return id == acl.GlobalManagementID || id == acl.GlobalReadOnlyID
}

// checkLink checks the permission to link p from s. A link to a built-in policy from another namespace needs acl:write
// in the policy's namespace; otherwise acl:write in a single namespace would grant access to everything.
func checkLink(caller acl.Caller, s tenancy.Scope, p *acl.Policy) error {
	if p.Scope == s {
		return nil
	}
	return caller.Require(p.Scope, acl.ACLWrite, "")
}

// CheckGrant checks the permission to grant all policies behind stored links in s. A policy with a forbidden direct link
// must not be granted through a role either.
func CheckGrant(tx *state.Tx, caller acl.Caller, s tenancy.Scope, policies, roles []acl.Link) error {
	reached, err := LinkedPolicies(tx, s, policies, roles)
	if err != nil {
		return err
	}
	for _, p := range reached {
		if err := checkLink(caller, s, p); err != nil {
			return err
		}
	}
	return nil
}

// LinkedPolicies returns the policies behind stored links in s, including those linked by roles.
func LinkedPolicies(tx *state.Tx, s tenancy.Scope, policies, roles []acl.Link) ([]*acl.Policy, error) {
	for _, l := range roles {
		r, err := tx.Role(nil, s, l.ID)
		if err != nil {
			return nil, err
		}
		if r != nil {
			policies = slices.Concat(policies, r.Policies)
		}
	}
	var out []*acl.Policy
	for _, l := range policies {
		p, err := tx.LinkedPolicy(nil, s, l.ID)
		if err != nil {
			return nil, err
		}
		if p != nil {
			out = append(out, p)
		}
	}
	return out, nil
}

// linkedPolicyByName returns the policy that a link by name refers to in s, or nil.
func linkedPolicyByName(tx *state.Tx, s tenancy.Scope, name string) (*acl.Policy, error) {
	p, err := tx.PolicyByName(nil, s, name)
	if p != nil || err != nil {
		return p, err
	}
	p, err = tx.PolicyByName(nil, tenancy.Default, name)
	if p != nil && !BuiltinPolicy(p.ID) {
		p = nil
	}
	return p, err
}

// PolicyLinks resolves new links of the caller in s: the result has the ID and name of each policy, once. unknownID is
// the error format, with a verb for the ID, for a missing policy.
func PolicyLinks(tx *state.Tx, caller acl.Caller, s tenancy.Scope, links []acl.Link, unknownID string) ([]acl.Link, error) {
	var out []acl.Link
	for _, l := range links {
		var p *acl.Policy
		var err error
		if l.ID != "" {
			p, err = tx.LinkedPolicy(nil, s, strings.ToLower(l.ID))
		} else {
			p, err = linkedPolicyByName(tx, s, l.Name)
		}
		switch {
		case err != nil:
			return nil, err
		case p == nil && l.ID != "":
			return nil, errs.Errorf(errs.Invalid, unknownID, l.ID)
		case p == nil:
			return nil, errs.Errorf(errs.Invalid, "No such ACL policy with name %q", l.Name)
		}
		if err := checkLink(caller, s, p); err != nil {
			return nil, err
		}
		out = AddLink(out, p.ID, p.Name)
	}
	return out, nil
}

// RoleLinks is PolicyLinks for roles.
func RoleLinks(tx *state.Tx, caller acl.Caller, s tenancy.Scope, links []acl.Link) ([]acl.Link, error) {
	var out []acl.Link
	for _, l := range links {
		var r *acl.Role
		var err error
		if l.ID != "" {
			r, err = tx.Role(nil, s, strings.ToLower(l.ID))
		} else {
			r, err = tx.RoleByName(nil, s, l.Name)
		}
		switch {
		case err != nil:
			return nil, err
		case r == nil && l.ID != "":
			return nil, errs.Errorf(errs.Invalid, "No such ACL role with ID %q", l.ID)
		case r == nil:
			return nil, errs.Errorf(errs.Invalid, "No such ACL role with name %q", l.Name)
		}
		if err := CheckGrant(tx, caller, s, r.Policies, nil); err != nil {
			return nil, err
		}
		out = AddLink(out, r.ID, r.Name)
	}
	return out, nil
}

// AddLink appends a link unless the ID is already present.
func AddLink(links []acl.Link, id, name string) []acl.Link {
	if slices.ContainsFunc(links, func(l acl.Link) bool { return l.ID == id }) {
		return links
	}
	return append(links, acl.Link{ID: id, Name: name})
}

// IDsOnly returns links in their stored form.
func IDsOnly(links []acl.Link) []acl.Link {
	var out []acl.Link
	for _, l := range links {
		out = append(out, acl.Link{ID: l.ID})
	}
	return out
}

// ShowPolicies returns stored links with the current names of their policies. Links to deleted policies are left out.
func ShowPolicies(tx *state.Tx, s tenancy.Scope, links []acl.Link) ([]acl.Link, error) {
	var out []acl.Link
	for _, l := range links {
		p, err := tx.LinkedPolicy(nil, s, l.ID)
		if err != nil {
			return nil, err
		}
		if p != nil {
			out = append(out, acl.Link{ID: p.ID, Name: p.Name})
		}
	}
	return out, nil
}

// ShowRoles is ShowPolicies for roles.
func ShowRoles(tx *state.Tx, s tenancy.Scope, links []acl.Link) ([]acl.Link, error) {
	var out []acl.Link
	for _, l := range links {
		r, err := tx.Role(nil, s, l.ID)
		if err != nil {
			return nil, err
		}
		if r != nil {
			out = append(out, acl.Link{ID: r.ID, Name: r.Name})
		}
	}
	return out, nil
}

// WatchLinks returns the index of a response with rows of a table that link to policies and roles. The response has the names of these
// objects, or their content, so it also changes with them. It watches them; the caller watches the rows.
func WatchLinks(tx *state.Tx, ws memdb.WatchSet, table *state.Table) (uint64, error) {
	index, err := tx.WatchTables(ws, rightsTables...)
	return max(index, tx.LastIndex(table)), err
}

// ShowRole returns a stored role with the names of its links.
func ShowRole(tx *state.Tx, stored *acl.Role) (*acl.Role, error) {
	r := *stored
	var err error
	r.Policies, err = ShowPolicies(tx, r.Scope, r.Policies)
	return &r, err
}

// ACLLinks converts the links of a namespace to the type of token and role links.
func ACLLinks(links []tenancy.Link) []acl.Link {
	out := make([]acl.Link, len(links))
	for i, l := range links {
		out[i] = acl.Link(l)
	}
	return out
}
