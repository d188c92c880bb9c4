package configapi

import (
	"cmp"
	"context"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/filter"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Intentions are the operations on single intentions, which are stored in service-intentions entries, one entry for
// each destination.
type Intentions struct {
	*operation.Backend
	DefaultPolicy string // "allow" or "deny", where no intention says anything; "" is as for ACLs
}

// writeDenial returns the error for a missing intention:write. Consul's text for these operations does not name the permission.
func writeDenial(caller acl.Caller, s tenancy.Scope, destination string) error {
	if hasLimitedRole(caller) {
		return caller.Denial(s, acl.IntentionWrite, destination)
	}
	return errs.New(errs.Denied, "Permission denied")
}

// DefaultAllow reports whether services may connect where no intention says anything.
func (e *Intentions) DefaultAllow() bool {
	switch e.DefaultPolicy {
	case "allow":
		return true
	case "deny":
		return false
	}
	return !e.Resolver.Enabled || e.Resolver.DefaultPolicyAllow
}

// IntentionList asks for the intentions about the services of a namespace, or of all of a
// partition ("*").
type IntentionList struct {
	tenancy.Scope
	Filter string // an expression over intentions
	operation.Read
}

// IntentionRead selects an intention, or a connection, by source and destination.
type IntentionRead struct {
	Source, Destination configentry.Service
	SamenessGroup       string // of the source, in place of its partition; only for Get
	operation.Read
}

// IntentionMatch selects the intentions with each of several services as source or as destination.
type IntentionMatch struct {
	By       intention.By
	Services []configentry.Service
	operation.Read
}

// List returns the intentions for destinations with intention:read, in order of precedence.
func (e *Intentions) List(ctx context.Context, caller acl.Caller, req IntentionList) ([]intention.Intention, operation.Meta, error) {
	expression, err := filter.NewSearch(ctx, req.Filter, intention.Intention{}, caller.Authorizer.AnyIn(req.Scope))
	if err != nil {
		return nil, operation.Meta{}, err
	}
	var out []intention.Intention
	hidden := false
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		rows, err := tx.ConfigEntries(ws, configentry.KindServiceIntentions, req.Scope)
		caller.SkipCheck() // an empty list needs no permission
		var seen []*configentry.Entry
		for _, row := range rows {
			if caller.Allowed(row.Scope, acl.IntentionRead, row.Name) {
				seen = append(seen, row)
			}
		}
		hidden = len(seen) < len(rows)
		out = []intention.Intention{}
		for _, i := range intention.All(seen...) {
			if expression.Match(&i) {
				out = append(out, i)
			}
		}
		return tx.LastIndex(state.TableConfigEntries, state.TableNamespaces), cmp.Or(err, expression.Err())
	})
	meta.FilteredByACLs = hidden && !caller.Anonymous()
	return out, meta, err
}

// Get returns the intention with exactly this source and destination, nil if there is none. It needs intention:read on
// the destination.
func (e *Intentions) Get(ctx context.Context, caller acl.Caller, req IntentionRead) (*intention.Intention, operation.Meta, error) {
	var out *intention.Intention
	d := req.Destination
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		out = nil
		if err := caller.Require(d.Scope, acl.IntentionRead, d.Name); err != nil {
			return 0, err
		}
		entry, index, err := tx.ConfigEntry(ws, configentry.KindServiceIntentions, d.Scope, d.Name)
		if s := sourceIn(entry, req.Source, req.SamenessGroup); s != nil {
			i := intention.Of(entry, s)
			out = &i
		}
		return index, err
	})
	return out, meta, err
}

// sourceIn returns the source of service-intentions for exactly this caller, or with a sameness group for the caller in its
// members, nil if there is none. e may be nil.
func sourceIn(e *configentry.Entry, caller configentry.Service, group string) *configentry.Source {
	if e == nil {
		return nil
	}
	s := e.Source(caller.AsSource(e.Destination(), group))
	if s == nil || !tenancy.SameName(s.SamenessGroup, group) {
		return nil
	}
	return s
}

// ByID returns the intention with an ID, nil if there is none. It needs intention:read on its destination.
func (e *Intentions) ByID(ctx context.Context, caller acl.Caller, id string, r operation.Read) (*intention.Intention, operation.Meta, error) {
	id, err := intentionID(id)
	if err != nil {
		return nil, operation.Meta{}, err
	}
	var out *intention.Intention
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		out = nil
		entry, s, err := tx.IntentionByID(ws, id)
		if err != nil {
			return 0, err
		}
		switch {
		case s == nil:
			return tx.LastIndex(state.TableConfigEntries), caller.RequireSome(tenancy.Default, acl.IntentionRead)
		case !caller.Allowed(entry.Scope, acl.IntentionRead, entry.Name):
			return tx.LastIndex(state.TableConfigEntries), caller.Denial(tenancy.Default, acl.IntentionRead, "")
		}
		i := intention.Of(entry, s)
		out = &i
		return entry.ModifyIndex, nil
	})
	return out, meta, err
}

