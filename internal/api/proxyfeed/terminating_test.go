package proxyfeed_test

import (
	"reflect"
	"testing"

	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestTerminatingGateway_LinkedServices(t *testing.T) {
	w := newProxied(t)
	w.catalog.ExternalService("ext", "billing.example", "billing")
	w.catalog.ExternalService("ext2", "10.0.0.3", "mail")
	w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"billing","Protocol":"http"}`)
	w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"billing","CAFile":"/ca.pem","SNI":"billing.example"},{"Name":"*"}]}`)
	w.Put(configentry.Service{Name: "billing", Scope: tenancy.Default}, configentry.Source{Name: "web", Action: configentry.Allow})
	caller := w.Caller(tenancy.Default, `service "out" { policy = "write" } service "billing" { policy = "write" } service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`)
	f := w.feed(caller, catalog.Service{Kind: catalog.KindTerminatingGateway, ID: "out", Service: "out", Scope: tenancy.Default, Port: 8443})
	s := next(t, f)
	if len(s.Linked) != 2 {
		t.Fatalf("%+v", s.Linked)
	}
	billing, mail := s.Linked[0], s.Linked[1]
	if want := []proxycfg.Endpoint{{Address: "billing.example", Port: 443, Weight: 1, Healthy: true}}; !reflect.DeepEqual(billing.Endpoints, want) {
		t.Errorf("%+v", billing.Endpoints)
	}
	if billing.Protocol != "http" || len(billing.Intentions) != 1 || billing.TLS.CAFile != "/ca.pem" || billing.Denied || !mail.Denied || mail.DestinationName != "mail" {
		t.Errorf("%+v", s.Linked)
	}
	w.catalog.ExternalService("ext3", "10.0.0.4", "more")
	if s := next(t, f); len(s.Linked) != 3 {
		t.Errorf("%+v", s.Linked)
	}
}

func TestGateways_ServiceNamedLikeASubset(t *testing.T) {
	w := newProxied(t)
	w.catalog.ExternalService("ext", "10.0.0.3", "db")
	w.catalog.ExternalService("ext2", "10.0.0.4", "v1.db")
	w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"*"}]}`)
	f := w.feed(w.Root, catalog.Service{Kind: catalog.KindTerminatingGateway, ID: "out", Service: "out", Scope: tenancy.Default, Port: 8443})
	if s := next(t, f); len(s.Linked) != 2 || s.Linked[1].NameOfSubset {
		t.Errorf("without a subset: %+v", s.Linked)
	}
	w.Set(tenancy.Default, `{"Kind":"service-resolver","Name":"db","Subsets":{"v1":{}}}`)
	if s := next(t, f); s.Linked[0].NameOfSubset || !s.Linked[1].NameOfSubset {
		t.Errorf("with one: %+v", s.Linked)
	}
}

// Clients are connected to a service when its last instance is deregistered.
func TestTerminatingGateway_KeepsDeregisteredServices(t *testing.T) {
	w := newProxied(t)
	w.catalog.ExternalService("ext", "10.0.0.3", "db")
	w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"*"}]}`)
	f := w.feed(w.Root, catalog.Service{Kind: catalog.KindTerminatingGateway, ID: "out", Service: "out", Scope: tenancy.Default, Port: 8443})
	next(t, f)
	if err := w.catalog.Catalog.Deregister(t.Context(), w.Root, catalogapi.Deregistration{Scope: tenancy.Default, Node: "ext"}); err != nil {
		t.Fatal(err)
	}
	if s := next(t, f); len(s.Linked) != 1 || len(s.Linked[0].Endpoints) != 0 {
		t.Errorf("after the deregistration: %+v", s.Linked)
	}
	w.Put(configentry.Service{Name: "db", Scope: tenancy.Default}, configentry.Source{Name: "web", Action: configentry.Deny})
	if s := next(t, f); len(s.Linked) != 1 || len(s.Linked[0].Intentions) != 1 {
		t.Errorf("after a denial: %+v", s.Linked)
	}
	w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"mail"}]}`)
	if s := next(t, f); len(s.Linked) != 1 || s.Linked[0].DestinationName != "mail" {
		t.Errorf("without the wildcard: %+v", s.Linked)
	}
}

// During a migration to the catalog, the service-defaults may still have the old Destination.
func TestTerminatingGateway_InstancesReplaceDestination(t *testing.T) {
	w := newProxied(t)
	w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"billing","Destination":{"Addresses":["billing.example"],"Port":443}}`)
	w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"billing"}]}`)
	f := w.feed(w.Root, catalog.Service{Kind: catalog.KindTerminatingGateway, ID: "out", Service: "out", Scope: tenancy.Default, Port: 8443})
	for _, want := range []string{"billing.example", "10.0.0.3", "billing.example"} {
		if l := next(t, f).Linked; len(l) != 1 || len(l[0].Endpoints) != 1 || l[0].Endpoints[0].Address != want {
			t.Errorf("%+v, want %s", l, want)
		}
		if want == "10.0.0.3" {
			if err := w.catalog.Catalog.Deregister(t.Context(), w.Root, catalogapi.Deregistration{Scope: tenancy.Default, Node: "ext"}); err != nil {
				t.Fatal(err)
			}
		} else {
			w.catalog.ExternalService("ext", "10.0.0.3", "billing")
		}
	}
}

// A service without a proxy is reached through its terminating gateways, as long as they are linked.
func TestTerminatingGateway_SidecarUpstream(t *testing.T) {
	w := newProxied(t)
	w.catalog.ExternalService("ext", "billing.example", "billing")
	f := w.feed(w.Caller(tenancy.Default, webRules), sidecar("billing"))
	if s := next(t, f); len(s.Upstreams[0].Endpoints) != 0 {
		t.Errorf("%+v", s.Upstreams)
	}
	last := uint64(0)
	for _, step := range []struct {
		do   func()
		want []string
	}{
		{func() {
			w.catalog.TerminatingGateway("g1", "10.0.0.8")
			w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"Billing"}]}`)
		}, []string{"10.0.0.8"}},
		{func() { w.catalog.TerminatingGateway("g2", "10.0.0.9") }, []string{"10.0.0.8", "10.0.0.9"}},
		{func() { w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out"}`) }, nil},
		{func() {
			w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"*"}]}`)
		}, []string{"10.0.0.8", "10.0.0.9"}},
		{func() {
			if _, err := w.Entries.Delete(t.Context(), w.Root, configapi.ConfigEntryRead{Kind: configentry.KindTerminatingGateway, Scope: tenancy.Default, Name: "out"}, nil); err != nil {
				t.Fatal(err)
			}
		}, nil},
	} {
		step.do()
		u := next(t, f).Upstreams[0]
		var got []string
		for _, e := range u.Endpoints {
			got = append(got, e.Address)
		}
		if !reflect.DeepEqual(got, step.want) || u.Index <= last {
			t.Errorf("got %v at %d after %d, want %v", got, u.Index, last, step.want)
		}
		last = u.Index
	}
}

// A transparent proxy gets an external service when the leader has assigned a virtual IP to it.
func TestTerminatingGateway_TransparentProxy(t *testing.T) {
	w := newProxied(t)
	w.catalog.ExternalService("ext", "billing.example", "billing")
	w.catalog.TerminatingGateway("g1", "10.0.0.8")
	w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"billing"}]}`)
	billing := configentry.Service{Name: "billing", Scope: tenancy.Default}
	w.Put(billing, configentry.Source{Name: "web", Action: configentry.Allow})
	s := sidecar()
	s.Proxy.Mode = proxycfg.ModeTransparent
	f := w.feed(w.Caller(tenancy.Default, webRules), s)
	if told := next(t, f); len(told.Virtual) != 0 {
		t.Errorf("before it has a virtual IP: %+v", told.Virtual)
	}
	if _, err := w.Backend.Raft.Propose(t.Context(), fsm.VirtualIPsKeep{Keep: []configentry.Service{billing}}); err != nil {
		t.Fatal(err)
	}
	told := next(t, f)
	if len(told.Virtual) != 1 || told.Virtual[0].VirtualIP != "240.0.0.1" || len(told.Virtual[0].Endpoints) != 1 || told.Virtual[0].Endpoints[0].Address != "10.0.0.8" {
		t.Errorf("%+v", told.Virtual)
	}
}

