package catalogapi_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestCatalog_Queries(t *testing.T) {
	w := apitest.NewFilledCatalogWorld(t)
	for _, c := range []struct {
		name, operation string
		find            catalogapi.Find
		want            string
	}{
		{"all nodes", "nodes", catalogapi.Find{}, "a b"},
		{"nodes with meta", "nodes", catalogapi.Find{NodeMeta: []string{"zone:x", "rack:2"}}, "b"},
		{"nodes with meta that none has", "nodes", catalogapi.Find{NodeMeta: []string{"zone:x", "rack"}}, ""},
		{"nodes by a filter", "nodes", catalogapi.Find{Filter: `Meta.rack == "1" or Address == "10.0.0.9"`}, "a"},
		{"nodes of another partition", "nodes", catalogapi.Find{Scope: tenancy.Scope{Partition: "pay", Namespace: "default"}}, ""},
		{"service names with all their tags", "names", catalogapi.Find{}, "db[] web-sidecar-proxy[] web[Blue,v1,v2]"},
		{"service names of nodes with meta", "names", catalogapi.Find{NodeMeta: []string{"rack:1"}}, "web[Blue,v1]"},
		{"service names by a filter", "names", catalogapi.Find{Filter: `"v2" in ServiceTags or ServicePort == 5432`}, "db[] web[v2]"},
		{"a service", "service", catalogapi.Find{Name: "web"}, "a/web-1 b/web-2"},
		{"a service in different case", "service", catalogapi.Find{Name: "WEB"}, "a/web-1 b/web-2"},
		{"an unknown service", "service", catalogapi.Find{Name: "nosuch"}, ""},
		{"a service with tags in different case", "service", catalogapi.Find{Name: "web", Tags: []string{"V1", "blue"}}, "a/web-1"},
		{"a service with tags that no instance has both of", "service", catalogapi.Find{Name: "web", Tags: []string{"v1", "v2"}}, ""},
		{"a service on nodes with meta", "service", catalogapi.Find{Name: "web", NodeMeta: []string{"rack:2"}}, "b/web-2"},
		{"a service by a filter", "service", catalogapi.Find{Name: "web", Filter: `ServicePort == 81 and NodeMeta.rack == "2"`}, "b/web-2"},
		{"mesh instances of a service", "service", catalogapi.Find{Name: "web", Connect: true}, "b/web-proxy"},
		{"a service that is not in the mesh", "service", catalogapi.Find{Name: "db", Connect: true}, ""},
		{"the health of a service", "health", catalogapi.Find{Name: "web"}, "a/web-1+serfHealth+web:1 b/web-2+serfHealth+web:2"},
		{"the healthy instances", "health", catalogapi.Find{Name: "web", Passing: true}, "a/web-1+serfHealth+web:1"},
		{"health by a filter on checks", "health", catalogapi.Find{Name: "web", Filter: `Checks.Status == warning and Service.Port == 81 and Node.Node == b`}, "b/web-2+serfHealth+web:2"},
		{"health of mesh instances", "health", catalogapi.Find{Name: "web", Connect: true}, "b/web-proxy+serfHealth"},
		{"a node", "node", catalogapi.Find{Name: "B"}, "b db web-2 web-proxy"},
		{"a node by its id", "node", catalogapi.Find{Name: strings.ToUpper(apitest.IdB)}, "b db web-2 web-proxy"},
		{"a node with services by a filter", "node", catalogapi.Find{Name: "b", Filter: `Kind == "connect-proxy"`}, "b web-proxy"},
		{"an unknown node", "node", catalogapi.Find{Name: "c"}, ""},
		{"a node's checks", "node checks", catalogapi.Find{Name: "a"}, "a/serfHealth a/web:1"},
		{"a node's checks by its id", "node checks", catalogapi.Find{Name: apitest.IdA}, "a/serfHealth a/web:1"},
		{"a node's checks by a filter", "node checks", catalogapi.Find{Name: "a", Filter: `ServiceName == web`}, "a/web:1"},
		{"an unknown node's checks", "node checks", catalogapi.Find{Name: "c"}, ""},
		{"a service's checks", "service checks", catalogapi.Find{Name: "web"}, "a/web:1 b/web:2"},
		{"a service's checks on nodes with meta", "service checks", catalogapi.Find{Name: "web", NodeMeta: []string{"rack:2"}}, "b/web:2"},
		{"checks in a state", "state", catalogapi.Find{Name: "warning"}, "b/web:2"},
		{"all checks", "state", catalogapi.Find{Name: "any", NodeMeta: []string{"rack:1"}}, "a/serfHealth a/web:1"},
		{"checks of maintenance mode", "state", catalogapi.Find{Name: "maintenance"}, "b/_service_maintenance:db"},
		{"checks in a state that there is not", "state", catalogapi.Find{Name: "bogus"}, ""},
		{"services of a gateway", "gateway", catalogapi.Find{Name: "gw"}, ""},
		{"ingress gateways", "ingress", catalogapi.Find{Name: "web"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, meta, err := w.Find(w.Root, c.operation, c.find)
			if err != nil || got != c.want || meta.FilteredByACLs || meta.Index == 0 {
				t.Errorf("got %q (%+v, %v), want %q", got, meta, err, c.want)
			}
		})
	}
}

