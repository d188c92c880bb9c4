package aclapi

import (
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var errNoPolicy = errs.Errorf(errs.NotFound, "Requested policy does not exist: %w", acl.ErrNoSuch)

// Policies are the operations on policies.
type Policies struct{ *operation.Backend }

// PolicyRead selects a policy by ID or name.
type PolicyRead struct {
	tenancy.Scope
	ID, Name string
	operation.Read
}

// PolicyList is a request for the policies of a namespace, or with "*" of all namespaces of a partition.
type PolicyList struct {
	tenancy.Scope
	operation.Read
}

// PolicyEntry is a policy in a list. Its JSON is the API's.
type PolicyEntry struct {
	ID          string
	Name        string
	Description string
	Datacenters []string // null when there are none, unlike in a policy
	Hash        []byte
	tenancy.Scope
	CreateIndex uint64
	ModifyIndex uint64
}

// Create creates a policy and returns the stored policy. The permission is acl:write in the policy's scope. An invalid
// policy is errs.Invalid.
func (e *Policies) Create(ctx context.Context, caller acl.Caller, p acl.Policy) (*acl.Policy, error) {
	if err := e.Allow(caller, p.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if p.ID != "" {
		return nil, errs.New(errs.Invalid, "Cannot specify the ID when creating a new policy")
	}
	p.ID = uuid.New()
	return e.create(ctx, p)
}

// Import is Create with the ID in p. It also needs the permission of operation.KeptID.
func (e *Policies) Import(ctx context.Context, caller acl.Caller, p acl.Policy) (_ *acl.Policy, err error) {
	if err := e.Allow(caller, p.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if p.ID, err = operation.KeptID(e.Store.Read(), caller, p.ID); err != nil {
		return nil, err
	}
	return e.create(ctx, p)
}

func (e *Policies) create(ctx context.Context, p acl.Policy) (*acl.Policy, error) {
	if _, err := p.Validate(); err != nil {
		return nil, err
	}
	tx := e.Store.Read()
	if err := tx.CheckScope(p.Scope); err != nil {
		return nil, err
	}
	taken, err := tx.PolicyByName(nil, p.Scope, p.Name)
	if err != nil {
		return nil, err
	}
	if taken != nil {
		return nil, errs.Errorf(errs.Invalid, "Invalid Policy: A Policy with Name %q already exists", p.Name)
	}
	return e.save(ctx, p, 0)
}

// save stores p and returns the stored policy.
func (e *Policies) save(ctx context.Context, p acl.Policy, ifIndex uint64) (*acl.Policy, error) {
	p.SetHash()
	if _, err := e.Raft.Propose(ctx, fsm.PolicySet{Policy: p, IfIndex: ifIndex}); err != nil {
		return nil, err
	}
	stored, err := e.Store.Read().Policy(nil, p.Scope, p.ID)
	if err == nil && stored == nil {
		err = errNoPolicy
	}
	return stored, err
}

// Update replaces the policy with the given ID. It needs acl:write in the scope. Only the name of a built-in policy can
// change. With cas the stored policy needs this ModifyIndex.
func (e *Policies) Update(ctx context.Context, caller acl.Caller, id string, p acl.Policy, cas *uint64) (*acl.Policy, error) {
	if err := e.Allow(caller, p.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if p.ID != "" && !strings.EqualFold(p.ID, id) {
		return nil, errs.New(errs.Invalid, "Policy ID in URL and payload do not match")
	}
	if !uuid.Valid(id) {
		return nil, errs.Errorf(errs.Invalid, "Policy ID invalid UUID: the ID in the URL must be a full UUID, not %q", id)
	}
	p.ID = strings.ToLower(id)
	return operation.RetryOnConflict(func() (*acl.Policy, error) { return e.update(ctx, p, cas) })
}

func (e *Policies) update(ctx context.Context, p acl.Policy, cas *uint64) (*acl.Policy, error) {
	tx := e.Store.Read()
	old, err := tx.Policy(nil, p.Scope, p.ID)
	if err != nil {
		return nil, err
	}
	if old == nil {
		return nil, reason.With(reason.ACLObjectNotFound, errs.Errorf(errs.Invalid, "cannot find policy %s", p.ID))
	}
	if err := operation.CheckIndex(cas, old.ModifyIndex); err != nil {
		return nil, err
	}
	if err := checkBuiltin(old, p); err != nil {
		return nil, err
	}
	if _, err := p.Validate(); err != nil {
		return nil, err
	}
	taken, err := tx.PolicyByName(nil, p.Scope, p.Name)
	if err != nil {
		return nil, err
	}
	if taken != nil && taken.ID != p.ID {
		return nil, errs.Errorf(errs.Invalid, "Invalid Policy: A policy with name %q already exists", p.Name)
	}
	return e.save(ctx, p, old.ModifyIndex)
}

// checkBuiltin rejects changes of a built-in policy's fixed fields.
func checkBuiltin(old *acl.Policy, p acl.Policy) error {
	if !operation.BuiltinPolicy(old.ID) {
		return nil
	}
	field := ""
	switch {
	case p.Rules != old.Rules:
		field = "Rules"
	case !slices.Equal(p.Datacenters, old.Datacenters):
		field = "Datacenters"
	case p.Description != old.Description:
		field = "Description"
	default:
		return nil
	}
	return errs.Errorf(errs.Invalid, "Changing the %s for the builtin %s policy is not permitted", field, old.Name)
}

// Read returns a policy. It needs acl:read in the scope. An unknown policy is errs.NotFound.
func (e *Policies) Read(ctx context.Context, caller acl.Caller, req PolicyRead) (*acl.Policy, operation.Meta, error) {
	if err := e.Allow(caller, req.Scope, acl.ACLRead); err != nil {
		return nil, operation.Meta{}, err
	}
	if req.Name == "" {
		id, err := operation.LookupID("policy", req.ID)
		if err != nil {
			return nil, operation.Meta{}, err
		}
		req.ID = id
	}
	var out *acl.Policy
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		err := e.Allow(caller, req.Scope, acl.ACLRead)
		if err != nil {
			return 0, err
		}
		if req.Name != "" {
			out, err = tx.PolicyByName(ws, req.Scope, req.Name)
		} else {
			out, err = tx.Policy(ws, req.Scope, req.ID)
		}
		if err == nil && out == nil {
			err = errNoPolicy
		}
		return tx.LastIndex(state.TablePolicies), err
	})
	return out, meta, err
}

// List returns policies sorted by lower-case name. It needs acl:read.
func (e *Policies) List(ctx context.Context, caller acl.Caller, req PolicyList) ([]PolicyEntry, operation.Meta, error) {
	var out []PolicyEntry
	var filtered bool
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := e.AllowList(caller, req.Scope); err != nil {
			return 0, err
		}
		rows, err := tx.Policies(ws, req.Scope)
		if err != nil {
			return 0, err
		}
		rows, filtered = operation.Readable(caller, rows, func(p *acl.Policy) tenancy.Scope { return p.Scope })
		out = make([]PolicyEntry, 0, len(rows))
		for _, p := range rows {
			out = append(out, policyEntry(p))
		}
		return tx.LastIndex(state.TablePolicies), nil
	})
	meta.FilteredByACLs = filtered
	return out, meta, err
}

