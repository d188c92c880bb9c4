package proxyapi

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/pathrules"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// entrance is a listener and host at which an ingress or API gateway routes the request to the destination.
type entrance struct {
	passage
	where   string           // port and host
	problem *finding.Finding // nil if the request passes
}

// enterGateway is the stage of a source that is a gateway.
func (x *explainer) enterGateway() (Stage, error) {
	if x.Source.Peer != "" {
		return Stage{}, nil
	}
	name, err := x.tx.ServiceName(x.Source.Scope, x.Source.Name)
	if err != nil {
		return Stage{}, err
	}
	if name != nil && (name.Kind == catalog.KindMeshGateway || name.Kind == catalog.KindTerminatingGateway) {
		x.passage.byGateway = true
		return stageOf(x.problem(finding.ExplainSourceForwards, finding.Values{"kind": name.Kind})), nil
	}
	for _, kind := range []configentry.Kind{configentry.KindAPIGateway, configentry.KindIngressGateway} {
		e, _, err := x.tx.ConfigEntry(x.ws, kind, x.Source.Scope, x.Source.Name)
		if err != nil {
			return Stage{}, err
		}
		if name == nil && e == nil || name != nil && string(name.Kind) != string(kind) {
			continue
		}
		x.passage.byGateway = true
		if e == nil {
			return stageOf(x.problem(finding.ExplainGatewayNoEntry, finding.Values{"kind": kind})), nil
		}
		return x.followGateway(e)
	}
	return Stage{}, nil
}

// followGateway normalizes the request, and then routes it.
func (x *explainer) followGateway(e *configentry.Entry) (Stage, error) {
	var steps []Stage
	if x.called.Protocol != proxycfg.TCP {
		normalized, err := x.normalize(atGateway, x.Source.Scope, &x.request)
		if err != nil {
			return Stage{}, err
		}
		steps = append(steps, normalized)
		x.request = x.request.withOpaque("x-forwarded-for")
	}
	routed, err := x.followListeners(e)
	if err != nil {
		return Stage{}, err
	}
	steps = append(steps, routed)
	if s := deciding(steps); s.Result != Good {
		return s, nil
	}
	return passed(joinNotes(steps)), nil
}

func (x *explainer) followListeners(e *configentry.Entry) (Stage, error) {
	routes, err := x.tx.RoutesTo(x.ws, configentry.Service{Name: strings.ToLower(e.Name), Scope: e.Scope})
	if err != nil {
		return Stage{}, err
	}
	hidden := func(e *configentry.Entry) bool { return !configapi.Reads(x.caller, e) }
	if hidden(e) || slices.ContainsFunc(routes, hidden) {
		return stageOf(x.problem(finding.ExplainGatewayHidden, nil)), nil
	}
	entries := operation.ConfigEntries(x.tx, x.ws)
	ports, err := entries.Ports(e)
	if err != nil {
		return Stage{}, err
	}
	var all []entrance
	var misses []string
	for i := range ports {
		found, missed := x.followPort(&ports[i])
		all, misses = append(all, found...), append(misses, missed...)
	}
	switch {
	case len(all) > 0:
		return x.enter(all), nil
	case len(misses) > 0:
		return stageOf(x.problem(finding.ExplainGatewayMismatch, finding.Values{"mismatches": strings.Join(misses, "; ")})), nil
	case e.IngressGateway != nil:
		return stageOf(x.problem(finding.ExplainGatewayNoListener, nil)), nil
	}
	return stageOf(x.problem(finding.ExplainGatewayNoRoute, nil)), nil
}

// enter continues with the first entrance. What differs between the entrances is unknown.
func (x *explainer) enter(all []entrance) Stage {
	first := all[0]
	x.passage = first.passage
	x.passage.byGateway = true
	if slices.ContainsFunc(all, func(e entrance) bool { return !reflect.DeepEqual(e.modifiers(), first.modifiers()) }) {
		x.passage.service, x.passage.route, x.passage.host = nil, nil, nil
		for _, e := range all {
			x.request = x.request.withOpaque(changedHeaders(e.modifiers())...)
		}
	}

	for _, other := range all[1:] {
		values := finding.Values{"first": first.where, "second": other.where}
		var s Stage
		switch {
		case !reflect.DeepEqual(other.problem, first.problem):
			problem := cmp.Or(first.problem, other.problem)
			values["problem"], values["remedy_of_the_problem"] = problem.What, problem.Remedy
			s = stageOf(x.problem(finding.ExplainListenersDiffer, values))
		case other.path != first.path && first.problem == nil:
			s = stageOf(x.problem(finding.ExplainRewritesDiffer, values))
		default:
			continue
		}
		s.diverges = other.path != first.path
		return s
	}
	if first.problem == nil {
		return passed("the gateway routes it at " + first.where)
	}
	s := stageOf(first.problem)
	s.diverges = first.problem.Code == finding.ExplainHeaderUnknown
	return s
}

