package peeringapi_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/peeringapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// fakeStreams is a leader whose calls to other clusters end with err.
type fakeStreams struct {
	dialed *peering.Peering
	err    error
	status map[string]peering.Status
}

func (s *fakeStreams) Status(id string) (peering.Status, bool) {
	found, ok := s.status[id]
	return found, ok
}

func (s *fakeStreams) Dial(_ context.Context, p *peering.Peering) error {
	s.dialed = p
	return s.err
}

// cluster has a mesh CA and a server.
type cluster struct {
	*apitest.World
	api     peeringapi.API
	streams *fakeStreams
}

func newCluster(t testing.TB, datacenter, id string) *cluster {
	w := apitest.NewWorld(t)
	root := apitest.Must(ca.BuiltIn{}.NewRoot(apitest.Ctx, ca.RootSpec{Settings: ca.Settings{Config: ca.DefaultConfig(), ClusterID: id}, Now: w.Clock}))(t)
	w.Propose(fsm.CARootSet{Root: root})
	server := &catalog.Instance{Service: catalog.Service{ID: "consul", Service: "consul", Meta: map[string]string{"grpc_tls_port": "8503"}, Scope: tenancy.Default}}
	w.Propose(fsm.Register{Node: catalog.Node{Node: "s1", Address: "10.0.0.1", Scope: tenancy.Default}, Instance: server})
	s := &fakeStreams{status: map[string]peering.Status{}}
	return &cluster{w, peeringapi.API{Backend: w.Backend, Streams: s, Datacenter: datacenter}, s}
}

const (
	idOne = "11111111-0000-4000-8000-000000000001"
	idTwo = "22222222-0000-4000-8000-000000000002"
)

func (c *cluster) token(name string, external ...string) logging.Secret {
	c.T.Helper()
	return apitest.Must(c.api.GenerateToken(apitest.Ctx, c.Root, peeringapi.TokenRequest{PeerName: name, Scope: tenancy.Default, Meta: map[string]string{"a": "b"}, ServerExternalAddresses: external}))(c.T)
}

func (c *cluster) establish(name string, token logging.Secret) error {
	_, err := c.api.Establish(apitest.Ctx, c.Root, peeringapi.EstablishRequest{PeerName: name, PeeringToken: token, Scope: tenancy.Default})
	return err
}

func (c *cluster) read(name string) *peeringapi.View {
	c.T.Helper()
	v, _, err := c.api.Read(apitest.Ctx, c.Root, "default", name, operation.Read{})
	if err != nil {
		c.T.Fatal(err)
	}
	return v
}

// change replaces a stored peering, as the streams do.
func (c *cluster) change(name string, change func(*peering.Peering)) {
	c.T.Helper()
	next := *apitest.Must(c.State.Read().Peering(nil, "default", name))(c.T)
	change(&next)
	c.Propose(fsm.PeeringSet{Peering: next, IfIndex: next.ModifyIndex})
}

func TestPeering_TokenAndEstablish(t *testing.T) {
	one, two := newCluster(t, "dc1", idOne), newCluster(t, "dc2", idTwo)
	text := one.token("dc2", "lb.example:443")
	token := apitest.Must(peering.DecodeToken(text))(t)
	accepts := one.read("dc2")
	if accepts.State != peering.Pending || accepts.ID != token.PeeringID || accepts.Meta["a"] != "b" || accepts.PeerServerName != "" {
		t.Errorf("the accepting side: %+v", accepts)
	}
	if fmt.Sprint(token.ServerAddresses, token.ManualServerAddresses, token.ServerName) != "[10.0.0.1:8503] [lb.example:443]server.dc1.peering."+idOne+".consul" {
		t.Errorf("token %+v", token)
	}
	if err := two.establish("dc1", text); err != nil {
		t.Fatal(err)
	}
	dials := two.read("dc1")
	if dials.State != peering.Establishing || dials.PeerID != accepts.ID || len(dials.PeerCAPems) != 1 || fmt.Sprint(dials.PeerServerAddresses) != "[lb.example:443]" ||
		dials.PeerServerName != token.ServerName || dials.Remote.Datacenter != "dc1" {
		t.Errorf("the dialing side: %+v", dials)
	}
	stored := apitest.Must(one.State.Read().Peering(nil, "default", "dc2"))(t)
	if !peering.EqualHash(stored.TokenHash, token.Secret) || !peering.EqualHash(stored.TokenHash, two.streams.dialed.Dialer.TokenSecret) {
		t.Error("the hash is not that of the secret in the token")
	}
}

