package proxyfeed_test

import (
	"reflect"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Mesh gateways route only by the SNI of the mesh.
func TestMeshGateway_ExternalSNI(t *testing.T) {
	w := newProxied(t)
	east := w.In("east", "default")
	w.Set(east, `{"Kind":"exported-services","Name":"east","Services":[{"Name":"*","Consumers":[{"Partition":"default"}]}]}`)
	for _, s := range []catalog.Service{
		{Service: "api-proxy", Kind: catalog.KindConnectProxy, Port: 21000, Proxy: catalog.Proxy{DestinationServiceName: "api"}},
		{Service: "mesh-gateway", Kind: catalog.KindMeshGateway, Port: 8443},
	} {
		w.catalog.Register(catalogapi.Registration{Scope: east, Node: catalog.Node{Node: "n1", Address: "10.0.0.1"}, Service: &s})
	}
	called := sidecar("api")
	called.Proxy.Upstreams[0].DestinationPartition, called.Proxy.Upstreams[0].MeshGateway.Mode = "east", "remote"
	f := w.feed(w.Root, called)
	port := func() int {
		t.Helper()
		u := next(t, f).Upstreams[0]
		if len(u.Endpoints) != 1 {
			t.Fatalf("%+v", u)
		}
		for id, e := range u.Targets {
			if len(e.List) != 1 || !reflect.DeepEqual(e.List[0], u.Endpoints[0]) {
				t.Errorf("%s: %+v", id, e)
			}
		}
		return u.Endpoints[0].Port
	}
	if got := port(); got != 8443 {
		t.Errorf("mode remote leads to port %d", got)
	}
	w.Set(east, `{"Kind":"service-defaults","Name":"api","ExternalSNI":"api.example"}`)
	if got := port(); got != 21000 {
		t.Errorf("with an ExternalSNI it leads to port %d", got)
	}
	w.Set(east, `{"Kind":"service-resolver","Name":"api","ConnectTimeout":"9s"}`)
	if got := port(); got != 21000 {
		t.Errorf("with a chain too it leads to port %d", got)
	}
}

// The remembered endpoints of a mesh gateway are replaced by newer information from the same servers.
func TestMeshGateway_OtherGatewayDeregistered(t *testing.T) {
	w := newProxied(t)
	east := w.In("east", "default")
	n := catalog.Node{Node: "n1", Address: "10.0.0.1"}
	start := func() {
		w.catalog.Register(catalogapi.Registration{Scope: east, Node: n, Service: &catalog.Service{Service: "mesh-gateway", Kind: catalog.KindMeshGateway, Port: 8443}})
		w.Set(east, `{"Kind":"exported-services","Name":"east","Services":[{"Name":"mesh-gateway","Consumers":[{"Partition":"default"}]}]}`)
	}
	start()
	own := catalog.Service{Kind: catalog.KindMeshGateway, ID: "mesh-gateway", Service: "mesh-gateway", Port: 8443, Scope: tenancy.Default}
	f := w.feed(w.Caller(tenancy.Default, `service "mesh-gateway" { policy = "write" }`), own)
	m := proxycfg.Retention{}
	for _, change := range []struct {
		name string
		do   func() error
	}{
		{"it is deregistered", func() error {
			return w.catalog.Catalog.Deregister(apitest.Ctx, w.Root, catalogapi.Deregistration{Scope: east, Node: "n1", ServiceID: "mesh-gateway"})
		}},
		{"it is exported no more", func() error {
			_, err := w.Entries.Delete(apitest.Ctx, w.Root, configapi.ConfigEntryRead{Kind: configentry.KindExportedServices, Name: "east", Scope: east}, nil)
			return err
		}},
	} {
		start()
		if s := m.Apply(next(t, f)); len(s.Gateways["east"].List) != 1 {
			t.Fatalf("before %s: %+v", change.name, s.Gateways)
		}
		if err := change.do(); err != nil {
			t.Fatal(err)
		}
		if s := m.Apply(next(t, f)); len(s.Gateways) != 0 {
			t.Errorf("%s: %+v", change.name, s.Gateways)
		}
	}
}

// The instance may have been registered by another token, or before its role lost the permission.
func TestMeshGateway_TokenOfALogin(t *testing.T) {
	w := newProxied(t)
	policy := w.Policy(tenancy.Default, "gateway", `mesh = "write"`)
	token := acl.Token{
		AccessorID: uuid.New(), SecretID: logging.Secret(uuid.New()), AuthMethod: "ecs", Scope: tenancy.Default,
		ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}}, Policies: []acl.Link{{ID: policy.ID}},
	}
	w.Propose(fsm.AuthMethodSet{Method: authmethod.Method{Name: "ecs", Type: "aws-iam", Scope: tenancy.Default}})
	w.Propose(fsm.TokenSet{Token: token})
	gateway := catalog.Service{Kind: catalog.KindMeshGateway, ID: "web", Service: "web", Port: 8443, Scope: tenancy.Default}
	open := w.feed(w.Resolve(token.SecretID), gateway)
	next(t, open)

	if !apitest.Must(w.Resolver.Describe(apitest.Ctx, operation.ResolveRequest{Secret: token.SecretID}))(t).GatewayNeedsMeshWrite {
		t.Error("SAFETY: client agents take the token for a static one")
	}

	token.Policies = nil
	w.Propose(fsm.TokenSet{Token: token})
	for _, f := range []*proxyfeed.Feed{w.feed(w.Resolve(token.SecretID), gateway), open} {
		if _, err := f.Next(t.Context()); errs.KindOf(err) != errs.Denied {
			t.Fatalf("SAFETY: Next() without mesh:write = %v, want a denial", err)
		}
	}
}

// An instance of another kind needs only service:write on the gateway's name.
func TestMeshGateway_OtherInstanceOfItsName(t *testing.T) {
	w := newProxied(t)
	east := w.In("east", "default")
	w.Set(east, `{"Kind":"exported-services","Name":"east","Services":[{"Name":"edge","Consumers":[{"Partition":"default"}]}]}`)
	for _, s := range []catalog.Service{
		{ID: "other", Service: "edge", Port: 9000}, {ID: "gateway", Service: "edge", Kind: catalog.KindMeshGateway, Port: 8443},
	} {
		w.catalog.Register(catalogapi.Registration{Scope: east, Node: catalog.Node{Node: "n1", Address: "127.0.0.1"}, Service: &s})
	}
	own := catalog.Service{Kind: catalog.KindMeshGateway, ID: "own", Service: "own", Port: 8443, Scope: tenancy.Default}
	if got := next(t, w.feed(w.Root, own)).Gateways["east"].List; len(got) != 1 || got[0].Port != 8443 {
		t.Errorf("SAFETY: the gateways for proxies are %+v, want only port 8443", got)
	}
	if got := apitest.Must(w.State.Read().GatewayAddresses(nil, "east", "wan"))(t); len(got) != 1 || got[0].Port != 8443 {
		t.Errorf("SAFETY: the gateways for peers are %+v, want only port 8443", got)
	}
}