func (e *entrance) modifiers() []*configentry.HeaderModifier {
	return []*configentry.HeaderModifier{e.service, e.route, e.host}
}

func changedHeaders(all []*configentry.HeaderModifier) (names []string) {
	for _, m := range all {
		if m != nil {
			names = slices.Concat(names, m.Remove, slices.Sorted(maps.Keys(m.Set)), slices.Sorted(maps.Keys(m.Add)))
		}
	}
	return names
}

// followPort returns the entrances of a port, and why its other hosts for the destination do not match. A request without a Host
// header is tried at every host.
func (x *explainer) followPort(port *gateway.Port) (all []entrance, misses []string) {
	host := strings.ToLower(x.request.Header["host"])
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	selected := selectHost(host, port.FilterChains, func(c *gateway.FilterChain) []string { return c.Names })
	for i := range port.FilterChains {
		chain := &port.FilterChains[i]
		hosts, name := chain.Hosts, host
		if chain.Service != nil { // TCP
			hosts = []gateway.VirtualHost{{Domains: chain.Names, Service: chain.Service}}
		} else if chain.HasHost("*") {
			name = strings.TrimSuffix(host, ".")
		}
		own := selectHost(name, hosts, func(h *gateway.VirtualHost) []string { return h.Domains })
		for j := range hosts {
			h := &hosts[j]
			if (h.Service == nil || !x.isDestination(h.Service.Service)) && !slices.ContainsFunc(h.Routes, x.leadsToDestination) {
				continue
			}
			where := fmt.Sprintf("port %d for host %s", port.Port, cmp.Or(strings.Join(h.Domains, " or "), "*"))
			if host != "" && (chain != selected || h != own) {
				misses = append(misses, fmt.Sprintf("%q does not select %s", host, where))
				continue
			}
			found, why := x.followHost(h)
			if len(found) == 0 {
				misses = append(misses, "at "+where+", "+why)
			}
			for _, e := range found {
				e.where = where + e.where
				e.problem = deciding([]Stage{stageOf(x.checkCertificates(chain.TLS)), stageOf(e.problem)}).Finding
				all = append(all, e)
			}
		}
	}
	return all, misses
}

// selectHost selects like Envoy: the exact name, the longest suffix, the longest prefix, and then "*" or an element without names.
func selectHost[T any](host string, all []T, names func(*T) []string) (best *T) {
	highest := 0
	for i := range all {
		rank := 0
		if len(names(&all[i])) == 0 {
			rank = 1
		}
		for _, name := range names(&all[i]) {
			switch name = strings.ToLower(name); {
			case name == host:
				rank = math.MaxInt
			case len(host) < len(name):
			case strings.HasSuffix(name, "*") && strings.HasPrefix(host, name[:len(name)-1]):
				rank = max(rank, len(name))
			case strings.HasPrefix(name, "*") && strings.HasSuffix(host, name[1:]):
				rank = max(rank, len(host)+len(name))
			}
		}
		if rank > highest {
			best, highest = &all[i], rank
		}
	}
	return best
}

func (x *explainer) leadsToDestination(r gateway.Route) bool {
	return slices.ContainsFunc(r.Services, func(s gateway.WeightedService) bool { return x.isDestination(s.Service) })
}

