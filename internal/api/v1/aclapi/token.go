package aclapi

import (
	"context"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// minTokenTTL is the minimum TTL of a token.
const minTokenTTL = time.Minute

// errNoToken is the error for an unknown token, errNoSelf for the caller's own unknown token: clients expect 403, not
// 404.
var (
	errNoToken = errs.Errorf(errs.Denied, "token does not exist: %w", acl.ErrNoSuch)
	errNoSelf  = errs.Errorf(errs.Denied, "token does not exist: %w", acl.ErrNotFound)
)

// Tokens are the operations on tokens.
type Tokens struct{ *operation.Backend }

// TokenWrite is the body of a request to create, update or clone a token. Read-only fields (times, hash, indexes) are
// accepted and ignored.
type TokenWrite struct {
	acl.Token
	ExpirationTTL jsontype.OptionalDuration
}

// TokenRead selects a token.
type TokenRead struct {
	tenancy.Scope
	AccessorID string
	Expanded   bool // include the linked policies and roles
	Redact     bool // hide the secret
	operation.Read
}

// TokenReadResult is a token with an optional expansion.
type TokenReadResult struct {
	acl.Token
	*operation.Expansion
}

// TokenList selects the tokens of a namespace, or with "*" of a partition, with at most one filter.
type TokenList struct {
	tenancy.Scope
	Policy, Role        string // IDs
	ServiceName         string // of a service identity
	AuthMethod          string // created by logins with this method
	AuthMethodNamespace string // of AuthMethod; "" is any
	Redact              bool   // hide all secrets
	operation.Page
	operation.Read
}

// Create creates a token and returns the token with the secret. The permission is acl:write in the token's scope. An
// invalid request is errs.Invalid.
func (e *Tokens) Create(ctx context.Context, caller acl.Caller, req TokenWrite) (*acl.Token, error) {
	if err := e.Allow(caller, req.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	tx := e.Store.Read()
	if err := tx.CheckScope(req.Scope); err != nil {
		return nil, err
	}
	t := req.Token
	t.CreateTime = e.Time().UTC()
	if err := e.checkNew(tx, &t); err != nil {
		return nil, err
	}
	if err := setExpiration(&t, time.Duration(req.ExpirationTTL)); err != nil {
		return nil, err
	}
	return e.save(ctx, caller, tx, fsm.TokenSet{Token: t, Create: true})
}

// checkNew validates the fields that only a new token can set, and generates missing IDs.
func (e *Tokens) checkNew(tx *state.Tx, t *acl.Token) error {
	if t.AuthMethod != "" || t.AuthMethodNamespace != "" {
		return errs.New(errs.Invalid, "AuthMethod field is disallowed outside of login: omit AuthMethod and AuthMethodNamespace")
	}
	t.Principal = "" // only a login proves one
	if t.AccessorID == "" {
		t.AccessorID = uuid.New()
	}
	if t.SecretID == "" {
		t.SecretID = logging.Secret(uuid.New())
	}
	t.AccessorID = strings.ToLower(t.AccessorID)
	if err := checkTokenID(tx, "AccessorID", t.AccessorID); err != nil {
		return err
	}
	return checkTokenID(tx, "SecretID", t.SecretID.Reveal())
}

// checkTokenID validates a given AccessorID or SecretID: both must differ from all IDs of existing tokens.
func checkTokenID(tx *state.Tx, field, id string) error {
	if err := acl.ValidateTokenID(field, id); err != nil {
		return err
	}
	byAccessor, err := tx.TokenByAccessor(nil, id)
	if err != nil {
		return err
	}
	bySecret, err := tx.TokenBySecret(nil, logging.Secret(id))
	if err != nil {
		return err
	}
	if byAccessor != nil || bySecret != nil {
		return errs.Errorf(errs.Invalid, "Invalid Token: %s is already in use", field)
	}
	return nil
}

// setExpiration sets the expiration time of a new token.
func setExpiration(t *acl.Token, ttl time.Duration) error {
	if t.ExpirationTime != nil && t.ExpirationTime.IsZero() {
		t.ExpirationTime = nil
	}
	switch {
	case ttl < 0:
		return errs.Errorf(errs.Invalid, "Token Expiration TTL '%s' should be > 0", ttl)
	case ttl > 0 && t.ExpirationTime != nil:
		return errs.New(errs.Invalid, "Token Expiration TTL and Expiration Time cannot both be set")
	case ttl > 0:
		end := t.CreateTime.Add(ttl)
		t.ExpirationTime = &end
	case t.ExpirationTime == nil:
		return nil
	}
	_, t.ExpirationOffset = t.ExpirationTime.Zone()
	left := t.ExpirationTime.Sub(t.CreateTime)
	switch {
	case left < 0:
		return errs.New(errs.Invalid, "ExpirationTime cannot be before CreateTime")
	case left < minTokenTTL:
		return errs.Errorf(errs.Invalid, "ExpirationTime cannot be less than %s in the future (was %s)", minTokenTTL, left.Round(time.Second))
	}
	return nil
}

// save resolves the links of the token in cmd with the caller's permissions, stores the token and returns it.
func (e *Tokens) save(ctx context.Context, caller acl.Caller, tx *state.Tx, cmd fsm.TokenSet) (*acl.Token, error) {
	t := &cmd.Token
	policies, err := operation.PolicyLinks(tx, caller, t.Scope, t.Policies, "No such ACL policy with ID %q")
	if err != nil {
		return nil, err
	}
	roles, err := operation.RoleLinks(tx, caller, t.Scope, t.Roles)
	if err != nil {
		return nil, err
	}
	if err := t.CheckIdentities(); err != nil {
		return nil, err
	}
	t.Policies, t.Roles = operation.IDsOnly(policies), operation.IDsOnly(roles)
	t.SetHash()
	if cmd.Create { // first, since the caller may have chosen the secret, and then needs no response
		if err := e.RecordCreation(ctx, caller, t.AccessorID); err != nil {
			return nil, err
		}
	}
	if _, err := e.Raft.Propose(ctx, cmd); err != nil {
		return nil, err
	}
	return showStored(e.Store.Read(), t.Scope, t.AccessorID)
}

// showStored is showToken for the token with an accessor. It returns errNoToken if there is none.
func showStored(tx *state.Tx, s tenancy.Scope, accessor string) (*acl.Token, error) {
	stored, err := tx.Token(nil, s, accessor)
	if err != nil {
		return nil, err
	}
	if stored == nil {
		return nil, errNoToken
	}
	return showToken(tx, stored)
}

// showToken returns a stored token with the names of its links.
func showToken(tx *state.Tx, stored *acl.Token) (*acl.Token, error) {
	if len(stored.Policies) == 0 && len(stored.Roles) == 0 {
		return stored, nil
	}
	t := *stored
	var err error
	if t.Policies, err = operation.ShowPolicies(tx, t.Scope, t.Policies); err != nil {
		return nil, err
	}
	if t.Roles, err = operation.ShowRoles(tx, t.Scope, t.Roles); err != nil {
		return nil, err
	}
	return &t, nil
}

// Read returns a token. It needs acl:read in the scope; the secret is "<hidden>" for callers that could not create such
// a token, and by operation.Backend.WithholdsSecret. An unknown token is errs.Denied.
func (e *Tokens) Read(ctx context.Context, caller acl.Caller, req TokenRead) (*TokenReadResult, operation.Meta, error) {
	if err := e.Allow(caller, req.Scope, acl.ACLRead); err != nil {
		return nil, operation.Meta{}, err
	}
	id, err := operation.LookupID("token", req.AccessorID)
	if err != nil {
		return nil, operation.Meta{}, err
	}
	var out *TokenReadResult
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := e.Allow(caller, req.Scope, acl.ACLRead); err != nil {
			return 0, err
		}
		t, err := tx.Token(ws, req.Scope, id)
		if err != nil {
			return 0, err
		}
		if out, err = e.readResult(tx, caller, t, req.Expanded); err != nil {
			return 0, err
		}
		return operation.WatchLinks(tx, ws, state.TableTokens)
	})
	if err == nil {
		err = e.disclose(ctx, caller, req.Redact, &out.Token)
	}
	if err != nil {
		return nil, operation.Meta{}, err
	}
	return out, meta, nil
}

