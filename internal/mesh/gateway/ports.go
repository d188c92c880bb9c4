package gateway

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Port is a listener port of a gateway.
type Port struct {
	Port         int
	Protocol     string        // "tcp", "http", "http2" or "grpc"
	FilterChains []FilterChain `json:"Ways"` // one per certificate, selected by SNI; a single one without TLS
}

// FilterChain is a filter chain of a port: the routes for some SNI names.
type FilterChain struct {
	Name             string           // unique in the gateway
	Names            []string         // SNI names; empty matches all
	TLS              *TLS             `json:",omitempty"`             // nil without TLS
	MaxHeadersKB     int              `json:",omitempty"`             // 0 means the gateway's setting
	AtLeastDefaultKB bool             `json:"UsualHeaders,omitempty"` // the limit is at least the default, even if MaxHeadersKB is lower
	Hosts            []VirtualHost    `json:",omitempty"`             // virtual hosts for HTTP
	Service          *WeightedService `json:",omitempty"`             // the service for TCP connections; nil for HTTP, or without a service
}

// TLS has the certificates for clients: stored on the servers, in files, or from an SDS server. Without any, the
// gateway uses its leaf.
type TLS struct {
	Bounds configentry.DirectionalTLS
	Inline []Certificate                        `json:",omitempty"`
	Files  []*configentry.FileSystemCertificate `json:",omitempty"`
	SDS    *configentry.GatewaySDS              `json:",omitempty"`
}

// Certificate is a certificate stored on the servers.
type Certificate struct {
	Name string
	*configentry.InlineCertificate
}

// VirtualHost is a virtual host.
type VirtualHost struct {
	Domains         []string         // "*" matches all
	Service         *WeightedService `json:",omitempty"` // the service whose own routes are used instead of Routes
	Routes          []Route          `json:",omitempty"` // the first match applies
	RequestHeaders  *configentry.HeaderModifier
	ResponseHeaders *configentry.HeaderModifier
}

// Route is a route of a virtual host. Without services, requests fail.
type Route struct {
	configentry.ServiceRoute
	Services []WeightedService
	JWT      *configentry.JWTRequirement `json:",omitempty"` // the JWT required in requests; nil for none
}

// WeightedService is a service with its share of the requests.
type WeightedService struct {
	configentry.Service
	Weight          int                         `json:",omitempty"`
	Limits          *configentry.UpstreamLimits `json:",omitempty"`
	RequestHeaders  *configentry.HeaderModifier `json:",omitempty"`
	ResponseHeaders *configentry.HeaderModifier `json:",omitempty"`
}

// Ports returns the listener ports of the gateway configured by e.
func (x *Entries) Ports(e *configentry.Entry) ([]Port, error) {
	if e.IngressGateway != nil {
		return x.ingressPorts(e)
	}
	all, err := x.boundListeners(e)
	if err != nil {
		return nil, err
	}
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b listener) int { // for the same host, the more specific listener comes first
		return cmp.Or(cmp.Compare(a.Port, b.Port), compareHosts(a.Host(), b.Host()))
	})
	var out []Port
	for i := range all {
		l := &all[i]
		if l.missingCertificate != nil {
			continue // without the certificate clients would get a wrong one
		}
		w, err := x.filterChain(e, l)
		if err != nil {
			return nil, err
		}
		w.Hosts = slices.DeleteFunc(w.Hosts, func(h VirtualHost) bool { // hosts of a more specific listener are removed, since its requirements, such as a JWT, could be bypassed
			return slices.ContainsFunc(all[:i], func(o listener) bool { return o.Port == l.Port && matchesHost(o.Host(), h.Domains[0]) })
		})
		at := slices.IndexFunc(out, func(p Port) bool { return p.Port == l.Port })
		switch {
		case at < 0:
			out = append(out, Port{l.Port, l.Protocol, []FilterChain{w}})
		case w.TLS != nil:
			out[at].FilterChains = append(out[at].FilterChains, w)
		default: // distinguished only by the host of a request
			first := &out[at].FilterChains[0]
			first.AtLeastDefaultKB = first.AtLeastDefaultKB || (first.MaxHeadersKB == 0) != (w.MaxHeadersKB == 0)
			first.MaxHeadersKB = max(first.MaxHeadersKB, w.MaxHeadersKB)
			first.Hosts = append(first.Hosts, w.Hosts...)
		}
	}
	for i := range out {
		out[i].isolateListeners(all)
	}
	return out, nil
}