func policyEntry(p *acl.Policy) PolicyEntry {
	return PolicyEntry{
		ID: p.ID, Name: p.Name, Description: p.Description, Datacenters: p.Datacenters, Hash: p.Hash,
		Scope: p.Scope, CreateIndex: p.CreateIndex, ModifyIndex: p.ModifyIndex,
	}
}

// Delete removes a policy and thereby all links to the policy. It needs acl:write in the scope. An unknown policy is
// errs.NotFound.
func (e *Policies) Delete(ctx context.Context, caller acl.Caller, s tenancy.Scope, id string, cas *uint64) error {
	if err := e.Allow(caller, s, acl.ACLWrite); err != nil {
		return err
	}
	id, err := operation.LookupID("policy", id)
	if err != nil {
		return err
	}
	p, err := e.Store.Read().Policy(nil, s, id)
	if err != nil {
		return err
	}
	if p == nil {
		return reason.With(reason.ACLObjectNotFound, errs.New(errs.NotFound, "Cannot find policy to delete"))
	}
	if operation.BuiltinPolicy(id) {
		return errs.Errorf(errs.Invalid, "Delete operation not permitted on the builtin %s policy", p.Name)
	}
	stored := func(tx *state.Tx) (*acl.Policy, error) { return tx.Policy(nil, s, id) }
	return operation.ProposeIf(ctx, e.Raft, fsm.PolicyDelete{Scope: s, ID: id}, cas, stored)
}
