package calldiag

import (
	"testing"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/finding"
)

func TestFindings_UnroutedRequests(t *testing.T) {
	for _, tc := range []struct {
		name             string
		unrouted, routed uint64
		want             int
	}{
		{"a misspelled host", 85, 0, 1},
		{"a scanner beside users", 85, 300, 0},
		{"a few at night", 5, 0, 0},
	} {
		m := newMesh(1)
		gateway := m.addTask("edge", "1", "a", works)
		gateway.Kind = catalog.KindIngressGateway
		gateway.Status.Failures = []callstats.Failure{{Cause: callstats.NoRoute, Failed: tc.unrouted, Calls: tc.unrouted}}
		m.Services[named("edge")] = &Service{Gateways: []*Proxy{gateway}, Registered: true, Reported: true}
		pair := callstats.Pair{Source: named("edge"), Destination: named("api")}
		m.Pairs = []callstats.Counts{{Pair: pair, Last: m.Now, Traffic: callstats.Traffic{Requests: tc.routed}}}

		got := Findings(m.Facts)
		if len(got) != tc.want || len(got) > 0 && got[0].Code != finding.GatewayWithoutRoute {
			t.Errorf("%s: Findings() = %q, want %d of %s", tc.name, got, tc.want, finding.GatewayWithoutRoute)
		}
	}
}

func TestFindings_FailedOutside(t *testing.T) {
	for kind, want := range map[catalog.Kind]uint64{catalog.KindIngressGateway: 3, catalog.KindAPIGateway: 3, catalog.KindConnectProxy: 0} {
		m := newMesh(1)
		m.addTask("edge", "1", "a", works).Kind = kind
		m.addTask("api", "1", "a", fails)
		m.upstreams["edge"] = []string{"api"}
		if got := Findings(m.run("edge", 3)); len(got) != 1 || got[0].FailedOutside != want {
			t.Errorf("with the caller's kind %s, Findings() = %#v, want one with FailedOutside %d", kind, got, want)
		}
	}
}
