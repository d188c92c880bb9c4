package peerstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// cluster is the leader of a cluster, with a log that applies each command at once.
type cluster struct {
	*Streams
	t     testing.TB
	store *state.Store
	fsm   *fsm.FSM
	log   testkit.Buffer
	stop  func() // ends the leadership

	mu    sync.Mutex
	index uint64
	bytes int // of all commands

	maxCommand int // bytes; 0 is the limit of a server
}

func newCluster(t testing.TB, datacenter string) *cluster {
	c := &cluster{t: t, store: state.New(), index: 10}
	c.fsm = fsm.New(c.store)
	c.Streams = &Streams{Store: c.store, Raft: c, Datacenter: datacenter, Log: slog.New(slog.NewTextHandler(&c.log, nil))}
	c.store.Observe(c.Streams.Observe)
	c.lead()
	return c
}

// lead begins a leadership.
func (c *cluster) lead() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	c.stop = func() {
		cancel()
		running.Wait()
	}
	synctest.Wait()
}

func (c *cluster) Propose(_ context.Context, cmd fsm.Command) (uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	data, err := fsm.Encode(cmd)
	if err != nil {
		return 0, err
	}
	if len(data) > cmp.Or(c.maxCommand, 8<<20) { // as raftnode does
		return 0, errs.New(errs.Invalid, "the request is too large")
	}
	c.index++
	c.bytes += len(data)
	return c.index, c.fsm.Apply(&raft.Log{Index: c.index, Data: data, AppendedAt: time.Now()}).(fsm.Applied).Errors[0]
}

func (c *cluster) propose(cmd fsm.Command) {
	c.t.Helper()
	if _, err := c.Propose(context.Background(), cmd); err != nil {
		c.t.Fatalf("%T: %v", cmd, err)
	}
}

// peer stores a peering in the default partition, and returns its ID.
func (c *cluster) peer(name string) string {
	id := c.Datacenter + "-" + name
	c.propose(fsm.PeeringSet{Peering: peering.Peering{
		ID: id, Name: name, Scope: tenancy.Default, State: peering.Pending, TokenHash: peering.HashSecret("once"),
	}})
	return id
}

// register stores an instance with a check.
func (c *cluster) register(node, id, service, status string) {
	c.t.Helper()
	c.propose(fsm.Register{
		Node:     catalog.Node{Node: node, Address: "10.0.0.1", Datacenter: c.Datacenter, Scope: tenancy.Default},
		Instance: &catalog.Instance{Node: node, Service: catalog.Service{ID: id, Service: service, Port: 80, Scope: tenancy.Default, Weights: catalog.DefaultWeights}},
		Checks:   []catalog.Check{{Node: node, CheckID: "check-" + id, Name: "alive", Status: status, ServiceID: id, Scope: tenancy.Default}},
	})
}

// export exports services to a peer, and nothing else.
func (c *cluster) export(peer string, services ...string) {
	c.t.Helper()
	x := &configentry.ExportedServices{}
	for _, name := range services {
		x.Services = append(x.Services, configentry.ExportedService{Name: name, Namespace: "default", Consumers: []configentry.Consumer{{Peer: peer}}})
	}
	c.propose(fsm.ConfigEntrySet{Entry: configentry.Entry{Kind: configentry.KindExportedServices, Name: "default", Scope: tenancy.Default, ExportedServices: x}})
}

// exportToGroup exports a service to the sameness group "all", and nothing else.
func (c *cluster) exportToGroup(service string) {
	x := &configentry.ExportedServices{Services: []configentry.ExportedService{{Name: service, Namespace: "default", Consumers: []configentry.Consumer{{SamenessGroup: "all"}}}}}
	c.propose(fsm.ConfigEntrySet{Entry: configentry.Entry{Kind: configentry.KindExportedServices, Name: "default", Scope: tenancy.Default, ExportedServices: x}})
}

