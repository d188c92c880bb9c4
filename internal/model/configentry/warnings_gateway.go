package configentry

import (
	"fmt"
)

func (g *APIGateway) warn(f *warnings) {
	f.add(g.TLS.Enabled, "TLS.Enabled", "remove it, and give a certificate to each listener that should use TLS")
	f.add(g.ExtAuthz != nil && !g.ExtAuthz.Enabled, "ExtAuthz", noExtensions)
	plain := len(g.Listeners) > 0
	for i := range g.Listeners {
		l, at := &g.Listeners[i], fmt.Sprintf("Listeners[%d]", i)
		if l.isTCP() {
			f.add(l.MaxRequestHeadersKB != nil, at+".MaxRequestHeadersKB", "the listener's protocol is tcp")
		} else {
			f.add(l.Override.hasJWT() && l.Default.hasJWT(), at+".Default.JWT", "Override.JWT replaces it")
		}
		own := &GatewayTLS{SDS: l.TLS.SDS, TLSMinVersion: l.TLS.MinVersion, TLSMaxVersion: l.TLS.MaxVersion, CipherSuites: l.TLS.CipherSuites}
		f.add(!g.HasTLS(l) && own.hasSettings(), at+".TLS", "the listener does not use TLS: set Certificates or SDS.CertResource")
		f.add(len(l.TLS.Certificates) > 0 && own.hasSDS(), at+".TLS.SDS", "the listener uses its Certificates")
		plain = plain && !g.HasTLS(l)
	}
	f.add(plain && g.TLS.hasSettings(), "TLS", "no listener uses TLS: give a certificate to each listener that should")
}

func (g *IngressGateway) warn(f *warnings) {
	const enable = "set TLS.Enabled or TLS.SDS.CertResource"
	plain := len(g.Listeners) > 0
	for i := range g.Listeners {
		l, at := &g.Listeners[i], fmt.Sprintf("Listeners[%d]", i)
		perService := false
		for j := range l.Services {
			s := &l.Services[j]
			f.addPartition(fmt.Sprintf("%s.Services[%d]", at, j), s.Partition)
			perService = perService || s.TLS != nil && s.TLS.SDS != nil
		}
		switch {
		case g.HasTLS(l):
			plain = false
		case perService:
			plain = false
			f.add(l.TLS.hasBounds() || g.TLS.hasBounds(), "A TLS version or cipher suite for "+at, "only its services have certificates: "+enable)
		default:
			f.add(l.TLS.hasSettings(), at+".TLS", "the listener does not use TLS: "+enable)
		}
	}
	f.add(plain && g.TLS.hasSettings(), "TLS", "no listener uses TLS: "+enable)
}

func (g *TerminatingGateway) warn(f *warnings) {
	for i := range g.Services {
		s := &g.Services[i]
		f.add(s.SNI != "" && s.CAFile == "", fmt.Sprintf("Services[%d].SNI", i), "the gateway does not use TLS to the service: set CAFile")
	}
}

func (p *APIPolicy) hasJWT() bool { return p != nil && p.JWT != nil }

func (t *GatewayTLS) hasSettings() bool { return t.hasBounds() || t.hasSDS() }

func (t *GatewayTLS) hasSDS() bool { return t != nil && t.SDS.Or(nil) != GatewaySDS{} }

func (t *GatewayTLS) hasBounds() bool {
	return t != nil && (t.TLSMinVersion != "" || t.TLSMaxVersion != "" || len(t.CipherSuites) > 0)
}
