package state

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func configEntryAt(e *configentry.Entry) (tenancy.Scope, string) { return e.Scope, e.Key() }

var (
	configEntriesByLegacyID = store.Many("legacy-id", func(e *configentry.Entry, add func(tenancy.Scope, string)) {
		if e.ServiceIntentions == nil {
			return
		}
		for i := range e.ServiceIntentions.Sources {
			if id := e.ServiceIntentions.Sources[i].LegacyID; id != "" {
				add(store.Global, id)
			}
		}
	})

	configEntriesByReference = store.Many("reference", func(e *configentry.Entry, add func(tenancy.Scope, string)) {
		for _, s := range e.References() {
			add(s.Scope, s.Name)
		}
	})

	configEntriesByParent = store.Many("parent", func(e *configentry.Entry, add func(tenancy.Scope, string)) {
		for _, p := range e.Parents() {
			to := p.Of(e.Scope)
			add(to.Scope, to.Name)
		}
	})

	configEntries = stored(100, &resource[configentry.Entry]{
		at:      configEntryAt,
		rows:    store.NewTable("config-entries", configEntryAt, configEntriesByLegacyID, configEntriesByReference, configEntriesByLink, configEntriesByParent),
		indexes: func(e *configentry.Entry) (*uint64, *uint64) { return &e.CreateIndex, &e.ModifyIndex },
	})

	// TableConfigEntries is the table of config entries.
	TableConfigEntries = configEntries.table
)

// ConfigEntry returns an entry and the index of the response. For an entry that does not exist this is the index of the
// last deletion of any entry; nothing else raises it.
func (tx *Tx) ConfigEntry(ws memdb.WatchSet, k configentry.Kind, s tenancy.Scope, name string) (*configentry.Entry, uint64, error) {
	e, err := configEntries.rows.Get(tx.db, ws, k.ScopeFor(s), configentry.Key(k, name))
	if err != nil || e == nil {
		return nil, max(1, tx.meta().entryDeleted), err
	}
	return e, e.ModifyIndex, nil
}

// ConfigEntries returns the entries of a kind in s, by name. s may be the wildcard namespace, which includes entries
// for all namespaces.
func (tx *Tx) ConfigEntries(ws memdb.WatchSet, k configentry.Kind, s tenancy.Scope) ([]*configentry.Entry, error) {
	s = k.ScopeFor(s)
	if s.Namespace != tenancy.Wildcard {
		return tx.entriesOf(ws, k, s)
	}
	names, err := tx.Namespaces(ws, s.Partition)
	if err != nil {
		return nil, err
	}
	all, err := tx.entriesOf(ws, k, s)
	for _, n := range names {
		if err != nil {
			return nil, err
		}
		var found []*configentry.Entry
		found, err = tx.entriesOf(ws, k, n.Scope())
		all = append(all, found...)
	}
	return all, err
}

func (tx *Tx) entriesOf(ws memdb.WatchSet, k configentry.Kind, s tenancy.Scope) ([]*configentry.Entry, error) {
	rows, err := configEntries.rows.Below(tx.db, ws, s, configentry.Key(k, ""))
	if err != nil {
		return nil, err
	}
	return slices.Collect(rows), nil
}

// ChainedTo returns the services with an entry that routes, splits or redirects their discovery chain to s.
func (tx *Tx) ChainedTo(s configentry.Service) ([]configentry.Service, error) {
	rows, err := configEntries.rows.By(tx.db, nil, configEntriesByReference, s.Scope, s.Name)
	all := make([]configentry.Service, len(rows))
	for i, e := range rows {
		all[i] = configentry.Service{Name: tenancy.Fold(e.Name), Scope: e.Scope}
	}
	return all, err
}

// RoutesTo returns the routes that bind to an api-gateway.
func (tx *Tx) RoutesTo(ws memdb.WatchSet, gateway configentry.Service) ([]*configentry.Entry, error) {
	return configEntries.rows.By(tx.db, ws, configEntriesByParent, gateway.Scope, gateway.Name)
}