// group writes the sameness group "all" with a peer.
func (c *cluster) group(peer string) {
	g := &configentry.SamenessGroup{IncludeLocal: true, Members: []configentry.SamenessMember{{Peer: peer}}}
	c.propose(fsm.ConfigEntrySet{Entry: configentry.Entry{Kind: configentry.KindSamenessGroup, Name: "all", Scope: tenancy.Default, SamenessGroup: g}})
}

// from returns the scope of services that are imported from a peer.
func from(peer string) tenancy.Scope { return tenancy.Default.Imported(peer) }

// imported returns the imported services with the health of each instance: "web:passing,critical".
func (c *cluster) imported(peer string) string {
	tx, out := c.store.Read(), []string{}
	all, err := tx.Imports(nil, from(peer))
	for _, i := range all {
		var health []string
		instances, err := tx.ServiceInstances(nil, i.Scope, i.Name)
		for _, instance := range instances {
			checks, err := tx.InstanceChecks(nil, instance)
			health = append(health, catalog.WorstStatus(checks))
			if err != nil {
				c.t.Fatal(err)
			}
		}
		if err != nil {
			c.t.Fatal(err)
		}
		out = append(out, i.Name+":"+strings.Join(health, ","))
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.Join(out, " ")
}

func (c *cluster) stateOf(id string) peering.State {
	p, err := c.store.Read().PeeringByID(nil, id)
	if err != nil || p == nil {
		return "none"
	}
	return p.State
}

// pipe is one end of a connection between two clusters.
type pipe struct {
	ctx context.Context
	out chan<- []byte
	in  <-chan []byte
}

func (p pipe) SendMsg(m any) error {
	select {
	case p.out <- slices.Clone(m.(*wrapperspb.BytesValue).Value):
		return nil
	case <-p.ctx.Done():
		return io.EOF
	}
}

func (p pipe) RecvMsg(m any) error {
	select {
	case m.(*wrapperspb.BytesValue).Value = <-p.in:
		return nil
	case <-p.ctx.Done():
		return io.EOF
	}
}

// connect opens a stream from the peering aID of a to bID of b. It returns a function that cuts it.
func connect(a *cluster, aID string, b *cluster, bID string) (cut func()) {
	ctx, cancel := context.WithCancel(context.Background())
	there, back := make(chan []byte), make(chan []byte)
	var running sync.WaitGroup
	running.Go(func() {
		defer cancel()
		dialed := newConn(pipe{ctx: ctx, out: there, in: back}, nil)
		if err := dialed.Send(&Message{Hello: &Hello{Version: 1, PeeringID: bID, TokenSecret: "once", Secret: "secret of the dialer"}}); err != nil {
			return
		}
		if _, err := dialed.Recv(); err == nil {
			_ = a.link(aID).serve(ctx, dialed)
		}
	})
	running.Go(func() {
		defer cancel()
		_ = b.Accept(ctx, pipe{ctx: ctx, out: back, in: there}, <-there, func(*peering.Peering) {})
	})
	synctest.Wait()
	return func() {
		cancel()
		running.Wait()
	}
}

func (c *cluster) want(what, got, want string) {
	c.t.Helper()
	if got != want {
		c.t.Errorf("%s: got %q, want %q\n%s", what, got, want, c.log.String())
	}
}

func TestExchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newCluster(t, "dc1"), newCluster(t, "dc2")
		defer func() { a.stop(); b.stop() }()
		aID, bID := a.peer("dc2"), b.peer("dc1")
		a.register("n1", "web1", "web", "passing")
		a.register("n1", "db1", "db", "passing")
		a.export("dc2", "web")
		cut := connect(a, aID, b, bID)
		settle := func() {
			time.Sleep(time.Second)
			synctest.Wait()
		}
		settle()
		b.want("at first", b.imported("dc1"), "web:passing")
		a.want("nothing exported back", a.imported("dc2"), "")
		a.register("n2", "web2", "web", "critical")
		settle()
		b.want("after a change", b.imported("dc1"), "web:passing,critical")
		a.export("dc2", "*")
		settle()
		b.want("after an export", b.imported("dc1"), "db:passing web:passing,critical")
		a.exportToGroup("db")
		settle()
		b.want("an export to a sameness group that does not exist", b.imported("dc1"), "")
		a.group("dc2")
		settle()
		b.want("to a sameness group with the peer", b.imported("dc1"), "db:passing")
		a.group("other")
		settle()
		b.want("to a sameness group without the peer", b.imported("dc1"), "")
		a.export("dc2", "*")
		settle()
		before := b.index
		a.register("n3", "web3", "cache", "passing")
		time.Sleep(50 * time.Second)
		synctest.Wait()
		if b.index != before+1 {
			t.Errorf("%d writes for one change", b.index-before)
		}
		status, ok := b.Status(bID)
		if !ok || fmt.Sprint(status.Imported, status.Exported) != "[cache db web] []" || time.Since(*status.LastHeartbeat) > 15*time.Second {
			t.Errorf("status: %+v, %v", status, ok)
		}
		if status, _ := a.Status(aID); fmt.Sprint(status.Exported) != "[cache db web]" {
			t.Errorf("status of the exporter: %+v", status)
		}
		b.want("the state", string(b.stateOf(bID)), "ACTIVE")
		p, err := b.store.Read().PeeringByID(nil, bID)
		if err != nil || p.Remote.Datacenter != "dc1" || p.Remote.PeerName != "dc2" {
			t.Errorf("the other cluster: %+v, %v", p.Remote, err)
		}

		cut()
		time.Sleep(61 * time.Second)
		synctest.Wait()
		b.want("silent for a minute", string(b.stateOf(bID))+" "+b.imported("dc1"), "FAILING cache:critical db:critical web:critical,critical")
		a.export("dc2", "web", "cache")
		cut = connect(a, aID, b, bID)
		settle()
		b.want("connected again", string(b.stateOf(bID))+" "+b.imported("dc1"), "ACTIVE cache:passing web:passing,critical")

		b.stop()
		cut()
		b.lead()
		cut = connect(a, aID, b, bID)
		a.export("dc2", "cache")
		settle()
		b.want("after a change of the leader", b.imported("dc1"), "cache:passing")

		now := time.Now()
		p, _ = a.store.Read().PeeringByID(nil, aID)
		deleted := *p
		deleted.State, deleted.DeletedAt = peering.Deleting, &now
		a.propose(fsm.PeeringSet{Peering: deleted, IfIndex: p.ModifyIndex})
		settle()
		b.want("deleted by the other cluster", string(b.stateOf(bID))+b.imported("dc1"), "TERMINATED")
		a.want("deleted here", string(a.stateOf(aID)), "none")
		nodes, err := b.store.Read().Nodes(nil, from("dc1").Partition)
		if err != nil || len(nodes) > 0 {
			t.Errorf("nodes left: %v, %v", nodes, err)
		}
		cut()
	})
}

// A new token for an existing peering changes its state before there is a new stream.
func TestExchange_NewTokenWhileOtherClusterIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newCluster(t, "dc1"), newCluster(t, "dc2")
		defer func() { a.stop(); b.stop() }()
		aID, bID := a.peer("dc2"), b.peer("dc1")
		a.register("n1", "web1", "web", "passing")
		a.export("dc2", "web")
		cut := connect(a, aID, b, bID)
		time.Sleep(time.Second)
		synctest.Wait()
		b.want("connected", b.imported("dc1"), "web:passing")
		cut()
		if err := b.update(t.Context(), bID, func(p *peering.Peering) { p.State = peering.Establishing }); err != nil {
			t.Fatal(err)
		}
		time.Sleep(61 * time.Second)
		synctest.Wait()
		b.want("silent for a minute", string(b.stateOf(bID))+" "+b.imported("dc1"), "ESTABLISHING web:critical")
	})
}

func TestAccept_Secrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "dc1")
		defer func() { c.stop() }()
		id := c.peer("dc2")
		accepted := false
		call := func(h Hello) error {
			accepted = false
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			in, out := make(chan []byte, 1), make(chan []byte, 9)
			if err := newConn(pipe{ctx: ctx, out: in}, nil).Send(&Message{Hello: &h}); err != nil {
				t.Fatal(err)
			}
			return c.Accept(ctx, pipe{ctx: ctx, out: out, in: in}, <-in, func(*peering.Peering) { accepted = true; cancel() })
		}
		for _, tc := range []struct {
			name          string
			id            string
			token, secret logging.Secret
			kind          errs.Kind
		}{
			{"an unknown peering", "other", "once", "a secret of a dialer", errs.NotFound},
			{"a wrong token", id, "twice", "a secret of a dialer", errs.Denied},
			{"no token", id, "", "a secret of a dialer", errs.Denied},
			{"no secret", id, "once", "", errs.Denied},
			{"the first use", id, "once", "a secret of a dialer", errs.Internal},
			{"the same dialer again", id, "once", "a secret of a dialer", errs.Internal},
			{"the same dialer without the token", id, "", "a secret of a dialer", errs.Internal},
			{"another dialer", id, "once", "a secret of another", errs.Denied},
		} {
			err := call(Hello{Version: 1, PeeringID: tc.id, TokenSecret: tc.token, Secret: tc.secret})
			if accepted != (tc.kind == errs.Internal) || !accepted && errs.KindOf(err) != tc.kind {
				t.Errorf("%s: accepted %v, %v", tc.name, accepted, err)
			}
		}
		c.stop()
		if err := call(Hello{Version: 1, PeeringID: id, Secret: "a secret of a dialer"}); !errors.Is(err, errNotLeader) {
			t.Errorf("without leadership: %v", err)
		}
		if text := c.log.String(); strings.Contains(text, "a secret of") || strings.Contains(text, "once") {
			t.Errorf("a secret was logged:\n%s", text)
		}
	})
}

// Random changes on both sides, and interruptions, end in equal content.
func TestExchange_RandomChanges(t *testing.T) {
	tier.In(t, "ci:long")
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 40))
			a, b := newCluster(t, "dc1"), newCluster(t, "dc2")
			defer func() { a.stop(); b.stop() }()
			aID, bID := a.peer("dc2"), b.peer("dc1")
			cut := connect(a, aID, b, bID)
			for range 80 {
				randomChange(r, a, "dc2")
				randomChange(r, b, "dc1")
				switch r.IntN(12) {
				case 0:
					cut()
					time.Sleep(time.Duration(r.IntN(100)) * time.Second)
					cut = connect(a, aID, b, bID)
				case 1:
					b.stop()
					cut()
					b.lead()
					cut = connect(a, aID, b, bID)
				case 2, 3, 4:
					time.Sleep(time.Duration(r.IntN(200)) * time.Millisecond)
				}
			}
			time.Sleep(time.Second)
			synctest.Wait()
			compare(a, "dc2", b, "dc1")
			compare(b, "dc1", a, "dc2")
			if t.Failed() {
				t.Fatalf("seed %d\n%s\n%s", seed, a.log.String(), b.log.String())
			}
			cut()
		})
	}
}

// A service over the limit is sent without its instances, and logged once.
func TestExporter_LargeService(t *testing.T) {
	c := &cluster{t: t, store: state.New(), index: 10, Streams: &Streams{Datacenter: "dc1"}}
	c.fsm = fsm.New(c.store)
	c.export("dc2", "web")
	c.register("n1", "web1", "web", "passing")
	e := newExporter(slog.New(slog.NewTextHandler(&c.log, nil)), "default", "dc2", nil)
	web := configentry.Service{Name: "web", Scope: tenancy.Default}
	if _, err := e.all(c.store.Read()); err != nil {
		t.Fatal(err)
	}
	if s, err := e.update(c.store.Read(), web); err != nil || len(s.Instances) != 1 {
		t.Errorf("at first: %+v, %v", s, err)
	}
	for i := range maxService>>20 + 1 {
		c.propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, SkipNodeUpdate: true, Instance: &catalog.Instance{Node: "n1", Service: catalog.Service{
			ID: fmt.Sprint("large", i), Service: "web", Scope: tenancy.Default, Meta: map[string]string{"text": strings.Repeat("x", 1<<20)},
		}}})
	}
	for range 2 {
		if s, err := e.update(c.store.Read(), web); err != nil || s != nil && len(s.Instances) != 0 {
			t.Errorf("over the limit: %+v, %v", s, err)
		}
	}
	if n := strings.Count(c.log.String(), "cannot export a service to the peer"); n != 1 {
		t.Errorf("%d log lines", n)
	}
}