// intentionID returns id in its stored form.
func intentionID(id string) (string, error) {
	if !uuid.Valid(id) {
		return "", reason.With(reason.InvalidID, errs.New(errs.Invalid,
			"failed config entry lookup: index error: UUID must be 36 characters; the intention ID in the request is not a UUID"))
	}
	return strings.ToLower(id), nil
}

// Match returns for each service, in the order of the request, the matching intentions in order of precedence. It needs
// intention:read on each service; for matches by source, intentions are omitted if the caller may not read the
// intentions of the destination.
func (e *Intentions) Match(ctx context.Context, caller acl.Caller, req IntentionMatch) ([][]intention.Intention, operation.Meta, error) {
	var out [][]intention.Intention
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (last uint64, err error) {
		out = make([][]intention.Intention, len(req.Services))
		for n, s := range req.Services {
			if err := caller.Require(s.Scope, acl.IntentionRead, s.Name); err != nil {
				return 0, err
			}
			var index uint64
			if req.By == intention.BySource {
				out[n], index, err = matchSource(tx, ws, caller, s)
			} else {
				out[n], index, err = matchDestination(tx, ws, s)
			}
			if err != nil {
				return 0, err
			}
			last = max(last, index)
		}
		return last, nil
	})
	return out, meta, err
}

func matchDestination(tx *state.Tx, ws memdb.WatchSet, s configentry.Service) ([]intention.Intention, uint64, error) {
	entries, index, err := tx.IntentionsTo(ws, s.Scope, s.Name)
	return intention.All(entries...), index, err
}

func matchSource(tx *state.Tx, ws memdb.WatchSet, caller acl.Caller, s configentry.Service) ([]intention.Intention, uint64, error) {
	all, err := tx.AllIntentions(ws)
	var found []intention.Intention
	for _, entry := range all {
		if s.Peer != "" && entry.Partition != s.Partition {
			continue // each partition has its own names for peers
		}
		match := intention.Match(intention.All(entry), intention.BySource, s)
		if len(match) > 0 && caller.Allowed(entry.Scope, acl.IntentionRead, entry.Name) {
			found = append(found, match...)
		}
	}
	return intention.Sorted(found), tx.LastIndex(state.TableConfigEntries, state.TableNamespaces, state.TablePartitions), err
}

// Check returns whether a connection is allowed, and the deciding intention. It needs service:read on the destination.
func (e *Intentions) Check(ctx context.Context, caller acl.Caller, req IntentionRead) (intention.Decision, operation.Meta, error) {
	var out intention.Decision
	d := req.Destination
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := caller.Require(d.Scope, acl.ServiceRead, d.Name); err != nil {
			return 0, err
		}
		decision, index, err := e.decide(tx, ws, req.Source, d)
		out = decision
		return index, err
	})
	return out, meta, err
}

// IntentionsTo returns the intentions about connections to a service.
func IntentionsTo(tx *state.Tx, to configentry.Service) ([]intention.Intention, error) {
	all, _, err := matchDestination(tx, nil, to)
	return all, err
}

// Put creates or replaces the intention from the source in s to a destination. Like the operations below it needs
// intention:write on the destination. With cas the intention must have that index.
func (e *Intentions) Put(ctx context.Context, caller acl.Caller, to configentry.Service, s configentry.Source, cas *uint64) error {
	if !caller.Allowed(to.Scope, acl.IntentionWrite, to.Name) {
		return writeDenial(caller, to.Scope, to.Name)
	}
	s, err := normalizedSource(s, to)
	if err != nil {
		return err
	}
	cmd := fsm.IntentionSet{Destination: to, Source: s, Now: e.Time().UTC(), Author: caller.Author()}
	return operation.ProposeIf(ctx, e.Raft, cmd, cas, entryWith(s.Service(), to))
}

// entryWith returns the lookup of the entry that contains an intention, and whose index is that of the intention.
func entryWith(source, to configentry.Service) func(*state.Tx) (*configentry.Entry, error) {
	return func(tx *state.Tx) (*configentry.Entry, error) {
		entry, _, err := tx.ConfigEntry(nil, configentry.KindServiceIntentions, to.Scope, to.Name)
		if entry.Source(source) == nil {
			return nil, err
		}
		return entry, err
	}
}

