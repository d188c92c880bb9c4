//go:build ci || release

package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	maxPause       = 20 * time.Second
	longPause      = 8 * time.Second        // longer than any request waits for a server
	afterPause     = 3 * time.Second        // of further requests
	useInterval    = 100 * time.Millisecond // between the requests to each agent
	revocationTime = time.Second            // of the token guarantee
	electionTime   = 7 * time.Second        // for which the guarantee lets client agents use their cache
	taskRecovery   = 20 * time.Second       // from the end of a pause to a successful call
)

// The down policies of the client agents.
var downPolicies = []string{"extend-cache", "async-cache", "deny"}

// tokenPaths are reads that agents serve themselves, forward, and serve from a stale state. Each has a result for a valid token.
var tokenPaths = []string{"/v1/agent/members", "/v1/agent/self", "/v1/catalog/nodes", "/v1/catalog/nodes?stale", "/v1/acl/token/self?stale"}

// Each process is paused in a seeded order, while tokens are created, used on all agents and deleted. The test compares every response
// with its own record of the tokens: a valid token is never denied, and a deleted one passes no longer than the guarantee allows.
// Tasks keep their tokens and registrations, and can be called again. A release run has further rounds, also with short pauses.
func TestPauses_TokenGuarantee(t *testing.T) {
	tier.In(t, "release:pauses")
	seed := tier.Seed(t)
	r := startPauseRun(t, seed)
	minPauses := []time.Duration{longPause}
	if tier.Release.Enabled() {
		minPauses = append(minPauses, 0, 0, 0)
	}

	identities := r.taskIdentities()
	for _, minPause := range minPauses {
		for _, i := range r.random.Perm(len(r.targets)) {
			r.pause(r.targets[i](), minPause+time.Duration(r.random.Int64N(int64(maxPause-minPause))))
		}
	}
	if got := r.taskIdentities(); !slices.Equal(got, identities) {
		t.Errorf("the tokens and registrations of the tasks are %q, want still %q", got, identities)
	}
	t.Logf("REPORT: LICTOR_TEST_SEED=%d: %d pauses; responses: %v", seed, len(minPauses)*len(r.targets), r.outcomes)
}

// pauseRun is one run of TestPauses_TokenGuarantee.
type pauseRun struct {
	*cluster.Cluster
	t       *testing.T
	mesh    *mesh
	random  *rand.Rand
	callers map[*cluster.Agent]*caller
	targets []func() pauseTarget

	mu       sync.Mutex
	outcomes map[string]int
}

// The kinds of processes.
const (
	leaderProcess   = "leader"
	followerProcess = "follower"
	agentProcess    = "client agent"
	taskProcess     = "task"
)

// pauseTarget is what is paused.
type pauseTarget struct {
	kind, name string
	agent      *cluster.Agent // nil for a task
	setPaused  func(bool)
}

func startPauseRun(t *testing.T, seed uint64) *pauseRun {
	aws := startAWS(t)
	c := startWith(t, cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 3, Clients: len(downPolicies), Env: awsEnv(aws)})
	r := &pauseRun{
		Cluster: c, t: t, random: rand.New(rand.NewPCG(seed, 0)), callers: map[*cluster.Agent]*caller{}, outcomes: map[string]int{},
	}
	r.targets = append(r.targets,
		func() pauseTarget { return r.agentTarget(leaderProcess, leaderOf(t, c)) },
		func() pauseTarget { return r.agentTarget(followerProcess, r.serverBesides(leaderOf(t, c))) },
	)
	for i, a := range c.Clients {
		file := filepath.Join(a.Dir, "down_policy.hcl")
		must(t, os.WriteFile(file, fmt.Appendf(nil, "acl { down_policy = %q }", downPolicies[i]), 0o600))
		a.ConfigFiles = append(a.ConfigFiles, file)
		restart(t, a)
		r.targets = append(r.targets, func() pauseTarget { return r.agentTarget(agentProcess, a) })
	}
	for _, a := range slices.Concat(c.Servers, c.Clients) {
		r.callers[a] = newCaller(a.HTTP, maxPause+requestTimeout)
		t.Cleanup(r.callers[a].close)
	}
	sendRequest(t, c.Servers[0], http.MethodPut, "/v1/acl/policy", api.ACLPolicy{
		Name: "reader", Rules: `agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`,
	}, nil)

	var ecs *ecstask.ECS
	r.mesh, ecs = prepareTasks(t, c, aws)
	r.mesh.run(ecs, "api")
	for _, task := range r.mesh.tasks {
		r.targets = append(r.targets, func() pauseTarget { return taskTarget(task) })
	}
	return r
}