func TestGenerateToken_Again(t *testing.T) {
	c := newCluster(t, "dc1", idOne)
	first, second := apitest.Must(peering.DecodeToken(c.token("dc2")))(t), apitest.Must(peering.DecodeToken(c.token("dc2")))(t)
	stored := apitest.Must(c.State.Read().Peering(nil, "default", "dc2"))(t)
	if first.PeeringID != second.PeeringID || peering.EqualHash(stored.TokenHash, first.Secret) || !peering.EqualHash(stored.TokenHash, second.Secret) {
		t.Error("the first token is still valid")
	}
	c.change("dc2", func(p *peering.Peering) {
		p.State, p.TokenHash, p.ConnectedHash = peering.Active, nil, []byte("connected")
	})
	c.token("dc2")
	if p := apitest.Must(c.State.Read().Peering(nil, "default", "dc2"))(t); p.State != peering.Active || string(p.ConnectedHash) != "connected" {
		t.Errorf("a new token ends the connection: %+v", p)
	}
}

func TestPeering_Refused(t *testing.T) {
	one, two := newCluster(t, "dc1", idOne), newCluster(t, "dc2", idTwo)
	generate := func(change func(*peeringapi.TokenRequest)) func() error {
		return func() error {
			req := peeringapi.TokenRequest{PeerName: "new", Scope: tenancy.Default}
			change(&req)
			_, err := one.api.GenerateToken(apitest.Ctx, one.Root, req)
			return err
		}
	}
	named := func(name string) func() error {
		return generate(func(r *peeringapi.TokenRequest) { r.PeerName = name })
	}
	ownToken, token := one.token("own"), two.token("dc1")
	if err := one.establish("dialed", token); err != nil {
		t.Fatal(err)
	}
	one.token("deleted")
	if err := one.api.Delete(apitest.Ctx, one.Root, "default", "deleted"); err != nil {
		t.Fatal(err)
	}
	const invalidName = ` is invalid: use at most 63 lower-case letters, digits and hyphens, without a hyphen at either end`
	for _, c := range []struct {
		name string
		do   func() error
		text string
	}{
		{"no name", named(""), "PeerName is required"},
		{"capitals", named("DC2"), `PeerName "DC2"` + invalidName},
		{"a name with a dot", named("a.b"), `PeerName "a.b"` + invalidName},
		{"an external address without a port", generate(func(r *peeringapi.TokenRequest) { r.ServerExternalAddresses = []string{"lb.example"} }),
			`ServerExternalAddresses[0]: "lb.example" is not host:port: missing port in address`},
		{"metadata without a key", generate(func(r *peeringapi.TokenRequest) { r.Meta = map[string]string{"": "x"} }), "Meta has an empty key"},
		{"a partition that does not exist", generate(func(r *peeringapi.TokenRequest) { r.Scope.Partition = "none" }), `Partition "none" does not exist`},
		{"a token for a dialed peer", named("dialed"),
			`peering "dialed" was established with a token of the other cluster: generate the new token there, or use another PeerName`},
		{"a token for a deleted peer", func() error {
			ctx, cancel := context.WithTimeout(apitest.Ctx, 10*time.Millisecond)
			defer cancel()
			_, err := one.api.GenerateToken(ctx, one.Root, peeringapi.TokenRequest{PeerName: "deleted", Scope: tenancy.Default})
			return err
		}, `peering "deleted" is being deleted: try again when it is gone`},
		{"the own token", func() error { return one.establish("x", ownToken) },
			"PeeringToken was generated by this cluster: use it in the other cluster"},
		{"no token", func() error { return one.establish("x", "") }, "PeeringToken is empty"},
		{"the name of a peer with a token", func() error { return one.establish("own", token) },
			`peering "own" already exists, and this cluster generated its token: delete it first, or use another PeerName`},
		{"a used token", func() error {
			one.streams.err = errs.New(errs.Invalid, "the other cluster rejected the peering token: it is used")
			return one.establish("x", token)
		}, "the other cluster rejected the peering token: it is used"},
	} {
		err := c.do()
		if err == nil || errs.KindOf(err) != errs.Invalid || err.Error() != c.text {
			t.Errorf("%s: got  %v\nwant %s", c.name, err, c.text)
		}
	}
	if one.read("x") != nil {
		t.Error("a peering with a refused token is stored")
	}
	one.streams.err = errs.New(errs.Unavailable, "no answer")
	warning, err := one.api.Establish(apitest.Ctx, one.Root, peeringapi.EstablishRequest{PeerName: "x", PeeringToken: token, Scope: tenancy.Default})
	if err != nil || warning != "no answer" || one.read("x").State != peering.Establishing {
		t.Errorf("a cluster that does not answer: %q, %v", warning, err)
	}
}

// A token that nobody has accepted may be used or outdated, so it takes nothing from a working peering.
func TestEstablish_AgainWithoutAnswer(t *testing.T) {
	one, two := newCluster(t, "dc1", idOne), newCluster(t, "dc2", idTwo)
	token := two.token("dc1")
	if err := one.establish("dc2", token); err != nil {
		t.Fatal(err)
	}
	stored := func() *peering.Peering { return apitest.Must(one.State.Read().Peering(nil, "default", "dc2"))(t) }
	secret := stored().Dialer.Secret
	if secret != one.streams.dialed.Dialer.NextSecret() || stored().Dialer.TokenSecret != "" {
		t.Fatal("the accepted secret is not stored")
	}
	one.change("dc2", func(p *peering.Peering) {
		d := *p.Dialer
		d.Addresses, d.CA = []string{"127.0.0.2:8503"}, []string{"a later root"}
		p.State, p.Dialer = peering.Active, &d
	})
	one.streams.err = errs.New(errs.Unavailable, "no answer")
	before := stored()
	if err := one.establish("dc2", two.token("other")); errs.KindOf(err) != errs.Unavailable || stored() != before {
		t.Errorf("the token of another peering: %v", err)
	}
	if one.streams.dialed.Dialer.Secret == secret {
		t.Error("the secret is offered to another peering")
	}
	if err := one.establish("dc2", token); err != nil {
		t.Fatal(err)
	}
	p := stored()
	if d := p.Dialer; p.State != peering.Active || d.Secret != secret || d.TokenSecret == "" || len(d.CA) != 2 ||
		fmt.Sprint(d.Targets()) != "[10.0.0.1:8503 127.0.0.2:8503]" {
		t.Errorf("the same token: %s, %+v", p.State, d)
	}
}

// The other cluster accepts a token once, so nothing may fail after it was used.
func TestEstablish_KeepsTokenIfNotStorable(t *testing.T) {
	one, two := newCluster(t, "dc1", idOne), newCluster(t, "dc2", idTwo)
	token := two.token("dc1")
	req := peeringapi.EstablishRequest{PeerName: "dc2", PeeringToken: token, Scope: tenancy.Scope{Partition: "none", Namespace: "default"}}
	if _, err := one.api.Establish(apitest.Ctx, one.Root, req); errs.KindOf(err) != errs.Invalid {
		t.Errorf("in an unknown partition: %v", err)
	}
	if one.streams.dialed != nil {
		t.Error("the other cluster was called")
	}
}

func TestGenerateToken_Addresses(t *testing.T) {
	c := newCluster(t, "dc1", idOne)
	c.Propose(fsm.ConfigEntrySet{Entry: configentry.Entry{Kind: configentry.KindMesh, Name: configentry.MeshName, Scope: tenancy.Default,
		Mesh: &configentry.Mesh{Peering: &configentry.MeshPeering{PeerThroughMeshGateways: true}}}})
	_, err := c.api.GenerateToken(apitest.Ctx, c.Root, peeringapi.TokenRequest{PeerName: "dc2", Scope: tenancy.Default})
	if err == nil || !strings.Contains(err.Error(), "PeerThroughMeshGateways, but no mesh gateway is registered") {
		t.Errorf("without a gateway: %v", err)
	}
	gateway := &catalog.Instance{Service: catalog.Service{ID: "gw", Service: "gw", Kind: catalog.KindMeshGateway, Port: 8443, Scope: tenancy.Default,
		TaggedAddresses: map[string]catalog.ServiceAddress{"wan": {Address: "nlb.example", Port: 443}}}}
	c.Propose(fsm.Register{Node: catalog.Node{Node: "task", Address: "10.0.0.9", Scope: tenancy.Default}, Instance: gateway})
	if token := apitest.Must(peering.DecodeToken(c.token("dc2")))(t); fmt.Sprint(token.ServerAddresses) != "[nlb.example:443]" {
		t.Errorf("got %v", token.ServerAddresses)
	}
}

func TestPeering_OffAndDenied(t *testing.T) {
	c := newCluster(t, "dc1", idOne)
	c.token("dc2")
	reader := c.Caller(tenancy.Default, `peering = "read"`)
	if _, _, err := c.api.List(apitest.Ctx, reader, "default", operation.Read{}); err != nil {
		t.Error(err)
	}
	writes := map[string]func(acl.Caller) error{
		"delete": func(by acl.Caller) error { return c.api.Delete(apitest.Ctx, by, "default", "dc2") },
		"token": func(by acl.Caller) error {
			_, err := c.api.GenerateToken(apitest.Ctx, by, peeringapi.TokenRequest{PeerName: "x", Scope: tenancy.Default})
			return err
		},
		"establish": func(by acl.Caller) error {
			_, err := c.api.Establish(apitest.Ctx, by, peeringapi.EstablishRequest{PeerName: "x", Scope: tenancy.Default})
			return err
		},
	}
	for name, write := range writes {
		if err := write(reader); !apitest.Denied(err) {
			t.Errorf("%s with peering:read: %v", name, err)
		}
	}
	c.api.Off = true
	if err := writes["delete"](c.Root); err != nil {
		t.Errorf("delete without peering: %v", err)
	}
	delete(writes, "delete")
	for name, write := range writes {
		if err := write(c.Root); err == nil || err.Error() != "peering is disabled: set peering.enabled = true on the servers" {
			t.Errorf("%s without peering: %v", name, err)
		}
	}
}

