package xds

import (
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Envoy closes the connections of a listener that changes.
func TestConnectionLimit_KeepsListeners(t *testing.T) {
	for _, protocol := range []string{proxycfg.HTTP, proxycfg.HTTP2, proxycfg.GRPC} {
		build := func(limit int) Resources {
			all, err := (&Builder{}).Build(&proxycfg.Snapshot{
				Datacenter: "dc1", TrustDomain: "test.consul",
				Proxy: catalog.Service{
					Kind: catalog.KindConnectProxy, Scope: tenancy.Default, Address: "127.0.0.1", Port: 20000,
					Proxy: catalog.Proxy{
						DestinationServiceName: "api", LocalServicePort: 8080, LocalServicePorts: []catalog.ServicePort{{Name: "admin", Port: 8081}},
						Config: map[string]any{"protocol": protocol, "max_inbound_connections": limit},
					},
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			return all
		}
		for _, limits := range [][2]int{{0, 500}, {500, 600}} {
			before, after := build(limits[0]), build(limits[1])
			for kind, want := range map[Type]bool{Listener: false, Filter: true} {
				if changed := !EqualVersions(before[kind], after[kind]); changed != want {
					t.Errorf("%s, limits %v: %s changed = %t", protocol, limits, kind, changed)
				}
			}
		}
	}
}