func (r *pauseRun) agentTarget(kind string, a *cluster.Agent) pauseTarget {
	return pauseTarget{kind: kind, name: a.Name, agent: a, setPaused: func(paused bool) {
		if paused {
			must(r.t, a.Pause())
		} else {
			must(r.t, a.Resume())
		}
	}}
}

func taskTarget(task *taskrun.Task) pauseTarget {
	return pauseTarget{kind: taskProcess, name: ecstask.Proxy(task), setPaused: task.SetPaused}
}

func (r *pauseRun) serverBesides(a *cluster.Agent) *cluster.Agent {
	others := slices.DeleteFunc(slices.Clone(r.Servers), func(s *cluster.Agent) bool { return s == a })
	return others[r.random.IntN(len(others))]
}

// downPolicy returns the down policy of a client agent, and "" for a server.
func (r *pauseRun) downPolicy(a *cluster.Agent) string {
	if a.Server {
		return ""
	}
	return downPolicies[slices.Index(r.Clients, a)]
}

// taskIdentities returns the tokens and registrations of the tasks.
func (r *pauseRun) taskIdentities() (all []string) {
	again(r.t, func() error {
		tokens, _, err := r.mesh.client.ACL().TokenListFiltered(api.ACLTokenFilterOptions{AuthMethod: ecstask.Method}, nil)
		if err != nil {
			return err
		}
		node, _, err := r.mesh.client.Catalog().NodeServiceList(ecstask.Node, nil)
		if err != nil {
			return err
		}
		for _, token := range tokens {
			all = append(all, token.AccessorID)
		}
		for _, s := range node.Services {
			all = append(all, fmt.Sprintf("%s@%d", s.ID, s.CreateIndex))
		}
		return nil
	})
	slices.Sort(all)
	return all
}

// recordedToken is the test's record of a token whose creation was acknowledged.
type recordedToken struct {
	accessor, secret  string
	deleting, deleted time.Time // of the first request to delete it, and of the acknowledgement; guarded by pauseRun.mu
}

// pauseRound is one pause with its tokens and requests.
type pauseRound struct {
	*pauseRun
	target   pauseTarget
	admin    *caller // of a server that keeps running
	requests sync.WaitGroup

	tokens   []*recordedToken // guarded by mu, like problems
	problems map[string][]string
}

// pause pauses a target during lookups of new tokens, and meanwhile deletes tokens that all agents have seen.
func (r *pauseRun) pause(target pauseTarget, length time.Duration) {
	round := &pauseRound{pauseRun: r, target: target, admin: r.callers[r.serverBesides(target.agent)], problems: map[string][]string{}}
	known := round.create(10)
	for a := range r.callers {
		round.useAll(a, known, tokenPaths[:1])
	}
	round.requests.Wait()
	unseen := round.create(30)
	ctx, stop := context.WithCancel(r.t.Context())
	defer round.requests.Wait()
	defer stop()
	random := rand.New(rand.NewPCG(r.random.Uint64(), 0))
	round.requests.Go(func() { round.useRandomly(ctx, random) })

	busiest := cmp.Or(target.agent, r.Clients[0])
	round.useAll(busiest, unseen, tokenPaths[:2])
	backoff.For(ctx, time.Duration(r.random.Int64N(int64(3*time.Millisecond))))
	target.setPaused(true)
	resumed := make(chan struct{})
	time.AfterFunc(length, func() {
		defer close(resumed)
		round.useAll(busiest, known, tokenPaths)
		target.setPaused(false)
	})
	for _, token := range known[:len(known)/2] {
		round.delete(token)
	}
	round.create(5)
	<-resumed

	recovery := round.awaitCall()
	backoff.For(ctx, afterPause-recovery)
	stop()
	round.requests.Wait()
	r.t.Logf("%s %s paused for %v; a call %v later",
		target.kind, target.name, length.Round(time.Millisecond), recovery.Round(time.Millisecond))
	for _, problem := range slices.Sorted(maps.Keys(round.problems)) {
		r.t.Errorf("%s: %d times, such as %s", problem, len(round.problems[problem]), round.problems[problem][0])
	}
}

