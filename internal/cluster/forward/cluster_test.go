package forward_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/operatorapi"
	"github.com/lictor/lictor/internal/cluster/forward"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

const management = logging.Secret("c0ffee00-0000-4000-8000-000000000001")

// timing has the times of a cluster.
type timing struct {
	heartbeat time.Duration // see raftnode.Config; the first election and transfers do not depend on it
	hold      time.Duration // maximum wait of a request for a leader
}

var (
	patient = timing{20 * time.Second, time.Minute}           // no election on a machine that stops for seconds
	quick   = timing{3 * time.Second, 300 * time.Millisecond} // notices soon that there is no leader
)

// server is one of three servers, with a real server port on a loopback address.
type server struct {
	t       testing.TB
	id      string
	addr    string
	node    *raftnode.Node
	store   *state.Store
	port    *serverport.Listener
	client  *faults
	forward *forward.Forwarder
	reads   *operation.Consistency
	public  http.Handler
	stop    func()
}

// trio is a cluster of three servers.
type trio struct {
	t       testing.TB
	servers []*server
}

// newCluster starts the servers, waits for a leader and creates a management token.
func newCluster(t testing.TB, times timing) *trio {
	c := &trio{t: t}
	var members []raftnode.Server
	for i := range 3 {
		s := newServer(t, string(rune('a'+i)), times)
		c.servers = append(c.servers, s)
		members = append(members, raftnode.Server{ID: s.id, Address: s.addr, Voter: true})
	}
	for _, s := range c.servers {
		_ = s.node.BootstrapWith(members) // fails if another server was faster
	}
	first := fsm.ACLInit{
		Policies: acl.BuiltinPolicies(), Bootstrapped: true,
		Tokens: []acl.Token{
			{AccessorID: "c0ffee00-0000-4000-8000-000000000002", SecretID: management, Scope: tenancy.Default,
				CreateTime: time.Unix(1, 0).UTC(), Policies: []acl.Link{{ID: acl.GlobalManagementID}}},
			{AccessorID: acl.AnonymousAccessor, SecretID: acl.AnonymousSecret, Scope: tenancy.Default},
		},
	}
	testkit.Eventually(t, "a leader applies the first command", func() bool { // which has no effect when repeated
		_, err := c.leader().node.Propose(t.Context(), first)
		return err == nil
	})
	return c
}

func newServer(t testing.TB, id string, times timing) *server {
	t.Helper()
	s := &server{t: t, id: id, store: state.New()}
	log := slog.New(slog.DiscardHandler)
	plain, err := serverport.NewTLS(serverport.TLSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	if s.port, err = serverport.Listen("127.0.0.1:0", plain, log); err != nil {
		t.Fatal(err)
	}
	s.addr = s.port.Addr().String()
	s.node, err = raftnode.Open(raftnode.Config{
		ID: id, Addr: s.addr, Transport: raftnode.Network(s.port.Raft(nil), nil, log), HeartbeatTimeout: times.heartbeat,
	}, fsm.New(s.store))
	if err != nil {
		t.Fatal(err)
	}
	client := serverport.NewClient(plain)
	s.client = &faults{Client: client}
	s.forward = &forward.Forwarder{Client: s.client, Leader: s.node.Route, Hold: times.hold}
	s.reads = &operation.Consistency{Raft: s.node, LeaderCommitment: s.forward.ReadIndex, Hold: times.hold}
	changes := &operation.Changes{CatchUp: s.reads.CatchUp}
	s.store.Observe(changes.Observe)
	api := s.api(id, log, changes)
	s.public = api.Handler()

	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	tasks.Go(func() { _ = s.port.Serve(ctx, api.PeerHandler()) })
	tasks.Go(func() { _ = changes.Run(ctx) })
	s.stop = sync.OnceFunc(func() {
		cancel()
		client.Close()
		_ = s.node.Close()
		_ = s.port.Close()
		tasks.Wait()
	})
	t.Cleanup(s.stop)
	return s
}

func (s *server) api(id string, log *slog.Logger, changes *operation.Changes) *httpserver.API {
	resolver := &operation.Resolver{
		Store: s.store, Enabled: true, Datacenter: "dc1", NodeName: id, CatchUp: s.reads.CatchUp, Applied: s.node.Applied,
	}
	b := &operation.Backend{Store: s.store, Raft: s.node, Resolver: resolver, WaitConsistent: s.reads.WaitConsistent,
		Contact: func() (bool, time.Duration) {
			addr, _ := s.node.Leader()
			return addr != "", s.node.LastContact()
		}}
	all := routes.All{
		Access:  aclapi.API{Tokens: &aclapi.Tokens{Backend: b}, Policies: &aclapi.Policies{Backend: b}},
		Cluster: operatorapi.API{Raft: s.node, Resolver: resolver, Changes: changes},
	}
	return &httpserver.API{Subjects: all.Subjects(), Resolver: resolver, Datacenter: "dc1", NodeName: id, Log: log, Forward: s.forward}
}

// call sends a request with a token to the public port.
func (s *server) call(token logging.Secret, method, target, body string) *httptest.ResponseRecorder {
	return s.callWith(context.Background(), token, method, target, body)
}

func (s *server) callWith(ctx context.Context, token logging.Secret, method, target, body string) *httptest.ResponseRecorder {
	var content io.Reader
	if body != "" {
		content = strings.NewReader(body)
	}
	req := httptest.NewRequestWithContext(ctx, method, target, content)
	req.Header.Set("X-Consul-Token", token.Reveal())
	rec := httptest.NewRecorder()
	s.public.ServeHTTP(rec, req)
	return rec
}

// newToken creates a token through s.
func (s *server) newToken(description string) (secret logging.Secret, accessor string) {
	s.t.Helper()
	rec := s.call(management, http.MethodPut, "/v1/acl/token", fmt.Sprintf(`{"Description": %q}`, description))
	var token acl.Token
	if err := json.Unmarshal(rec.Body.Bytes(), &token); rec.Code != http.StatusOK || err != nil {
		s.t.Fatalf("create a token: %d %s", rec.Code, rec.Body)
	}
	return token.SecretID, token.AccessorID
}

// leader waits for a leader.
func (c *trio) leader() *server {
	c.t.Helper()
	deadline := time.After(patient.hold)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		for _, s := range c.servers {
			if s.node.IsLeader() {
				return s
			}
		}
		select {
		case <-tick.C:
		case <-deadline:
			c.t.Fatal("no leader")
		}
	}
}

// followers returns all servers except leader.
func (c *trio) followers(leader *server) (list []*server) {
	for _, s := range c.servers {
		if s != leader {
			list = append(list, s)
		}
	}
	return list
}

// transfer transfers leadership and returns the new leader.
func (c *trio) transfer() *server {
	c.t.Helper()
	old := c.leader()
	if err := old.node.TransferLeadership(c.t.Context(), ""); err != nil {
		c.t.Logf("transfer: %v", err) // another server was elected meanwhile
	}
	return c.leader()
}

// hold stops a server from applying log entries until release is called.
func (s *server) hold() (release func()) {
	return sync.OnceFunc(s.store.Write(1).Abort)
}