// RoutesIndex returns the index for a result of RoutesTo. It is that of all routes, since a route that has moved to another gateway
// changes the result without being in it.
func (tx *Tx) RoutesIndex() (uint64, error) {
	partitions, err := tx.Partitions(nil)
	index := max(tx.meta().entryDeleted, tx.LastIndex(TablePartitions, TableNamespaces))
	for _, p := range partitions {
		for _, k := range []configentry.Kind{configentry.KindHTTPRoute, configentry.KindTCPRoute} {
			routes, err := tx.ConfigEntries(nil, k, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
			if err != nil {
				return 0, err
			}
			for _, e := range routes {
				index = max(index, e.ModifyIndex)
			}
		}
	}
	return index, err
}

// ChainedServices returns the services with an entry that defines a discovery chain.
func (tx *Tx) ChainedServices() ([]configentry.Service, error) {
	all, err := tx.Partitions(nil)
	seen := map[configentry.Service]bool{}
	for _, p := range all {
		for _, k := range configentry.ChainKinds {
			rows, err := tx.ConfigEntries(nil, k, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
			if err != nil {
				return nil, err
			}
			for _, e := range rows {
				seen[configentry.Service{Name: tenancy.Fold(e.Name), Scope: e.Scope}] = true
			}
		}
	}
	return slices.Collect(maps.Keys(seen)), err
}

// AllIntentions returns the service-intentions of every namespace of every partition, with the members of sameness groups
// as sources.
func (tx *Tx) AllIntentions(ws memdb.WatchSet) ([]*configentry.Entry, error) {
	partitions, err := tx.Partitions(ws)
	if err != nil {
		return nil, err
	}
	var all []*configentry.Entry
	for _, p := range partitions {
		found, err := tx.ConfigEntries(ws, configentry.KindServiceIntentions, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
		if err != nil {
			return nil, err
		}
		for _, e := range found {
			if e, _, err = tx.WithGroupMembers(ws, e, 0); err != nil {
				return nil, err
			}
			all = append(all, e)
		}
	}
	return all, nil
}

// IntentionsTo returns the service-intentions with s and service as destination, wildcards included, with the members of
// sameness groups as sources, and the index of the response.
func (tx *Tx) IntentionsTo(ws memdb.WatchSet, s tenancy.Scope, service string) (found []*configentry.Entry, index uint64, err error) {
	for _, at := range []configentry.Service{
		{Name: service, Scope: s},
		{Name: tenancy.Wildcard, Scope: s},
		{Name: tenancy.Wildcard, Scope: tenancy.Scope{Partition: s.Partition, Namespace: tenancy.Wildcard}},
	} {
		if len(found) > 0 && found[len(found)-1].Scope == at.Scope && found[len(found)-1].Name == at.Name {
			continue // service is the wildcard
		}
		e, last, err := tx.ConfigEntry(ws, configentry.KindServiceIntentions, at.Scope, at.Name)
		if err != nil {
			return nil, 0, err
		}
		if e != nil {
			if e, last, err = tx.WithGroupMembers(ws, e, last); err != nil {
				return nil, 0, err
			}
			found = append(found, e)
		}
		index = max(index, last)
	}
	return found, index, nil
}

// JWTProviders returns the jwt-providers with the given names, by name, and the index of the response. "*" returns all
// providers of the partition; without names the result is empty.
func (tx *Tx) JWTProviders(ws memdb.WatchSet, s tenancy.Scope, names []string) (map[string]*configentry.JWTProvider, uint64, error) {
	if len(names) == 0 {
		return nil, 0, nil
	}
	all, err := tx.ConfigEntries(ws, configentry.KindJWTProvider, s)
	found := map[string]*configentry.JWTProvider{}
	for _, p := range all {
		if name := tenancy.Fold(p.Name); slices.Contains(names, tenancy.Wildcard) || slices.Contains(names, name) {
			found[name] = p.JWTProvider
		}
	}
	return found, tx.LastIndex(TableConfigEntries), err
}

// IntentionByID returns the source with an ID and the service-intentions entry that contains it, or nil.
func (tx *Tx) IntentionByID(ws memdb.WatchSet, id string) (*configentry.Entry, *configentry.Source, error) {
	rows, err := configEntries.rows.By(tx.db, ws, configEntriesByLegacyID, store.Global, id)
	if err != nil {
		return nil, nil, err
	}
	for _, e := range rows {
		for i := range e.ServiceIntentions.Sources {
			if s := &e.ServiceIntentions.Sources[i]; s.LegacyID == id {
				return e, s, nil
			}
		}
	}
	return nil, nil, nil
}

// PutConfigEntry creates or replaces the entry at its scope, kind and name. If the new entry differs only in spelling
// (see configentry.Written), the stored indexes remain.
func (tx *Tx) PutConfigEntry(e configentry.Entry) error {
	old, _, err := tx.ConfigEntry(nil, e.Kind, e.Scope, e.Name)
	if err != nil {
		return err
	}
	if old != nil {
		e.CreateIndex, e.ModifyIndex, e.Modified = old.CreateIndex, old.ModifyIndex, old.Modified
		if equalRows(old.WithoutWritten(), e.WithoutWritten()) {
			return configEntries.rows.Put(tx.db, &e)
		}
	}
	if err := tx.markLinks(e.Kind); err != nil {
		return err
	}
	if e.Kind.HasStatus() {
		now := tx.Time()
		e.Modified = &now
	}
	return configEntries.put(tx, e)
}

// DeleteConfigEntry removes an entry, if it exists.
func (tx *Tx) DeleteConfigEntry(k configentry.Kind, s tenancy.Scope, name string) error {
	return tx.dropEntry(k.ScopeFor(s), configentry.Key(k, name))
}

func (tx *Tx) dropEntry(s tenancy.Scope, key string) error {
	before := tx.writes
	if err := configEntries.remove(tx, s, key); err != nil || tx.writes == before {
		return err
	}
	kind, _, _ := strings.Cut(key, "/")
	if err := tx.markLinks(configentry.Kind(kind)); err != nil {
		return err
	}
	m := tx.meta()
	m.entryDeleted = tx.index
	return tx.putMeta(m)
}

// removeEntries removes entries of a deleted namespace.
func (tx *Tx) removeEntries(s tenancy.Scope, limit int) (int, error) {
	rows, err := firstRows(tx, configEntries, s, limit)
	for _, e := range rows {
		if err := tx.dropEntry(e.Scope, e.Key()); err != nil {
			return 0, err
		}
	}
	return len(rows), err
}

// removeWideEntries removes the entry for all namespaces of a deleted partition: only service-intentions named "*" can
// have this scope.
func (tx *Tx) removeWideEntries(partition string) error {
	return tx.DeleteConfigEntry(configentry.KindServiceIntentions, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard}, tenancy.Wildcard)
}

// WatchConfigEntries watches all entries of all partitions.
func (tx *Tx) WatchConfigEntries(ws memdb.WatchSet) error {
	all, err := tx.Partitions(ws)
	for _, p := range all {
		if err != nil {
			return err
		}
		_, err = configEntries.rows.List(tx.db, ws, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
	}
	return err
}
