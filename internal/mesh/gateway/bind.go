// Package gateway is the domain of gateways for clients outside the mesh: which routes bind to the listeners of an
// api-gateway, the status of config entries, and the routing of requests to services. It has no I/O and no clock.
package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Entries reads config entries and services from a single state of the catalog.
type Entries struct {
	Find     configentry.Lookup
	RoutesTo func(gateway configentry.Service) ([]*configentry.Entry, error)
	// Services returns the services of a namespace.
	Services func(of tenancy.Scope) ([]configentry.Service, error)

	cache map[configentry.Service][]listener // cached results of boundListeners
}

// listener is a listener of an api-gateway with all bound routes.
type listener struct {
	*configentry.APIListener
	certificates       []*configentry.Entry
	missingCertificate *configentry.Reference // a referenced certificate that does not exist
	routes             []*configentry.Entry   // the oldest first
	rejected           map[routeKey]string    // reasons for rejected routes
}

// boundListeners returns the listeners of an api-gateway.
func (x *Entries) boundListeners(e *configentry.Entry) ([]listener, error) {
	gateway := entryService(e)
	if found, known := x.cache[gateway]; known {
		return found, nil
	}
	routes, err := x.RoutesTo(gateway)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(routes, func(a, b *configentry.Entry) int {
		return cmp.Or(cmp.Compare(a.CreateIndex, b.CreateIndex), strings.Compare(a.Key(), b.Key()))
	})
	out := make([]listener, len(e.APIGateway.Listeners))
	for i := range out {
		l := &out[i]
		l.APIListener, l.rejected = &e.APIGateway.Listeners[i], map[routeKey]string{}
		if err := x.certificates(e, l); err != nil {
			return nil, err
		}
		for _, r := range routes {
			if !refersTo(r, gateway, l.Name) {
				continue
			}
			if reason := l.rejectReason(r); reason != "" {
				l.rejected[newRouteKey(r)] = reason
			} else {
				l.routes = append(l.routes, r)
			}
		}
	}
	if x.cache == nil {
		x.cache = map[configentry.Service][]listener{}
	}
	x.cache[gateway] = out
	return out, nil
}

func entryService(e *configentry.Entry) configentry.Service {
	return configentry.Service{Name: tenancy.Fold(e.Name), Scope: e.Scope}
}

// routeKey identifies a route.
type routeKey struct {
	kind configentry.Kind
	configentry.Service
}

func newRouteKey(r *configentry.Entry) routeKey { return routeKey{r.Kind, entryService(r)} }

// routeName returns the name of a route for messages. Names may contain slashes, so routeName is not unique.
func routeName(r *configentry.Entry) string { return string(r.Kind) + "/" + entryService(r).String() }

func (x *Entries) certificates(e *configentry.Entry, l *listener) error {
	for i := range l.TLS.Certificates {
		r := &l.TLS.Certificates[i]
		at := r.Of(e.Scope)
		found, err := x.Find(configentry.Kind(r.Kind), at.Scope, at.Name)
		if err != nil {
			return err
		}
		if found == nil {
			l.missingCertificate = r
			continue
		}
		l.certificates = append(l.certificates, found)
	}
	return nil
}

// refersTo reports whether a route names a listener of a gateway as parent.
func refersTo(route *configentry.Entry, gateway configentry.Service, listener string) bool {
	return slices.ContainsFunc(route.Parents(), func(p configentry.Reference) bool {
		return p.Of(route.Scope) == gateway && (p.SectionName == "" || p.SectionName == listener)
	})
}

// rejectReason returns why a route cannot bind to l, "" if it can.
func (l *listener) rejectReason(r *configentry.Entry) string {
	switch {
	case l.missingCertificate != nil:
		return fmt.Sprintf("the %s %q of listener %q does not exist", l.missingCertificate.Kind, l.missingCertificate.Name, l.Name)
	case (r.TCPRoute != nil) != (l.Protocol == "tcp"):
		return fmt.Sprintf("listener %q has protocol %s, which cannot serve this %s", l.Name, l.Protocol, r.Kind)
	case r.HTTPRoute != nil && len(matchingHosts(l.Host(), r.HTTPRoute.Hostnames)) == 0:
		return fmt.Sprintf("listener %q has the host %q, which matches none of the route's Hostnames", l.Name, l.Host())
	case r.TCPRoute != nil && len(l.routes) > 0:
		return fmt.Sprintf("listener %q is already bound to %s", l.Name, routeName(l.routes[0]))
	case len(RouteServices(r)) == 0:
		return "the route has no backend services"
	}
	return ""
}

// matchingHosts returns the hosts that a listener accepts for a route with the given hostnames. A route without
// hostnames accepts all hosts of the listener.
func matchingHosts(own string, hostnames []string) []string {
	if len(hostnames) == 0 {
		return []string{own}
	}
	var out []string
	for _, hostname := range hostnames {
		hostname = strings.ToLower(hostname)
		switch {
		case matchesHost(own, hostname):
			out = append(out, hostname)
		case matchesHost(hostname, own):
			out = append(out, own)
		}
	}
	return out
}

// matchesHost reports whether pattern, a host with an optional leading wildcard, includes host.
func matchesHost(pattern, host string) bool {
	rest, any := strings.CutPrefix(pattern, "*")
	return pattern == host || any && strings.HasSuffix(host, rest) && len(host) > len(rest)
}

// compareHosts sorts the more specific host first.
func compareHosts(a, b string) int {
	return -cmp.Compare(len(strings.TrimPrefix(a, "*")), len(strings.TrimPrefix(b, "*")))
}

// RouteServices returns the destination services of a route.
func RouteServices(r *configentry.Entry) (all []configentry.Service) {
	own := configentry.Service{Scope: r.Scope}
	if r.TCPRoute != nil {
		for _, s := range r.TCPRoute.Services {
			all = append(all, own.Referenced(s.Name, s.Namespace, s.Partition))
		}
		return all
	}
	for i := range r.HTTPRoute.Rules {
		for _, s := range r.HTTPRoute.Rules[i].Services {
			all = append(all, own.Referenced(s.Name, s.Namespace, s.Partition))
		}
	}
	return all
}

// SupportsProtocol reports whether a service supports the protocol of a listener.
func SupportsProtocol(listener, service string) bool { return isHTTP(listener) == isHTTP(service) }

func isHTTP(protocol string) bool {
	switch strings.ToLower(protocol) {
	case "http", "http2", "grpc":
		return true
	}
	return false
}
