package queryapi_test

import (
	"testing"

	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/queryapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/catalog"
)

// Instances near the client come first: in its zone, then in its region.
func TestExecute_ByLocality(t *testing.T) {
	w := newQueryTest(t)
	place := func(zone string) *catalog.Locality { return &catalog.Locality{Region: zone[:2], Zone: zone} }
	w.Register(catalogapi.Registration{Node: catalog.Node{Node: "a", Address: "10.0.0.1", Locality: place("eu-a")}}) // the agent
	for i, zone := range []string{"us-a", "eu-b", "eu-a", "us-b"} {
		w.Register(catalogapi.Registration{Node: catalog.Node{Node: "ecs", Address: "10.0.0.9"}, Service: &catalog.Service{
			ID: zone, Service: "shop", Address: "10.1.0." + string(rune('1'+i)), Locality: place(zone),
		}})
	}
	for _, test := range []struct {
		name, near, caller string
		want               []string // the first instances
	}{
		{"near the agent", "", "192.0.2.1", []string{"eu-a", "eu-b"}},
		{"near a task without an agent", "", "10.1.0.2", []string{"eu-b", "eu-a"}},
		{"near the agent, as the query says", "_agent", "10.1.0.2", []string{"eu-a", "eu-b"}},
		{"near the client, as the query says", "_ip", "10.1.0.4", []string{"us-b", "us-a"}},
	} {
		q := web(state.QueryService{Near: test.near})
		q.Name, q.Service.Service = test.name, "shop"
		w.must(q)
		for range 10 { // the order is not random
			found, _, err := w.execute(w.Root, queryapi.Execution{Name: test.name, Caller: test.caller})
			if err != nil || len(found.Nodes) != 4 {
				t.Fatalf("%s: %+v, %v", test.name, found, err)
			}
			for i, want := range test.want {
				if got := found.Nodes[i].Service.ID; got != want {
					t.Fatalf("%s: instance %d is %s, want %s", test.name, i, got, want)
				}
			}
		}
	}
}
