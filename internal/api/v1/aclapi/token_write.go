package aclapi

import (
	"context"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Update replaces the token with the given accessor; only its IDs and expiration remain. It needs acl:write in the
// token's scope, and permission for the token's old links. A changed read-only field is errs.Invalid. With cas the
// stored token needs this ModifyIndex.
func (e *Tokens) Update(ctx context.Context, caller acl.Caller, accessor string, req TokenWrite, cas *uint64) (*acl.Token, error) {
	if err := e.Allow(caller, req.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if req.AccessorID != "" && !strings.EqualFold(req.AccessorID, accessor) {
		return nil, errs.New(errs.Invalid, "Token Accessor ID in URL and payload do not match")
	}
	if !uuid.Valid(accessor) {
		return nil, errs.New(errs.Invalid, "AccessorID is not a valid UUID")
	}
	return operation.RetryOnConflict(func() (*acl.Token, error) { return e.update(ctx, caller, accessor, req, cas) })
}

func (e *Tokens) update(ctx context.Context, caller acl.Caller, accessor string, req TokenWrite, cas *uint64) (*acl.Token, error) {
	tx := e.Store.Read()
	old, err := e.live(tx, req.Scope, accessor)
	if err != nil {
		return nil, err
	}
	if old == nil {
		return nil, reason.With(reason.ACLObjectNotFound, errs.Errorf(errs.Invalid, "Cannot find token %q", accessor))
	}
	if err := operation.CheckIndex(cas, old.ModifyIndex); err != nil {
		return nil, err
	}
	if err := operation.CheckGrant(tx, caller, old.Scope, old.Policies, old.Roles); err != nil {
		return nil, err
	}
	withheld := e.WithholdsSecret(tx, caller, old)
	if withheld && req.SecretID == logging.Hidden { // clients send back what they have read
		req.SecretID = ""
	}
	if err := checkReadOnly(old, req); err != nil {
		return nil, err
	}
	t := *old
	t.Name, t.Description = req.Name, req.Description
	t.Policies, t.Roles = req.Policies, req.Roles
	t.ServiceIdentities, t.NodeIdentities = req.ServiceIdentities, req.NodeIdentities
	t.TemplatedPolicies = req.TemplatedPolicies
	if withheld && !e.WithholdsSecret(tx, caller, &t) {
		return nil, errs.New(errs.Denied, "Permission denied: the description marks this as a management token, so a login cannot change it")
	}

	saved, err := e.save(ctx, caller, tx, fsm.TokenSet{Token: t, IfIndex: old.ModifyIndex})
	if err != nil {
		return nil, err
	}
	if withheld {
		return withoutSecret(saved), nil
	}
	return saved, e.RecordRead(ctx, caller, saved.AccessorID)
}

// live returns the token with accessor in s, or nil if there is none or it has expired.
func (e *Tokens) live(tx *state.Tx, s tenancy.Scope, accessor string) (*acl.Token, error) {
	t, err := tx.Token(nil, s, strings.ToLower(accessor))
	if err != nil || t == nil || t.Expired(e.Time()) {
		return nil, err
	}
	return t, nil
}

// checkReadOnly rejects changes of a token's read-only fields.
func checkReadOnly(old *acl.Token, req TokenWrite) error {
	switch {
	case req.SecretID != "" && !req.SecretID.Equal(old.SecretID):
		return errs.New(errs.Invalid, "Changing a token's SecretID is not permitted")
	case req.Local != old.Local:
		return errs.Errorf(errs.Invalid, "Cannot toggle local mode of %s: set Local to %t, as in the existing token", old.AccessorID, old.Local)
	case req.AuthMethod != "" && req.AuthMethod != old.AuthMethod:
		return errs.Errorf(errs.Invalid, "Cannot change AuthMethod of %s", old.AccessorID)
	case req.ExpirationTTL != 0 || changesExpiration(old, req):
		return errs.Errorf(errs.Invalid, "Cannot change expiration time of %s", old.AccessorID)
	}
	return nil
}

func changesExpiration(old *acl.Token, req TokenWrite) bool {
	if req.ExpirationTime == nil || req.ExpirationTime.IsZero() {
		return false
	}
	return old.ExpirationTime == nil || !old.ExpirationTime.Equal(*req.ExpirationTime)
}

// Clone creates a token with the links, locality and expiration time of the token with the given accessor; req may set
// another name and description. It needs acl:write in the scope.
func (e *Tokens) Clone(ctx context.Context, caller acl.Caller, accessor string, req TokenWrite) (*acl.Token, error) {
	if err := e.Allow(caller, req.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	id, err := operation.LookupID("token", accessor)
	if err != nil {
		return nil, err
	}
	tx := e.Store.Read()
	old, err := e.live(tx, req.Scope, id)
	if err != nil {
		return nil, err
	}
	if old == nil {
		return nil, errNoToken
	}
	if old.AuthMethod != "" {
		return nil, errs.New(errs.Invalid, "Cannot clone a token created from an auth method")
	}
	t := *old
	t.AccessorID, t.SecretID = "", ""
	t.CreateTime = e.Time().UTC()
	t.CreateIndex, t.ModifyIndex = 0, 0
	if req.Description != "" {
		t.Description = req.Description
	}
	if req.Name != "" {
		t.Name = req.Name
	}
	if err := e.checkNew(tx, &t); err != nil {
		return nil, err
	}
	if t.Policies, err = operation.ShowPolicies(tx, t.Scope, t.Policies); err != nil {
		return nil, err
	}
	if t.Roles, err = operation.ShowRoles(tx, t.Scope, t.Roles); err != nil {
		return nil, err
	}
	t.TemplatedPolicies = slices.Clone(t.TemplatedPolicies) // CheckIdentities changes the elements in place
	return e.save(ctx, caller, tx, fsm.TokenSet{Token: t, Create: true})
}

// Delete removes a token. It needs acl:write in the scope. An unknown token is errs.NotFound.
func (e *Tokens) Delete(ctx context.Context, caller acl.Caller, s tenancy.Scope, accessor string, cas *uint64) error {
	if err := e.Allow(caller, s, acl.ACLWrite); err != nil {
		return err
	}
	if !uuid.Valid(accessor) {
		return errs.New(errs.Invalid, "Accessor ID is missing or an invalid UUID")
	}
	accessor = strings.ToLower(accessor)
	switch accessor {
	case acl.AnonymousAccessor:
		return errs.New(errs.Invalid, "Delete operation not permitted on the anonymous token")
	case caller.AccessorID:
		return errs.New(errs.Invalid, "Deletion of the request's authorization token is not permitted")
	}
	t, err := e.live(e.Store.Read(), s, accessor)
	if err != nil {
		return err
	}
	if t == nil {
		return reason.With(reason.ACLObjectNotFound, errs.New(errs.NotFound, "Cannot find token to delete"))
	}
	stored := func(tx *state.Tx) (*acl.Token, error) { return tx.Token(nil, s, accessor) }
	return operation.ProposeIf(ctx, e.Raft, fsm.TokenDelete{Scope: s, AccessorID: accessor}, cas, stored)
}
