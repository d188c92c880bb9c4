package configapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// DestinationMode is a destination, possibly a wildcard, whose entry has a mode.
type DestinationMode struct {
	configentry.Service
	Mode configentry.Mode // what proxies do with denied calls
}

// Modes returns the entries with a mode that apply to services in s, for destinations with intention:read.
func (e *Intentions) Modes(ctx context.Context, caller acl.Caller, s tenancy.Scope, r operation.Read) (
	[]DestinationMode, operation.Meta, error,
) {
	var out []DestinationMode
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		caller.SkipCheck() // an empty list needs no permission
		all := tenancy.Scope{Partition: s.Partition, Namespace: tenancy.Wildcard}
		rows, err := tx.ConfigEntries(ws, configentry.KindServiceIntentions, all)
		out = []DestinationMode{}
		for _, row := range rows {
			inScope := s == all || row.Scope == all || row.Scope == s
			if m := row.ServiceIntentions.Mode; m != "" && inScope && caller.Allowed(row.Scope, acl.IntentionRead, row.Name) {
				out = append(out, DestinationMode{row.Destination(), m})
			}
		}
		return tx.LastIndex(state.TableConfigEntries, state.TableNamespaces), err
	})
	return out, meta, err
}

// SetMode switches a destination to audit mode or back. It needs intention:write on the destination.
func (e *Intentions) SetMode(ctx context.Context, caller acl.Caller, to configentry.Service, m configentry.Mode) error {
	if err := caller.Require(to.Scope, acl.IntentionWrite, to.Name); err != nil {
		return err
	}
	if m == "" {
		return errs.New(errs.Invalid, "Mode must be set to 'audit' or 'enforce'")
	}
	var none *configentry.Entry
	alone := none.WithMode(to, m)
	if err := alone.Normalize(); err != nil {
		return err
	}
	audit := alone.ServiceIntentions.Mode == configentry.Audit
	_, err := e.Raft.Propose(ctx, fsm.IntentionModeSet{
		Destination: to, Audit: audit, Explicit: !audit, KeepJWT: true, Author: caller.Author(),
	})
	return err
}

// Denials returns what audit mode for a destination would let through, and what not. It needs intention:read on the destination.
func (e *Intentions) Denials(ctx context.Context, caller acl.Caller, to configentry.Service, r operation.Read) (
	intention.Denials, operation.Meta, error,
) {
	var out intention.Denials
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := caller.Require(to.Scope, acl.IntentionRead, to.Name); err != nil {
			return 0, err
		}
		entries, err := partitionIntentions(tx, ws, to.Partition)
		if err != nil {
			return 0, err
		}
		out = intention.Suspended(entries, to, e.DefaultAllow())
		hidden := func(d configentry.Service) bool {
			return !d.Covers(to) && !caller.Allowed(d.Scope, acl.IntentionRead, d.Name)
		}
		isHidden := func(i intention.Intention) bool { return hidden(i.Destination()) }
		all := len(out.Intentions)
		out.Intentions = slices.DeleteFunc(out.Intentions, isHidden)
		out.Exact = slices.DeleteFunc(out.Exact, isHidden)
		out.Enforced, out.Hidden = slices.DeleteFunc(out.Enforced, hidden), len(out.Intentions) < all
		return tx.LastIndex(state.TableConfigEntries, state.TableNamespaces), nil
	})
	return out, meta, err
}

// modeSwitch returns a warning if replacing stored by next switches a destination between the modes. Both entries may be nil, or of
// another kind.
func modeSwitch(tx *state.Tx, stored, next *configentry.Entry) ([]string, error) {
	e := cmp.Or(stored, next)
	if e == nil || e.ServiceIntentions == nil {
		return nil, nil
	}
	inherits, err := fsm.InheritsAudit(tx, e.Destination())
	audits := func(e *configentry.Entry) bool {
		if e == nil || e.ServiceIntentions.Mode == "" {
			return inherits
		}
		return e.ServiceIntentions.Mode == configentry.Audit
	}
	switch {
	case err != nil || audits(stored) == audits(next):
		return nil, err
	case audits(next):
		return []string{e.Destination().String() + " is now in audit mode: every caller without an exact denial is let through"}, nil
	}
	return []string{e.Destination().String() + " has left audit mode: calls that its intentions deny now fail"}, nil
}

// modeAfterDelete returns what has to remain of an entry, which may be nil, so that its deletion does not switch audit mode on, and
// a warning if a mode changes or remains. An entry without sources is deleted for the sake of its mode.
func modeAfterDelete(tx *state.Tx, e *configentry.Entry) (remains *configentry.Entry, warnings []string, err error) {
	warnings, err = modeSwitch(tx, e, nil)
	if warnings == nil || e.ServiceIntentions.Mode != configentry.Enforce || len(e.ServiceIntentions.Sources) == 0 {
		return nil, warnings, err
	}
	to := e.Destination()
	return remains.WithMode(to, configentry.Enforce), []string{`the intentions are deleted, but Mode = "enforce" remains, since ` +
		to.String() + " would inherit audit mode; to remove the mode too, delete the entry again"}, nil
}

// decide returns the decision about a connection, in the mode of the destination.
func (e *Intentions) decide(tx *state.Tx, ws memdb.WatchSet, from, to configentry.Service) (intention.Decision, uint64, error) {
	entries, index, err := tx.IntentionsTo(ws, to.Scope, to.Name)
	return intention.Evaluate(from, to, intention.All(entries...), e.DefaultAllow()).InMode(configentry.Audits(entries, to)), index, err
}

// intentionModes handles GET /v1/connect/intentions/mode.
func (a *API) intentionModes(r *httpserver.Request) (any, error) {
	return r.Answer(a.Intentions.Modes(r.Context(), r.Caller, r.Scope, r.Read))
}

// intentionDenials handles GET /v1/connect/intentions/denials.
func (a *API) intentionDenials(r *httpserver.Request) (any, error) {
	to, err := EndIn(r, "destination", r.Query.Get("destination"))
	if err != nil {
		return nil, err
	}
	return r.Answer(a.Intentions.Denials(r.Context(), r.Caller, to, r.Read))
}

// intentionSetMode handles PUT /v1/connect/intentions/mode.
func (a *API) intentionSetMode(r *httpserver.Request) (any, error) {
	to, err := EndIn(r, "destination", r.Query.Get("destination"))
	if err != nil {
		return nil, err
	}
	var body struct{ Mode configentry.Mode }
	if err := r.DecodeAnyCase(httpserver.DecodeFailed, &body); err != nil {
		return nil, err
	}
	if err := a.Intentions.SetMode(r.Context(), r.Caller, to, body.Mode); err != nil {
		return nil, err
	}
	return true, nil
}
