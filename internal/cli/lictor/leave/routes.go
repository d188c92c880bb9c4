package leave

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// id returns the service's name in the mesh.
func (s *service) id() configentry.Service {
	own := s.mesh.Service
	scope := tenancy.Scope{Partition: cmp.Or(tenancy.Fold(own.Partition), tenancy.DefaultName), Namespace: tenancy.DefaultName}
	return configentry.Service{Scope: scope}.Referenced(own.Name, own.Namespace, "")
}

// isAmong reports whether one of some services is s. Partitions do not count, since a task can get its own from its token.
func (s *service) isAmong(services ...configentry.Service) bool {
	return s.mesh != nil && slices.ContainsFunc(services, func(o configentry.Service) bool {
		return o.Name == s.id().Name && o.Namespace == s.id().Namespace
	})
}

// newWorld returns what the files say about the calls of some services. A task can get its partition from its token, so an entry counts in
// all their partitions. In doubt a route applies, so all calls are HTTP through Envoy.
func newWorld(files *entries, services []*service) *arrival.World {
	scopes := map[tenancy.Scope]bool{}
	for _, s := range services {
		scopes[s.id().Scope] = true
	}
	placed := map[arrival.EntryKey]*configentry.Entry{}
	for scope := range scopes {
		defaults := arrival.TableEntry(scope.Partition, &configentry.ProxyDefaults{Config: object{"protocol": "http"}})
		placed[arrival.KeyOf(defaults.Kind, defaults.Destination())] = defaults
		for _, file := range files.rules {
			e := *file
			e.Partition = scope.Partition
			key := arrival.KeyOf(e.Kind, e.Destination())
			if e.ServiceIntentions != nil {
				e.ServiceIntentions = withGrants(placed[key], e.ServiceIntentions, scopes)
			}
			placed[key] = &e
		}
	}
	envoy := func(configentry.Service) []string { return []string{callstats.EnvoyProxy} }
	return arrival.New(arrival.Facts{Entries: slices.Collect(maps.Values(placed)), ProxyKinds: envoy})
}

// withGrants adds the grants and the mode of a file to those of another file for the same service, which may be nil. In doubt a call
// passes, so denials are left out.
func withGrants(other *configentry.Entry, file *configentry.ServiceIntentions, scopes map[tenancy.Scope]bool) (
	merged *configentry.ServiceIntentions,
) {
	merged = &configentry.ServiceIntentions{}
	if other != nil {
		merged = other.ServiceIntentions
	}
	if merged.Mode != configentry.Audit {
		merged.Mode = file.Mode
	}
	for _, source := range file.Sources {
		if source.Action == configentry.Deny {
			continue
		}
		for scope := range scopes {
			grant := configentry.Source{Name: source.Name, Namespace: source.Namespace, Partition: scope.Partition, Action: configentry.Allow}
			merged.Sources = append(merged.Sources, grant)
		}
	}
	return merged
}

// mayCall reports whether the old tasks of caller can have calls to those of called. They can unless it has intentions of its own that
// deny them. Names do not rule a call out, since a route can lead from a name to any service.
func (p *plan) mayCall(caller, called *service) bool {
	settings := caller.mesh
	hasProxyForCalls := len(settings.Names.Ports) > 0 || len(settings.Proxy.Upstreams) > 0 || settings.Transparent()
	isUpstream := slices.ContainsFunc(settings.Proxy.Upstreams, func(u ecsconfig.Upstream) bool { return called.isAmong(caller.upstream(u)) })
	isDenied := p.world.Entry(configentry.KindServiceIntentions, called.id()) != nil && p.world.Rules(called.id()).Denies(caller.id())
	serves := called.mesh.Service.Port != 0
	return caller != called && hasProxyForCalls && serves && (isUpstream || !isDenied)
}

// upstream returns the service of one of its upstreams.
func (s *service) upstream(u ecsconfig.Upstream) configentry.Service {
	return s.id().Referenced(u.DestinationName, u.DestinationNamespace, "")
}

// destination is where the mesh sends the calls to a name or an upstream.
type destination struct {
	*arrival.Route
	port string // is the name of the service's port, "" for the default one
}

func (c caller) destinationOf(to configentry.Service, port string) destination {
	to.Partition = c.id().Partition
	route := c.plan.world.Route(arrival.AnyTask(c.id()), to, port)
	if route.Invalid != nil {
		c.note("not checked: the routes of %s, since their files do not fit together: %v", to, route.Invalid)
	}
	return destination{Route: route, port: port}
}

// servedBy reports whether a service gets calls of every route.
func (d destination) servedBy(s *service) bool {
	return !slices.ContainsFunc(d.Branches, func(services []configentry.Service) bool { return !s.isAmong(services...) })
}

func (d destination) String() string {
	var names []string
	for _, s := range d.Services {
		names = append(names, s.Name)
	}
	return cmp.Or(strings.Join(names, " and "), "a service outside the cluster")
}
