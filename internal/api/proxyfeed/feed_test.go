package proxyfeed_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// proxied is a test server with a mesh CA and configuration streams for proxies.
type proxied struct {
	*apitest.EntryWorld
	catalog *apitest.CatalogWorld
	proxies *proxyfeed.Proxies
	unsure  chan struct{}
}

func newProxied(t testing.TB) *proxied {
	w := newProxiedWithoutRoot(t)
	w.MeshRoot()
	return w
}

func newProxiedWithoutRoot(t testing.TB) *proxied {
	c := apitest.NewCatalogWorld(t)
	w := &proxied{EntryWorld: apitest.WithEntries(c.World), catalog: c, unsure: make(chan struct{})}
	w.proxies = &proxyfeed.Proxies{
		Backend: w.Backend, Intentions: w.Intentions, Datacenter: "dc1", Catalog: c.Catalog, Node: "server",
		Stale: func() <-chan struct{} { return w.unsure },
	}
	t.Cleanup(func() { // after the cleanups that close feeds
		testkit.Eventually(t, "the release of all groups and shared results", func() bool { return w.held() == 0 })
	})
	return w
}

// held returns the number of groups and cached results.
func (w *proxied) held() int { return w.proxies.Held() + w.catalog.Catalog.CachedEndpoints() }

// feed returns a feed that is closed at the end of the test.
func (w *proxied) feed(caller acl.Caller, s catalog.Service) *proxyfeed.Feed {
	f := w.proxies.Open(caller, proxycfg.Registration{Service: s}, "", nil)
	w.T.Cleanup(f.Close)
	return f
}

func (w *proxied) instance(node, address, service, status string) {
	w.T.Helper()
	w.catalog.Sidecar(node, address, service, status)
}

func sidecar(upstreams ...string) catalog.Service {
	s := catalog.Service{
		Kind: catalog.KindConnectProxy, ID: "web-proxy", Service: "web-proxy", Scope: tenancy.Default,
		Proxy: catalog.Proxy{DestinationServiceName: "web", Config: map[string]any{"protocol": "tcp"}},
	}
	for _, name := range upstreams {
		s.Proxy.Upstreams = append(s.Proxy.Upstreams, catalog.Upstream{DestinationName: name, LocalBindPort: 9000})
	}
	return s
}

// next returns the next snapshot, and fails if there is none.
func next(t *testing.T, f *proxyfeed.Feed) *proxycfg.Snapshot {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	s, err := f.Next(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

const webRules = `service "web" { policy = "write" } service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`

func TestProxyFeed_Snapshot(t *testing.T) {
	w := newProxied(t)
	w.RotateCA()
	w.instance("n2", "10.0.0.2", "api", catalog.Warning)
	w.instance("n1", "10.0.0.1", "api", catalog.Passing)
	w.instance("n3", "10.0.0.3", "api", catalog.Critical)
	w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http","local_connect_timeout_ms":7}}`)
	w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"API","Protocol":"grpc"}`)
	w.Put(configentry.Service{Name: "web", Scope: tenancy.Default}, configentry.Source{Name: "shop", Action: configentry.Deny})
	s := next(t, w.feed(w.Caller(tenancy.Default, webRules), sidecar("api")))
	roots := w.Roots()
	if s.TrustDomain != roots.TrustDomain || !reflect.DeepEqual(s.Roots, []string{roots.Roots[0].RootCert, roots.Roots[1].RootCert}) || !roots.Roots[0].Active {
		t.Errorf("roots: %+v", s)
	}
	if len(s.Intentions) != 1 || s.Intentions[0].SourceName != "shop" || s.DefaultAllow || s.Datacenter != "dc1" || s.Mesh != nil {
		t.Errorf("intentions and defaults: %+v", s)
	}
	if got := s.Proxy.Proxy.Config; got["protocol"] != "tcp" || got["local_connect_timeout_ms"] != 7.0 {
		t.Errorf("what the proxy says counts, then what is central: %v", got)
	}
	want := []proxycfg.Endpoint{
		{Address: "10.0.0.1", Port: 21000, Weight: 5, Healthy: true},
		{Address: "10.0.0.2", Port: 21000, Weight: 2, Healthy: true},
	}
	if u := s.Upstreams[0]; u.Protocol != proxycfg.GRPC || u.Scope != tenancy.Default || !reflect.DeepEqual(u.Endpoints, want) || u.Hidden {
		t.Errorf("upstream %+v", u)
	}
}

func TestProxyFeed_RelevantChangesOnly(t *testing.T) {
	w := newProxied(t)
	f := w.feed(w.Caller(tenancy.Default, webRules), sidecar("api"))
	next(t, f)
	for _, change := range []struct {
		name string
		do   func()
		seen func(*proxycfg.Snapshot) bool
	}{
		{"an intention", func() {
			w.Put(configentry.Service{Name: "web", Scope: tenancy.Default}, configentry.Source{Name: "shop", Action: configentry.Allow})
		}, func(s *proxycfg.Snapshot) bool { return len(s.Intentions) == 1 }},
		{"an intention about all", func() {
			w.Put(configentry.Service{Name: "*", Scope: tenancy.Default}, configentry.Source{Name: "*", Action: configentry.Deny})
		}, func(s *proxycfg.Snapshot) bool { return len(s.Intentions) == 2 }},
		{"an instance", func() { w.instance("n1", "10.0.0.1", "api", catalog.Passing) }, func(s *proxycfg.Snapshot) bool { return len(s.Upstreams[0].Endpoints) == 1 }},
		{"its health", func() { w.instance("n1", "10.0.0.1", "api", catalog.Critical) }, func(s *proxycfg.Snapshot) bool { return !s.Upstreams[0].Endpoints[0].Healthy }},
		{"the mesh entry", func() {
			w.Set(tenancy.Default, `{"Kind":"mesh","TLS":{"Incoming":{"TLSMinVersion":"TLSv1_3"}}}`)
		}, func(s *proxycfg.Snapshot) bool { return s.Mesh.TLS.Incoming.TLSMinVersion == "TLSv1_3" }},
		{"a protocol", func() {
			w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"api","Protocol":"http"}`)
		}, func(s *proxycfg.Snapshot) bool { return s.Upstreams[0].Protocol == proxycfg.HTTP }},
		{"the roots", w.RotateCA, func(s *proxycfg.Snapshot) bool { return len(s.Roots) == 2 }},
	} {
		// Changes of other services come first: some wake the stream, but none sends a snapshot.
		w.Put(configentry.Service{Name: "db", Scope: tenancy.Default}, configentry.Source{Name: "shop", Action: configentry.Allow})
		w.instance("n9", "10.0.0.9", "db", catalog.Passing)
		change.do()
		if s := next(t, f); !change.seen(s) {
			t.Errorf("%s: told %+v", change.name, s)
		}
	}
}

func TestProxyFeed_SharedValues(t *testing.T) {
	w := newProxied(t)
	w.instance("n1", "10.0.0.1", "api", catalog.Passing)
	w.Put(configentry.Service{Name: "web", Scope: tenancy.Default}, configentry.Source{Name: "shop", Action: configentry.Deny})
	caller := w.Caller(tenancy.Default, webRules)
	one, two := w.feed(caller, sidecar("api")), w.feed(caller, sidecar("api"))
	a, b := next(t, one), next(t, two)
	if &a.Intentions[0] != &b.Intentions[0] || &a.Roots[0] != &b.Roots[0] || &a.Upstreams[0].Endpoints[0] != &b.Upstreams[0].Endpoints[0] {
		t.Error("each has its own")
	}
}

func TestProxyFeed_FilteredByPermission(t *testing.T) {
	w := newProxied(t)
	w.instance("n1", "10.0.0.1", "api", catalog.Passing)
	w.instance("n2", "10.0.0.2", "api", catalog.Passing)
	w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"api","Protocol":"http"}`)
	p := w.Policy(tenancy.Default, "web", `service "web" { policy = "write" }`)
	f := w.feed(w.Resolve(w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: p.ID}}}).SecretID), sidecar("api"))
	if u := next(t, f).Upstreams[0]; len(u.Endpoints) != 0 || !u.Hidden || u.Protocol != proxycfg.TCP {
		t.Errorf("without a right to read: %+v", u)
	}
	rules := func(text string) {
		now := *p
		now.Rules = text
		p = apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, now.ID, now, nil))(t)
	}
	rules(`service "web" { policy = "write" } service_prefix "api" { policy = "read" } node "n1" { policy = "read" }`)
	if u := next(t, f).Upstreams[0]; len(u.Endpoints) != 1 || !u.Hidden || u.Protocol != proxycfg.HTTP {
		t.Errorf("with a right to read one node: %+v", u)
	}
	rules(`service "web" { policy = "write" intentions = "deny" }`)
	if _, err := f.Next(t.Context()); errs.KindOf(err) != errs.Denied {
		t.Errorf("without a right to read intentions: %v", err)
	}
}

func TestProxyFeed_PermissionRevoked(t *testing.T) {
	w := newProxied(t)
	ends := func(name string, f *proxyfeed.Feed, kind errs.Kind) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if _, err := f.Next(ctx); errs.KindOf(err) != kind {
			t.Errorf("%s: %v", name, err)
		}
	}
	caller := w.Caller(tenancy.Default, webRules)
	f := w.feed(caller, sidecar())
	next(t, f)
	if err := w.Tokens.Delete(apitest.Ctx, w.Root, tenancy.Default, caller.AccessorID, nil); err != nil {
		t.Fatal(err)
	}
	ends("a deleted token", f, errs.Denied)
	ends("a token of another service", w.feed(w.Caller(tenancy.Default, `service "api" { policy = "write" }`), sidecar()), errs.Denied)
	service := sidecar()
	service.Kind = catalog.KindTypical
	ends("no proxy", w.feed(w.Root, service), errs.Invalid)

	f = w.feed(w.Root, sidecar())
	next(t, f)
	close(w.unsure)
	ends("a server that is cut off", f, errs.Unavailable)
}

func TestProxyFeed_WaitsForRoot(t *testing.T) {
	w := newProxiedWithoutRoot(t)
	f := w.feed(w.Root, sidecar())
	if s, err := f.Next(t.Context()); err == nil {
		t.Fatalf("without a root: %+v", s)
	}
	w.MeshRoot()
	if s := next(t, f); len(s.Roots) != 1 {
		t.Errorf("with a root: %+v", s)
	}
}

func TestProxyFeed_AfterRestore(t *testing.T) {
	w := newProxied(t)
	f := w.feed(w.Root, sidecar("api"))
	next(t, f)
	w.Restore()
	w.instance("n1", "10.0.0.1", "api", catalog.Passing)
	if s := next(t, f); len(s.Upstreams[0].Endpoints) != 1 {
		t.Errorf("told %+v", s)
	}
}

func TestProxyFeed_WaitsForRegistration(t *testing.T) {
	w := newProxied(t)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	told, ended := make(chan *proxycfg.Snapshot), make(chan error, 1)
	refused := errors.New("not this one")
	authorize := func(s catalog.Service) error {
		if s.Port != 21000 {
			return refused
		}
		return nil
	}
	go func() {
		p := proxycfg.Proxy{ID: "web-proxy", Node: "n1", Scope: tenancy.Default, Token: w.Root.Token.SecretID}
		ended <- w.proxies.Follow(ctx, p, authorize, func(s *proxycfg.Snapshot) { told <- s })
	}()
	w.instance("n1", "10.0.0.1", "web", catalog.Passing)
	if s := <-told; s.Proxy.ID != "web-proxy" {
		t.Errorf("told %+v", s)
	}
	other := sidecar()
	other.Port = 1
	w.catalog.Register(catalogapi.Registration{Node: catalog.Node{Node: "n1", Address: "10.0.0.1"}, Service: &other})
	if err := <-ended; !errors.Is(err, refused) {
		t.Errorf("the end: %v", err)
	}
}

// The proxy of a stopping task still has open connections.
func TestProxyFeed_IntentionsApplyAfterDeregistration(t *testing.T) {
	w := newProxied(t)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	snapshots, ended := make(chan *proxycfg.Snapshot), make(chan error, 1)
	go func() {
		p := proxycfg.Proxy{ID: "api-proxy", Node: "n1", Scope: tenancy.Default, Token: w.Root.Token.SecretID}
		ended <- w.proxies.Follow(ctx, p, func(catalog.Service) error { return nil }, func(s *proxycfg.Snapshot) { snapshots <- s })
	}()
	w.instance("n1", "10.0.0.1", "api", catalog.Passing)
	before := <-snapshots
	if err := w.catalog.Catalog.Deregister(ctx, w.Root, catalogapi.Deregistration{Scope: tenancy.Default, Node: "n1"}); err != nil {
		t.Fatal(err)
	}
	w.Put(configentry.Service{Name: "api", Scope: tenancy.Default}, configentry.Source{Name: "web", Action: configentry.Deny})
	if s := <-snapshots; len(s.Intentions) != 1 || !reflect.DeepEqual(s.Proxy, before.Proxy) {
		t.Errorf("after the deregistration: %+v", s)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Errorf("the end: %v", err)
	}
}

// A node of another partition may have the name of this server's.
func TestProxyFeed_NodeNamedLikeServer(t *testing.T) {
	w := newProxied(t)
	team := w.In("team", tenancy.DefaultName)
	s := sidecar()
	s.Scope = team
	w.catalog.Register(catalogapi.Registration{Scope: team, Node: catalog.Node{Node: "server", Address: "10.0.0.1"}, Service: &s})
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	found := false
	p := proxycfg.Proxy{ID: "web-proxy", Node: "server", Scope: team, Token: w.Root.Token.SecretID}
	err := w.proxies.Follow(ctx, p, func(catalog.Service) error { return nil }, func(*proxycfg.Snapshot) {
		found = true
		cancel()
	})
	if err != nil || !found {
		t.Errorf("found %v, %v", found, err)
	}
}

func TestProxyFeed_PanicPropagates(t *testing.T) {
	w := newProxied(t)
	w.instance("n1", "10.0.0.1", "web", catalog.Passing)
	defer func() {
		if recover() == nil {
			t.Error("nobody was told")
		}
	}()
	p := proxycfg.Proxy{ID: "web-proxy", Node: "n1", Scope: tenancy.Default, Token: w.Root.Token.SecretID}
	_ = w.proxies.Follow(t.Context(), p, func(catalog.Service) error { panic("odd") }, func(*proxycfg.Snapshot) {})
}

func TestTransparentProxy_CallableServices(t *testing.T) {
	w := newProxied(t)
	for i, name := range []string{"api", "db", "requests", "secret", "named", "web"} {
		w.instance(fmt.Sprintf("n%d", i), fmt.Sprintf("10.0.0.%d", i+1), name, catalog.Passing)
	}
	to := func(name string) configentry.Service { return configentry.Service{Name: name, Scope: tenancy.Default} }
	w.Put(to("api"), configentry.Source{Name: "web", Action: configentry.Allow})
	w.Put(to("secret"), configentry.Source{Name: "web", Action: configentry.Allow})
	w.Put(to("db"), configentry.Source{Name: "shop", Action: configentry.Allow})
	w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"requests","Protocol":"http"}`)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"requests","Sources":[{"Name":"web","Permissions":[{"Action":"allow","HTTP":{"PathExact":"/a"}}]}]}`)
	s := sidecar()
	s.Proxy.Mode = proxycfg.ModeTransparent
	s.Proxy.Upstreams = []catalog.Upstream{{DestinationName: "named", Config: map[string]any{"connect_timeout_ms": 9.0}}}
	rules := webRules + ` service "secret" { policy = "deny" }`
	f := w.feed(w.Caller(tenancy.Default, rules), s)
	called := func(told *proxycfg.Snapshot) string {
		var all []string
		for _, u := range told.Virtual {
			all = append(all, fmt.Sprint(u.DestinationName, " ", u.VirtualIP, " ", u.Protocol, " ", len(u.Endpoints)))
		}
		slices.Sort(all)
		return strings.Join(all, ", ")
	}
	told := next(t, f)
	if got, want := called(told), "api 240.0.0.1 tcp 1, named 240.0.0.5 tcp 1, requests 240.0.0.3 http 1"; got != want {
		t.Errorf("told %s, want %s", got, want)
	}
	if len(told.Upstreams) != 0 || told.Virtual[0].Config["connect_timeout_ms"] != 9.0 {
		t.Errorf("an upstream without a port: %+v, %+v", told.Upstreams, told.Virtual[0])
	}
	w.Put(to("db"), configentry.Source{Name: "web", Action: configentry.Allow})
	if got := called(next(t, f)); !strings.Contains(got, "db 240.0.0.2") {
		t.Errorf("after another intention: %s", got)
	}
	if told.DirectInstances() != nil {
		t.Errorf("nobody has said that instances may be called: %+v", told.DirectInstances())
	}
	w.catalog.Register(catalogapi.Registration{Node: catalog.Node{Node: "n0", Address: "10.0.0.1"}, Service: &catalog.Service{
		ID: "api-proxy", Service: "api-proxy", Kind: catalog.KindConnectProxy, Port: 21000, Proxy: catalog.Proxy{DestinationServiceName: "api", LocalServicePort: 8080},
	}})
	next(t, f) // the group may compute a snapshot between the two writes
	w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"api","TransparentProxy":{"DialedDirectly":true}}`)
	told = next(t, f)
	if d := told.DirectInstances(); len(d) != 1 || d[0].DestinationName != "api" || d[0].At.String() != "10.0.0.1:8080" || d[0].Endpoints[0].Port == 8080 {
		t.Errorf("instances of api may be called, and there are %+v", d)
	}
	east := w.In("east", "default")
	w.catalog.Register(catalogapi.Registration{Scope: east, Node: catalog.Node{Node: "n1", Address: "10.0.9.1"}, Service: &catalog.Service{
		ID: "api-proxy", Service: "api-proxy", Kind: catalog.KindConnectProxy, Port: 21000, Proxy: catalog.Proxy{DestinationServiceName: "api"},
	}})
	w.Set(east, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Partition":"default","Action":"allow"}]}`)
	w.Set(east, `{"Kind":"exported-services","Name":"east","Services":[{"Name":"api","Consumers":[{"Partition":"default"}]}]}`)
	if got := called(next(t, f)); !strings.Contains(got, "api 240.0.0.1 tcp 1") || !strings.Contains(got, "api 240.0.0.7 tcp 1") {
		t.Errorf("with a service of the same name that another partition exports: %s", got)
	}
	s.Proxy.Mode = ""
	if told := next(t, w.feed(w.Caller(tenancy.Default, rules), s)); len(told.Virtual) != 0 || len(told.Upstreams) != 1 {
		t.Errorf("a proxy that is not transparent: %+v", told)
	}
}
