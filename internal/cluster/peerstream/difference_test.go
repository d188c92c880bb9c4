package peerstream

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// entry stores a config entry.
func (c *cluster) entry(text string) {
	c.t.Helper()
	e, err := configentry.DecodeJSON([]byte(text))
	if err != nil {
		c.t.Fatal(err)
	}
	e.Scope = tenancy.Default
	if err := e.Normalize(); err != nil {
		c.t.Fatal(err)
	}
	c.propose(fsm.ConfigEntrySet{Entry: *e})
}

// registerService stores an instance with a check on the node n1.
func (c *cluster) registerService(s catalog.Service, status string) {
	c.t.Helper()
	s.Scope, s.Port = tenancy.Default, 80
	c.propose(fsm.Register{
		Node:     catalog.Node{Node: "n1", Address: "127.0.0.1", Scope: tenancy.Default},
		Instance: &catalog.Instance{Node: "n1", Service: s},
		Checks:   []catalog.Check{{Node: "n1", CheckID: "check-" + s.ID, Status: status, ServiceID: s.ID, Scope: tenancy.Default}},
	})
}

// registerLarge stores instances of web with 1 MiB each.
func (c *cluster) registerLarge(count int) {
	for i := range count {
		meta := map[string]string{"text": strings.Repeat("x", 1<<20)}
		c.registerService(catalog.Service{ID: fmt.Sprint("large", i), Service: "web", Meta: meta}, catalog.Passing)
	}
}

func (c *cluster) importErrors() string {
	status, _ := c.Status("dc2-dc1")
	return strings.Join(status.ImportErrors, "; ")
}

func waitSent() {
	time.Sleep(time.Second)
	synctest.Wait()
}

// exporting runs a test in which a exports all services to b. prepare runs before they are connected.
func exporting(t *testing.T, prepare func(b *cluster), test func(a, b *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newCluster(t, "dc1"), newCluster(t, "dc2")
		defer func() { a.stop(); b.stop() }()
		prepare(b)
		a.export("dc2", "*")
		defer connect(a, a.peer("dc2"), b, b.peer("dc1"))()
		test(a, b)
	})
}

func TestDifferences_OneCheck(t *testing.T) {
	exporting(t, func(*cluster) {}, func(a, b *cluster) {
		for i := range 1000 {
			a.registerService(catalog.Service{ID: fmt.Sprint("web", i), Service: "web"}, catalog.Passing)
		}
		waitSent()
		e := newExporter(a.Log, "default", "dc2", &Imported{Differences: true})
		names, err := e.all(a.store.Read())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := e.update(a.store.Read(), names[0]); err != nil {
			t.Fatal(err)
		}
		whole := b.bytes
		a.registerService(catalog.Service{ID: "web7", Service: "web"}, catalog.Critical)
		waitSent()
		t.Logf("the log has %d bytes for all instances, and %d for one check", whole, b.bytes-whole)
		if written := b.bytes - whole; written > 4096 {
			t.Errorf("one changed check wrote %d bytes, want at most 4096", written)
		}
		if s, err := e.update(a.store.Read(), names[0]); err != nil || len(s.Instances) != 1 {
			t.Errorf("one changed check: %v, want a message with one instance", err)
		}
		compare(a, "dc2", b, "dc1")
		for i := range 990 {
			a.propose(fsm.Deregister{Scope: tenancy.Default, Node: "n1", ServiceID: fmt.Sprint("web", i)})
		}
		waitSent()
		compare(a, "dc2", b, "dc1")
	})
}

// A service that is larger than a command is stored in parts. Beyond the limit it is critical, until it is smaller again.
func TestDifferences_LargeService(t *testing.T) {
	tier.In(t, "ci:long")
	exporting(t, func(*cluster) {}, func(a, b *cluster) {
		a.registerLarge(9)
		waitSent()
		b.want("9 MiB", b.imported("dc1"), "web:"+strings.Repeat("passing,", 8)+"passing")
		a.registerLarge(25)
		waitSent()
		b.want("25 MiB", b.imported("dc1"), "web:"+strings.Repeat("critical,", 8)+"critical")
		b.want("the error", b.importErrors(), "default/web: its instances and checks exceed 24 MiB")
		a.propose(fsm.Deregister{Scope: tenancy.Default, Node: "n1"})
		a.registerLarge(1)
		waitSent()
		b.want("1 MiB", b.imported("dc1")+b.importErrors(), "web:passing")
	})
}

