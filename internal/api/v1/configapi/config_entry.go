package configapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/filter"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ConfigEntries are the operations on config entries. The permission depends on the kind: service or intention on the
// entry's name, or mesh. routing:write allows a part of the writes, see mayWrite.
type ConfigEntries struct{ *operation.Backend }

// ConfigEntryRead selects an entry, or without a name all entries of a kind. Only for intentions the namespace may be
// "*": for the entry of all namespaces, and for lists.
type ConfigEntryRead struct {
	tenancy.Scope
	Kind   configentry.Kind
	Name   string
	Filter string // filter expression for a list
	operation.Read
}

// mayEntry reports whether the caller may read or write an entry; lacks is the missing permission, if any.
func mayEntry(caller acl.Caller, k configentry.Kind, s tenancy.Scope, name string, access acl.Access) error {
	s = k.ScopeFor(s)
	p := acl.Permission{Access: access}
	switch needs := k.Needs(); {
	case needs == configentry.NeedsRouting && access == acl.Write:
		return caller.RequireRouting(configentry.AlarmScope(s, name))
	case needs == configentry.NeedsRouting && name == tenancy.Wildcard:
		caller.SkipCheck() // the findings of every service quote it
		return nil
	case needs == configentry.NeedsService, needs == configentry.NeedsRouting, needs == configentry.NeedsGateway && access == acl.Read:
		p.Resource = acl.Service
	case needs == configentry.NeedsIntentions:
		p.Resource = acl.Intention
	default:
		p.Resource, name = acl.Mesh, ""
		if access == acl.Read && needs == configentry.NeedsMesh {
			caller.SkipCheck() // every service of the mesh depends on these entries
			return nil
		}
	}
	return caller.Require(s, p, name)
}

// Reads reports whether the caller may read an entry.
func Reads(caller acl.Caller, e *configentry.Entry) bool {
	return mayEntry(caller, e.Kind, e.Scope, e.Name, acl.Read) == nil
}

// Get returns an entry, nil if it does not exist.
func (e *ConfigEntries) Get(ctx context.Context, caller acl.Caller, req ConfigEntryRead) (*configentry.Entry, operation.Meta, error) {
	var out *configentry.Entry
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (index uint64, err error) {
		if err := mayEntry(caller, req.Kind, req.Scope, req.Name, acl.Read); err != nil {
			return 0, err
		}
		if out, index, err = tx.ConfigEntry(ws, req.Kind, req.Scope, req.Name); err != nil {
			return 0, err
		}
		shown := viewFor(caller, tx, ws)
		if out, err = shown.entry(out); err != nil || !req.Kind.HasStatus() {
			return index, err
		}
		routes, err := tx.RoutesIndex()
		return max(index, shown.index, routes), err
	})
	return out, meta, err
}

// List returns the entries of a kind that the caller may read, by name.
func (e *ConfigEntries) List(ctx context.Context, caller acl.Caller, req ConfigEntryRead) ([]*configentry.Entry, operation.Meta, error) {
	expression, err := filter.NewSearch(ctx, req.Filter, (&configentry.Entry{Kind: req.Kind}).View(), caller.Authorizer.AnyIn(req.Scope))
	if err != nil {
		return nil, operation.Meta{}, err
	}
	var out []*configentry.Entry
	hidden := false
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		rows, err := tx.ConfigEntries(ws, req.Kind, req.Scope)
		caller.SkipCheck() // an empty list needs no permission
		out = make([]*configentry.Entry, 0, len(rows))
		hidden = false
		view := viewFor(caller, tx, ws)
		for _, row := range rows {
			if mayEntry(caller, row.Kind, row.Scope, row.Name, acl.Read) != nil {
				hidden = true
				continue
			}
			if row, err = view.entry(row); err != nil {
				return 0, err
			}
			shown := *row
			if expression.All() || expression.Match(shown.View()) {
				out = append(out, row)
			}
		}
		return tx.LastIndex(state.TableConfigEntries, state.TableNamespaces), cmp.Or(err, expression.Err())
	})
	meta.FilteredByACLs = hidden && !caller.Anonymous()
	return out, meta, err
}

// Outcome is the result of a write or a deletion.
type Outcome struct {
	Done     bool     // false if the comparison of the index failed
	Warnings []string // about what remains of the stored entry, and about a switch of the mode
}

