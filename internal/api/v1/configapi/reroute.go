package configapi

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ProxyKinds returns callstats.EnvoyProxy or callstats.BuiltInProxy for a sidecar, "" if it has not reported.
type ProxyKinds func(*catalog.Instance) string

// rerouter finds the services that observed calls reach after a change.
type rerouter struct {
	*change
	kinds    func() ProxyKinds // sends requests to the other agents when it is first called
	sidecars map[configentry.Service][]sidecar
}

// sidecar has what decides about the routes of a caller. The Kind of its Service is empty for a caller without a sidecar.
type sidecar struct {
	catalog.Service
	proxy string // see ProxyKinds
}

// denied returns the calls of a pair that the change denies, at each service that they reach afterwards.
func (r *rerouter) denied(c *observed.Call) (all []configentry.DeniedCall) {
	for _, to := range r.destinations(c) {
		if denied, changed := r.deniedAt(c, to); changed {
			all = append(all, denied)
		}
	}
	return all
}

// deniedAt is newlyDenied for the calls of a pair that reach a service after the change.
func (r *rerouter) deniedAt(c *observed.Call, to configentry.Service) (configentry.DeniedCall, bool) {
	call, rules := *c, r.rulesOf(r.after, to)
	if to != c.Destination {
		call.Destination, call.ByDestination = to, 0
		if slices.ContainsFunc(r.sidecarsOf(to), func(s sidecar) bool { return s.proxy == callstats.BuiltInProxy }) {
			rules = new(*rules)
			rules.unparsed = true
		}
	}
	if rules.Decide(c.Source).ByRequest() && r.changesRequests(c) { // like other parsing, it outdates the counted requests
		rules = new(*rules)
		rules.parsing = append(slices.Clip(rules.parsing), "rewritten")
	}
	return newlyDenied(&call, r.rulesOf(r.before, c.Destination), rules)
}

// changesRequests reports whether routers or splitters may give the requests of a pair other paths or headers after the change.
func (r *rerouter) changesRequests(c *observed.Call) bool {
	differs := func(s configentry.Service) bool {
		return !reflect.DeepEqual(r.rewrites(r.before, s), r.rewrites(r.after, s))
	}
	return slices.ContainsFunc(r.chainedTo(c.Destination), differs) &&
		slices.ContainsFunc(r.sidecarsOf(c.Source), func(s sidecar) bool { return s.proxy != callstats.BuiltInProxy })
}

// rewrites returns the settings of a service's router and splitter that modify requests.
func (r *rerouter) rewrites(tx *state.Tx, s configentry.Service) (all []any) {
	if e := r.entry(tx, configentry.KindServiceRouter, s); e != nil {
		for i, route := range e.ServiceRouter.Routes { // an earlier route can take its requests
			if d := route.Destination; d != nil && (d.PrefixRewrite != "" || d.RequestHeaders != nil) {
				all = append(all, i, route.Match, d.PrefixRewrite, d.RequestHeaders)
			}
		}
	}
	if e := r.entry(tx, configentry.KindServiceSplitter, s); e != nil {
		for _, split := range e.ServiceSplitter.Splits {
			if split.Weight > 0 && split.RequestHeaders != nil {
				all = append(all, split.RequestHeaders)
			}
		}
	}
	return all
}

// destinations returns the services that the calls of a pair may reach after the change. A pair has the service that was reached,
// not the upstream that was called, so every upstream of the source that leads there counts.
func (r *rerouter) destinations(c *observed.Call) (all []configentry.Service) {
	to := c.Destination
	names := r.chainedTo(to)
	hasEntry := func(k configentry.Kind) bool { return r.entry(r.after, k, to) != nil }
	if len(names) == 1 && !slices.ContainsFunc(configentry.ChainKinds, hasEntry) {
		return names
	}
	for _, s := range r.sidecarsOf(c.Source) {
		followed := false
		for _, u := range r.upstreams(&s, names) {
			old, oldFailover := r.targets(r.before, s, u)
			reached := slices.Contains(old, to) || slices.Contains(oldFailover, to)
			if !reached && !to.Covers(proxycfg.Destination(&u, s.Scope)) {
				continue
			}
			followed = true
			next, failover := r.targets(r.after, s, u)
			if slices.Contains(next, to) || slices.Contains(failover, to) {
				all = append(all, to)
			} else if reached { // its calls go to the remaining targets
				old = nil
			}
			all = append(all, slices.DeleteFunc(next, func(t configentry.Service) bool { return slices.Contains(old, t) })...)
		}
		if !followed || s.Kind == "" { // it may not use the routes
			all = append(all, to)
		}
	}
	slices.SortFunc(all, configentry.Service.Compare)
	return slices.Compact(all)
}

// chainedTo returns a service, and those whose discovery chains refer to it before the change.
func (r *rerouter) chainedTo(to configentry.Service) []configentry.Service {
	all := []configentry.Service{to}
	for i := 0; i < len(all); i++ {
		found, err := r.before.ChainedTo(all[i])
		r.err = cmp.Or(r.err, err)
		for _, s := range found {
			if !slices.Contains(all, s) {
				all = append(all, s)
			}
		}
	}
	return all
}

