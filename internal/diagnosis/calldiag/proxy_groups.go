package calldiag

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/proxysupport"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// proxyGroup is the sidecars of a service with the same proxy and the same settings, which are examined once.
type proxyGroup struct {
	service    configentry.Service
	kind       proxysupport.Needs // Envoy or BuiltIn; 0 if they have not reported
	registered catalog.Proxy
	count      int
	central    proxycfg.Central
	upstreams  []groupUpstream
}

// groupUpstream is a service that a group calls.
type groupUpstream struct {
	to       configentry.Service
	declared *catalog.Upstream // nil for calls by name or through a transparent proxy
	protocol string            // "" if nothing sets one
}

var proxyKinds = map[string]proxysupport.Needs{callstats.EnvoyProxy: proxysupport.Envoy, callstats.BuiltInProxy: proxysupport.BuiltIn}

// proxyGroups returns the groups of a service, with their declared upstreams.
func (f *Facts) proxyGroups(name configentry.Service) (groups []*proxyGroup) {
	for _, p := range f.Service(name).Sidecars {
		if p.Stopping || p.Kind != catalog.KindConnectProxy {
			continue
		}
		kind, registered := proxyKinds[p.Status.Proxy], p.Proxy
		registered.DestinationServiceID = ""
		// Only recent groups are compared, since every registration may differ.
		recent := groups[max(0, len(groups)-4):]
		i := slices.IndexFunc(recent, func(g *proxyGroup) bool { return g.kind == kind && reflect.DeepEqual(&g.registered, &registered) })
		if i >= 0 {
			recent[i].count++
			continue
		}

		g := &proxyGroup{service: name, kind: kind, registered: registered, count: 1, central: f.central(name)}
		for n := range registered.Upstreams {
			u := &registered.Upstreams[n]
			f.addUpstream(g, p.UpstreamService(u), u)
		}
		groups = append(groups, g)
	}
	return groups
}

// groupsWithCalls returns the groups that the reader may read, with the results of callees and some more calls as their upstreams.
func (f *Facts) groupsWithCalls(observed, allowed map[configentry.Service][]configentry.Service, assumed []Call) (groups []*proxyGroup) {
	for _, name := range sources(f.Services) {
		if f.mayRead(name) {
			groups = append(groups, f.proxyGroups(name)...)
		}
	}
	for _, g := range groups {
		if g.callsUndeclared() {
			for _, to := range slices.Concat(observed[g.service], allowed[g.service]) {
				f.addUpstream(g, to, nil)
			}
		}
		for _, call := range assumed {
			if call.Source == g.service {
				f.addUpstream(g, call.Destination, nil)
			}
		}
	}
	return groups
}

func (f *Facts) central(name configentry.Service) proxycfg.Central {
	global := cmp.Or(f.Partitions[name.Partition].ProxyDefaults, &configentry.Entry{})
	return proxycfg.ResolveCentral(name.Scope, global.ProxyDefaults, f.serviceDefaults(name))
}

func (f *Facts) serviceDefaults(name configentry.Service) *configentry.ServiceDefaults {
	if e := f.Service(name).Defaults; e != nil {
		return e.ServiceDefaults
	}
	return nil
}

// addUpstream adds an upstream to a group. One that is not declared is added only if the group has none for that service.
func (f *Facts) addUpstream(g *proxyGroup, to configentry.Service, declared *catalog.Upstream) {
	if declared == nil && slices.ContainsFunc(g.upstreams, func(u groupUpstream) bool { return u.to == to }) {
		return
	}
	defaults := f.serviceDefaults(to)
	protocol := protocolIn(g.central.Upstream(to, defaults).Config)
	if protocol == "" && to.Partition != g.service.Partition {
		protocol = protocolIn(f.central(to).Config)
	}
	if declared != nil {
		ofPort, _ := defaults.PortProtocols()[strings.ToLower(declared.DestinationPort)].(string)
		protocol = cmp.Or(protocolIn(envoyconfig.NormalizeKeys(declared.Config)), ofPort, protocol)
	}
	g.upstreams = append(g.upstreams, groupUpstream{to: to, declared: declared, protocol: protocol})
}

func protocolIn(config map[string]any) string {
	protocol, _ := config["protocol"].(string)
	return protocol
}

func isHTTP(protocol string) bool { return proxycfg.ProtocolOf(protocol) != proxycfg.TCP }

// protocol returns the protocol for a setting of the proxy itself. It is HTTP if that of any listener on the setting's side is.
func (g *proxyGroup) protocol(side proxysupport.Side) string {
	own := cmp.Or(protocolIn(envoyconfig.NormalizeKeys(g.registered.Config)), protocolIn(g.central.Config))
	ports, _ := g.central.Config[proxycfg.PortProtocolsKey].(map[string]any)
	for _, value := range ports {
		if protocol, _ := value.(string); isHTTP(protocol) {
			return protocol
		}
	}
	for _, u := range g.upstreams {
		if side != proxysupport.Callee && isHTTP(u.protocol) {
			return u.protocol
		}
	}
	return own
}

// callsUndeclared reports whether the group can call services that are not among its upstreams.
func (g *proxyGroup) callsUndeclared() bool {
	return g.registered.Config[proxycfg.NamePortsKey] != nil || cmp.Or(g.registered.Mode, g.central.Mode) == proxycfg.ModeTransparent
}

// callees returns by source the services that it has called in the last hour, and those whose intentions allow it by name. A wildcard
// is no evidence of calls.
func (f *Facts) callees() (observed, allowed map[configentry.Service][]configentry.Service) {
	observed = map[configentry.Service][]configentry.Service{}
	for i := range f.Pairs {
		source := f.Pairs[i].Source.Folded()
		observed[source] = append(observed[source], f.Pairs[i].Destination.Folded())
	}

	allowed = map[configentry.Service][]configentry.Service{}
	for to, s := range f.Services {
		for n := range s.Intentions {
			if i := &s.Intentions[n]; i.Action != configentry.Deny && i.DestinationName != tenancy.Wildcard {
				source := i.Source().Folded()
				allowed[source] = append(allowed[source], to)
			}
		}
	}
	return observed, allowed
}

// chainEntries returns the router of a service, and the splitters and resolvers on the way of its default route. Some are nil.
func (f *Facts) chainEntries(to configentry.Service) []*configentry.Entry {
	entries := []*configentry.Entry{f.Service(to).Router}
	services := []configentry.Service{to}
	for i := 0; i < len(services); i++ {
		s := f.Service(services[i])
		entries = append(entries, s.Splitter, s.Resolver)
		for _, t := range s.Targets(services[i]) {
			if t.kind != configentry.KindServiceRouter && !slices.Contains(services, t.Service) {
				services = append(services, t.Service)
			}
		}
	}
	return entries
}
