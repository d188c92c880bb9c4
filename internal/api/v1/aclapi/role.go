package aclapi

import (
	"context"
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

var errNoRole = errs.Errorf(errs.NotFound, "Requested role does not exist: %w", acl.ErrNoSuch)

// Roles are the operations on roles.
type Roles struct{ *operation.Backend }

// RoleRead selects a role by ID or name.
type RoleRead struct {
	tenancy.Scope
	ID, Name string
	operation.Read
}

// RoleList selects the roles of a namespace, or with "*" of a partition; with Policy, an ID, only roles with a link to
// this policy.
type RoleList struct {
	tenancy.Scope
	Policy string
	operation.Read
}

// Create creates a role and returns the stored role. The permission is acl:write in the role's scope. An invalid role
// is errs.Invalid.
func (e *Roles) Create(ctx context.Context, caller acl.Caller, r acl.Role) (*acl.Role, error) {
	if err := e.Allow(caller, r.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if r.ID != "" {
		return nil, errs.New(errs.Invalid, "Role ID in URL and payload do not match")
	}
	r.ID = uuid.New()
	return e.create(ctx, caller, r)
}

// Import is Create with the ID in r. It also needs the permission of operation.KeptID.
func (e *Roles) Import(ctx context.Context, caller acl.Caller, r acl.Role) (_ *acl.Role, err error) {
	if err := e.Allow(caller, r.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if r.ID, err = operation.KeptID(e.Store.Read(), caller, r.ID); err != nil {
		return nil, err
	}
	return e.create(ctx, caller, r)
}

func (e *Roles) create(ctx context.Context, caller acl.Caller, r acl.Role) (*acl.Role, error) {
	tx := e.Store.Read()
	if err := tx.CheckScope(r.Scope); err != nil {
		return nil, err
	}
	if err := r.Validate(); err != nil {
		return nil, err
	}
	if err := checkRoleName(tx, r, "Invalid Role: A Role with Name %q already exists"); err != nil {
		return nil, err
	}
	return e.save(ctx, caller, tx, fsm.RoleSet{Role: r})
}

// checkRoleName returns an error with the text taken if another role has r's name.
func checkRoleName(tx *state.Tx, r acl.Role, taken string) error {
	other, err := tx.RoleByName(nil, r.Scope, r.Name)
	if err == nil && other != nil && other.ID != r.ID {
		err = errs.Errorf(errs.Invalid, taken, r.Name)
	}
	return err
}

// save resolves the links of the role in cmd with the caller's permissions, stores the role and returns it.
func (e *Roles) save(ctx context.Context, caller acl.Caller, tx *state.Tx, cmd fsm.RoleSet) (*acl.Role, error) {
	r := &cmd.Role
	links, err := operation.PolicyLinks(tx, caller, r.Scope, r.Policies, "Failed to apply role upsert request: No such policy with ID: %s")
	if err != nil {
		return nil, err
	}
	r.Policies = operation.IDsOnly(links)
	r.SetHash()
	if _, err := e.Raft.Propose(ctx, cmd); err != nil {
		return nil, err
	}
	tx = e.Store.Read()
	stored, err := tx.Role(nil, r.Scope, r.ID)
	if err != nil {
		return nil, err
	}
	if stored == nil {
		return nil, errNoRole
	}
	return operation.ShowRole(tx, stored)
}

// Update replaces the role with the given ID. It needs acl:write in the scope, and permission for the role's old links.
// With cas the stored role needs this ModifyIndex.
func (e *Roles) Update(ctx context.Context, caller acl.Caller, id string, r acl.Role, cas *uint64) (*acl.Role, error) {
	if err := e.Allow(caller, r.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if r.ID != "" && !strings.EqualFold(r.ID, id) {
		return nil, errs.New(errs.Invalid, "Role ID in URL and payload do not match")
	}
	if !uuid.Valid(id) {
		return nil, errs.Errorf(errs.Invalid, "Role ID invalid UUID: the ID in the URL must be a full UUID, not %q", id)
	}
	r.ID = strings.ToLower(id)
	return operation.RetryOnConflict(func() (*acl.Role, error) { return e.update(ctx, caller, r, cas) })
}

func (e *Roles) update(ctx context.Context, caller acl.Caller, r acl.Role, cas *uint64) (*acl.Role, error) {
	tx := e.Store.Read()
	old, err := tx.Role(nil, r.Scope, r.ID)
	if err != nil {
		return nil, err
	}
	if old == nil {
		return nil, reason.With(reason.ACLObjectNotFound, errs.Errorf(errs.Invalid, "cannot find role %s", r.ID))
	}
	if err := operation.CheckIndex(cas, old.ModifyIndex); err != nil {
		return nil, err
	}
	if err := operation.CheckGrant(tx, caller, old.Scope, old.Policies, nil); err != nil {
		return nil, err
	}
	if err := r.Validate(); err != nil {
		return nil, err
	}
	if err := checkRoleName(tx, r, "Invalid Role: A role with name %q already exists"); err != nil {
		return nil, err
	}
	return e.save(ctx, caller, tx, fsm.RoleSet{Role: r, IfIndex: old.ModifyIndex})
}

// Read returns a role. It needs acl:read in the scope. An unknown role is errs.NotFound.
func (e *Roles) Read(ctx context.Context, caller acl.Caller, req RoleRead) (*acl.Role, operation.Meta, error) {
	if err := e.Allow(caller, req.Scope, acl.ACLRead); err != nil {
		return nil, operation.Meta{}, err
	}
	if req.Name == "" {
		id, err := operation.LookupID("role", req.ID)
		if err != nil {
			return nil, operation.Meta{}, err
		}
		req.ID = id
	}
	var out *acl.Role
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		err := e.Allow(caller, req.Scope, acl.ACLRead)
		if err != nil {
			return 0, err
		}
		var row *acl.Role
		if req.Name != "" {
			row, err = tx.RoleByName(ws, req.Scope, req.Name)
		} else {
			row, err = tx.Role(ws, req.Scope, req.ID)
		}
		if err != nil {
			return 0, err
		}
		if row == nil {
			return 0, errNoRole
		}
		if out, err = operation.ShowRole(tx, row); err != nil {
			return 0, err
		}
		return operation.WatchLinks(tx, ws, state.TableRoles)
	})
	return out, meta, err
}

// List returns roles sorted by lower-case name. It needs acl:read.
func (e *Roles) List(ctx context.Context, caller acl.Caller, req RoleList) ([]acl.Role, operation.Meta, error) {
	if err := e.AllowList(caller, req.Scope); err != nil {
		return nil, operation.Meta{}, err
	}
	if req.Policy != "" {
		id, err := operation.LookupID("role", req.Policy)
		if err != nil {
			return nil, operation.Meta{}, err
		}
		req.Policy = id
	}
	var out []acl.Role
	var filtered bool
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := e.AllowList(caller, req.Scope); err != nil {
			return 0, err
		}
		rows, err := tx.Roles(ws, req.Scope, req.Policy)
		if err != nil {
			return 0, err
		}
		rows, filtered = operation.Readable(caller, rows, func(r *acl.Role) tenancy.Scope { return r.Scope })
		out = make([]acl.Role, 0, len(rows))
		for _, row := range rows {
			r, err := operation.ShowRole(tx, row)
			if err != nil {
				return 0, err
			}
			out = append(out, *r)
		}
		return operation.WatchLinks(tx, ws, state.TableRoles)
	})
	meta.FilteredByACLs = filtered
	return out, meta, err
}

// Delete removes a role and thereby all links to the role. It needs acl:write in the scope, and permission for the
// role's links. An unknown role is errs.NotFound.
func (e *Roles) Delete(ctx context.Context, caller acl.Caller, s tenancy.Scope, id string, cas *uint64) error {
	if err := e.Allow(caller, s, acl.ACLWrite); err != nil {
		return err
	}
	id, err := operation.LookupID("role", id)
	if err != nil {
		return err
	}
	tx := e.Store.Read()
	r, err := tx.Role(nil, s, id)
	if err != nil {
		return err
	}
	if r == nil {
		return reason.With(reason.ACLObjectNotFound, errs.New(errs.NotFound, "Cannot find role to delete"))
	}
	if err := operation.CheckGrant(tx, caller, s, r.Policies, nil); err != nil {
		return err
	}
	stored := func(tx *state.Tx) (*acl.Role, error) { return tx.Role(nil, s, id) }
	return operation.ProposeIf(ctx, e.Raft, fsm.RoleDelete{Scope: s, ID: id}, cas, stored)
}