// followHost returns the entrances of a virtual host that has the destination, or why there is none. Without a path, the request
// gets that of the first route to the destination.
func (x *explainer) followHost(h *gateway.VirtualHost) (all []entrance, why string) {
	if h.Service != nil {
		e := entrance{passage: passage{host: h.RequestHeaders}}
		chain := x.called.Chain
		routes := chain.Nodes[chain.StartNode].Routes
		if slices.ContainsFunc(routes, func(r discoverychain.Route) bool { return r.Definition.NamesMethods() }) {
			e.problem = x.lowerCaseMethod(atGateway, x.request)
		}
		if e.problem == nil && chain.NamesPaths() {
			e.problem = x.hiddenDotSegment(atGateway, x.request)
		}
		return []entrance{e}, ""
	}

	first := h.Routes[slices.IndexFunc(h.Routes, x.leadsToDestination)].Match
	if x.anyPath && !x.hasPath {
		x.request.Path, x.hasPath = cmp.Or(first.HTTP.PathExact, first.HTTP.PathPrefix, "/"), true
	}
	if slices.ContainsFunc(h.Routes, func(r gateway.Route) bool { return r.NamesMethods() }) {
		if problem := x.lowerCaseMethod(atGateway, x.request); problem != nil {
			return []entrance{{problem: problem}}, ""
		}
	}
	if problem := x.hiddenDotSegment(atGateway, x.request); problem != nil && h.NamesPaths() {
		return []entrance{{problem: problem}}, ""
	}
	guards := pathrules.RouteGuards(h.Routes)
	for i, r := range h.Routes {
		for _, m := range guards[i] {
			if header := x.request.undecidedRoute(m); header != "" {
				return []entrance{{problem: x.undecidedRoute("a route of the gateway", header).Finding}}, ""
			}
			if m.Mismatch(&x.request.Request) == "" {
				return []entrance{{problem: x.pathSpelling(atGateway, x.request, "needs a JWT")}}, ""
			}
		}
		if header := x.request.undecidedRoute(r.Match); header != "" {
			return []entrance{{problem: x.undecidedRoute("a route of the gateway", header).Finding}}, ""
		}
		if r.Match.Mismatch(&x.request.Request) != "" {
			continue
		}
		if x.leadsToDestination(r) {
			return x.followGatewayRoute(h, i), ""
		}
		break
	}
	return nil, cmp.Or(first.Mismatch(&x.request.Request), "another route matches first")
}

// followGatewayRoute returns an entrance for each time that the matching route i lists the destination.
func (x *explainer) followGatewayRoute(h *gateway.VirtualHost, i int) (all []entrance) {
	r, path := &h.Routes[i], x.request.Path
	rewrite := discoverychain.RewriteOf(&r.ServiceRoute)
	needsSlash := func(g gateway.SlashGuard) bool {
		return rewrite.ContinuesWith(path, g.Rest) && (&configentry.RouteMatch{HTTP: g.Conditions}).Mismatch(&x.request.Request) == ""
	}
	e := entrance{where: " and path " + path}
	e.passage = passage{skipsRouter: true, path: rewrite.Apply(path), route: r.Destination.RequestHeaders}
	switch {
	case slices.ContainsFunc(h.SlashGuards(i), needsSlash):
		e.problem = x.problem(finding.ExplainGatewayNeedsSlash, finding.Values{"prefix": rewrite.Prefix})
	case rewrite.Rejects(path):
		e.problem = x.problem(finding.ExplainGatewayDotSegment, nil)
	case r.JWT != nil && !x.JWT:
		e.problem = x.missingJWT(finding.ExplainGatewayJWTMissing, x.request, "the gateway routes the request", *r.JWT)
	}

	var own, total int // weights
	for _, s := range r.Services {
		total += s.Weight
		if x.isDestination(s.Service) {
			own += s.Weight
			e.service = s.RequestHeaders
			all = append(all, e)
		}
	}
	if own < total {
		all[0].where += fmt.Sprintf(" (%d of %d requests; the others go to other services)", own, total)
	}
	return all
}

// checkCertificates returns nil if all stored certificates of a listener are valid. Of several, the client's handshake selects one.
func (x *explainer) checkCertificates(t *gateway.TLS) *finding.Finding {
	if t == nil {
		return nil
	}
	var invalid []string
	usable := len(t.Inline) + len(t.Files)
	for _, c := range t.Inline {
		required, all := gateway.Validity(c.InlineCertificate)
		if problem := required.Problem(x.Time()); problem != "" {
			invalid = append(invalid, c.Name+" "+problem)
			usable--
		} else if problem := all.Problem(x.Time()); problem != "" {
			invalid = append(invalid, c.Name+" includes a CA certificate that "+problem+", which some clients may need")
		}
	}
	if invalid == nil {
		return nil
	}
	code := finding.ExplainCertificateInvalid
	if usable > 0 {
		code = finding.ExplainCertificateDoubtful
	}
	return x.problem(code, finding.Values{"problems": strings.Join(invalid, ", and ")})
}
