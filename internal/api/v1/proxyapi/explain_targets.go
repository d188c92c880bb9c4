package proxyapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// passage is how a gateway or a router forwards a request. Its zero value changes nothing.
type passage struct {
	byGateway   bool
	skipsRouter bool   // an http-route replaces the service-router
	path        string // after a rewrite; "" without one

	// The levels of modifiers, in the order in which Envoy applies them. Those of a split belong to the first.
	service, route, host *configentry.HeaderModifier
}

// forward returns the request as it leaves for a branch of a split, which may be nil.
func (p *passage) forward(r request, split *configentry.ServiceSplit) request {
	if p.path != "" {
		r = r.withPath(p.path)
	}
	first := []*configentry.HeaderModifier{p.service}
	if split != nil {
		first = append(first, split.RequestHeaders)
	}
	return r.modified(first...).modified(p.route).modified(p.host)
}

// trace follows the request through a discovery chain.
func (x *explainer) trace(chain discoverychain.Chain) ([]discoverychain.TracedRoute, []discoverychain.Destination) {
	if routes := chain.Nodes[chain.StartNode].Routes; x.passage.skipsRouter && len(routes) > 0 {
		chain.StartNode = routes[len(routes)-1].NextNode
	}
	return chain.Trace(&x.request.Request)
}

// followRoutes is the stage of the service-router, with its rewrite.
func (x *explainer) followRoutes() (Stage, error) {
	chain := x.called.Chain
	var tried []discoverychain.TracedRoute
	tried, x.branches = x.trace(*chain)
	var results []Stage
	for _, t := range tried {
		definition := chain.Nodes[chain.StartNode].Routes[t.Route].Definition
		if header := x.request.undecidedRoute(definition.Match); header != "" {
			results = append(results, x.undecidedRoute(fmt.Sprint("route ", t.Route+1), header))
		}
		route := RouteExplanation{Route: t.Route, Matches: t.Why == "", Why: t.Why, To: x.Destination.String()}
		if to := definition.Destination; to != nil {
			route.To = subsetOf(x.Destination.Referenced(to.Service, to.Namespace, to.Partition).String(), to.ServiceSubset)
		}
		if route.Matches {
			results = append(results, stageOf(x.takeRoute(definition)))
			route.Path = x.passage.path
		}
		x.out.Routes = append(x.out.Routes, route)
	}
	return deciding(results), nil
}

func (x *explainer) undecidedRoute(rule, header string) Stage {
	s := stageOf(x.problem(finding.ExplainHeaderUnknown, finding.Values{"rule": rule, "header": header}))
	s.diverges = true
	return s
}

// takeRoute adds the matching route of the router to the passage, and returns why the proxy rejects the request, or nil.
func (x *explainer) takeRoute(route *configentry.ServiceRoute) *finding.Finding {
	if route.Destination != nil {
		x.passage.route = route.Destination.RequestHeaders
	}
	rewrite := discoverychain.RewriteOf(route)
	x.passage.path = rewrite.Apply(x.request.Path)
	if rewrite.Rejects(x.request.Path) {
		return x.problem(finding.ExplainDotSegment, nil)
	}
	return nil
}

// selectTargets is the stage in which each branch of a split selects its first target with a healthy instance.
func (x *explainer) selectTargets() (Stage, error) {
	var results []Stage
	for _, branch := range x.branches {
		end := SplitExplanation{Share: branch.Share}
		for _, id := range branch.Resolver.TargetIDs() {
			t, err := x.target(x.called.Chain.Targets[id], x.called.Targets[id])
			if err != nil {
				return Stage{}, err
			}
			t.request = x.passage.forward(x.request, branch.Split)
			t.Serves = proxyfeed.AcceptsCalls(t.Instances) && end.serving() == nil
			end.Targets = append(end.Targets, *t)
		}
		x.out.Ends = append(x.out.Ends, end)
		if end.Share == 0 {
			continue
		}
		f, err := x.unserved(&end)
		if err != nil {
			return Stage{}, err
		}
		results = append(results, stageOf(f))
	}
	return deciding(results), nil
}

// target returns a target with its instances.
func (x *explainer) target(t *discoverychain.Target, found proxycfg.Endpoints) (*TargetExplanation, error) {
	out := &TargetExplanation{
		ID: t.ID, Service: targetName(t), Subset: t.ServiceSubset, Filter: t.Subset.Filter,
		Instances: append([]proxycfg.Endpoint{}, found.List...), Hidden: found.Hidden,
		service: configentry.Service{Name: t.Service, Scope: t.Scope(), Peer: t.Peer}, target: t,
	}
	var err error
	switch {
	case t.Peer != "":
		out.remote, _, err = x.checkImport(out.service)
	case t.Datacenter != x.Datacenter:
		out.remote = x.problem(finding.ExplainOtherDatacenter, nil)
	default:
		out.protocol, err = x.protocolOf(out.service)
	}
	return out, err
}

