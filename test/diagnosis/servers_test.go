//go:build ci || release

package diagnosis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	roundInterval = 10 * time.Second
	// callsInterval is how often a round looks at calls.
	callsInterval = 2 * roundInterval
)

// readable are the services that the restricted token may read.
var readable = []string{"storefront", "orders", "mailer", gateway}

// server has the real routes, and its own memory of reports and problems.
type server struct {
	*routestest.World
	port    http.Handler
	watcher *attentionapi.Watcher
	copied  time.Time // when it last had the leader's memory
}

func (w *world) startServers() {
	w.state = routestest.NewWorld(w.t)
	w.state.MeshRoot()
	rules := `operator = "read" node_prefix "" { policy = "read" }`
	for _, name := range readable {
		rules += fmt.Sprintf(` service %q { policy = "read" intentions = "read" }`, name)
	}
	w.restricted = w.state.Token("team", rules)

	for n := range w.servers {
		w.servers[n] = w.newServer(n)
		w.every(roundInterval, func() { w.round(w.servers[n]) })
	}
	w.leader = w.servers[0]
}

func (w *world) newServer(n int) *server {
	s := &server{}
	s.World = routestest.NewWorld(w.t, func(api *routestest.Served) {
		api.Backend.Store = w.state.API.Backend.Store
		api.Backend.Resolver.Store = api.Backend.Store
		api.Backend.Raft = w.state.Raft
		api.History.History = w.state.API.History.History
		api.Proxies.Proxies.OtherStreams = w.streams
		api.Traffic.Calls.Node = fmt.Sprint("server-", n)
		api.Traffic.Calls.Others = func(context.Context, url.Values) []callstats.AgentCounts { return w.countsOfOthers(s) }
	})
	s.port = s.API.PeerHandler()
	s.watcher = &attentionapi.Watcher{
		API: &s.API.Attention, Log: s.API.Log,
		Leads:      func() bool { return w.leader == s },
		FromLeader: func(_ context.Context, response any) error { return w.copyFromLeader(s, response) },
	}
	return s
}

func (w *world) countsOfOthers(s *server) (all []callstats.AgentCounts) {
	for _, other := range w.servers {
		if other != s {
			calls := other.API.Traffic.Calls
			all = append(all, calls.History.AgentCounts(calls.Node))
		}
	}
	return all
}

func (w *world) streams(context.Context) (all []proxycfg.SyncStatus) {
	for _, s := range w.services {
		for _, t := range slices.Concat(s.tasks, s.stopping) {
			all = append(all, proxycfg.SyncStatus{Service: s.name, Scope: tenancy.Default, ID: t.proxyID(), Node: cluster, State: proxycfg.Synced})
		}
	}
	return all
}

func (w *world) copyFromLeader(s *server, response any) error {
	if w.leader == nil {
		return errors.New("no leader")
	}
	routestest.Check(w.t, json.Unmarshal(w.leader.memory(), response))
	s.copied = time.Now()
	return nil
}

// memory returns what the other servers copy.
func (s *server) memory() []byte {
	response := routestest.CallPort(s.port, serverport.Server, "GET", "/internal/attention", "")
	if response.Code != http.StatusOK {
		s.T.Fatalf("GET /internal/attention: %d %s", response.Code, response.Body)
	}
	return response.Body.Bytes()
}

func (w *world) round(s *server) {
	if s != w.leader && w.skipCopies {
		return
	}
	routestest.Check(w.t, s.watcher.Round(w.t.Context()))

	switch {
	case w.oracle == nil || w.leader == nil:
	case s == w.leader:
		w.oracle.afterRound()
	default:
		w.oracle.afterCopy(s)
	}
}

// elect changes the leader in one of three ways. It is over within a minute.
func (w *world) elect() {
	old := slices.Index(w.servers[:], w.leader)
	next := w.servers[(old+1+w.random.IntN(2))%len(w.servers)]
	var leaderless, unreported time.Duration
	if crashes := w.random.IntN(3) > 0; crashes {
		w.servers[old] = w.newServer(old)
		leaderless = w.between(time.Second, 20*time.Second)
		unreported = pick(w.random, []time.Duration{0, 20 * time.Second})
	}
	w.note("election: %v without a leader, then %v without reports", leaderless, unreported)

	if unreported > 0 { // as if all proxies had been connected to the lost server
		w.unreported = true
		for _, s := range w.servers {
			s.API.Traffic.Calls.History = &callstats.History{}
		}
		w.after(leaderless+unreported, func() { w.unreported = false })
	}

	w.leader = nil
	w.after(leaderless, func() {
		w.leader = next
		if w.oracle != nil {
			w.oracle.afterElection(leaderless + unreported)
		}
	})
}

// put sends a request with the management token.
func put(to *routestest.World, path string, body any) {
	to.T.Helper()
	to.Must("PUT", path, toJSON(body), nil)
}

func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}