func pick[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func randomChange(r *rand.Rand, c *cluster, peer string) {
	node, id, service := pick(r, "n1", "n2", "N1"), pick(r, "a", "b", "c"), pick(r, "web", "Web", "db", "api", "consul")
	switch r.IntN(8) {
	case 0:
		c.propose(fsm.Deregister{Scope: tenancy.Default, Node: node})
	case 1, 2:
		c.propose(fsm.Deregister{Scope: tenancy.Default, Node: node, ServiceID: id})
	case 3:
		c.export(peer, pick(r, []string{"web"}, []string{"*"}, []string{"db", "API"}, []string{"other"})...)
	case 4:
		c.propose(fsm.ConfigEntrySet{Entry: configentry.Entry{Kind: configentry.KindServiceDefaults, Name: service, Scope: tenancy.Default,
			ServiceDefaults: &configentry.ServiceDefaults{Protocol: pick(r, "tcp", "http")}}})
	case 5:
		c.propose(fsm.Register{
			Node:   catalog.Node{Node: node, Address: pick(r, "10.0.0.1", "10.0.0.2"), Scope: tenancy.Default},
			Checks: []catalog.Check{{Node: node, CheckID: catalog.SerfHealth, Status: pick(r, catalog.Passing, catalog.Critical), Scope: tenancy.Default}},
		})
	default:
		c.register(node, id, service, pick(r, catalog.Passing, catalog.Warning, catalog.Critical))
	}
}

// compare compares what exporter exports to peer with what importer has from home.
func compare(exporter *cluster, peer string, importer *cluster, home string) {
	exporter.t.Helper()
	there, here := exporter.store.Read(), importer.store.Read()
	e := newExporter(exporter.Log, "default", peer, &Imported{Differences: true})
	names, err := e.all(there)
	if err != nil {
		exporter.t.Fatal(err)
	}
	instances := 0
	for _, name := range names {
		want, err := e.update(there, name)
		if err != nil {
			exporter.t.Fatal(err)
		}
		got := &Service{Name: name.Name, Namespace: "default"}
		if err := got.read(here, configentry.Service{Name: name.Name, Scope: from(home)}); err != nil {
			exporter.t.Fatal(err)
		}
		if want == nil {
			if len(got.Instances) > 0 {
				exporter.t.Errorf("%s is still imported", name.Name)
			}
			continue
		}
		i, err := here.Import(nil, from(home), name.Name)
		if err != nil || i == nil {
			exporter.t.Errorf("%s is not imported: %v", name.Name, err)
			continue
		}
		got.Protocol, got.Revision, got.Unreachable = i.Protocol, i.Revision, i.Unreachable
		instances += len(got.Instances)
		if !reflect.DeepEqual(got, want) {
			exporter.t.Errorf("%s: got %+v\nwant %+v", name.Name, got, want)
		}
	}
	all, err := here.Instances(nil, from(home))
	if err != nil || len(all) != instances {
		exporter.t.Errorf("%d instances, want %d, %v", len(all), instances, err)
	}
}