// Create creates a new intention and returns its ID. An existing intention is an error.
func (e *Intentions) Create(ctx context.Context, caller acl.Caller, to configentry.Service, s configentry.Source) (id string, err error) {
	return e.create(ctx, caller, to, s, uuid.New())
}

// Import is Create with a given ID. It also needs the permission of operation.KeptID.
func (e *Intentions) Import(ctx context.Context, caller acl.Caller, to configentry.Service, s configentry.Source,
	id string,
) (string, error) {
	id, err := operation.KeptID(e.Store.Read(), caller, id)
	if err != nil {
		return "", err
	}
	return e.create(ctx, caller, to, s, id)
}

func (e *Intentions) create(ctx context.Context, caller acl.Caller, to configentry.Service, s configentry.Source,
	id string,
) (_ string, err error) {
	if !caller.Allowed(to.Scope, acl.IntentionWrite, to.Name) {
		return "", writeDenial(caller, to.Scope, to.Name)
	}
	if s, err = normalizedSource(s, to); err != nil {
		return "", err
	}
	s.LegacyID = id
	_, err = e.Raft.Propose(ctx, fsm.IntentionSet{Destination: to, Source: s, Create: true, Now: e.Time().UTC(), Author: caller.Author()})
	return s.LegacyID, err
}

// Update replaces the intention with an ID. The destination cannot change.
func (e *Intentions) Update(ctx context.Context, caller acl.Caller, id string, to configentry.Service, s configentry.Source) error {
	id, err := intentionID(id)
	if err != nil {
		return err
	}
	entry, was, err := e.writable(caller, id)
	if err != nil {
		return err
	}
	switch {
	case was == nil:
		return errs.Errorf(errs.NotFound, "Cannot modify non-existent intention: '%s'", id)
	case entry.Scope != to.Scope || !tenancy.SameName(entry.Name, to.Name):
		return errs.New(errs.Invalid, "the destination of an intention cannot be changed")
	}
	if s, err = normalizedSource(s, to); err != nil {
		return err
	}
	_, err = e.Raft.Propose(ctx, fsm.IntentionSet{Destination: to, Source: s, IfID: id, Now: e.Time().UTC(), Author: caller.Author()})
	return err
}

// writable returns the intention with an ID, nil if there is none, or an error if the caller may not write it.
func (e *Intentions) writable(caller acl.Caller, id string) (*configentry.Entry, *configentry.Source, error) {
	entry, s, err := e.Store.Read().IntentionByID(nil, id)
	switch {
	case err != nil:
		return nil, nil, err
	case s == nil:
		caller.SkipCheck() // there is nothing to ask about
	case !caller.Allowed(entry.Scope, acl.IntentionWrite, entry.Name):
		return nil, nil, writeDenial(caller, entry.Scope, entry.Name)
	}
	return entry, s, nil
}

// Delete removes the intention with exactly this source and destination; with a sameness group, the one for the source in
// its members.
func (e *Intentions) Delete(ctx context.Context, caller acl.Caller, source, destination configentry.Service, group string,
	cas *uint64,
) error {
	if !caller.Allowed(destination.Scope, acl.IntentionWrite, destination.Name) {
		return writeDenial(caller, destination.Scope, destination.Name)
	}
	if group != "" {
		entry, _, err := e.Store.Read().ConfigEntry(nil, configentry.KindServiceIntentions, destination.Scope, destination.Name)
		if err != nil {
			return err
		}
		if sourceIn(entry, source, group) == nil {
			return operation.CheckIndex(cas, 0)
		}
	}
	source = source.AsSource(destination, group)
	return e.proposeDelete(ctx, fsm.IntentionDelete{Destination: destination, Source: source, Author: caller.Author()}, cas)
}

func (e *Intentions) proposeDelete(ctx context.Context, cmd fsm.IntentionDelete, cas *uint64) error {
	cmd.KeepJWT = true
	return operation.ProposeIf(ctx, e.Raft, cmd, cas, entryWith(cmd.Source, cmd.Destination))
}

// DeleteByID removes the intention with an ID.
func (e *Intentions) DeleteByID(ctx context.Context, caller acl.Caller, id string) error {
	id, err := intentionID(id)
	if err != nil {
		return err
	}
	entry, s, err := e.writable(caller, id)
	if err != nil || s == nil {
		return err
	}
	cmd := fsm.IntentionDelete{Destination: entry.Destination(), Source: s.Service(), IfID: id, Author: caller.Author()}
	return e.proposeDelete(ctx, cmd, nil)
}

// normalizedSource returns s in its stored form, or an error for expensive patterns.
func normalizedSource(s configentry.Source, to configentry.Service) (configentry.Source, error) {
	if err := configentry.CheckPatternCost(s); err != nil {
		return s, err
	}
	return s.Normalized(to)
}
