package loginapi

import (
	"context"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var errNoAuthMethod = errs.Errorf(errs.NotFound, "Requested auth method does not exist: %w", acl.ErrNoSuch)

// AuthMethods are the operations on auth methods.
type AuthMethods struct {
	*operation.Backend
	Verifiers *Verifiers
}

// AuthMethodRead is a request for an auth method.
type AuthMethodRead struct {
	tenancy.Scope
	Name string
	operation.Read
}

// AuthMethodList is a request for the auth methods of a namespace, or with "*" of all namespaces in a partition.
type AuthMethodList struct {
	tenancy.Scope
	operation.Read
}

// AuthMethodEntry is an auth method in a list, without the Config and the credentials there. The JSON is the API's.
type AuthMethodEntry struct {
	MaxTokenTTL   string `json:",omitempty"`
	Name          string
	Type          string
	DisplayName   string `json:",omitempty"`
	Description   string `json:",omitempty"`
	TokenLocality string `json:",omitempty"`
	tenancy.Scope
	CreateIndex uint64
	ModifyIndex uint64
}

// Set creates an auth method or replaces the method of the same name, ignoring case. name is the name in the URL or "".
// It needs acl:write in the method's scope, and returns errs.Invalid for an invalid m. With cas the stored method must have that ModifyIndex.
func (e *AuthMethods) Set(ctx context.Context, caller acl.Caller, name string, m authmethod.Method, cas *uint64) (*authmethod.Method, error) {
	if err := e.Allow(caller, m.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if m.Name == "" {
		m.Name = name
	}
	if name != "" && !strings.EqualFold(m.Name, name) {
		return nil, errs.New(errs.Invalid, "AuthMethod Name in URL and payload do not match")
	}
	tx := e.Store.Read()
	if err := tx.CheckScope(m.Scope); err != nil {
		return nil, err
	}
	old, err := tx.AuthMethod(nil, m.Scope, m.Name)
	if err != nil {
		return nil, err
	}
	if err := operation.CheckRow(cas, old); err != nil { // before the errors and effects of a replacement that the caller does not want
		return nil, err
	}
	if old != nil && m.Type == "" {
		m.Type = old.Type
	}
	if old != nil && m.Type != old.Type {
		return nil, errs.New(errs.Invalid, "the Type field of an Auth Method is immutable")
	}
	verifier, err := authmethod.ValidateMethod(&m, e.Verifiers.Types)
	if err != nil {
		return nil, err
	}
	if k, ok := verifier.(authmethod.KeyCacher); ok {
		if err := k.Check(ctx); err != nil && k.Ready(ctx) != nil {
			return nil, errs.Errorf(errs.Invalid, "Invalid Auth Method: %w", err)
		}
	}
	cmd := fsm.AuthMethodSet{Method: m}
	if cas != nil {
		cmd.IfIndex = *cas
	}
	if err := e.propose(ctx, old, cmd, cas); err != nil {
		return nil, err
	}
	stored, err := e.Store.Read().AuthMethod(nil, m.Scope, m.Name)
	if err == nil && stored == nil {
		err = errNoAuthMethod
	}
	return stored, err
}

// refreshInterval is the time between checks for outdated issuer keys. Refreshing them in advance avoids delays during
// logins.
const refreshInterval = 10 * time.Minute

// Run keeps the issuer keys of all auth methods up to date until ctx is done. It also runs on followers, since each can
// become the leader while an issuer is unavailable.
func (e *AuthMethods) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		changed := memdb.NewWatchSet()
		changed.Add(e.Store.RestoredCh())
		if err := e.refreshKeys(ctx, changed); err != nil {
			return err
		}
		wait, cancel := context.WithTimeout(ctx, refreshInterval)
		_ = changed.WatchCtx(wait) // the cause does not matter
		cancel()
	}
	return nil
}

// refreshKeys fetches missing and outdated issuer keys. Errors are ignored; the next login retries. changed collects
// the watch channels of the auth methods.
func (e *AuthMethods) refreshKeys(ctx context.Context, changed memdb.WatchSet) error {
	tx := e.Store.Read()
	partitions, err := tx.Partitions(changed)
	if err != nil {
		return err
	}
	for _, p := range partitions {
		methods, err := tx.AuthMethods(changed, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
		if err != nil {
			return err
		}
		for _, m := range methods {
			v, err := e.Verifiers.Of(m)
			if k, ok := v.(authmethod.KeyCacher); ok && err == nil {
				_ = k.Ready(ctx)
			}
		}
	}
	return nil
}

// Read returns an auth method. It needs acl:read in the scope, and returns errs.NotFound for an unknown method.
func (e *AuthMethods) Read(ctx context.Context, caller acl.Caller, req AuthMethodRead) (*authmethod.Method, operation.Meta, error) {
	var out *authmethod.Method
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		err := e.Allow(caller, req.Scope, acl.ACLRead)
		if err != nil {
			return 0, err
		}
		out, err = tx.AuthMethod(ws, req.Scope, req.Name)
		if err == nil && out == nil {
			err = errNoAuthMethod
		}
		if err == nil && caller.Authorizer.HidesSecrets() {
			out = redactedMethod(out)
		}
		return tx.LastIndex(state.TableAuthMethods), err
	})
	return out, meta, err
}

// List returns auth methods sorted by name. It needs acl:read.
func (e *AuthMethods) List(ctx context.Context, caller acl.Caller, req AuthMethodList) ([]AuthMethodEntry, operation.Meta, error) {
	var out []AuthMethodEntry
	var filtered bool
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := e.AllowList(caller, req.Scope); err != nil {
			return 0, err
		}
		rows, err := tx.AuthMethods(ws, req.Scope)
		if err != nil {
			return 0, err
		}
		rows, filtered = operation.Readable(caller, rows, func(m *authmethod.Method) tenancy.Scope { return m.Scope })
		out = make([]AuthMethodEntry, 0, len(rows))
		for _, m := range rows {
			out = append(out, authMethodEntry(m))
		}
		return tx.LastIndex(state.TableAuthMethods), nil
	})
	meta.FilteredByACLs = filtered
	return out, meta, err
}

func authMethodEntry(m *authmethod.Method) AuthMethodEntry {
	entry := AuthMethodEntry{
		Name: m.Name, Type: m.Type, DisplayName: m.DisplayName, Description: m.Description,
		TokenLocality: m.TokenLocality, Scope: m.Scope, CreateIndex: m.CreateIndex, ModifyIndex: m.ModifyIndex,
	}
	if m.MaxTokenTTL != 0 {
		entry.MaxTokenTTL = m.MaxTokenTTL.String()
	}
	return entry
}

// Delete removes an auth method with the binding rules and all tokens from logins. The permission is acl:write in the
// scope. The error for an unknown method is errs.NotFound.
func (e *AuthMethods) Delete(ctx context.Context, caller acl.Caller, s tenancy.Scope, name string, cas *uint64) error {
	if err := e.Allow(caller, s, acl.ACLWrite); err != nil {
		return err
	}
	m, err := e.Store.Read().AuthMethod(nil, s, name)
	if err != nil {
		return err
	}
	if m == nil {
		return reason.With(reason.ACLObjectNotFound, errs.New(errs.NotFound, "Cannot find auth method to delete"))
	}
	stored := func(tx *state.Tx) (*authmethod.Method, error) { return tx.AuthMethod(nil, s, name) }
	return operation.ProposeIf(ctx, e.Raft, fsm.AuthMethodDelete{Scope: s, Name: name}, cas, stored)
}
