package proxyapi_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// inZone registers a sidecar of a service in a zone.
func (w *proxied) inZone(service, zone, status string) {
	w.T.Helper()
	w.inPartition(tenancy.Default, service, zone, status)
}

func (w *proxied) inPartition(s tenancy.Scope, service, zone, status string) {
	w.T.Helper()
	name := service + "-" + zone
	w.catalog.Register(catalogapi.Registration{
		Scope: s, Node: catalog.Node{Node: name, Address: "10.0.0.1"},
		Service: &catalog.Service{
			ID: name, Service: service + "-proxy", Kind: catalog.KindConnectProxy, Port: 21000,
			Weights: catalog.Weights{Passing: 1, Warning: 1}, Proxy: catalog.Proxy{DestinationServiceName: service}, Locality: &catalog.Locality{Region: zone[:len(zone)-1], Zone: zone},
		},
		Checks: []catalog.Check{{CheckID: name, ServiceID: name, Status: status}},
	})
}

// order returns the order in which calls from web reach instances of api.
func (w *proxied) order() (lines []string) {
	w.T.Helper()
	x, err := w.explain(w.Root, "web", "api", "/", false)
	if err != nil {
		w.T.Fatal(err)
	}
	for _, o := range x.Order {
		lines = append(lines, o.Calls)
		for _, s := range o.Steps {
			line := s.Service + ", " + s.Why + ":"
			if s.Serves {
				line = "> " + line
			}
			for _, i := range s.Instances {
				line += " " + i.Locality.Zone
			}
			lines = append(lines, line)
		}
	}
	return lines
}

func TestExplain_Order(t *testing.T) {
	w := newProxied(t)
	expect := func(name string, want ...string) {
		t.Helper()
		if got := w.order(); !slices.Equal(got, want) {
			t.Errorf("%s:\n%s\nwant\n%s", name, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
	expect("no instance", "Calls", "api, it is the destination:")
	w.inZone("web", "west-a", catalog.Passing)
	w.inZone("web", "west-b", catalog.Passing)
	w.inZone("api", "west-a", catalog.Critical)
	w.inZone("api", "west-b", catalog.Passing)
	w.inZone("api", "east-a", catalog.Passing)
	expect("no preference", "Calls from west-a, west-b", "> api, it is the destination: east-a west-a west-b")
	w.Set(tenancy.Default, `{"Kind":"service-resolver","Name":"api","PrioritizeByLocality":{"Mode":"failover"},"Failover":{"*":{"Service":"spare"}}}`)
	w.inZone("spare", "east-a", catalog.Passing)
	expect("near instances first",
		"Calls from west-a",
		"api, it is the destination, in the caller's zone: west-a",
		"> api, it is the destination, in the caller's region: west-b",
		"api, it is the destination, in other regions, or of an unknown locality: east-a",
		"spare, failover: east-a",
		"Calls from west-b",
		"> api, it is the destination, in the caller's zone: west-b",
		"api, it is the destination, in the caller's region: west-a",
		"api, it is the destination, in other regions, or of an unknown locality: east-a",
		"spare, failover: east-a",
	)
	w.inZone("backup", "west-b", catalog.Passing)
	w.Set(tenancy.Default, `{"Kind":"service-resolver","Name":"api","Failover":{"*":{"Targets":[{"Service":"spare"},{"Service":"backup"}],"Policy":{"Mode":"order-by-locality"}}}}`)
	expect("near failover targets first", "Calls from west-a, west-b", "> api, it is the destination: east-a west-a west-b",
		"backup, failover to the nearest target first: west-b", "spare, failover to the nearest target first: east-a")
	w.Set(tenancy.Default, `{"Kind":"service-splitter","Name":"api","Splits":[{"Weight":90},{"Weight":10,"Service":"spare"}]}`)
	w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
	if got := w.order(); !slices.Contains(got, "10% of the calls from west-a, west-b") {
		t.Errorf("with shares: %q", got)
	}
	w.Set(tenancy.Default, `{"Kind":"service-resolver","Name":"other","PrioritizeByLocality":{"Mode":"failover"}}`)
	w.inZone("other", "west-a", catalog.Passing)
	x, err := w.explain(w.Root, "nobody", "other", "/", false)
	if err != nil || x.Order[0].Calls != "Calls" || !strings.Contains(x.Order[0].Steps[0].Why, "locality of the caller is unknown") {
		t.Errorf("for a caller without a locality: %+v, %v", x.Order, err)
	}
}

func TestExplain_OrderInSamenessGroup(t *testing.T) {
	w := newProxied(t)
	east := w.In("east", "default")
	w.Set(east, `{"Kind":"exported-services","Name":"east","Services":[{"Name":"api","Consumers":[{"Partition":"default"}]}]}`)
	w.Set(tenancy.Default, `{"Kind":"sameness-group","Name":"all","DefaultForFailover":true,"IncludeLocal":true,"Members":[{"Partition":"east"}]}`)
	w.inPartition(east, "api", "west-b", catalog.Passing)
	want := []string{"Calls", "api, it is the destination:", "> east/default/api, it is a member of the sameness group: west-b"}
	if got := w.order(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if x, err := w.explain(w.Root, "web", "api", "/", false); err != nil || slices.Contains(x.Unregistered, "api") {
		t.Errorf("a service that runs in another member is called misspelled: %+v, %v", x, err)
	}
}

func TestExplain_OrderWithoutInstanceInZone(t *testing.T) {
	w := newProxied(t)
	w.inZone("web", "west-a", catalog.Passing)
	w.inZone("api", "west-b", catalog.Passing)
	w.Set(tenancy.Default, `{"Kind":"service-resolver","Name":"api","PrioritizeByLocality":{"Mode":"proportional"}}`)
	want := []string{
		"Calls from west-a",
		"> api, it is the destination, in zones with spare instances, since the caller's zone has no healthy one: west-b",
	}
	if got := w.order(); !slices.Equal(got, want) {
		t.Errorf("order = %q, want %q", got, want)
	}
}
