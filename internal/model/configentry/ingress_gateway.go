package configentry

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// IngressGateway configures the listeners of an ingress gateway, which accepts calls from outside the mesh by port and host. `Name`
// is the gateway's service name.
//
// Routers, splitters and resolvers of the services apply, and intentions must allow the gateway's calls. While a listener names a
// service, a change to a protocol that the listener does not speak is refused.
type IngressGateway struct {
	// TLS settings for all listeners.
	TLS GatewayTLS
	// The listeners, one for each port.
	Listeners []IngressListener
	// Circuit breaker limits for services without their own.
	Defaults *IngressDefaults `json:",omitempty"`
}

// IngressDefaults limit connections and requests to each service without limits of its own. 0 is no limit.
type IngressDefaults struct {
	// Maximum open connections to a service. Default: no limit.
	MaxConnections int
	// Maximum requests that wait for a connection. Default: no limit.
	MaxPendingRequests int
	// Maximum requests in progress. Default: no limit.
	MaxConcurrentRequests int
	// Outlier detection: temporarily ejects failing instances.
	PassiveHealthCheck *PassiveHealthCheck `json:",omitempty"`
}

// IngressListener is a port of the gateway.
type IngressListener struct {
	// The port, 1 to 65535. Required.
	Port int
	// The protocol of the services: `tcp` (default), `http`, `http2` or `grpc`.
	Protocol string
	// The services behind the port: at least one, and with `tcp` exactly one.
	Services []IngressService
	// The listener's TLS settings, which override the gateway's.
	TLS *GatewayTLS `json:",omitempty"`
}

// IngressService is a service behind a listener. "*" stands for all services of the namespace with the listener's
// protocol.
type IngressService struct {
	// The service, or `*` for all services of the namespace with the listener's protocol. `*` is refused with `tcp`. Required.
	Name string
	// The host names that select the service, unique in the listener, with or without its port. The first label may be `*`; `*` alone is
	// refused with TLS. Refused with `tcp` and with the name `*`. Default: `<name>.ingress.*`.
	Hosts []string
	// The service's namespace. Default: that of the gateway.
	Namespace string `json:",omitempty"`
	// The service's partition. Default: that of the gateway.
	Partition string `json:",omitempty"`
	// A separate certificate for the service's `Hosts`.
	TLS *GatewayServiceTLS `json:",omitempty"`
	// Changes to the request's headers. Refused with `tcp`.
	RequestHeaders *HeaderModifier `json:",omitempty"`
	// Changes to the response's headers. Refused with `tcp`.
	ResponseHeaders *HeaderModifier `json:",omitempty"`
	// Maximum open connections to the service. Default: that of `Defaults`.
	MaxConnections int `json:",omitempty"`
	// Maximum requests that wait for a connection. Default: that of `Defaults`.
	MaxPendingRequests int `json:",omitempty"`
	// Maximum requests in progress. Default: that of `Defaults`.
	MaxConcurrentRequests int `json:",omitempty"`
	// Outlier detection. Default: that of `Defaults`.
	PassiveHealthCheck *PassiveHealthCheck `json:",omitempty"`
}

func (g *IngressGateway) normalize(*Entry) {
	for i := range g.Listeners {
		l := &g.Listeners[i]
		l.Protocol = cmp.Or(strings.ToLower(l.Protocol), "tcp")
	}
}

func (g *IngressGateway) check(e *Entry, wrong *problems) {
	checkServiceName(e, wrong)
	g.TLS.Bounds().check("TLS", wrong)
	g.TLS.SDS.Or(nil).check("TLS", wrong)
	g.Defaults.Limits().check("Defaults.", wrong)
	ports := map[int]bool{}
	for i := range g.Listeners {
		l := &g.Listeners[i]
		at := fmt.Sprintf("Listeners[%d]", i)
		wrong.inRange(at+".Port", l.Port, 1, maxPort)
		checkOnce(ports, l.Port, wrong, "port %d declared on two listeners", l.Port)
		wrong.oneOf(at+".Protocol", l.Protocol, protocols...)
		l.TLS.Bounds().check(at+".TLS", wrong)
		g.checkServices(e.Scope, l, at, wrong)
	}
}

// Limits returns the limits of d, which may be nil.
func (d *IngressDefaults) Limits() *UpstreamLimits {
	if d == nil {
		return nil
	}
	return &UpstreamLimits{unlessZero(d.MaxConnections), unlessZero(d.MaxPendingRequests), unlessZero(d.MaxConcurrentRequests), d.PassiveHealthCheck}
}

// Limits returns the limits of s.
func (s *IngressService) Limits() *UpstreamLimits {
	return (&IngressDefaults{s.MaxConnections, s.MaxPendingRequests, s.MaxConcurrentRequests, s.PassiveHealthCheck}).Limits()
}

func unlessZero(n int) *int {
	if n == 0 {
		return nil
	}
	return &n
}

