package proxyapi

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// passage is how an ingress or API gateway forwards a request to the destination.
type passage struct {
	where       string    // port and host
	stop        *obstacle // nil if the request passes
	path        string    // after a rewrite; "" without one
	headers     []*configentry.HeaderModifier
	skipsRouter bool // an http-route replaces the service-router
}

func stopped(change, format string, args ...any) *passage {
	return &passage{stop: &obstacle{reason: fmt.Sprintf(format, args...), change: change}}
}

func undecided(change, format string, args ...any) *passage {
	p := stopped(change, format, args...)
	p.stop.unknown = true
	return p
}

// apply corrects the result of the mesh's part of the request. An unknown passage does not hide a known failure.
func (p *passage) apply(out *Explanation) {
	if o := p.stop; o != nil && (out.Arrives || !o.unknown) {
		out.Arrives, out.Unknown, out.Reason, out.Change = false, o.unknown, o.reason, o.change
	} else if out.Arrives && p.where != "" {
		out.Reason = "the gateway routes it at " + p.where + "; " + out.Reason
	}
}

// enterGateway follows the request through the source. The passage is empty if that is no gateway.
func (x *explainer) enterGateway() (*passage, error) {
	if x.Source.Peer != "" {
		return &passage{}, nil
	}
	name, err := x.tx.ServiceName(x.Source.Scope, x.Source.Name)
	if err != nil {
		return nil, err
	}
	if name != nil && (name.Kind == catalog.KindMeshGateway || name.Kind == catalog.KindTerminatingGateway) {
		return undecided("name the calling service as the source", "%s is a %s, which only forwards calls", x.Source, name.Kind), nil
	}
	for _, kind := range []configentry.Kind{configentry.KindAPIGateway, configentry.KindIngressGateway} {
		e, _, err := x.tx.ConfigEntry(x.ws, kind, x.Source.Scope, x.Source.Name)
		switch {
		case err != nil:
			return nil, err
		case name == nil && e == nil, name != nil && string(name.Kind) != string(kind):
			continue
		case e == nil:
			return stopped("write the entry", "%s has no %s entry, so it has no listeners", x.Source, kind), nil
		}
		return x.followGateway(e)
	}
	return &passage{}, nil
}

func (x *explainer) followGateway(e *configentry.Entry) (*passage, error) {
	routes, _, err := x.tx.RoutesTo(x.ws, configentry.Service{Name: strings.ToLower(e.Name), Scope: e.Scope})
	if err != nil {
		return nil, err
	}
	if hidden := func(e *configentry.Entry) bool { return !configapi.Reads(x.caller, e) }; hidden(e) || slices.ContainsFunc(routes, hidden) {
		return undecided("use a token that may read these config entries", "the token may not read the routes of gateway %s", x.Source), nil
	}
	entries := operation.ConfigEntries(x.tx, x.ws, nil)
	ports, err := entries.Ports(e)
	if err != nil {
		return nil, err
	}
	var all []*passage
	var misses []string
	for i := range ports {
		found, missed := x.followPort(&ports[i])
		all, misses = append(all, found...), append(misses, missed...)
	}
	switch {
	case len(all) > 0:
		return commonPassage(all), nil
	case len(misses) > 0:
		return stopped("correct the request, or the gateway's hosts and routes",
			"gateway %s does not route this request to %s: %s", x.Source, x.Destination, strings.Join(misses, "; ")), nil
	case e.IngressGateway != nil:
		return stopped("add it to Listeners in the ingress-gateway", "no listener of gateway %s has the service %s", x.Source, x.Destination), nil
	}
	return stopped("add a route, or run lictor doctor, which lists the routes that are not accepted or not bound",
		"gateway %s has no working route to %s", x.Source, x.Destination), nil
}