func TestCatalog_Permissions(t *testing.T) {
	w := apitest.NewFilledCatalogWorld(t)
	nodes := w.Caller(tenancy.Default, `node "a" { policy = "read" }`)
	services := w.Caller(tenancy.Default, `service "web" { policy = "read" }`)
	both := w.Caller(tenancy.Default, `node "a" { policy = "read" } service "web" { policy = "read" }`)
	for _, c := range []struct {
		operation         string
		find              catalogapi.Find
		nodes, svcs, both string
	}{
		{"nodes", catalogapi.Find{}, "a", "", "a"},
		{"names", catalogapi.Find{}, "", "web[Blue,v1,v2]", "web[Blue,v1,v2]"},
		{"names", catalogapi.Find{NodeMeta: []string{"zone:x"}}, "", "", "web[Blue,v1]"},
		{"service", catalogapi.Find{Name: "web"}, "", "", "a/web-1"},
		{"service", catalogapi.Find{Name: "web", Connect: true}, "", "", ""},
		{"health", catalogapi.Find{Name: "web"}, "", "", "a/web-1+serfHealth+web:1"},
		{"node", catalogapi.Find{Name: "a"}, "a", "", "a web-1"},
		{"node", catalogapi.Find{Name: "b"}, "", "", ""},
		{"node checks", catalogapi.Find{Name: "a"}, "a/serfHealth", "", "a/serfHealth a/web:1"},
		{"service checks", catalogapi.Find{Name: "web"}, "", "", "a/web:1"},
		{"state", catalogapi.Find{Name: "any"}, "a/serfHealth", "", "a/serfHealth a/web:1"},
	} {
		for caller, want := range map[*acl.Caller]string{&nodes: c.nodes, &services: c.svcs, &both: c.both} {
			got, meta, err := w.Find(*caller, c.operation, c.find)
			all, _, _ := w.Find(w.Root, c.operation, c.find)
			if err != nil || got != want || meta.FilteredByACLs != (got != all) {
				t.Errorf("%s %+v: got %q (filtered %v, %v), want %q", c.operation, c.find, got, meta.FilteredByACLs, err, want)
			}
		}
		got, meta, err := w.Find(w.Resolve(acl.AnonymousSecret), c.operation, c.find)
		if err != nil || got != "" || meta.FilteredByACLs {
			t.Errorf("%s %+v: the anonymous token got %q (%+v, %v)", c.operation, c.find, got, meta, err)
		}
	}
	for caller, hidden := range map[*acl.Caller]bool{&both: true, &w.Root: false} {
		if _, meta, _ := w.Find(*caller, "node", catalogapi.Find{Name: "unknown"}); meta.FilteredByACLs != hidden {
			t.Errorf("a node that does not exist is said to be hidden: %v", !hidden)
		}
	}
}

func TestCatalog_InvalidFilter(t *testing.T) {
	w := apitest.NewFilledCatalogWorld(t)
	for _, operation := range []string{"nodes", "names", "service", "health", "node", "node checks", "service checks", "state", "gateway", "ingress"} {
		_, _, err := w.Find(w.Root, operation, catalogapi.Find{Name: "web", Filter: "Bogus == 1"})
		const want = `Failed to create boolean expression evaluator: Selector "Bogus" is not valid: the fields are `
		if errs.KindOf(err) != errs.Invalid || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("a filter with an unknown field returned %v, want %s…", err, want)
		}
	}
}

