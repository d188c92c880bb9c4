package routestest

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/operatorapi"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/cluster/statecheck"
	"github.com/lictor/lictor/internal/cluster/userevent"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/peering"
)

// noStreams is a leader without connections to other clusters.
type noStreams struct{}

func (noStreams) Status(string) (peering.Status, bool) { return peering.Status{}, false }

func (noStreams) Dial(context.Context, *peering.Peering) error {
	return errs.New(errs.Unavailable, "no other cluster answers")
}

// FakeMesh returns a fixed leaf certificate for each service.
type FakeMesh struct {
	connections configapi.ConnectAuthorizes
	LastRead    caapi.LeafRead
	Hit         bool
}

func (m *FakeMesh) Leaf(_ context.Context, q caapi.LeafRead) (caapi.Leaf, time.Duration, bool, error) {
	m.LastRead = q
	if err := q.Caller.Require(q.Scope, acl.ServiceWrite, q.Service); err != nil {
		return caapi.Leaf{}, 0, false, err
	}
	return caapi.Leaf{
		SerialNumber: "09", CertPEM: "-----BEGIN", PrivateKeyPEM: "-----BEGIN EC PRIVATE KEY", Service: q.Service,
		ServiceURI: "spiffe://u.consul/ns/default/dc/dc1/svc/" + q.Service, CreateIndex: 41, ModifyIndex: 41,
	}, 90 * time.Second, m.Hit, nil
}

func (m *FakeMesh) Authorize(ctx context.Context, caller acl.Caller, _ logging.Secret, c configapi.ConnectAuthorize) (*configapi.ConnectDecision, error) {
	return m.connections.Authorize(ctx, caller, c)
}

// Follow returns the registration in the request for a proxy that is not in the catalog.
func (m *FakeMesh) Follow(_ context.Context, p proxycfg.Proxy, authorize func(catalog.Service) error, tell func(*proxycfg.Snapshot)) error {
	if p.Service == nil {
		return errs.New(errs.Unavailable, "nothing is registered")
	}
	if err := authorize(*p.Service); err != nil {
		return err
	}
	tell(&proxycfg.Snapshot{Proxy: *p.Service, Datacenter: "dc1"})
	return nil
}

// newEvents returns the event log of an agent without events from remote agents.
func newEvents() *userevent.Log {
	l := &userevent.Log{Node: "n1", Services: func(func(string, []string) bool) bool { return false }}
	at := uint64(0)
	l.Send = func(text []byte) error { at++; return l.Receive(text, at) }
	return l
}

// fakeRaft is the replication of a leader.
type fakeRaft struct{ Err error }

func (f *fakeRaft) Commitment(_ context.Context, verify bool) (raftnode.Commitment, error) {
	c := raftnode.Commitment{Index: 7, Term: 2, LeaderTerm: 3, LeaderID: "a", LeaderAddr: "192.0.2.1:8300"}
	if verify {
		c.Index = 8
	}
	return c, f.Err
}

func (f *fakeRaft) Leader() (string, string) { return "192.0.2.1:8300", "a" }

func (f *fakeRaft) Configuration() ([]raftnode.Server, uint64) {
	return []raftnode.Server{{ID: "a", Address: "192.0.2.1:8300", Voter: true}, {ID: "b", Address: "192.0.2.2:8300"}}, 0
}

func (f *fakeRaft) LogStats() autopilot.Stats { return autopilot.Stats{ID: "a", LastIndex: 9} }

// threeServers is a raft cluster with the leader s1.
type threeServers struct {
	mu           sync.Mutex
	servers      []raftnode.Server
	leader       string
	Unresponsive string // ID of a server that does not respond
}

func newThreeServers() *threeServers {
	p := &threeServers{leader: "s1"}
	for _, id := range []string{"s1", "s2", "s3"} {
		p.servers = append(p.servers, raftnode.Server{ID: id, Address: serverAddress(id), Voter: true})
	}
	return p
}

func (p *threeServers) Configuration() ([]raftnode.Server, uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.servers), 7
}

func (p *threeServers) Leader() (addr, id string) { return serverAddress(p.leader), p.leader }

func (p *threeServers) RemoveServer(_ context.Context, id string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.servers = slices.DeleteFunc(p.servers, func(s raftnode.Server) bool { return s.ID == id })
	return nil
}