// The same name in another partition is another peering.
func TestPeering_Partitions(t *testing.T) {
	c := newCluster(t, "dc1", idOne)
	c.token("dc2")
	s := c.In("pay", "default")
	apitest.Must(c.api.GenerateToken(apitest.Ctx, c.Root, peeringapi.TokenRequest{PeerName: "dc2", Scope: s}))(t)
	if err := c.api.Delete(apitest.Ctx, c.Root, "pay", "dc2"); err != nil {
		t.Fatal(err)
	}
	if v := c.read("dc2"); v.State != peering.Pending {
		t.Errorf("got %+v", v)
	}
	all, _, err := c.api.List(apitest.Ctx, c.Root, "pay", operation.Read{})
	if err != nil || len(all) != 1 || all[0].State != peering.Deleting || all[0].DeletedAt == nil || all[0].Partition != "pay" {
		t.Errorf("got %+v, %v", all, err)
	}
}

func TestPartition_DeletedWithPeerings(t *testing.T) {
	c := newCluster(t, "dc1", idOne)
	apitest.Must(c.api.GenerateToken(apitest.Ctx, c.Root, peeringapi.TokenRequest{PeerName: "dc2", Scope: c.In("pay", "default")}))(t)
	if err := c.Parts.Delete(apitest.Ctx, c.Root, "pay", nil); err != nil {
		t.Fatal(err)
	}
	p := apitest.Must(c.State.Read().Peering(nil, "pay", "dc2"))(t)
	if p == nil || p.State != peering.Deleting || p.DeletedAt == nil {
		t.Fatalf("got %+v", p)
	}
	c.Propose(fsm.NamespacePurge{Scope: tenancy.Scope{Partition: "pay", Namespace: "default"}, Limit: 100})
	if p := apitest.Must(c.State.Read().Peering(nil, "pay", "dc2"))(t); p != nil {
		t.Errorf("left: %+v", p)
	}
}

func TestRead_WakesWithTheState(t *testing.T) {
	c := newCluster(t, "dc1", idOne)
	c.token("dc2")
	_, meta, err := c.api.Read(apitest.Ctx, c.Root, "default", "dc2", operation.Read{})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan *peeringapi.View)
	go func() {
		v, _, _ := c.api.Read(apitest.Ctx, c.Root, "default", "dc2", operation.Read{MinIndex: meta.Index, MaxWait: time.Minute})
		done <- v
	}()
	c.change("dc2", func(p *peering.Peering) { p.State = peering.Active })
	if v := <-done; v.State != peering.Active {
		t.Errorf("got %+v", v)
	}
}

func TestImported(t *testing.T) {
	c := newCluster(t, "dc1", idOne)
	c.token("dc2")
	from := apitest.Must(c.State.Read().Peering(nil, "default", "dc2"))(t)
	c.Propose(fsm.ImportSet{Peering: from.ID, Import: peering.Import{Name: "web", Scope: tenancy.Default}, Nodes: []catalog.Node{{Node: "n", Address: "10.1.0.1"}},
		Instances: []catalog.Instance{{Node: "n", Service: catalog.Service{ID: "web", Service: "web"}}}})
	pay := c.In("pay", "default")
	c.Propose(fsm.ConfigEntrySet{Entry: configentry.Entry{Kind: configentry.KindExportedServices, Name: "pay", Scope: pay,
		ExportedServices: &configentry.ExportedServices{Services: []configentry.ExportedService{{Name: "bank", Namespace: "default", Consumers: []configentry.Consumer{{Partition: "default"}}}}}}})
	all, _, err := c.api.Imported(apitest.Ctx, c.Root, tenancy.Default, operation.Read{})
	if got := fmt.Sprintf("%+v", all); err != nil || got != "[{Service:bank Partition: Namespace: SourcePeer: SourcePartition:pay} {Service:web Partition: Namespace: SourcePeer:dc2 SourcePartition:}]" {
		t.Errorf("got %s, %v", got, err)
	}
}
