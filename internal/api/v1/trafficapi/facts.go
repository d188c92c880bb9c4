package trafficapi

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/calldiag"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/lib/filter"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// factReader joins the reports of proxies with the state. All service names are in lower case.
type factReader struct {
	*calldiag.Facts
	tx       *state.Tx
	statuses judge.Statuses
	declared judge.Declarations
	history  *servicehistory.History // may be nil
	err      error                   // the first error of the state
}

// readFacts returns the facts about the services in the responses of agents, and about some more.
func (e Graph) readFacts(tx *state.Tx, caller acl.Caller, responses []callstats.AgentCounts, more ...configentry.Service,
) (*calldiag.Facts, error) {
	r := &factReader{tx: tx, statuses: latestStatuses(responses), history: e.Changes, Facts: &calldiag.Facts{
		Now: e.Time(), Datacenter: e.Resolver.Datacenter, DefaultAllow: e.DefaultAllow(), Reader: caller,
		Services: map[configentry.Service]*calldiag.Service{}, Partitions: map[string]calldiag.Partition{},
	}}
	r.ReadsEntry = configapi.Reads
	r.Pairs = mergeFigures(responses)
	judge.AddStatuses(r.Pairs, r.statuses)
	declared, err := configapi.Declarations(tx)
	r.check(err)
	r.declared = declared

	for _, service := range more {
		r.add(service)
	}
	for i := range r.Pairs {
		r.add(r.Pairs[i].Source)
		r.add(r.Pairs[i].Destination)
	}
	for service := range r.statuses {
		for _, p := range r.add(service).Proxies() {
			for _, f := range p.Status.Failures {
				if f.Upstream.Name != "" {
					r.add(f.Upstream)
				}
			}
			for i := range p.Proxy.Upstreams {
				r.add(p.UpstreamService(&p.Proxy.Upstreams[i]))
			}
		}
	}
	return r.Facts, r.err
}

// latestStatuses returns the latest status of each proxy, by service.
func latestStatuses(responses []callstats.AgentCounts) judge.Statuses {
	all := judge.Statuses{}
	for _, r := range responses {
		for i := range r.Proxies {
			s := &r.Proxies[i]
			if all[s.Service] == nil {
				all[s.Service] = map[judge.ProxyKey]*callstats.KnownStatus{}
			}
			key := judge.ProxyKey{Node: tenancy.Fold(cmp.Or(s.Node, r.Node)), ID: s.ID}
			if other := all[s.Service][key]; other == nil || s.Age < other.Age {
				all[s.Service][key] = s
			}
		}
	}
	return all
}

func keyOf(i *catalog.Instance) judge.ProxyKey {
	return judge.ProxyKey{Node: tenancy.Fold(i.Node), ID: i.ID}
}

// check keeps the first error.
func (r *factReader) check(err error) { r.err = cmp.Or(r.err, err) }

// add reads a service and its targets, unless it has been read. A service of a peer has no facts here.
func (r *factReader) add(name configentry.Service) *calldiag.Service {
	name = name.Folded()
	if s := r.Services[name]; s != nil {
		return s
	}
	s := &calldiag.Service{Reported: len(r.statuses[name]) > 0, LongPolls: judge.HasLongPolls(r.statuses[name])}
	s.Baselines = r.history.Baselines(r.Now, name)
	s.Declared = r.declared.Of(name)
	r.Services[name] = s
	if name.Peer != "" {
		return s
	}
	r.addPartition(name.Partition)
	r.addEntries(name, s)
	r.addProxies(name, s)
	r.addTerminatingGateways(name, s)
	r.addRouting(name, s)
	for _, t := range s.Targets(name) {
		r.add(t.Service)
	}
	return s
}

func (r *factReader) addPartition(name string) {
	if _, known := r.Partitions[name]; known {
		return
	}
	names, err := r.tx.ServiceNames(nil, tenancy.Scope{Partition: name, Namespace: tenancy.Wildcard})
	r.check(err)
	root := tenancy.Scope{Partition: name, Namespace: tenancy.DefaultName}
	r.Partitions[name] = calldiag.Partition{
		Names:         names,
		Mesh:          r.entry(configentry.KindMesh, configentry.Service{Name: configentry.MeshName, Scope: root}),
		ProxyDefaults: r.entry(configentry.KindProxyDefaults, configentry.Service{Name: configentry.GlobalName, Scope: root}),
	}
}

// entry returns a config entry of a service, or nil.
func (r *factReader) entry(kind configentry.Kind, service configentry.Service) *configentry.Entry {
	e, _, err := r.tx.ConfigEntry(nil, kind, service.Scope, service.Name)
	r.check(err)
	return e
}