// sidecarsOf returns the distinct sidecars of a service, at least one.
func (r *rerouter) sidecarsOf(service configentry.Service) []sidecar {
	all, cached := r.sidecars[service]
	if !cached && service.Peer == "" {
		instances, err := r.before.ConnectInstances(nil, service.Scope, service.Name)
		for _, i := range instances {
			proxy := catalog.Proxy{DestinationServiceName: service.Name, Mode: i.Proxy.Mode, Upstreams: i.Proxy.Upstreams}
			s := sidecar{catalog.Service{Kind: i.Kind, Scope: i.Scope, Proxy: proxy}, r.kinds()(i)}
			if !slices.ContainsFunc(all, func(other sidecar) bool { return reflect.DeepEqual(s, other) }) {
				all = append(all, s)
			}
		}
		r.sidecars[service], r.err = all, cmp.Or(r.err, err)
	}
	if len(all) == 0 {
		return []sidecar{{Service: catalog.Service{Service: service.Name, Scope: service.Scope}}}
	}
	return all
}

// upstreams returns the upstreams that a sidecar has, or may have without registering them, for the services in names.
func (r *rerouter) upstreams(s *sidecar, names []configentry.Service) (all []catalog.Upstream) {
	defaults := r.entry(r.before, configentry.KindProxyDefaults, configentry.Service{Name: configentry.GlobalName, Scope: s.Scope})
	implicit := s.Kind == "" || r.withDefaults(r.before, s.Service).Mode == "transparent" ||
		defaults != nil && len(defaults.ProxyDefaults.Names) > 0
	for _, name := range names {
		count := len(all)
		for _, u := range s.Proxy.Upstreams {
			if u.DestinationType != "prepared_query" && name.Covers(proxycfg.Destination(&u, s.Scope)) {
				all = append(all, u)
			}
		}
		if implicit && len(all) == count {
			all = append(all, upstreamTo(name, ""))
		}
	}
	return all
}

// withDefaults returns the settings of a proxy with these upstreams, merged with the config entries.
func (r *rerouter) withDefaults(tx *state.Tx, s catalog.Service, upstreams ...catalog.Upstream) catalog.Proxy {
	s.Proxy.Upstreams = upstreams
	s, err := proxycfg.WithDefaults(s, func(k configentry.Kind, scope tenancy.Scope, name string) (*configentry.Entry, error) {
		return cmp.Or(r.entry(tx, k, configentry.Service{Name: name, Scope: scope}), &configentry.Entry{}), nil
	}, func(configentry.Service) bool { return true })
	r.err = cmp.Or(r.err, err)
	return s.Proxy
}

// targets returns the services of this cluster to which a sidecar sends the calls of an upstream, and those that it fails over to.
func (r *rerouter) targets(tx *state.Tx, s sidecar, u catalog.Upstream) (primary, failover []configentry.Service) {
	req := discoverychain.Request{Service: proxycfg.Destination(&u, s.Scope)}
	req.Protocol, _ = r.withDefaults(tx, s.Service, u).Upstreams[0].Config["protocol"].(string)
	chain, err := discoverychain.Compile(operation.ConfigEntries(tx, nil).Find, req)
	if err != nil { // an invalid stored chain must not block the change that fixes it
		return []configentry.Service{{Name: tenancy.Fold(req.Name), Scope: req.Scope}}, nil
	}
	for _, resolver := range usedResolvers(chain, chain.StartNode, s.proxy) {
		for i, id := range resolver.TargetIDs() {
			t := chain.Targets[id]
			switch to := (configentry.Service{Name: tenancy.Fold(t.Service), Scope: t.Scope()}); {
			case t.Peer != "" || t.External:
			case i == 0:
				primary = append(primary, to)
			default:
				failover = append(failover, to)
			}
		}
	}
	return primary, failover
}

// usedResolvers returns the resolvers at and below a node that a kind of proxy can reach. The built-in proxy uses only the last route.
func usedResolvers(chain *discoverychain.Chain, id, proxy string) (all []*discoverychain.Resolved) {
	node := chain.Nodes[id]
	if node.Resolver != nil {
		all = append(all, node.Resolver)
	}
	for _, split := range node.Splits {
		if split.Weight > 0 {
			all = append(all, usedResolvers(chain, split.NextNode, proxy)...)
		}
	}
	reachable := proxy != callstats.BuiltInProxy
	for i, route := range node.Routes {
		if reachable || i == len(node.Routes)-1 && proxy != callstats.EnvoyProxy {
			all = append(all, usedResolvers(chain, route.NextNode, proxy)...)
		}
		reachable = reachable && !matchesAll(route.Definition.Match)
	}
	return all
}

func matchesAll(m *configentry.RouteMatch) bool {
	if m == nil || m.HTTP == nil {
		return true
	}
	h := m.HTTP
	return h.PathExact+h.PathRegex == "" && cmp.Or(h.PathPrefix, "/") == "/" && len(h.Header)+len(h.QueryParam)+len(h.Methods) == 0
}