// Set creates or replaces an entry, and normalizes it. Fields that Consul does not have keep their stored value unless they are set
// or cleared (see configentry.Write). With cas, Set only writes if the stored entry has this ModifyIndex, 0 if there is none.
func (e *ConfigEntries) Set(ctx context.Context, caller acl.Caller, entry configentry.Entry, cas *uint64, cleared ...string) (
	out Outcome, err error,
) {
	routingOnly, err := mayWrite(caller, entry.Kind, entry.Scope, entry.Name)
	if err != nil {
		return out, err
	}
	if err := e.prepare(caller, &entry, linkPermission(routingOnly)); err != nil {
		return out, err
	}
	out.Done, err = e.replace(ctx, entry.Kind, entry.Destination(), cas,
		func(tx *state.Tx, stored *configentry.Entry, index uint64) (fsm.Command, error) {
			merged, kept := configentry.Write{Entry: &entry, Cleared: cleared}.Over(stored)
			if routingOnly {
				if err := checkRouting(e.Store.Read(), caller, stored, &merged, index); err != nil {
					return nil, err
				}
			}
			switched, err := modeSwitch(tx, stored, &merged)
			out.Warnings = append(switched, keptWarnings(&merged, kept)...)
			return setCommand(caller, merged, &index), err
		})
	return out, err
}

// setCommand returns the command that stores exactly this entry.
func setCommand(caller acl.Caller, entry configentry.Entry, cas *uint64) fsm.ConfigEntrySet {
	cmd := fsm.ConfigEntrySet{Entry: entry, Compare: cas != nil, Author: caller.Author()}
	if cas != nil {
		cmd.IfIndex = *cas
	}
	x := entry.ServiceIntentions
	cmd.ClearMode = x != nil && x.Mode == ""
	return cmd
}

// replace proposes a command that depends on the stored entry, which may be nil. The command has to compare the ModifyIndex with
// index. Without cas, replace starts again after a concurrent write. It reports whether the comparison succeeded. A nil command
// succeeds without a change.
func (e *ConfigEntries) replace(ctx context.Context, kind configentry.Kind, at configentry.Service, cas *uint64,
	command func(tx *state.Tx, stored *configentry.Entry, index uint64) (fsm.Command, error),
) (done bool, err error) {
	for { // without a limit, since another write succeeds in each round, and a write without cas never fails for that
		tx := e.Store.Read()
		stored, _, err := tx.ConfigEntry(nil, kind, at.Scope, at.Name)
		if err != nil {
			return false, err
		}
		index := modifyIndex(stored)
		if cas != nil {
			index = *cas
		}
		cmd, err := command(tx, stored, index)
		if err == nil && cmd != nil {
			_, err = e.Raft.Propose(ctx, cmd)
		}
		if !errors.Is(err, fsm.ErrChanged) {
			return err == nil, err
		}
		if cas != nil {
			return false, nil
		}
	}
}

func keptWarnings(e *configentry.Entry, kept []string) (warnings []string) {
	for _, name := range kept {
		switch name {
		case configentry.OwnerKey:
			warnings = append(warnings, fmt.Sprintf("the entry stays with the owner %q, so lictor apply may overwrite or prune it; "+
				`to take it over, set %q to "" in Meta`, e.Meta[name], name))
		case "Mode":
			warnings = append(warnings, fmt.Sprintf(`the stored Mode %q is kept; to clear it, write Mode = ""`, e.ServiceIntentions.Mode))
		default:
			warnings = append(warnings, fmt.Sprintf(`the stored value of %s is kept; to clear it, write %[1]s = ""`, name))
		}
	}
	return warnings
}

// prepare validates and normalizes an entry. linked is the permission for linked entries of other partitions.
func (e *ConfigEntries) prepare(caller acl.Caller, entry *configentry.Entry, linked acl.Permission) error {
	if err := entry.CheckPatternCost(); err != nil {
		return err
	}
	if x := entry.ServiceIntentions; x != nil {
		for i := range x.Sources {
			x.Sources[i].LegacyMeta = nil // the stored value stays, so this one need not be valid
		}
	}
	if err := entry.Normalize(); err != nil {
		return err
	}
	for _, r := range entry.LinkedEntries() { // a certificate's key or a gateway's requests may belong to another partition
		if at := r.Of(entry.Scope).Scope; at.Partition != entry.Partition {
			if err := caller.Require(at, linked, ""); err != nil {
				return err
			}
		}
	}
	return e.checkAdditions(entry)
}

// checkAdditions rejects what only an earlier release may have stored: a check of access that proxies skip, and a header that makes
// calls fail. It is not part of Normalize, which also runs for the entries in an agent's configuration, and would stop an upgrade.
func (e *ConfigEntries) checkAdditions(entry *configentry.Entry) error {
	old, _, err := e.Store.Read().ConfigEntry(nil, entry.Kind, entry.Scope, entry.Name)
	if err != nil {
		return err
	}
	if invalid := entry.CheckHeaderValues(); invalid != nil && (old == nil || old.Hash() != entry.Hash()) {
		return invalid
	}
	return configentry.RefuseAddedChecks(configentry.SkippedChecks(entry), configentry.SkippedChecks(old))
}

// Delete removes an entry. With cas, it does so only if the entry has this ModifyIndex. Deleting the intentions of an enforced
// service never opens it: if it would inherit audit mode, an entry with nothing but its mode remains.
func (e *ConfigEntries) Delete(ctx context.Context, caller acl.Caller, req ConfigEntryRead, cas *uint64) (out Outcome, err error) {
	routingOnly, err := mayWrite(caller, req.Kind, req.Scope, req.Name)
	if err != nil {
		return out, err
	}
	at := configentry.Service{Name: req.Name, Scope: req.Kind.ScopeFor(req.Scope)}
	out.Done, err = e.replace(ctx, req.Kind, at, cas, func(tx *state.Tx, stored *configentry.Entry, index uint64) (_ fsm.Command, err error) {
		if routingOnly {
			if err := checkRouting(e.Store.Read(), caller, stored, nil, index); err != nil {
				return nil, err
			}
		}
		var remains *configentry.Entry
		if remains, out.Warnings, err = modeAfterDelete(tx, stored); remains != nil {
			return setCommand(caller, *remains, &index), err
		}
		if stored == nil {
			out.Warnings = []string{fmt.Sprintf("there was no %s entry for %s, so nothing has changed", req.Kind, at)}
			if routingOnly && cas == nil { // a deletion without a comparison could remove an entry that was not checked
				return nil, err
			}
		}
		return fsm.ConfigEntryDelete{Kind: req.Kind, Scope: at.Scope, Name: at.Name, Compare: cas != nil || stored != nil, IfIndex: index,
			Author: caller.Author()}, err
	})
	return out, err
}

// ExportedService is a service of a partition with its consumers. Its JSON is the API's.
type ExportedService struct {
	Service   string
	Partition string `json:",omitempty"` // "" is default
	Namespace string `json:",omitempty"` // "" is default
	Consumers struct {
		Peers      []string `json:",omitempty"`
		Partitions []string `json:",omitempty"`
	}
}

// Exported returns the exported services of a partition, by name. It needs mesh:read.
func (e *ConfigEntries) Exported(ctx context.Context, caller acl.Caller, s tenancy.Scope, r operation.Read) ([]ExportedService, operation.Meta, error) {
	var out []ExportedService
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := caller.Require(s, acl.MeshRead, ""); err != nil {
			return 0, err
		}
		out = []ExportedService{}
		sidecars, err := tx.WatchSidecarNames(ws, s.Partition)
		if err != nil {
			return 0, err
		}
		exports, index, err := tx.Exports(ws, s.Partition)
		for _, x := range exports {
			shown := ExportedService{Service: x.Name, Partition: tenancy.OmitDefault(x.Partition), Namespace: tenancy.OmitDefault(x.Namespace)}
			for _, c := range x.Consumers {
				switch {
				case c.Peer != "":
					shown.Consumers.Peers = append(shown.Consumers.Peers, c.Peer)
				case c.Partition != "":
					shown.Consumers.Partitions = append(shown.Consumers.Partitions, c.Partition)
				}
			}
			out = append(out, shown)
		}
		return max(index, sidecars), err
	})
	return out, meta, err
}