// HostNames returns the hosts in lower case and without ports: a port in Hosts is the listener's. Many entries list
// both forms.
func (s *IngressService) HostNames() []string {
	var names, withPort []string
	for _, host := range s.Hosts {
		if name, _, with := strings.Cut(strings.ToLower(host), ":"); with {
			withPort = append(withPort, name)
		} else {
			names = append(names, name)
		}
	}
	for _, name := range withPort {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func (g *IngressGateway) checkServices(own tenancy.Scope, l *IngressListener, at string, wrong *problems) {
	sds := g.ListenerSDS(l)
	sds.check(at+".TLS", wrong)
	tls := g.HasTLS(l)
	switch {
	case len(l.Services) == 0:
		wrong.add("no service declared for listener with port %d", l.Port)
	case len(l.Services) > 1 && l.Protocol == "tcp":
		wrong.add("multiple services per listener are only supported for L7 protocols, 'http', 'http2' and 'grpc' (listener on port %d)", l.Port)
	}
	services, hosts := map[Service]bool{}, map[string]bool{}
	for i := range l.Services {
		s := &l.Services[i]
		at := fmt.Sprintf("%s.Services[%d]", at, i)
		to := Service{Scope: own}.Referenced(s.Name, s.Namespace, s.Partition)
		checkOnce(services, to, wrong, "%s: service %q is listed twice on port %d", at, s.Name, l.Port)
		if len(s.Hosts) == 0 && s.Name != "*" { // the default host does not include the partition
			checkOnce(hosts, to.Namespace+"/"+to.Name, wrong, "%s: service %q is listed for two partitions on port %d: give each its own Hosts",
				at, s.Name, l.Port)
		}
		wrong.partition(at, s.Partition)
		if s.Name == "" {
			wrong.add("%s: service name cannot be blank, in listener with port %d", at, l.Port)
		}
		if l.Protocol == "tcp" && (s.Name == "*" || len(s.Hosts) > 0 || s.RequestHeaders != nil || s.ResponseHeaders != nil) {
			wrong.add("%s: the listener's protocol is tcp, but Name = \"*\", Hosts, RequestHeaders and ResponseHeaders require an HTTP listener",
				at)
		}
		if s.Name == "*" && len(s.Hosts) > 0 {
			wrong.add("%s: associating hosts to a wildcard service is not supported: remove Hosts, or name one service", at)
		}
		for _, host := range s.Hosts {
			if _, port, _ := strings.Cut(host, ":"); port != "" && port != strconv.Itoa(l.Port) {
				wrong.add("%s: the port in host %q must match the listener's port %d", at, host, l.Port)
			}
		}
		for _, host := range s.HostNames() {
			checkHost(at, host, wrong)
			checkOnce(hosts, strings.ToLower(host), wrong, "%s: hosts must be unique within a listener, %q is listed twice on port %d", at, host,
				l.Port)
			if host == "*" && tls {
				wrong.add("%s: a wildcard host is not supported with TLS: list the host names for the certificate", at)
			}
		}
		if s.TLS != nil && s.TLS.SDS != nil {
			own := s.TLS.SDS.Or(&sds)
			own.check(at+".TLS", wrong)
			if own.CertResource == "" || len(s.Hosts) == 0 {
				wrong.add("%s.TLS.SDS: a certificate per service requires CertResource and Hosts", at)
			}
		}
		s.RequestHeaders.check(at+".RequestHeaders", wrong)
		s.ResponseHeaders.check(at+".ResponseHeaders", wrong)
		s.Limits().check(at+".", wrong)
	}
}

// HasTLS reports whether a listener has a certificate, apart from those of its services.
func (g *IngressGateway) HasTLS(l *IngressListener) bool {
	return g.TLS.Enabled || l.TLS != nil && l.TLS.Enabled || g.ListenerSDS(l).CertResource != ""
}

// ListenerSDS returns the SDS certificate of a listener, empty if none is configured.
func (g *IngressGateway) ListenerSDS(l *IngressListener) GatewaySDS {
	if l.TLS == nil {
		return g.TLS.SDS.Or(nil)
	}
	return l.TLS.SDS.Or(g.TLS.SDS)
}

// CertificateHosts returns the DNS names for the gateway's own certificate: the hosts of services on listeners that
// present it.
func (g *IngressGateway) CertificateHosts(s tenancy.Scope, datacenter string) []string {
	if !g.TLS.Enabled && !slices.ContainsFunc(g.Listeners, func(l IngressListener) bool { return l.TLS != nil && l.TLS.Enabled }) {
		return nil
	}
	within := ".ingress."
	if s.Namespace != tenancy.DefaultName {
		within += s.Namespace + "."
	}
	out := []string{"*" + within + "consul", "*" + within + datacenter + ".consul"}
	for i := range g.Listeners {
		for _, s := range g.Listeners[i].Services {
			for _, host := range s.HostNames() {
				if host != "*" && !slices.Contains(out, host) {
					out = append(out, host)
				}
			}
		}
	}
	return out
}
