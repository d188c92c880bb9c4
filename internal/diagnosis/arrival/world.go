// Package arrival decides whether the calls of one service arrive at another, and what a change does to them. The plan of lictor apply,
// explain, the doctor and lictor leave all ask it. See docs/decisions/0145-one-answer-for-calls.md.
package arrival

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Facts decide about calls. They are read-only, and each may be missing.
type Facts struct {
	Entries      []*configentry.Entry // intentions, with the members of sameness groups as sources, and those of Kinds
	DefaultAllow bool
	Datacenter   string
	Proxies      []Proxy
	Calls        []observed.Call
	Sockets      []observed.Sockets

	// Allowed has the permissions of whoever reads the results. Without it they may read everything.
	Allowed func(tenancy.Scope, acl.Permission, string) bool
	// NeedsNodes is true if the settings of a task need node:read, as they do outside a plan.
	NeedsNodes bool

	// ProxyKinds returns callstats.EnvoyProxy or callstats.BuiltInProxy for each sidecar of a service, or "" where that is unknown.
	ProxyKinds func(configentry.Service) []string
	// ServedOtherwise reports whether a service gets calls without one of Proxies, as it does behind a terminating gateway.
	ServedOtherwise func(configentry.Service) bool
	// Obstacle returns what keeps a service's calls from a target with a subset, or from one beyond the service's partition.
	Obstacle func(from configentry.Service, gatewayMode string, t *discoverychain.Target) (*finding.Finding, error)
}

// Kinds are those of the config entries that decide about calls, besides intentions.
var Kinds = slices.Concat(configentry.ChainKinds, []configentry.Kind{
	configentry.KindProxyDefaults, configentry.KindServiceDefaults, configentry.KindMesh, configentry.KindJWTProvider,
	configentry.KindSamenessGroup,
})

// Proxy is a registered sidecar, a native instance, or an ingress or API gateway.
type Proxy struct {
	*catalog.Instance
	ServicePort int // see tasknames.Task
}

// EntryKey identifies a config entry. Its name is in lower case.
type EntryKey struct {
	Kind    configentry.Kind
	Service configentry.Service
}

// KeyOf returns the key of the entry of a kind that applies to a service.
func KeyOf(kind configentry.Kind, s configentry.Service) EntryKey {
	return EntryKey{Kind: kind, Service: configentry.Service{Name: tenancy.Fold(s.Name), Scope: kind.ScopeFor(s.Scope)}}
}

func tableKey(s tenancy.Scope) EntryKey {
	return KeyOf(configentry.KindProxyDefaults, configentry.Service{Name: configentry.GlobalName, Scope: s})
}

// TableEntry returns the proxy-defaults of a partition as an entry.
func TableEntry(partition string, defaults *configentry.ProxyDefaults) *configentry.Entry {
	scope := tenancy.Scope{Partition: partition}.PartitionRoot()
	return &configentry.Entry{Kind: configentry.KindProxyDefaults, Name: configentry.GlobalName, Scope: scope, ProxyDefaults: defaults}
}

// World is Facts with their indexes. It computes results when they are first needed, so it is not safe for concurrent use.
type World struct {
	Facts
	Err error // the first one of Obstacle; results are incomplete with it

	entries       map[EntryKey]*configentry.Entry
	referrers     map[configentry.Service][]configentry.Service // the services whose routes name the key
	defaultGroups map[string]*configentry.SamenessGroup         // by partition
	proxies       map[configentry.Service][]Proxy
	reports       map[configentry.Service]*observed.Sockets

	tables   map[tenancy.Scope]*configentry.NameIndex
	sources  map[configentry.Service]*Source
	rules    map[configentry.Service]*Rules
	routes   map[routeKey]*Route
	evidence map[Pair]evidence
	callers  map[observed.DirectCall][]configentry.Service // see directCallers
}

// New indexes facts.
func New(f Facts) *World {
	w := &World{
		Facts: f, entries: make(map[EntryKey]*configentry.Entry, len(f.Entries)),
		referrers: map[configentry.Service][]configentry.Service{}, defaultGroups: map[string]*configentry.SamenessGroup{},
		proxies: map[configentry.Service][]Proxy{}, reports: map[configentry.Service]*observed.Sockets{},
		tables: map[tenancy.Scope]*configentry.NameIndex{}, sources: map[configentry.Service]*Source{},
		rules: map[configentry.Service]*Rules{}, routes: map[routeKey]*Route{},
	}
	for _, e := range f.Entries {
		w.entries[KeyOf(e.Kind, e.Destination())] = e
		for _, to := range e.References() {
			w.referrers[to] = append(w.referrers[to], e.Destination().Folded())
		}
		if e.SamenessGroup != nil && e.SamenessGroup.DefaultForFailover {
			w.defaultGroups[e.Partition] = e.SamenessGroup
		}
	}
	for _, p := range f.Proxies {
		s := configentry.Service{Name: tenancy.Fold(cmp.Or(p.ConnectName(), p.Identity())), Scope: p.Scope}
		w.proxies[s] = append(w.proxies[s], p)
	}
	for i := range f.Sockets {
		w.reports[f.Sockets[i].Service] = &f.Sockets[i]
	}
	return w
}

// Entry returns a config entry, or nil.
func (w *World) Entry(kind configentry.Kind, s configentry.Service) *configentry.Entry {
	return w.entries[KeyOf(kind, s)]
}

// find implements configentry.Lookup.
func (w *World) find(kind configentry.Kind, scope tenancy.Scope, name string) (*configentry.Entry, error) {
	return w.Entry(kind, configentry.Service{Name: name, Scope: scope}), nil
}

// defaults returns the proxy-defaults for a scope, never nil.
func (w *World) defaults(scope tenancy.Scope) *configentry.ProxyDefaults {
	if e := w.entries[tableKey(scope)]; e != nil {
		return e.ProxyDefaults
	}
	return &configentry.ProxyDefaults{}
}

// table returns the name table for the callers in a scope.
func (w *World) table(scope tenancy.Scope) *configentry.NameIndex {
	if w.tables[scope] == nil {
		w.tables[scope] = configentry.IndexNames(w.defaults(scope).NamesFor(scope.Namespace), scope.Partition)
	}
	return w.tables[scope]
}

// services returns those with a proxy or a report, by name.
func (w *World) services() []configentry.Service {
	return sorted(slices.AppendSeq(slices.Collect(maps.Keys(w.proxies)), maps.Keys(w.reports)))
}

func (w *World) may(p acl.Permission, s configentry.Service) bool {
	return w.Allowed == nil || w.Allowed(s.Scope, p, s.Name)
}

func (w *World) readsService(s configentry.Service) bool { return w.may(acl.ServiceRead, s) }

func (w *World) readsIntentions(s configentry.Service) bool { return w.may(acl.IntentionRead, s) }

// readsAll reports whether the reader may see a service, its intentions, and what its tasks have reported.
func (w *World) readsAll(s configentry.Service) bool {
	return w.readsService(s) && w.readsIntentions(s)
}

// ReadsPair reports whether the reader may see what happens to the calls of a pair.
func (w *World) ReadsPair(p Pair) bool { return w.readsService(p.Source) && w.readsAll(p.Destination) }

// sorted sorts services in place, and removes duplicates.
func sorted(all []configentry.Service) []configentry.Service {
	slices.SortFunc(all, configentry.Service.Compare)
	return slices.Compact(all)
}