// awaitCall returns the time until the called task is healthy and a call succeeds.
func (r *pauseRound) awaitCall() time.Duration {
	began := time.Now()
	once := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	r.mesh.awaitHealthy("api")
	r.mesh.await("a call", func() bool { return r.mesh.call(once) == nil })
	took := time.Since(began)
	if took > taskRecovery {
		r.t.Errorf("the first call succeeded %v after the pause, want at most %v", took, taskRecovery)
	}
	return took
}

func (r *pauseRound) create(n int) (created []*recordedToken) {
	request := api.ACLToken{Policies: []*api.ACLLink{{Name: "reader"}}}
	for range n {
		var token api.ACLToken
		again(r.t, func() error {
			return r.admin.do(r.t.Context(), http.MethodPut, "/v1/acl/token", request, &token)
		})
		created = append(created, &recordedToken{accessor: token.AccessorID, secret: token.SecretID})
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tokens = append(r.tokens, created...)
	return created
}

func (r *pauseRound) delete(token *recordedToken) {
	r.mu.Lock()
	token.deleting = time.Now()
	r.mu.Unlock()
	again(r.t, func() error {
		err := r.admin.do(r.t.Context(), http.MethodDelete, "/v1/acl/token/"+token.accessor, nil, nil)
		if statusOf(err) == http.StatusNotFound { // an attempt without a response has deleted it
			return nil
		}
		return err
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	token.deleted = time.Now()
}

// statusOf returns the status for a result of caller.do, and 0 without a response.
func statusOf(err error) int {
	if response, ok := errors.AsType[*statusError](err); ok {
		return response.status
	}
	if err != nil {
		return 0
	}
	return http.StatusOK
}

func (r *pauseRound) useAll(a *cluster.Agent, tokens []*recordedToken, paths []string) {
	for _, token := range tokens {
		for _, path := range paths {
			r.requests.Go(func() { r.use(a, token, path) })
		}
	}
}

// useRandomly sends requests to all agents until ctx ends. It does not wait for responses, so a paused agent finds many requests.
func (r *pauseRound) useRandomly(ctx context.Context, random *rand.Rand) {
	for backoff.For(ctx, useInterval) {
		for _, a := range slices.Concat(r.Servers, r.Clients) {
			r.mu.Lock()
			token := r.tokens[random.IntN(len(r.tokens))]
			r.mu.Unlock()
			path := tokenPaths[random.IntN(len(tokenPaths))]
			r.requests.Go(func() { r.use(a, token, path) })
		}
	}
}

// use sends a request and compares the response with the record of its token.
func (r *pauseRound) use(a *cluster.Agent, token *recordedToken, path string) {
	var body any
	sent := time.Now()
	err := r.callers[a].as(token.secret).do(r.t.Context(), http.MethodGet, path, nil, &body)
	status := statusOf(err)
	list, isList := body.([]any)
	empty := isList && len(list) == 0 // as for a token without permissions

	r.mu.Lock()
	defer r.mu.Unlock()
	state := "being deleted"
	switch {
	case token.deleting.IsZero():
		state = "valid"
	case !token.deleted.IsZero() && sent.Sub(token.deleted) > r.revocationLimit(a):
		state = "deleted"
	}
	outcome := fmt.Sprintf("%s %d", state, status)
	if empty {
		outcome += " empty"
	}
	var problem string
	switch {
	case status == 0 && a == r.target.agent: // net/http closes a connection whose timeout for the header has ended during the pause
	case state == "valid" && r.target.kind == leaderProcess && r.downPolicy(a) == "deny": // a slow election is an outage
	case state == "valid" && (status == http.StatusForbidden || empty):
		problem = "SAFETY: a valid token was denied"
	case state == "deleted" && status == http.StatusOK && !empty:
		problem = "SAFETY: a deleted token was accepted"
	case status != http.StatusOK && status != http.StatusForbidden && r.target.kind != leaderProcess:
		problem = "a request failed although the cluster had a leader"
	}
	r.outcomes[outcome]++
	if problem != "" {
		problem += " by " + a.Name
		r.problems[problem] = append(r.problems[problem], fmt.Sprintf("%s at %s: %v", path, sent.Format("15:04:05.000"), err))
	}
}

// revocationLimit returns how long an agent may accept a deleted token. Client agents use their cache while no server can confirm a token.
func (r *pauseRound) revocationLimit(a *cluster.Agent) time.Duration {
	if r.target.kind == leaderProcess && !a.Server && r.downPolicy(a) != "deny" {
		return electionTime
	}
	return revocationTime
}