// isolateListeners adds a virtual host without routes to each filter chain for every listener of a shared port that has none
// there. Otherwise a wildcard would serve that listener's host, without its JWT. A port without any JWT stays as it is: behind a load
// balancer that sends no SNI, its requests would fail.
func (p *Port) isolateListeners(all []listener) {
	sharing := slices.DeleteFunc(slices.Clone(all), func(l listener) bool { return l.Port != p.Port })
	if p.Protocol == "tcp" || len(sharing) < 2 || !slices.ContainsFunc(sharing, requiresJWT) {
		return
	}
	for i := range p.FilterChains {
		w := &p.FilterChains[i]
		for _, l := range sharing {
			if !w.HasHost(l.Host()) {
				w.Hosts = append(w.Hosts, VirtualHost{Domains: []string{l.Host()}})
			}
		}
	}
}

func requiresJWT(l listener) bool {
	return l.Token(nil) != nil || slices.ContainsFunc(l.routes, func(r *configentry.Entry) bool { return len(r.JWTProviders()) > 0 })
}

// Misdirected reports whether a virtual host of w belongs to a listener that another SNI name selects.
func (w *FilterChain) Misdirected(h *VirtualHost) bool {
	own := slices.Contains(w.Names, h.Domains[0]) || len(w.Names) == 0 && h.Domains[0] == "*"
	return w.TLS != nil && h.Service == nil && len(h.Routes) == 0 && !own
}

// HasHost reports whether a filter chain already has a virtual host for a domain. Envoy rejects duplicates.
func (w *FilterChain) HasHost(host string) bool {
	return slices.ContainsFunc(w.Hosts, func(h VirtualHost) bool { return slices.Contains(h.Domains, host) })
}

// RequiredJWTProviders returns the names of the jwt-providers required by the routes of some ports.
func RequiredJWTProviders(all []Port) []string {
	var needs []*configentry.JWTRequirement
	for _, p := range all {
		for _, w := range p.FilterChains {
			for _, h := range w.Hosts {
				for _, r := range h.Routes {
					needs = append(needs, r.JWT)
				}
			}
		}
	}
	return configentry.ProvidersOf(needs...)
}

func (x *Entries) filterChain(e *configentry.Entry, l *listener) (FilterChain, error) {
	w := FilterChain{Name: l.Name}
	if l.MaxRequestHeadersKB != nil {
		w.MaxHeadersKB = *l.MaxRequestHeadersKB
	}
	if e.APIGateway.HasTLS(l.APIListener) {
		w.TLS = &TLS{Bounds: *e.APIGateway.Bounds(l.APIListener)}
		if l.Host() != "*" {
			w.Names = []string{l.Host()}
		}
		for _, c := range l.certificates {
			if c.InlineCertificate != nil {
				w.TLS.Inline = append(w.TLS.Inline, Certificate{entryService(c).String(), c.InlineCertificate})
			} else {
				w.TLS.Files = append(w.TLS.Files, c.FileSystemCertificate)
			}
		}
		if len(l.certificates) == 0 {
			sds := l.TLS.SDS.Or(e.APIGateway.TLS.SDS)
			w.TLS.SDS = &sds
		}
	}
	if l.Protocol != "tcp" {
		var err error
		w.Hosts, err = x.virtualHosts(e, l)
		return w, err
	}
	if len(l.routes) > 0 {
		r := l.routes[0]
		s := r.TCPRoute.Services[0]
		to, supported, err := x.resolveService(l, r, s.Name, s.Namespace, s.Partition)
		if err != nil {
			return w, err
		}
		if supported {
			w.Service = &WeightedService{Service: to, Limits: mergeLimits(s.Limits, e.APIGateway.Defaults)}
		}
	}
	return w, nil
}

func mergeLimits(own, all *configentry.UpstreamLimits) *configentry.UpstreamLimits {
	if own == nil || all == nil {
		return cmp.Or(own, all)
	}
	return &configentry.UpstreamLimits{
		MaxConnections: cmp.Or(own.MaxConnections, all.MaxConnections), MaxPendingRequests: cmp.Or(own.MaxPendingRequests, all.MaxPendingRequests),
		MaxConcurrentRequests: cmp.Or(own.MaxConcurrentRequests, all.MaxConcurrentRequests), PassiveHealthCheck: cmp.Or(own.PassiveHealthCheck, all.PassiveHealthCheck),
	}
}

// hostRoute is a route with the host pattern used for sorting.
type hostRoute struct {
	host string // host pattern of the route
	Route
}

