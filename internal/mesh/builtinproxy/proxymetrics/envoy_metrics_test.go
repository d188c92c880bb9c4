package proxymetrics

import (
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The labels are those that Envoy makes of the names and patterns in packages xds and envoy.
func TestMetrics_EnvoyLabels(t *testing.T) {
	stock := ca.ServiceID{Datacenter: "dc2", Service: "v1.stock", Scope: tenancy.Scope{Partition: "ecs", Namespace: "team"}}
	upstream := func(peer string) string {
		return envoyListener("", "envoy_tcp_prefix", &Key{Direction: Outbound, Service: Destination{stock, "", peer}})
	}
	const about = `consul_upstream_service="v1+stock",consul_upstream_namespace="team",`
	for _, c := range []struct{ name, got, want string }{
		{"an upstream", upstream(""), `,envoy_tcp_prefix="upstream",` + about +
			`consul_upstream_partition="ecs",consul_upstream_datacenter="dc2"`},
		{"an upstream of a peer", upstream("east"), `,envoy_tcp_prefix="upstream_peered",` + about + `consul_upstream_peer="east"`},
		{"a subset", envoyCluster("", Destination{stock, "v2", ""}), `,envoy_cluster_name="v2",` +
			`consul_destination_service="v1+stock",consul_destination_service_subset="v2",` +
			`consul_destination_namespace="team",consul_destination_partition="ecs",consul_destination_datacenter="dc2",` +
			`consul_destination_peer="",consul_destination_target="v2.v1+stock.team.ecs.dc2"`},
		{"special characters", labels("a", "\t\"\\\n\u00a0"), "a=\"\t\\\"\\\\\\n\u00a0\""},
	} {
		if c.got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.name, c.got, c.want)
		}
	}
}

func TestMetrics_UnusedUpstream(t *testing.T) {
	upstream := proxycfg.Upstream{Upstream: catalog.Upstream{DestinationName: "api"}, Scope: tenancy.Default}
	api := Destination{ID: ca.ServiceID{Datacenter: "dc1", Service: "api", Scope: tenancy.Default}}
	key := Key{Outbound, api, api}
	var m Counters
	got := m.countersWithUnused(&proxycfg.Snapshot{Datacenter: "dc1", Upstreams: []proxycfg.Upstream{upstream}})
	if got[key] == nil || m.counters[key] != nil {
		t.Errorf("an unused upstream has the counters %v, want zeros only in the response", got)
	}
}
