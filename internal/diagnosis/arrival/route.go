package arrival

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Route is where a proxy sends the calls to a port of a service, whatever the health of the instances. It is read-only, and its lists
// have only services of this cluster.
type Route struct {
	Branches [][]configentry.Service // for each route of the router, the services that share its calls
	Services []configentry.Service   // of all branches
	Failover []configentry.Service
	// Always are those of Services that get calls whatever the request. A route with conditions is often meant for other callers.
	Always   []configentry.Service
	Remote   bool  // a target is outside the cluster, where other intentions apply
	Rewrites bool  // a route changes the path
	Invalid  error // of the entries; proxies ignore such a chain

	Problem  *finding.Finding // why calls to a target in Always, or to a remote one, fail
	Unserved string           // that target, if it has no instance
	Absent   bool             // no target has a proxy
	Hidden   bool             // the reader may not see all targets, so Problem and Absent can be missing

	entries []EntryKey // the routers, splitters and resolvers that it depends on, also missing ones
}

// routeKey has all that a Route depends on. Most routes are the same for all callers, and have only to and port.
type routeKey struct {
	from, to                    configentry.Service
	port, protocol, gatewayMode string
}

// Route returns the route of a task's calls to a port of a service. port is "" for the default one.
func (w *World) Route(from *tasknames.Task, to configentry.Service, port string) *Route {
	key := routeKey{to: to, port: port}
	hasEntry := func(k configentry.Kind) bool { return w.Entry(k, to) != nil }
	isPlain := !slices.ContainsFunc(configentry.ChainKinds, hasEntry) && w.defaultGroups[to.Partition] == nil
	if !isPlain || to.Partition != from.Service.Partition {
		central := w.central(from.Service)
		defaults := central.Upstream(to, w.serviceDefaults(to))
		own := cmp.Or(from.Upstream(to), &catalog.Upstream{})
		key.from = from.Service
		key.protocol, _ = cmp.Or(envoyconfig.NormalizeKeys(own.Config)["protocol"], defaults.Config["protocol"]).(string)
		key.gatewayMode = cmp.Or(own.MeshGateway.Mode, defaults.MeshGateway.Mode, central.MeshGateway.Mode)
	}
	if w.routes[key] == nil {
		w.routes[key] = w.newRoute(key)
	}
	return w.routes[key]
}

func (w *World) newRoute(key routeKey) *Route {
	r := &Route{Absent: true, Hidden: !w.readsService(key.to)}
	chain := w.compile(r, key)
	start := chain.Nodes[chain.StartNode]
	if len(start.Routes) == 0 {
		w.addBranch(r, key, chain, start, true)
	}

	// Envoy takes the first route that matches. The built-in proxy and the routes of an API gateway skip the router, and take the last.
	var takesFirst, takesLast bool
	if len(start.Routes) > 0 {
		kinds := w.proxyKinds(key.from)
		isKind := func(k catalog.Kind) bool {
			return slices.ContainsFunc(w.proxies[key.from], func(p Proxy) bool { return p.Kind == k })
		}
		takesFirst = !isKind(catalog.KindAPIGateway) && !slices.Equal(kinds, []string{callstats.BuiltInProxy})
		takesLast = !isKind(catalog.KindIngressGateway) && !slices.Equal(kinds, []string{callstats.EnvoyProxy})
	}
	for i, route := range start.Routes {
		always := matchesAll(route.Definition.Match)
		if takesFirst || takesLast && i == len(start.Routes)-1 {
			w.addBranch(r, key, chain, chain.Nodes[route.NextNode], always)
			r.Rewrites = r.Rewrites || route.Definition.Destination != nil && route.Definition.Destination.PrefixRewrite != ""
		}
		takesFirst = takesFirst && !always
	}

	r.Services = sorted(slices.Concat(r.Branches...))
	r.Failover = sorted(r.Failover)
	r.Always = sorted(r.Always)
	return r
}

// compile returns the discovery chain, as proxies get it. Routers, splitters and resolvers apply only to the default port.
func (w *World) compile(r *Route, key routeKey) *discoverychain.Chain {
	req := discoverychain.Request{Service: key.to, Datacenter: w.Datacenter, Protocol: key.protocol}
	if key.port == "" {
		find := func(kind configentry.Kind, scope tenancy.Scope, name string) (*configentry.Entry, error) {
			if slices.Contains(configentry.ChainKinds, kind) {
				r.entries = append(r.entries, KeyOf(kind, configentry.Service{Name: name, Scope: scope}))
			}
			return w.find(kind, scope, name)
		}
		withGroup := req
		withGroup.DefaultGroup = w.defaultGroups[key.to.Partition]
		chain, err := discoverychain.Compile(find, withGroup)
		if err == nil {
			return chain
		}
		r.Invalid = err
	}
	noEntries := func(configentry.Kind, tenancy.Scope, string) (*configentry.Entry, error) { return nil, nil }
	chain, _ := discoverychain.Compile(noEntries, req) // only entries can be invalid
	return chain
}