func TestCatalog_SortedByDistance(t *testing.T) {
	w := apitest.NewFilledCatalogWorld(t)
	w.Register(catalogapi.Registration{Node: catalog.Node{Node: "c", Address: "10.0.0.3"}, Service: &catalog.Service{ID: "web-3", Service: "web"}})
	at := func(x, height, adjustment float64) *gossip.Coordinate {
		return &gossip.Coordinate{Vec: []float64{x, 0}, Height: height, Adjustment: adjustment}
	}
	w.Catalog.Coordinates = func() []gossip.NodeCoordinate {
		return []gossip.NodeCoordinate{
			{Node: "a", Partition: "default", Coord: at(5, 9, 0)}, {Node: "B", Partition: "default", Coord: at(1, 0.1, 0)},
			{Node: "c", Partition: "pay", Coord: at(0, 0, 0)}, {Node: "agent", Partition: "pay", Coord: at(0, 0, 0)},
			{Node: "hidden", Partition: "pay", Coord: at(0, 0, 0)}, {Node: "secret", Partition: "default", Coord: at(0, 0, 0)},
		}
	}
	for _, c := range []struct{ near, want string }{
		{"", "a/web-1 b/web-2 c/web-3"}, {"agent", "b/web-2 a/web-1 c/web-3"}, {"a", "a/web-1 b/web-2 c/web-3"},
		{"b", "b/web-2 a/web-1 c/web-3"}, {"unknown", "a/web-1 b/web-2 c/web-3"},
	} {
		if got, _, err := w.Find(w.Root, "service", catalogapi.Find{Name: "web", Near: c.near}); err != nil || got != c.want {
			t.Errorf("near %q: %q (%v), want %q", c.near, got, err, c.want)
		}
	}
	some := w.Caller(tenancy.Default, `service "web" { policy = "read" } node "a" { policy = "read" } node "b" { policy = "read" }
		node "hidden" { policy = "read" } node "ſecret" { policy = "read" }`)
	for _, c := range []struct {
		find catalogapi.Find
		want string
	}{
		{catalogapi.Find{Near: "hidden"}, "a/web-1 b/web-2"}, {catalogapi.Find{Near: "ſecret"}, "a/web-1 b/web-2"}, // a node of another partition, and a name with another letter
		{catalogapi.Find{Near: "agent"}, "a/web-1 b/web-2"}, {catalogapi.Find{Near: "agent", AtAgent: true}, "b/web-2 a/web-1"}, {catalogapi.Find{Near: "b"}, "b/web-2 a/web-1"},
	} {
		c.find.Name = "web"
		if got, _, err := w.Find(some, "service", c.find); err != nil || got != c.want {
			t.Errorf("%+v for who may not read all nodes: %q (%v), want %q", c.find, got, err, c.want)
		}
	}
	if got := catalogapi.RoundTrip(at(0, 1, 0.5), at(3, 1, 0.5)); got != 6 {
		t.Errorf("with adjustments %v", got)
	}
	if got := catalogapi.RoundTrip(at(0, 1, -9), at(3, 1, 0)); got != 5 {
		t.Errorf("with adjustments below zero %v", got)
	}
}

func TestCatalog_Namespaces(t *testing.T) {
	w := apitest.NewFilledCatalogWorld(t)
	team := w.In("default", "team")
	w.Register(catalogapi.Registration{Scope: team, Node: catalog.Node{Node: "a", Address: "10.0.0.1", ID: apitest.IdA, Meta: map[string]string{"rack": "1", "zone": "x"}},
		Service: &catalog.Service{ID: "web-1", Service: "web"}, Checks: []catalog.Check{{CheckID: "team", ServiceID: "web-1"}}})
	all := tenancy.Scope{Partition: "default", Namespace: tenancy.Wildcard}
	for _, c := range []struct {
		operation string
		find      catalogapi.Find
		want      string
	}{
		{"names", catalogapi.Find{Scope: team}, "web[]"},
		{"health", catalogapi.Find{Scope: team, Name: "web"}, "a/web-1+serfHealth+team"},
		{"health", catalogapi.Find{Name: "web", Passing: true}, "a/web-1+serfHealth+web:1"},
		{"node", catalogapi.Find{Scope: team, Name: "a"}, "a web-1"},
		{"node", catalogapi.Find{Scope: all, Name: "a"}, "a web-1 web-1"},
		{"node checks", catalogapi.Find{Scope: team, Name: "a"}, "a/serfHealth a/team"},
		{"state", catalogapi.Find{Scope: team, Name: "critical"}, "a/team"},
	} {
		if got, _, err := w.Find(w.Root, c.operation, c.find); err != nil || got != c.want {
			t.Errorf("%s %+v: %q (%v), want %q", c.operation, c.find, got, err, c.want)
		}
	}
	inside := w.Caller(team, `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`)
	if got, _, err := w.Find(inside, "health", catalogapi.Find{Scope: team, Name: "web"}); err != nil || got != "a/web-1+serfHealth+team" {
		t.Errorf("a token of the namespace: %q (%v)", got, err)
	}
	if got, _, err := w.Find(inside, "node", catalogapi.Find{Scope: team, Name: "a"}); err != nil || got != "a web-1" {
		t.Errorf("a node for a token of the namespace: %q (%v)", got, err)
	}
	if got, _, err := w.Find(inside, "node checks", catalogapi.Find{Scope: team, Name: "a"}); err != nil || got != "a/serfHealth a/team" {
		t.Errorf("its checks: %q (%v)", got, err)
	}
	if got, _, err := w.Find(inside, "node", catalogapi.Find{Name: "a"}); err != nil || got != "" {
		t.Errorf("a node from outside: %q (%v)", got, err)
	}
	if got, meta, err := w.Find(inside, "health", catalogapi.Find{Name: "web"}); err != nil || got != "" || !meta.FilteredByACLs {
		t.Errorf("a token of the namespace outside: %q (%+v, %v)", got, meta, err)
	}
}

