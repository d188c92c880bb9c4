//go:build ci || release

package integration

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// The call counters of a client agent and of a server are on the map of every agent.
func TestServiceMap_ClientAgents(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	_, clients := meshAgents(t)
	for i, source := range []string{"web", "jobs"} {
		pair := callstats.Pair{
			Source:      configentry.Service{Name: source, Scope: tenancy.Default},
			Destination: configentry.Service{Name: "api", Scope: tenancy.Default},
		}
		report := callstats.Report{Service: "api", Calls: []callstats.Counts{{Pair: pair, Allowed: 7, Last: time.Now().UTC()}}}
		if _, err := clients[i].Raw().Write("/v1/agent/connect/calls", report, nil, nil); err != nil {
			t.Fatal(err)
		}
	}
	for i, client := range clients {
		testkit.Eventually(t, "requests to both agents", func() bool {
			var found trafficapi.ServiceMap
			if _, err := client.Raw().Query("/v1/connect/map", &found, &api.QueryOptions{}); err != nil {
				t.Fatal(err)
			}
			var sources []string
			for _, c := range found.Calls {
				if c.Allowed != 7 || c.Destination.Name != "api" {
					t.Fatalf("by agent %d: %+v", i, c)
				}
				sources = append(sources, c.Source.Name)
			}
			return slices.Equal(sources, []string{"jobs", "web"}) && len(found.Silent) == 0
		})
	}
}

// A dataplane without a client agent reports its calls to the server.
func TestServiceMap_Dataplanes(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t)
	pair := callstats.Pair{
		Source:      configentry.Service{Name: "web", Scope: tenancy.Default},
		Destination: configentry.Service{Name: "api", Scope: tenancy.Default},
	}
	calls := []callstats.Counts{{Pair: pair, Denied: 2, Last: time.Now().UTC()}}
	report := struct {
		callstats.Report
		Added int // a field of a later release
	}{Report: callstats.Report{Service: "api", Scope: tenancy.Default, Calls: calls}}
	for _, c := range []struct {
		name, token string
		code        codes.Code
	}{{"with a token of another service", m.token().SecretID, codes.PermissionDenied}, {"with its own", management, codes.OK}} {
		t.Run(c.name, func(t *testing.T) {
			with := metadata.AppendToOutgoingContext(t.Context(), "x-consul-token", c.token)
			if err := m.conn.Invoke(with, "/lictor.mesh.ProxyService/Report", &report, new(bool), grpc.ForceCodec(asJSON{})); status.Code(err) != c.code {
				t.Fatal(err)
			}
		})
	}
	var found trafficapi.ServiceMap
	_, err := m.client.Raw().Query("/v1/connect/map", &found, &api.QueryOptions{})
	m.must(err)
	if len(found.Calls) != 1 || found.Calls[0].Denied != 2 || found.Calls[0].State != "denied" {
		t.Errorf("%+v", found.Calls)
	}
}