// commonPassage returns the first passage, unless the result depends on the listener or host.
func commonPassage(all []*passage) *passage {
	first := all[0]
	for _, p := range all[1:] {
		first.headers = append(first.headers, p.headers...)
		if p.path == first.path && reflect.DeepEqual(p.stop, first.stop) {
			continue
		}
		o := cmp.Or(first.stop, p.stop, &obstacle{reason: "they rewrite the path differently", change: "name the host with -header Host:NAME"})
		first.stop = undecided(o.change, "the result differs between %s and %s: %s", first.where, p.where, o.reason).stop
		break
	}
	return first
}

// followPort returns the passages of a port, and why its other hosts for the destination do not match. A request without a Host
// header is tried at every host.
func (x *explainer) followPort(port *gateway.Port) (all []*passage, misses []string) {
	host := strings.ToLower(x.Request.Header["host"])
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
			} else if p, why := x.followHost(h); p == nil {
				misses = append(misses, "at "+where+", "+why)
			} else {
				p.where, p.stop = where+p.where, cmp.Or(x.certificateObstacle(chain.TLS), p.stop)
				all = append(all, p)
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

// followHost returns the passage through a virtual host that has the destination, or why there is none. Without a path, the request
// gets that of the first route to the destination.
func (x *explainer) followHost(h *gateway.VirtualHost) (p *passage, why string) {
	if h.Service != nil {
		return &passage{headers: []*configentry.HeaderModifier{h.RequestHeaders}}, ""
	}
	first := h.Routes[slices.IndexFunc(h.Routes, x.leadsToDestination)].Match
	if x.anyPath {
		x.Request.Path, x.anyPath = cmp.Or(first.HTTP.PathExact, first.HTTP.PathPrefix, "/"), false
	}
	i := slices.IndexFunc(h.Routes, func(r gateway.Route) bool { return r.Match.Mismatch(&x.Request) == "" })
	if i < 0 || !x.leadsToDestination(h.Routes[i]) {
		return nil, cmp.Or(first.Mismatch(&x.Request), "another route matches first")
	}
	r, path := &h.Routes[i], x.Request.Path
	prefix, by := r.Match.HTTP.PathPrefix, r.Destination.PrefixRewrite
	rejects := func(g gateway.SlashGuard) bool {
		return regexp.MustCompile("^"+g.Rest).MatchString(strings.TrimPrefix(path, prefix)) &&
			(&configentry.RouteMatch{HTTP: g.Conditions}).Mismatch(&x.Request) == ""
	}
	switch {
	case r.JWT != nil && !x.JWT:
		p = stopped("send the request with a JWT", "the gateway requires a JWT%s", tokensText([]configentry.JWTRequirement{*r.JWT}))
	case by != "" && formsDotSegment(path, prefix, by):
		p = stopped("remove the dots after the route's prefix from the path", "the gateway responds with 400: URLRewrite forms a dot segment")
	case slices.ContainsFunc(h.SlashGuards(i), rejects):
		p = stopped("correct the path", "the gateway responds with 400: the path needs a slash after %s", prefix)
	default:
		p = &passage{}
	}
	p.where, p.skipsRouter, p.headers = " and path "+path, true, []*configentry.HeaderModifier{r.Destination.RequestHeaders}
	if by != "" {
		p.path = configentry.NormalizePath(rewritePath(path, cmp.Or(prefix, path), by))
	}
	var own, total int // weights
	for _, s := range r.Services {
		if total += s.Weight; x.isDestination(s.Service) {
			own, p.headers = own+s.Weight, append(p.headers, s.RequestHeaders)
		}
	}
	if own < total {
		p.where += fmt.Sprintf(" (%d of %d requests; the others go to other services)", own, total)
	}
	return p, ""
}

// certificateObstacle returns nil if all stored certificates of a listener are valid. Of several, the client's handshake selects one.
func (x *explainer) certificateObstacle(t *gateway.TLS) *obstacle {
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
	return &obstacle{
		reason: "the gateway certificate " + strings.Join(invalid, ", and "), change: "write the inline-certificate again, with a current chain",
		unknown: usable > 0,
	}
}