// readResult returns stored, which may be nil, for the caller.
func (e *Tokens) readResult(tx *state.Tx, caller acl.Caller, stored *acl.Token, expanded bool) (*TokenReadResult, error) {
	if stored == nil || stored.Expired(e.Time()) {
		return nil, errNoToken
	}
	t, err := showToken(tx, stored)
	if err != nil {
		return nil, err
	}
	if t, err = e.redacted(tx, caller, t); err != nil {
		return nil, err
	}
	out := &TokenReadResult{Token: *t}
	if expanded {
		out.Expansion, err = e.Resolver.Expand(tx, stored)
	}
	return out, err
}

// Self returns the token with a secret, including the secret. It needs no permission. An unknown or empty secret is
// errs.Denied.
func (e *Tokens) Self(ctx context.Context, secret logging.Secret, r operation.Read) (*acl.Token, operation.Meta, error) {
	if !e.Resolver.Enabled {
		return nil, operation.Meta{}, acl.ErrDisabled
	}
	if err := e.Resolver.EnsureToken(ctx, secret); err != nil {
		return nil, operation.Meta{}, err
	}
	var out *acl.Token
	meta, err := e.Block(ctx, acl.Caller{}, r, func(_ acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		t, err := e.Resolver.Token(tx, ws, secret)
		if err != nil {
			return 0, err
		}
		if secret == "" || t == nil || t.Expired(e.Time()) {
			return 0, errNoSelf
		}
		e.Resolver.NoteUse(t)
		if out, err = showToken(tx, t); err != nil {
			return 0, err
		}
		return operation.WatchLinks(tx, ws, state.TableTokens)
	})
	if err != nil {
		return nil, operation.Meta{}, err
	}
	return out, meta, nil
}