// A service that cannot be stored is not served as healthy.
func TestImport_CommandTooLarge(t *testing.T) {
	exporting(t, func(b *cluster) { b.maxCommand = 16 << 10 }, func(a, b *cluster) {
		a.registerService(catalog.Service{ID: "web", Service: "web"}, catalog.Passing)
		waitSent()
		for i := range 100 {
			a.registerService(catalog.Service{ID: fmt.Sprint("web", i), Service: "web"}, catalog.Passing)
		}
		waitSent()
		b.want("too large", b.imported("dc1")+" "+b.importErrors(), "web:critical default/web: the request is too large")
	})
}

func TestImport_Limits(t *testing.T) {
	exporting(t, func(b *cluster) {
		b.limits = limits{services: 2, instances: 3, serviceInstances: 2}
	}, func(a, b *cluster) {
		for _, step := range []struct{ add, remove, want, errors string }{
			{add: "web1", want: "web:passing"},
			{add: "web2", want: "web:passing,passing"},
			{add: "web3", want: "web:critical,critical", errors: "default/web: it has 3 instances, and the limit for an imported service is 2"},
			{remove: "web1", want: "web:passing,passing"},
			{add: "api1", want: "api:passing web:passing,passing"},
			{add: "api2", want: "api:critical web:passing,passing",
				errors: "default/api: the limit of 3 imported instances per peering would be exceeded"},
			{remove: "api1", want: "api:passing web:passing,passing"},
			{add: "job1", want: "api:passing web:passing,passing", errors: "default/job: the limit of 2 imported services per peering is reached"},
			{remove: "job1", want: "api:passing web:passing,passing"},
		} {
			if step.add != "" {
				a.registerService(catalog.Service{ID: step.add, Service: step.add[:3]}, catalog.Passing)
			} else {
				a.propose(fsm.Deregister{Scope: tenancy.Default, Node: "n1", ServiceID: step.remove})
			}
			waitSent()
			b.want("after "+step.add+step.remove, b.imported("dc1")+" "+b.importErrors(), step.want+" "+step.errors)
		}
	})
}