func TestTerminatingGateway_Subset(t *testing.T) {
	w := newProxied(t)
	w.catalog.ExternalService("ext", "10.0.0.3", "billing")
	w.catalog.TerminatingGateway("g1", "10.0.0.8")
	w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"billing"}]}`)
	w.Set(tenancy.Default, `{"Kind":"service-resolver","Name":"billing","DefaultSubset":"v1","Subsets":{"v1":{"Filter":"Service.Meta.version == v1"}}}`)
	u := next(t, w.feed(w.Caller(tenancy.Default, webRules), sidecar("billing"))).Upstreams[0]
	for id, e := range u.Targets {
		if len(e.List) != 1 || e.List[0].Address != "10.0.0.8" {
			t.Errorf("%s: %+v", id, e)
		}
	}
	if len(u.Targets) != 1 {
		t.Errorf("%+v", u)
	}
}

// The list has only the gateway services that the caller may read, and is denied for a gateway without permission.
func TestTerminatingGateway_GatewayServices(t *testing.T) {
	w := newProxied(t)
	w.catalog.ExternalService("ext", "10.0.0.3", "mail")
	w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"billing","SNI":"b"},{"Name":"*"}]}`)
	find := func(rules, filter string) (names []string) {
		list, _, err := w.catalog.Catalog.Gateway(t.Context(), w.Caller(tenancy.Default, rules), catalogapi.Find{Scope: tenancy.Default, Name: "out", Filter: filter})
		if err != nil {
			t.Fatal(err)
		}
		for _, g := range list {
			names = append(names, g.Service.Name)
		}
		return names
	}
	for _, c := range []struct {
		rules, filter string
		want          []string
	}{
		{`service_prefix "" { policy = "read" }`, "", []string{"billing", "mail"}},
		{`service_prefix "" { policy = "read" }`, "FromWildcard == true", []string{"mail"}},
		{`service "out" { policy = "read" } service "billing" { policy = "read" }`, "", []string{"billing"}},
		{`service "billing" { policy = "read" }`, "", nil},
	} {
		if got := find(c.rules, c.filter); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s, %q: %v", c.rules, c.filter, got)
		}
	}
}