func (r *factReader) addEntries(name configentry.Service, s *calldiag.Service) {
	s.Defaults = r.entry(configentry.KindServiceDefaults, name)
	s.Router = r.entry(configentry.KindServiceRouter, name)
	s.Splitter = r.entry(configentry.KindServiceSplitter, name)
	s.Resolver = r.entry(configentry.KindServiceResolver, name)

	entries, _, err := r.tx.IntentionsTo(nil, name.Scope, name.Name)
	r.check(err)
	s.Audit = configentry.Audits(entries, name)
	s.Intentions, err = configapi.IntentionsTo(r.tx, name)
	r.check(err)
}

// addRouting adds the entries that change requests.
func (r *factReader) addRouting(name configentry.Service, s *calldiag.Service) {
	entries := []*configentry.Entry{s.Router, s.Splitter}
	if len(s.Gateways) > 0 {
		routes, err := r.tx.RoutesTo(nil, name)
		r.check(err)
		entries = slices.Concat(entries, routes, []*configentry.Entry{r.entry(configentry.KindIngressGateway, name)})
	}
	for _, e := range entries {
		if e != nil && calldiag.ChangesRequests(e) {
			s.Routing = append(s.Routing, e)
		}
	}
}

func (r *factReader) addProxies(name configentry.Service, s *calldiag.Service) {
	row, err := r.tx.ServiceName(name.Scope, name.Name)
	r.check(err)
	s.Registered = row != nil

	sidecars, err := r.tx.ConnectInstances(nil, name.Scope, name.Name)
	r.check(err)
	subsets := subsetFilters(s.Resolver)
	for _, i := range sidecars {
		s.Sidecars = append(s.Sidecars, r.proxy(name, i, subsets))
	}
	if len(sidecars) > 0 || !s.Reported {
		return
	}

	instances, err := r.tx.ServiceInstances(nil, name.Scope, name.Name)
	r.check(err)
	for _, i := range instances {
		if i.Kind != catalog.KindTypical && i.Kind != catalog.KindConnectProxy {
			s.Gateways = append(s.Gateways, r.proxy(name, i, nil))
		}
	}
}

func (r *factReader) addTerminatingGateways(name configentry.Service, s *calldiag.Service) {
	entries, _, err := r.tx.LinkingEntries(nil, name.Scope, name.Name)
	r.check(err)
	if len(entries) == 0 {
		return
	}
	for _, e := range entries {
		s.TerminatingGateways = append(s.TerminatingGateways, configentry.Service{Name: e.Name, Scope: e.Scope}.Folded())
	}
	instances, _, err := r.tx.LinkedGateways(nil, name.Scope, name.Name)
	r.check(err)
	s.HasHealthyGateway = slices.ContainsFunc(instances, func(i *catalog.Instance) bool { return r.proxy(name, i, nil).Healthy })
}

// subsetFilters returns the filters of the subsets of a service-resolver, which may be nil.
func subsetFilters(resolver *configentry.Entry) map[string]filter.Filter {
	found := map[string]filter.Filter{}
	if resolver != nil {
		for name, subset := range resolver.ServiceResolver.Subsets {
			if f, err := filter.Parse(subset.Filter, catalog.ServiceHealth{}); err == nil { // it was validated when it was written
				found[name] = f
			}
		}
	}
	return found
}

func (r *factReader) proxy(service configentry.Service, i *catalog.Instance, subsets map[string]filter.Filter) *calldiag.Proxy {
	p := &calldiag.Proxy{Instance: i, Status: &callstats.Status{}}
	if known := r.statuses[service][keyOf(i)]; known != nil {
		p.Status = &known.Status
	}
	checks, err := r.tx.InstanceChecks(nil, i)
	r.check(err)
	p.Healthy = !slices.ContainsFunc(checks, func(c *catalog.Check) bool { return c.Status == catalog.Critical })
	p.Stopping = !p.Healthy && r.isStopping(i)
	p.Draining, err = r.tx.IsStopping(i)
	r.check(err)

	node, err := r.tx.Node(nil, i.Partition, i.Node)
	r.check(err)
	if node == nil {
		return p
	}
	health := catalog.ServiceHealth{Node: node, Service: &i.Service}
	p.Endpoint, p.Zone = calldiag.Address(cmp.Or(i.Address, node.Address), i.Port, ""), health.Location().Zone
	if len(subsets) > 0 {
		health.Checks = operation.RedactedChecks(checks)
	}
	for name, f := range subsets {
		if f.Match(health) {
			p.Subsets = append(p.Subsets, name)
		}
	}
	slices.Sort(p.Subsets)
	return p
}

// isStopping reports whether ECS stops the task of a proxy.
func (r *factReader) isStopping(proxy *catalog.Instance) bool {
	app, err := r.tx.Instance(nil, proxy.Scope, proxy.Node, cmp.Or(proxy.Proxy.DestinationServiceID, proxy.ID))
	r.check(err)
	checks, err := r.tx.InstanceChecks(nil, cmp.Or(app, proxy))
	r.check(err)
	return slices.ContainsFunc(checks, func(c *catalog.Check) bool { return strings.Contains(c.Output, catalog.StoppingSince) })
}
