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
	Enabled       bool        // with a certificate of the mesh CA
	SDS           *GatewaySDS `json:",omitempty"`
	TLSMinVersion string      `json:",omitempty"`
	TLSMaxVersion string      `json:",omitempty"`
	CipherSuites  []string    `json:",omitempty"`
}

// GatewaySDS names a certificate that Envoy fetches from an SDS server.
type GatewaySDS struct {
	ClusterName  string `json:",omitempty"` // a cluster of Envoy's bootstrap configuration
	CertResource string `json:",omitempty"`
}

// GatewayServiceTLS has the certificate for the hosts of a service.
type GatewayServiceTLS struct {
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
		wrong.add("%s.SDS: CertResource needs a ClusterName", at)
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