// virtualHosts returns the virtual hosts of a listener. Routes for matching wildcards follow the host's own routes.
func (x *Entries) virtualHosts(e *configentry.Entry, l *listener) ([]VirtualHost, error) {
	var all []hostRoute
	var names []string
	for _, r := range l.routes {
		for _, host := range matchingHosts(l.Host(), r.HTTPRoute.Hostnames) {
			if !slices.Contains(names, host) {
				names = append(names, host)
			}
			for i := range r.HTTPRoute.Rules {
				rule := &r.HTTPRoute.Rules[i]
				to, err := x.ruleServices(e, l, r, rule)
				if err != nil {
					return nil, err
				}
				for _, way := range rule.ServiceRoutes() {
					all = append(all, hostRoute{host, Route{way, to, l.Token(rule.Filters.JWT)}})
				}
			}
		}
	}
	slices.SortStableFunc(all, func(a, b hostRoute) int {
		return cmp.Or(compareHosts(a.host, b.host), compareMatches(a.Match.HTTP, b.Match.HTTP))
	})
	slices.Sort(names)
	out := make([]VirtualHost, len(names))
	for i, name := range names {
		out[i].Domains = []string{name}
		for _, c := range all {
			if matchesHost(c.host, name) {
				out[i].Routes = append(out[i].Routes, c.Route)
			}
		}
	}
	return out, nil
}

// compareMatches sorts the more specific match first: by path, method, and number of headers and query parameters.
func compareMatches(a, b *configentry.RouteHTTPMatch) int {
	rank := func(m *configentry.RouteHTTPMatch) int {
		switch {
		case m.PathExact != "":
			return 2
		case m.PathRegex != "":
			return 1
		}
		return 0
	}
	path := func(m *configentry.RouteHTTPMatch) int {
		return len(m.PathExact) + len(m.PathRegex) + len(m.PathPrefix)
	}
	return -cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(path(a), path(b)), cmp.Compare(len(a.Methods), len(b.Methods)),
		cmp.Compare(len(a.Header), len(b.Header)), cmp.Compare(len(a.QueryParam), len(b.QueryParam)))
}

// resolveService returns a service named by a route, and whether the service supports the listener's protocol.
func (x *Entries) resolveService(l *listener, r *configentry.Entry, name, namespace, partition string) (to configentry.Service, supported bool, err error) {
	to = configentry.Service{Scope: r.Scope}.Referenced(name, namespace, partition)
	protocol, err := configentry.ProtocolOf(x.Find, to)
	return to, err == nil && SupportsProtocol(l.Protocol, protocol), err
}

// ruleServices returns the services of a rule that support HTTP.
func (x *Entries) ruleServices(e *configentry.Entry, l *listener, r *configentry.Entry, rule *configentry.HTTPRule) (all []WeightedService, err error) {
	for i := range rule.Services {
		s := &rule.Services[i]
		to, supported, err := x.resolveService(l, r, s.Name, s.Namespace, s.Partition)
		if err != nil {
			return nil, err
		}
		if supported {
			all = append(all, WeightedService{to, s.Weight, mergeLimits(s.Limits, e.APIGateway.Defaults), s.RequestHeaders(), s.ResponseHeaders()})
		}
	}
	return all, nil
}

// ingressPorts returns the ports of an ingress-gateway.
func (x *Entries) ingressPorts(e *configentry.Entry) ([]Port, error) {
	g := e.IngressGateway
	out := make([]Port, 0, len(g.Listeners))
	for i := range g.Listeners {
		l := &g.Listeners[i]
		all := FilterChain{Name: fmt.Sprint(l.Port), TLS: ingressTLS(g, l)}
		var own []FilterChain // filter chains for services with their own certificates
		exposed, err := x.ExposedServices(e, l)
		if err != nil {
			return nil, err
		}
		for _, s := range exposed {
			to := &WeightedService{Service: s.Service, Limits: mergeLimits(s.Settings.Limits(), g.Defaults.Limits())}
			if l.Protocol == "tcp" {
				all.Service = to
				continue
			}
			host := VirtualHost{Domains: s.Hosts(), Service: to, RequestHeaders: s.Settings.RequestHeaders, ResponseHeaders: s.Settings.ResponseHeaders}
			if s.Settings.TLS == nil || s.Settings.TLS.SDS == nil {
				if !all.HasHost(host.Domains[0]) { // possibly a service with the same host from another partition
					all.Hosts = append(all.Hosts, host)
				}
				continue
			}
			listeners := g.ListenerSDS(l)
			sds := s.Settings.TLS.SDS.Or(&listeners)
			bounds := TLS{SDS: &sds}
			if all.TLS != nil {
				bounds.Bounds = all.TLS.Bounds
			}
			own = append(own, FilterChain{Name: all.Name + "_" + s.Service.String(), Names: host.Domains, TLS: &bounds, Hosts: []VirtualHost{host}})
		}
		p := Port{Port: l.Port, Protocol: l.Protocol, FilterChains: own}
		if len(all.Hosts) > 0 || all.Service != nil || len(own) == 0 {
			p.FilterChains = append(p.FilterChains, all)
		}
		out = append(out, p)
	}
	return out, nil
}

