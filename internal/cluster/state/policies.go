package state

import (
	"errors"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func policyAt(p *acl.Policy) (tenancy.Scope, string) { return p.Scope, p.ID }

var (
	policyNames = store.Unique("name", func(p *acl.Policy, add func(tenancy.Scope, string)) {
		add(p.Scope, fold(p.Name))
	})

	policies = stored(3, &resource[acl.Policy]{
		at:      policyAt,
		rows:    store.NewTable("policies", policyAt, policyNames),
		indexes: func(p *acl.Policy) (*uint64, *uint64) { return &p.CreateIndex, &p.ModifyIndex },
	})

	// TablePolicies is the table of ACL policies.
	TablePolicies = policies.table
)

// WatchPermissions adds to ws the tables that determine the permissions of tokens.
func (tx *Tx) WatchPermissions(ws memdb.WatchSet) error {
	return errors.Join(policies.rows.Watch(tx.db, ws), roles.rows.Watch(tx.db, ws), namespaces.rows.Watch(tx.db, ws))
}

// Policy returns the policy with an ID in s.
func (tx *Tx) Policy(ws memdb.WatchSet, s tenancy.Scope, id string) (*acl.Policy, error) {
	return policies.rows.Get(tx.db, ws, s, id)
}

// LinkedPolicy returns the policy that a link from a token or role in s refers to: a policy of s, or a built-in policy,
// which is in the default scope.
func (tx *Tx) LinkedPolicy(ws memdb.WatchSet, s tenancy.Scope, id string) (*acl.Policy, error) {
	if id == acl.GlobalManagementID || id == acl.GlobalReadOnlyID {
		s = tenancy.Default
	}
	return tx.Policy(ws, s, id)
}

// PolicyByName returns the policy with a name, in any case, in s.
func (tx *Tx) PolicyByName(ws memdb.WatchSet, s tenancy.Scope, name string) (*acl.Policy, error) {
	return policies.rows.One(tx.db, ws, policyNames, s, fold(name))
}

// Policies returns the policies of s, sorted by name in lower case. s may be the
// wildcard namespace.
func (tx *Tx) Policies(ws memdb.WatchSet, s tenancy.Scope) ([]*acl.Policy, error) {
	rows, err := policies.rows.List(tx.db, ws, s)
	return sortBy(rows, func(p *acl.Policy) (string, tenancy.Scope) { return fold(p.Name), p.Scope }), err
}

// PutPolicy creates or replaces the policy at its scope and ID. It returns store.ErrDuplicateValue, with nothing
// changed, if another policy of the scope has the same name.
func (tx *Tx) PutPolicy(p acl.Policy) error { return policies.put(tx, p) }

// DeletePolicy removes a policy, if it exists. Links to a deleted policy remain and grant nothing.
func (tx *Tx) DeletePolicy(s tenancy.Scope, id string) error { return policies.remove(tx, s, id) }