func matchesAll(m *configentry.RouteMatch) bool {
	if m == nil || m.HTTP == nil {
		return true
	}
	h := m.HTTP
	return h.PathExact+h.PathRegex == "" && cmp.Or(h.PathPrefix, "/") == "/" && len(h.Header)+len(h.QueryParam)+len(h.Methods) == 0
}

// addBranch adds the targets below a splitter or a resolver.
func (w *World) addBranch(r *Route, key routeKey, chain *discoverychain.Chain, node *discoverychain.Node, always bool) {
	var resolvers []*discoverychain.Resolved
	if node.Resolver != nil {
		resolvers = append(resolvers, node.Resolver)
	}
	for _, split := range node.Splits {
		if split.Weight > 0 {
			resolvers = append(resolvers, chain.Nodes[split.NextNode].Resolver)
		}
	}

	var branch []configentry.Service
	for _, resolver := range resolvers {
		var problems []*finding.Finding
		ids := resolver.TargetIDs()
		for i, id := range ids {
			t := chain.Targets[id]
			problems = append(problems, w.checkTarget(r, key, t))
			switch {
			case t.Peer != "" || t.External:
				r.Remote = true
			case i == 0:
				branch = append(branch, serviceOf(t))
			default:
				r.Failover = append(r.Failover, serviceOf(t))
			}
		}
		// The first failover with instances gets all calls of a target without any.
		serving := slices.Index(problems, nil)
		if serving > 0 && chain.Targets[ids[serving]].Peer == "" {
			branch = append(branch, serviceOf(chain.Targets[ids[serving]]))
		}
		if !always || serving >= 0 || r.Unserved != "" {
			continue
		}
		r.Problem = problems[0]
		if first := chain.Targets[resolver.Target]; r.Problem.Code == finding.ExplainNoInstance && first.Peer == "" {
			r.Unserved = labelOf(first)
		}
	}
	r.Branches = append(r.Branches, branch)
	if always {
		r.Always = append(r.Always, branch...)
	}
}

// checkTarget returns why a target cannot get calls, or nil.
func (w *World) checkTarget(r *Route, key routeKey, t *discoverychain.Target) *finding.Finding {
	to := serviceOf(t)
	r.Hidden = r.Hidden || t.Peer == "" && !w.readsService(to)
	if r.Hidden {
		r.Absent = false
		return nil
	}
	if t.Peer == "" && !w.hasProxy(to, key.port) {
		return newFinding(finding.ExplainNoInstance, Pair{key.from, key.to}, finding.Values{"target": labelOf(t)})
	}
	r.Absent = false
	isNear := t.Peer == "" && t.Datacenter == w.Datacenter && t.Partition == key.from.Partition
	if w.Obstacle == nil || key.from.Name == "" || isNear && t.ServiceSubset == "" {
		return nil
	}
	problem, err := w.Obstacle(key.from, key.gatewayMode, t)
	w.Err = cmp.Or(w.Err, err)
	return problem
}

// hasProxy reports whether a proxy accepts the calls to a port of a service.
func (w *World) hasProxy(s configentry.Service, port string) bool {
	serves := func(p Proxy) bool {
		isPort := func(own catalog.ServicePort) bool { return strings.EqualFold(own.Name, port) }
		return p.ConnectName() != "" && (port == "" || slices.ContainsFunc(p.Proxy.LocalServicePorts, isPort))
	}
	return slices.ContainsFunc(w.proxies[s], serves) || port == "" && w.ServedOtherwise != nil && w.ServedOtherwise(s)
}

func serviceOf(t *discoverychain.Target) configentry.Service {
	return configentry.Service{Name: tenancy.Fold(t.Service), Scope: t.Scope()}
}

func labelOf(t *discoverychain.Target) string {
	if t.ServiceSubset == "" {
		return serviceOf(t).String()
	}
	return serviceOf(t).String() + " subset " + t.ServiceSubset
}

// targets returns the services that may get calls.
func (r *Route) targets() []configentry.Service { return slices.Concat(r.Services, r.Failover) }

func (r *Route) reaches(s configentry.Service) bool {
	return slices.Contains(r.Services, s) || slices.Contains(r.Failover, s)
}

// entrances returns a service, and those whose routes may lead to it. Intentions and observed calls have the service that is reached,
// which need not be the one that is called.
func (w *World) entrances(to configentry.Service) []configentry.Service {
	all := []configentry.Service{to}
	for i := 0; i < len(all); i++ {
		for _, s := range w.referrers[all[i]] {
			if !slices.Contains(all, s) {
				all = append(all, s)
			}
		}
	}
	return all
}
