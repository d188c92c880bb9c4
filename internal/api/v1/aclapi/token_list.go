package aclapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// List returns tokens sorted by visible secret, without expired tokens, or with req.Page a page sorted by accessor. It
// needs acl:read; secrets are "<hidden>" as in Read.
func (e *Tokens) List(ctx context.Context, caller acl.Caller, req TokenList) ([]acl.Token, operation.Meta, error) {
	if err := e.AllowList(caller, req.Scope); err != nil {
		return nil, operation.Meta{}, err
	}
	filter, err := req.filter()
	if err != nil {
		return nil, operation.Meta{}, err
	}
	var out []acl.Token
	var filtered bool
	var next string
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := e.AllowList(caller, req.Scope); err != nil {
			return 0, err
		}
		var rows []*acl.Token
		if req.Page != (operation.Page{}) {
			rows, next, filtered, err = e.page(tx, ws, caller, req, filter)
		} else if rows, err = tx.Tokens(ws, req.Scope, filter); err == nil {
			rows, filtered = operation.Readable(caller, rows, func(t *acl.Token) tenancy.Scope { return t.Scope })
		}
		if err != nil {
			return 0, err
		}
		if out, err = e.entries(tx, caller, rows); err != nil {
			return 0, err
		}
		return operation.WatchLinks(tx, ws, state.TableTokens)
	})
	meta.FilteredByACLs, meta.NextPage = filtered, next
	if err != nil {
		return nil, meta, err
	}

	listed := make([]*acl.Token, len(out))
	for i := range out {
		listed[i] = &out[i]
	}
	if err := e.disclose(ctx, caller, req.Redact, listed...); err != nil {
		return nil, meta, err
	}
	if req.Page == (operation.Page{}) {
		slices.SortFunc(out, bySecret)
	}
	return out, meta, nil
}

// bySecret compares the visible secrets. If hidden secrets affected the order, a caller could narrow them down by
// creating tokens with chosen secrets.
func bySecret(a, b acl.Token) int {
	return cmp.Or(cmp.Compare(a.SecretID.Reveal(), b.SecretID.Reveal()), cmp.Compare(a.AccessorID, b.AccessorID))
}

// filter returns the filter, or an error if more than one is set.
func (req TokenList) filter() (state.TokenFilter, error) {
	f := state.TokenFilter{
		ServiceName: tenancy.Fold(req.ServiceName), AuthMethod: req.AuthMethod, AuthMethodNamespace: tenancy.Fold(req.AuthMethodNamespace),
	}
	set := 0
	for _, v := range []string{req.Policy, req.Role, req.ServiceName, req.AuthMethod} {
		if v != "" {
			set++
		}
	}
	if set > 1 {
		return f, errs.New(errs.Invalid, "can only filter by one of policy, role, serviceName, or methodName at a time")
	}
	var err error
	if req.Policy != "" {
		f.PolicyID, err = operation.LookupID("token", req.Policy)
	}
	if req.Role != "" {
		f.RoleID, err = operation.LookupID("token", req.Role)
	}
	return f, err
}

// entries returns rows for the caller.
func (e *Tokens) entries(tx *state.Tx, caller acl.Caller, rows []*acl.Token) ([]acl.Token, error) {
	now := e.Time()
	out := make([]acl.Token, 0, len(rows))
	for _, row := range rows {
		if row.Expired(now) {
			continue
		}
		t, err := showToken(tx, row)
		if err == nil {
			t, err = e.redacted(tx, caller, t)
		}
		if err != nil {
			return nil, err
		}
		out = append(out, *t)
	}
	return out, nil
}

// redacted returns t for the caller: without the secret unless the caller could create a token with the same
// permissions.
func (e *Tokens) redacted(tx *state.Tx, caller acl.Caller, t *acl.Token) (*acl.Token, error) {
	if caller.Allowed(t.Scope, acl.ACLWrite, "") && !e.WithholdsSecret(tx, caller, t) {
		err := operation.CheckGrant(tx, caller, t.Scope, t.Policies, t.Roles)
		if err == nil || errs.KindOf(err) != errs.Denied {
			return t, err
		}
	}
	return withoutSecret(t), nil
}

func withoutSecret(t *acl.Token) *acl.Token {
	hidden := *t
	hidden.SecretID = logging.Hidden
	return &hidden
}

// disclose records that the caller receives the visible secrets of tokens. With redact it hides them instead, in place.
func (e *Tokens) disclose(ctx context.Context, caller acl.Caller, redact bool, tokens ...*acl.Token) error {
	var accessors []string
	for _, t := range tokens {
		if redact {
			t.SecretID = logging.Hidden
		} else if t.SecretID != logging.Hidden {
			accessors = append(accessors, t.AccessorID)
		}
	}
	return e.RecordRead(ctx, caller, accessors...)
}
