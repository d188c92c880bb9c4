package xds

import (
	"testing"

	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// Envoy rejects a listener with a filter chain for port 0. With a chain for the proxy's own port, TLS connections from
// the mesh would be forwarded without termination, and the service would have no callers.
func TestPermissive_ServiceWithoutPort(t *testing.T) {
	for _, port := range []int{0, 21000} {
		all, err := build(shop(transparent, allowed, configured("mutual_tls_mode", "permissive"), func(s *proxycfg.Snapshot) {
			s.Proxy.Proxy.LocalServicePort, s.Proxy.Proxy.LocalServiceSocketPath = port, "/run/shop.sock"
		}), Version{})
		if err == nil {
			t.Errorf("port %d: no error", port)
		}
		l := &listener.Listener{}
		if err := all[Listener][publicListener+":0.0.0.0:21000"].Body.UnmarshalTo(l); err != nil {
			t.Fatal(err)
		}
		if len(l.FilterChains) != 1 {
			t.Errorf("port %d: %v", port, l.FilterChains)
		}
	}
}