// The name, the protocol and the health of the path are exported for a service whose requests go to others.
func TestExport_WithoutInstances(t *testing.T) {
	exporting(t, func(*cluster) {}, func(a, b *cluster) {
		describe := func(name string) string {
			waitSent()
			i, err := b.store.Read().Import(nil, from("dc1"), name)
			ip, ipErr := b.store.Read().VirtualIP(nil, from("dc1"), name)
			if err != nil || ipErr != nil || (i == nil) != (ip == nil) {
				t.Fatalf("%s: import %+v, %v; address %+v, %v", name, i, err, ip, ipErr)
			}
			if i == nil {
				return "none"
			}
			return fmt.Sprintf("%s routed=%t unreachable=%t", i.Protocol, i.Routed, i.Unreachable)
		}
		proxy := catalog.Service{ID: "p", Service: "v1-proxy", Kind: catalog.KindConnectProxy, Proxy: catalog.Proxy{DestinationServiceName: "v1"}}
		a.entry(`{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
		a.registerService(catalog.Service{ID: "v1", Service: "v1"}, catalog.Passing)
		a.registerService(catalog.Service{ID: "api", Service: "api"}, catalog.Passing)
		a.registerService(proxy, catalog.Passing)
		waitSent()
		a.entry(`{"Kind":"service-splitter","Name":"shop","Splits":[{"Weight":100,"Service":"v1"}]}`)
		a.entry(`{"Kind":"service-resolver","Name":"api","Failover":{"*":{"Service":"v1"}}}`)
		b.want("a splitter that only * covers", describe("shop"), "none")
		a.export("dc2", "*", "shop", "api")
		b.want("a splitter", describe("shop"), "http routed=true unreachable=false")
		b.want("its target", describe("v1"), "http routed=false unreachable=false")
		b.want("a sidecar", describe("v1-proxy"), "none")
		a.propose(fsm.Deregister{Scope: tenancy.Default, Node: "n1", ServiceID: "api"})
		b.want("a failover after the last instance", describe("api"), "http routed=true unreachable=false")
		a.registerService(proxy, catalog.Critical)
		b.want("the splitter with a critical sidecar", describe("shop"), "http routed=true unreachable=true")
		b.want("the target with a critical sidecar", describe("v1"), "http routed=false unreachable=true")
		a.propose(fsm.ConfigEntryDelete{Kind: configentry.KindServiceSplitter, Scope: tenancy.Default, Name: "shop"})
		b.want("a deleted splitter", describe("shop"), "none")
	})
}

func TestExport_GatewayHealth(t *testing.T) {
	exporting(t, func(*cluster) {}, func(a, b *cluster) {
		for _, status := range []string{catalog.Passing, catalog.Critical, catalog.Warning} {
			a.registerService(catalog.Service{ID: "gateway", Service: "gateway", Kind: catalog.KindMeshGateway}, status)
			waitSent()
			p, err := b.store.Read().PeeringByID(nil, "dc2-dc1")
			if err != nil || len(p.Remote.Gateways) != 1 || p.Remote.GatewaysCritical != (status == catalog.Critical) {
				t.Errorf("with a %s gateway: %+v, %v", status, p.Remote, err)
			}
		}
	})
}

// A peer that does not announce differences would take one for the whole service, and remove the other instances.
func TestDifferences_OnlyIfAnnounced(t *testing.T) {
	exporting(t, func(*cluster) {}, func(a, _ *cluster) {
		e := newExporter(a.Log, "default", "dc2", &Imported{})
		if _, err := e.all(a.store.Read()); err != nil {
			t.Fatal(err)
		}
		for i := range 2 {
			a.registerService(catalog.Service{ID: fmt.Sprint("web", i), Service: "web"}, catalog.Passing)
			s, err := e.update(a.store.Read(), configentry.Service{Name: "web", Scope: tenancy.Default})
			if err != nil || s == nil || s.Difference != nil || len(s.Instances) != i+1 {
				t.Errorf("update() = %+v, %v, want all %d instances", s, err, i+1)
			}
		}
	})
}

// An instance can arrive in the difference of another service before its own service has removed it.
func TestDifferences_InstanceChangesService(t *testing.T) {
	exporting(t, func(*cluster) {}, func(_, b *cluster) {
		waitSent()
		store := func(service, check string) {
			b.propose(fsm.ImportSet{
				Peering: "dc2-dc1", Import: peering.Import{Name: service, Scope: tenancy.Default, Revision: "1"},
				Difference: &peering.Difference{},
				Nodes:      []catalog.Node{{Node: "n1", Address: "127.0.0.1"}},
				Instances:  []catalog.Instance{{Node: "n1", Service: catalog.Service{ID: "i", Service: service}}},
				Checks:     []catalog.Check{{Node: "n1", CheckID: check, Name: check, Status: catalog.Critical, ServiceID: "i"}},
			})
		}
		store("old", "of-old")
		store("new", "of-new")
		checks, err := b.store.Read().ChecksInState(nil, from("dc1"), catalog.Critical)
		if err != nil || len(checks) != 1 || checks[0].CheckID != "of-new" {
			t.Errorf("the instance has %d checks (%v), want only of-new", len(checks), err)
		}
	})
}

// A peer may be of an earlier release, and the login means nothing there.
func TestExported_WithoutProvenTask(t *testing.T) {
	if got := exported(&catalog.Instance{ProvenTask: "a"}).ProvenTask; got != "" {
		t.Errorf("ProvenTask = %q, want none", got)
	}
}