func (p *threeServers) TransferLeadership(_ context.Context, id string) error {
	if len(p.servers) < 2 {
		return errs.New(errs.Invalid, "cannot find peer")
	}
	p.leader = "s2"
	if id != "" {
		p.leader = id
	}
	return nil
}

func (p *threeServers) Members() []autopilot.Member {
	var members []autopilot.Member
	for _, id := range []string{"s1", "s2", "s3"} {
		members = append(members, autopilot.Member{
			ID: id, Name: "node-" + id, Address: serverAddress(id), Version: "1.2.3", Lictor: "0.2.0+abc", Status: autopilot.Alive,
		})
	}
	return members[:2] // s3 is unknown to gossip
}

func (p *threeServers) statsCollector() *autopilot.StatsCollector {
	return &autopilot.StatsCollector{
		Self:  "s1",
		Local: func() autopilot.Stats { return autopilot.Stats{ID: "s1", LastTerm: 2, LastIndex: 40} },
		Remote: func(_ context.Context, addr string) (autopilot.Stats, error) {
			id := "s" + strings.TrimSuffix(strings.TrimPrefix(addr, "10.0.0."), ":8300")
			if id == p.Unresponsive {
				return autopilot.Stats{}, errs.New(errs.Unavailable, "connection refused")
			}
			return autopilot.Stats{ID: id, LastTerm: 2, LastIndex: 39, LastContact: 20 * time.Millisecond}, nil
		},
	}
}

// look returns the health of the servers as the leader sees it.
func (p *threeServers) look() (autopilot.State, bool) {
	var peers []autopilot.Peer
	for _, s := range p.servers {
		if s.ID != "s3" { // another test removes dead servers
			peers = append(peers, autopilot.Peer(s))
		}
	}
	members := p.Members()
	return autopilot.Default().Evaluate(autopilot.View{
		Now: time.Date(2026, 3, 4, 12, 0, 0, 0, time.UTC), Leader: p.leader, Peers: peers, Members: members,
		Stats: p.statsCollector().Collect(context.Background(), members),
	}, autopilot.State{}), true
}

// addOperator adds the operator API with fake servers.
func addOperator(a *Served, b *operation.Backend) *threeServers {
	p := newThreeServers()
	a.Cluster.RaftServers = &operatorapi.RaftServers{Backend: b, Peers: p, Members: p.Members, StatsCollector: p.statsCollector()}
	a.Cluster.Autopilots = &operatorapi.Autopilots{Backend: b, AutopilotState: p.look}
	a.Cluster.States = equalStates{}
	return p
}

// equalStates finds no difference between the servers.
type equalStates struct{}

func (equalStates) Compare(context.Context) (*statecheck.Report, error) {
	return &statecheck.Report{Index: 9, Equal: true}, nil
}

func (equalStates) Hash(context.Context, uint64) (statecheck.Response, error) {
	return statecheck.Response{ID: "a"}, nil
}

func (equalStates) Accept(statecheck.Verdict) {}

func (equalStates) Snapshot(context.Context, statecheck.SnapshotRequest) (*state.Tx, uint64, error) {
	return state.New().Read(), 9, nil
}

// savedState creates and restores snapshots of a store.
type savedState struct {
	Store    *state.Store
	fsm      *fsm.FSM
	Restored int
	Tail     error // returned instead of the snapshot's last bytes
}

func (s *savedState) SaveSnapshot(context.Context) (*raft.SnapshotMeta, io.ReadCloser, error) {
	var b bytes.Buffer
	if err := fsm.WriteSnapshot(&b, s.Store.Read()); err != nil {
		return nil, nil, err
	}
	meta := &raft.SnapshotMeta{Version: 1, ID: "2-99-1", Index: 99, Term: 2, Size: int64(b.Len())}
	if s.Tail != nil {
		return meta, io.NopCloser(io.MultiReader(io.LimitReader(&b, meta.Size/2), failing{s.Tail})), nil
	}
	return meta, io.NopCloser(&b), nil
}

func (s *savedState) Restore(_ context.Context, _ *raft.SnapshotMeta, content io.Reader) error {
	s.Restored++
	return s.fsm.Restore(io.NopCloser(content))
}

func serverAddress(id string) string { return "10.0.0." + id[1:] + ":8300" }

type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }
