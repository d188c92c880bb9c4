package configentry

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Common parts of the gateway kinds.

// GatewayTLS configures TLS with clients for all listeners of a gateway. Listeners may override it.
type GatewayTLS struct {
	// Ingress gateways: serve TLS with a certificate of the mesh CA for the `Hosts` and `*.ingress.consul`. A gateway that is
	// already running gets these names at its next renewal: write the entry first, or replace its tasks. API gateways ignore it, with a
	// warning.
	Enabled bool
	// A certificate that Envoy fetches from a secret discovery service (SDS).
	SDS *GatewaySDS `json:",omitempty"`
	// The oldest version: `TLS_AUTO`, `TLSv1_0`, `TLSv1_1`, `TLSv1_2` or `TLSv1_3`.
	TLSMinVersion string `json:",omitempty"`
	// The newest version, with the same values.
	TLSMaxVersion string `json:",omitempty"`
	// Cipher suites for TLS 1.2 and earlier, by their IANA or OpenSSL names. Must be empty if `TLSMinVersion` is `TLSv1_3`.
	CipherSuites []string `json:",omitempty"`
}

// GatewaySDS names a certificate that Envoy fetches from an SDS server.
type GatewaySDS struct {
	// The cluster of the SDS server in Envoy's bootstrap configuration. Default: that of the enclosing `TLS` block.
	ClusterName string `json:",omitempty"`
	// The name of the certificate at that server. Needs a `ClusterName`.
	CertResource string `json:",omitempty"`
}

// GatewayServiceTLS has the certificate for the hosts of a service.
type GatewayServiceTLS struct {
	// Ingress gateways: the SDS certificate for the service's `Hosts`. Refused in routes: use a listener's certificate.
	SDS *GatewaySDS `json:",omitempty"`
}

// Bounds returns the TLS versions and cipher suites of t, which may be nil.
func (t *GatewayTLS) Bounds() *DirectionalTLS {
	if t == nil {
		return nil
	}
	return &DirectionalTLS{TLSMinVersion: t.TLSMinVersion, TLSMaxVersion: t.TLSMaxVersion, CipherSuites: t.CipherSuites}
}

// Or returns d with missing fields filled in from other. d may be nil.
func (d *DirectionalTLS) Or(other *DirectionalTLS) *DirectionalTLS {
	out := *other
	if d == nil {
		return &out
	}
	out.TLSMinVersion, out.TLSMaxVersion = cmp.Or(d.TLSMinVersion, out.TLSMinVersion), cmp.Or(d.TLSMaxVersion, out.TLSMaxVersion)
	if len(d.CipherSuites) > 0 {
		out.CipherSuites = d.CipherSuites
	}
	return &out
}

// Or returns s with missing fields filled in from other. Both may be nil.
func (s *GatewaySDS) Or(other *GatewaySDS) GatewaySDS {
	var out GatewaySDS
	for _, from := range []*GatewaySDS{other, s} {
		if from != nil && from.ClusterName != "" {
			out.ClusterName = from.ClusterName
		}
		if from != nil && from.CertResource != "" {
			out.CertResource = from.CertResource
		}
	}
	return out
}

// check reports a certificate without an SDS cluster.
func (s GatewaySDS) check(at string, wrong *problems) {
	if s.CertResource != "" && s.ClusterName == "" {
		wrong.add("%s.SDS: CertResource needs a ClusterName, the Envoy cluster of the SDS server", at)
	}
}

// protocols are the protocols of listeners.
var protocols = []string{"tcp", "http", "http2", "grpc"}

// checkHost reports an invalid hostname. The first label may be the wildcard.
func checkHost(at, host string, wrong *problems) {
	if name := strings.TrimPrefix(host, "*."); host != "*" && (len(name) > 253 || slices.ContainsFunc(strings.Split(strings.ToLower(name), "."), func(l string) bool { return l == "" || !isLabel(l) })) {
		wrong.add("%s: host %q must be a valid DNS hostname, whose first label may be \"*\"", at, host)
	}
}

// checkOnce reports a duplicate key.
func checkOnce[T comparable](seen map[T]bool, key T, wrong *problems, format string, args ...any) {
	if seen[key] {
		wrong.add("%s", fmt.Sprintf(format, args...))
	}
	seen[key] = true
}