// protocolOf returns the protocol with which the sidecars of a service accept calls.
func (x *explainer) protocolOf(s configentry.Service) (string, error) {
	sidecar := catalog.Service{Kind: catalog.KindConnectProxy, Scope: s.Scope, Proxy: catalog.Proxy{DestinationServiceName: s.Name}}
	sidecar, err := proxycfg.WithDefaults(sidecar, x.view.Entry, x.view.MayRead)
	if err != nil {
		return "", err
	}
	protocol, _ := sidecar.Proxy.Config["protocol"].(string)
	return proxycfg.ProtocolOf(protocol), nil
}

// serving returns the target that gets the requests, or nil.
func (e *SplitExplanation) serving() *TargetExplanation {
	if i := slices.IndexFunc(e.Targets, func(t TargetExplanation) bool { return t.Serves }); i >= 0 {
		return &e.Targets[i]
	}
	return nil
}

// unserved returns why no target is known to get the requests of a branch, or nil.
func (x *explainer) unserved(end *SplitExplanation) (*finding.Finding, error) {
	for _, t := range end.Targets {
		if t.Serves {
			return nil, nil
		}
		if t.Hidden {
			return x.problem(finding.ExplainInstancesHidden, finding.Values{"target": subsetOf(t.Service, t.Subset)}), nil
		}
	}
	first := &end.Targets[0]
	if stageOf(first.remote).Result == Bad {
		return first.remote, nil
	}

	code, values := finding.ExplainNoHealthyInstance, finding.Values{"target": subsetOf(first.Service, first.Subset), "state": "healthy"}
	if len(first.Instances) == 0 {
		code, values["state"] = finding.ExplainNoInstance, "in the mesh"
	}
	if first.remote != nil {
		return x.problem(code, values), nil
	}
	linking, _, err := x.tx.LinkingEntries(x.ws, first.service.Scope, first.service.Name)
	for _, e := range linking {
		if x.caller.Allowed(e.Scope, acl.ServiceRead, e.Name) {
			values["gateway"] = configentry.Service{Name: e.Name, Scope: e.Scope}
			return x.problem(finding.ExplainTerminatingGatewayDown, values), err
		}
	}
	return x.problem(code, values), err
}

// passGateways is the stage of the mesh gateways, terminating gateways and peerings before a target.
func (x *explainer) passGateways(t *TargetExplanation) (Stage, error) {
	if t.remote != nil {
		return stageOf(t.remote), nil
	}
	var partitions []string // whose mesh gateways are passed
	var problem *finding.Finding
	var err error
	switch crosses := t.service.Partition != x.Source.Partition && !t.target.External; {
	case x.Source.Peer != "":
		partitions = []string{x.Destination.Partition}
		problem, err = x.checkTerminatingGateway(t)
	case crosses && x.mode == "remote":
		partitions = []string{t.service.Partition}
	case crosses && x.mode == "local": // the instances of the target are only the first gateways
		partitions = []string{x.Source.Partition, t.service.Partition}
		problem, err = x.checkMeshGateways(t.service.Partition)
	}
	if err != nil {
		return Stage{}, err
	}
	t.gateways, err = x.gatewaysBefore(t.service, partitions)
	if problem == nil && len(t.gateways) == 0 {
		return Stage{}, err
	}
	return stageOf(problem), err
}

// gatewaysBefore returns the mesh gateways of some partitions, and the terminating gateways of a service.
func (x *explainer) gatewaysBefore(s configentry.Service, partitions []string) (all []configentry.Service, err error) {
	for _, partition := range partitions {
		names, err := x.tx.ServiceNames(nil, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
		if err != nil {
			return nil, err
		}
		for _, n := range names {
			if n.Kind == catalog.KindMeshGateway {
				all = append(all, configentry.Service{Name: n.Name, Scope: n.Scope})
			}
		}
	}
	linked, _, err := x.tx.LinkedGateways(nil, s.Scope, s.Name)
	for _, g := range linked {
		all = append(all, configentry.Service{Name: g.Identity(), Scope: g.Scope})
	}
	return all, err
}

func subsetOf(service, subset string) string {
	return strings.TrimSuffix(service+" subset "+subset, " subset ")
}