func ingressTLS(g *configentry.IngressGateway, l *configentry.IngressListener) *TLS {
	sds := g.ListenerSDS(l)
	if !g.HasTLS(l) {
		return nil
	}
	out := &TLS{Bounds: *l.TLS.Bounds().Or(g.TLS.Bounds())}
	if sds.CertResource != "" {
		out.SDS = &sds
	}
	return out
}

// ExposedService is a service behind a listener of an ingress-gateway with its settings, which may be those of the wildcard.
type ExposedService struct {
	configentry.Service
	Settings *configentry.IngressService
}

// Hosts returns the hostnames for requests to s.
func (s *ExposedService) Hosts() []string {
	if len(s.Settings.Hosts) > 0 {
		return s.Settings.HostNames()
	}
	if s.Namespace != tenancy.DefaultName {
		return []string{s.Name + ".ingress." + s.Namespace + ".*"}
	}
	return []string{s.Name + ".ingress.*"}
}

// ExposedServices returns the services behind a listener of an ingress-gateway: the services listed by name and, for a
// wildcard, all other services of the namespace with the listener's protocol.
func (x *Entries) ExposedServices(e *configentry.Entry, l *configentry.IngressListener) ([]ExposedService, error) {
	var out []ExposedService
	named := map[configentry.Service]bool{}
	own := configentry.Service{Scope: e.Scope}
	for i := range l.Services {
		if s := &l.Services[i]; s.Name != tenancy.Wildcard {
			to := own.Referenced(s.Name, s.Namespace, s.Partition)
			named[to], out = true, append(out, ExposedService{to, s})
		}
	}
	for i := range l.Services {
		s := &l.Services[i]
		if s.Name != tenancy.Wildcard {
			continue
		}
		all, err := x.Services(own.Referenced(s.Name, s.Namespace, s.Partition).Scope)
		if err != nil {
			return nil, err
		}
		for _, to := range all {
			to.Name = tenancy.Fold(to.Name)
			protocol, err := configentry.ProtocolOf(x.Find, to)
			if err != nil {
				return nil, err
			}
			if !named[to] && protocol == l.Protocol {
				out = append(out, ExposedService{to, s})
			}
		}
	}
	return out, nil
}

// DestinationServices returns the services behind some ports without duplicates. Of several limits for a service the lowest applies.
func DestinationServices(ports []Port) []WeightedService {
	var out []WeightedService
	at := map[configentry.Service]int{}
	add := func(s *WeightedService) {
		if s == nil {
			return
		}
		i, known := at[s.Service]
		if !known {
			at[s.Service], out = len(out), append(out, WeightedService{Service: s.Service, Limits: s.Limits})
			return
		}
		if a, b := out[i].Limits, s.Limits; a != nil && b != nil {
			out[i].Limits = &configentry.UpstreamLimits{
				MaxConnections: minLimit(a.MaxConnections, b.MaxConnections), MaxPendingRequests: minLimit(a.MaxPendingRequests, b.MaxPendingRequests),
				MaxConcurrentRequests: minLimit(a.MaxConcurrentRequests, b.MaxConcurrentRequests), PassiveHealthCheck: cmp.Or(a.PassiveHealthCheck, b.PassiveHealthCheck),
			}
		} else {
			out[i].Limits = cmp.Or(a, b)
		}
	}
	for i := range ports {
		for _, w := range ports[i].FilterChains {
			add(w.Service)
			for _, h := range w.Hosts {
				add(h.Service)
				for _, r := range h.Routes {
					for j := range r.Services {
						add(&r.Services[j])
					}
				}
			}
		}
	}
	return out
}

func minLimit(a, b *int) *int {
	if a == nil || b != nil && *b < *a {
		return b
	}
	return a
}