// A blocking query for a service returns when the service changes, and not when another service changes.
func TestCatalog_BlockingQueryOnService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apitest.NewFilledCatalogWorld(t)
		_, meta, err := w.Find(w.Root, "health", catalogapi.Find{Name: "web"})
		if err != nil {
			t.Fatal(err)
		}
		answered := make(chan string, 1)
		go func() {
			got, _, err := w.Find(w.Root, "health", catalogapi.Find{Name: "web", Read: operation.Read{MinIndex: meta.Index, MaxWait: time.Hour}})
			if err != nil {
				got = err.Error()
			}
			answered <- got
		}()
		synctest.Wait()
		w.Register(catalogapi.Registration{Node: catalog.Node{Node: "b"}, SkipNodeUpdate: true, Service: &catalog.Service{Service: "db", Port: 1}})
		w.Register(catalogapi.Registration{Node: catalog.Node{Node: "c", Address: "10.0.0.3"}})
		synctest.Wait()
		select {
		case got := <-answered:
			t.Fatalf("another service's change answers: %s", got)
		default:
		}
		w.Register(catalogapi.Registration{Node: catalog.Node{Node: "b"}, SkipNodeUpdate: true, Checks: []catalog.Check{{CheckID: "new", Status: "passing"}}})
		if got := <-answered; got != "a/web-1+serfHealth+web:1 b/web-2+new+serfHealth+web:2" {
			t.Errorf("got %q", got)
		}
	})
}

func TestCatalog_Usage(t *testing.T) {
	w := apitest.NewFilledCatalogWorld(t)
	w.Register(catalogapi.Registration{Scope: w.In("pay", "team"), Node: catalog.Node{Node: "p", Address: "10.0.0.4"}, Service: &catalog.Service{Service: "web"}})
	u, _, err := w.Catalog.Usage(apitest.Ctx, w.Root, operation.Read{})
	if err != nil || u.Nodes != 3 || u.Services != 4 || u.ServiceInstances != 5 || u.BillableServiceInstances != 4 ||
		u.ConnectServiceInstances["connect-proxy"] != 1 || u.ConnectServiceInstances["mesh-gateway"] != 0 ||
		u.PartitionNamespaceServices["pay"]["team"] != 1 || u.PartitionNamespaceConnectServiceInstances["default"]["default"]["connect-proxy"] != 1 {
		t.Errorf("%+v, %v", u, err)
	}
	_, _, err = w.Catalog.Usage(apitest.Ctx, w.Caller(tenancy.Default, `node_prefix "" { policy = "read" }`), operation.Read{})
	if errs.KindOf(err) != errs.Denied {
		t.Errorf("without operator:read: %v", err)
	}
}

func TestCatalog_ServicesAt(t *testing.T) {
	w := apitest.NewCatalogWorld(t)
	for _, s := range []catalog.Service{
		{ID: "web", Service: "web", Address: "10.0.0.9"}, {ID: "web-2", Service: "web", Address: "10.0.0.9"}, {ID: "db", Service: "db"},
		{ID: "web-proxy", Service: "web-proxy", Address: "10.0.0.9", Kind: catalog.KindConnectProxy, Port: 1, Proxy: catalog.Proxy{DestinationServiceName: "web"}},
	} {
		w.Register(catalogapi.Registration{Node: catalog.Node{Node: "a", Address: "10.0.0.1"}, Service: &s})
	}
	for address, want := range map[string]int{"10.0.0.9": 1, "10.0.0.1": 0} {
		found, _, err := w.Catalog.ServicesAt(apitest.Ctx, w.Root, catalogapi.Find{Scope: tenancy.Default}, address)
		if err != nil || len(found) != want || want == 1 && found[0].Name != "web" {
			t.Errorf("%s: %v, %v", address, found, err)
		}
	}
	nobody := w.Caller(tenancy.Default, `service "db" { policy = "read" }`)
	if found, meta, err := w.Catalog.ServicesAt(apitest.Ctx, nobody, catalogapi.Find{Scope: tenancy.Default}, "10.0.0.9"); err != nil || len(found) != 0 || !meta.FilteredByACLs {
		t.Errorf("without a permission: %v, %+v, %v", found, meta, err)
	}
}
