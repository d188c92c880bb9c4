package trafficapi_test

import (
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The map and the list of services count the same instances: sidecars belong to their service, and checks of nodes count.
func TestServiceMap_HealthAsInServiceList(t *testing.T) {
	w := apitest.NewCatalogWorld(t)
	e := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend, DefaultPolicy: "allow"}}
	register := func(node, id, status string, s catalog.Service) {
		s.ID, s.Scope = id, tenancy.Default
		w.Propose(fsm.Register{Node: catalog.Node{Node: node, Scope: tenancy.Default}, Instance: &catalog.Instance{Service: s},
			Checks: []catalog.Check{{CheckID: "check:" + id, ServiceID: id, Status: status, Scope: tenancy.Default}}})
	}
	sidecar := func(of string) catalog.Service {
		return catalog.Service{Service: of + "-proxy", Kind: catalog.KindConnectProxy, Proxy: catalog.Proxy{DestinationServiceName: of, DestinationServiceID: of}}
	}
	register("n1", "web", catalog.Passing, catalog.Service{Service: "web"})
	register("n1", "web-proxy", catalog.Critical, sidecar("web"))
	register("n2", "web", catalog.Warning, catalog.Service{Service: "Web"})
	register("n1", "db", catalog.Passing, catalog.Service{Service: "db"})
	register("n2", "legacy-proxy", catalog.Passing, sidecar("legacy"))
	register("n3", "api", catalog.Passing, catalog.Service{Service: "api"})
	register("n3", "edge", catalog.Passing, catalog.Service{Service: "edge", Kind: catalog.KindAPIGateway})
	w.Propose(fsm.Register{Node: catalog.Node{Node: "n3", Scope: tenancy.Default}, Checks: []catalog.Check{{CheckID: "disk", Status: catalog.Critical, Scope: tenancy.Default}}})
	w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, Checks: []catalog.Check{
		{CheckID: "_service_maintenance:db", ServiceID: "db", Status: catalog.Critical, Scope: tenancy.Default}}})
	for rules, services := range map[string]int{
		`service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`: 5,
		`service "web" { policy = "read" } node "n1" { policy = "read" }`:          1,
	} {
		caller := w.Caller(tenancy.Default, rules)
		list, _, err := w.Catalog.ServiceSummaries(apitest.Ctx, caller, catalogapi.Find{Scope: tenancy.Default})
		if err != nil {
			t.Fatal(err)
		}
		shown, _, err := e.Map(apitest.Ctx, caller, heard(), trafficapi.MapRead{Scope: tenancy.Default})
		if err != nil {
			t.Fatal(err)
		}
		onMap := map[string]catalog.InstanceCounts{}
		for _, s := range shown.Services {
			onMap[s.Name] = s.InstanceCounts
		}
		if len(list) != services || len(onMap) != services {
			t.Errorf("%s: %d services in the list, on the map %v", rules, len(list), onMap)
		}
		for _, s := range list {
			if onMap[s.Name] != s.InstanceCounts {
				t.Errorf("%s: %+v in the list, %+v on the map", s.Name, s.InstanceCounts, onMap[s.Name])
			}
		}
	}
}
