package configentry

import (
	"cmp"
	"fmt"
	"strings"
)

// APIGateway configures the listeners of an API gateway, which accepts calls from outside the mesh. `http-route` and `tcp-route`
// entries bind to the listeners. `Name` is the gateway's service name.
//
// The gateway's token needs `service:write` on that name and `service:read` on the services behind it, and intentions must allow its
// calls.
type APIGateway struct {
	// TLS defaults for all listeners.
	TLS GatewayTLS
	// The listeners. Several can share a port if they have the same protocol and different host names, and all or none use TLS.
	Listeners []APIListener
	// Circuit breaker limits for each service behind the gateway.
	Defaults *UpstreamLimits `json:",omitempty"`
	// Not supported: a write that enables it is refused.
	ExtAuthz *ExternalAuthz `json:",omitempty"`
	// Read-only: whether the gateway and its listeners work.
	Status Status
}

// APIListener accepts connections on a port, limited to a hostname if several listeners share the port.
type APIListener struct {
	// A unique name of letters, digits and hyphens. Required.
	Name string
	// The host name that the listener serves; its first label may be `*`. With `tcp` it needs TLS. Default: all.
	Hostname string
	// The port, 1 to 65535. Required.
	Port int
	// `tcp` (default), `http`, `http2` or `grpc`.
	Protocol string
	// The listener's TLS settings. It uses TLS if it has a certificate.
	TLS APIListenerTLS
	// Requirements that replace those of all routes.
	Override *APIPolicy `json:",omitempty"`
	// Requirements for routes without their own.
	Default *APIPolicy `json:",omitempty"`
	// Maximum size of request headers: 1 to 8192 KiB. Default: 60.
	MaxRequestHeadersKB *int `json:",omitempty"`
}

// APIListenerTLS configures TLS of a listener. TLS is on if there is a certificate.
type APIListenerTLS struct {
	// `inline-certificate` and `file-system-certificate` entries, each with its `Kind`. One in another partition needs `mesh:write`
	// there. If a certificate is missing, the listener is closed.
	Certificates []Reference
	// A certificate that Envoy fetches from a secret discovery service (SDS).
	SDS *GatewaySDS `json:",omitempty"`
	// The newest TLS version. Default: the gateway's `TLSMaxVersion`.
	MaxVersion string `json:",omitempty"`
	// The oldest TLS version. Default: the gateway's `TLSMinVersion`.
	MinVersion string `json:",omitempty"`
	// Cipher suites for TLS 1.2 and earlier. Default: the gateway's.
	CipherSuites []string `json:",omitempty"`
}

// APIPolicy has the requirements for requests to a listener.
type APIPolicy struct {
	// The JSON web token that requests must have. A write that adds it to a `tcp` listener is refused.
	JWT *JWTRequirement `json:",omitempty"`
}

// ExternalAuthz enables the extension builtin/ext-authz.
type ExternalAuthz struct {
	// `true` is refused, and `false` has no effect.
	Enabled bool
}

// maxHeadersKB is Envoy's maximum.
const maxHeadersKB = 8192

func (g *APIGateway) normalize(*Entry) {
	g.Status = Status{}
	for i := range g.Listeners {
		l := &g.Listeners[i]
		l.Protocol = cmp.Or(strings.ToLower(l.Protocol), "tcp")
	}
}

func (g *APIGateway) check(e *Entry, wrong *problems) {
	checkServiceName(e, wrong)
	g.TLS.Bounds().check("TLS", wrong)
	g.TLS.SDS.Or(nil).check("TLS", wrong)
	g.Defaults.check("Defaults.", wrong)
	type place struct {
		port int
		host string
	}
	names, places, first := map[string]bool{}, map[place]bool{}, map[int]*APIListener{}
	for i := range g.Listeners {
		l := &g.Listeners[i]
		at := fmt.Sprintf("Listeners[%d]", i)
		if l.Name == "" || !isLabel(strings.ToLower(l.Name)) {
			wrong.add("%s: listener name %q may only contain letters, digits and hyphens", at, l.Name)
		}
		checkOnce(names, l.Name, wrong, "%s: multiple listeners with the name %q", at, l.Name)
		wrong.inRange(at+".Port", l.Port, 1, maxPort)
		wrong.oneOf(at+".Protocol", l.Protocol, protocols...)
		if l.Hostname != "" {
			checkHost(at, l.Hostname, wrong)
		}
		checkOnce(places, place{l.Port, l.Host()}, wrong, "%s: multiple listeners on port %d for the host %q", at, l.Port, l.Host())
		if other := first[l.Port]; other == nil {
			first[l.Port] = l
		} else if other.Protocol != l.Protocol || g.HasTLS(other) != g.HasTLS(l) {
			wrong.add("%s: listeners on port %d must have the same protocol, and either all or none must use TLS", at, l.Port)
		}
		if l.Protocol == "tcp" && l.Host() != "*" && !g.HasTLS(l) {
			wrong.add("%s: Hostname requires TLS on a tcp listener, because the host is matched by SNI", at)
		}
		g.checkTLS(l, at+".TLS", wrong)
		wrong.optionalInRange(at+".MaxRequestHeadersKB", l.MaxRequestHeadersKB, 1, maxHeadersKB)
		l.Override.check(at+".Override", wrong)
		l.Default.check(at+".Default", wrong)
	}
}

func (g *APIGateway) checkTLS(l *APIListener, at string, wrong *problems) {
	g.Bounds(l).check(at, wrong)
	l.TLS.SDS.Or(g.TLS.SDS).check(at, wrong)
	for i, c := range l.TLS.Certificates {
		if k := Kind(c.Kind); k != KindInlineCertificate && k != KindFileSystemCertificate || c.Name == "" {
			wrong.add("%s.Certificates[%d]: Name is required, and Kind must be %s or %s", at, i, KindInlineCertificate, KindFileSystemCertificate)
		}
	}
}

func (p *APIPolicy) check(at string, wrong *problems) {
	if p != nil {
		p.JWT.check(at+".JWT", wrong)
	}
}

// Token returns the JWT requirement for requests of a route's rule: the listener's Override, the route's own
// requirement or the listener's Default; nil is no requirement.
func (l *APIListener) Token(route *JWTRequirement) *JWTRequirement {
	if l.Override != nil && l.Override.JWT != nil {
		return l.Override.JWT
	}
	if route == nil && l.Default != nil {
		return l.Default.JWT
	}
	return route
}

// Host returns the hostname of l in lower case, "*" for any.
func (l *APIListener) Host() string { return strings.ToLower(cmp.Or(l.Hostname, "*")) }

// HasTLS reports whether callers of a listener speak TLS.
func (g *APIGateway) HasTLS(l *APIListener) bool {
	return len(l.TLS.Certificates) > 0 || l.TLS.SDS.Or(g.TLS.SDS).CertResource != ""
}

// Bounds returns the TLS versions and cipher suites of a listener.
func (g *APIGateway) Bounds(l *APIListener) *DirectionalTLS {
	own := &DirectionalTLS{TLSMinVersion: l.TLS.MinVersion, TLSMaxVersion: l.TLS.MaxVersion, CipherSuites: l.TLS.CipherSuites}
	return own.Or(g.TLS.Bounds())
}
