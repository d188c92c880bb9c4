package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	revocationLimit = time.Second            // limit for the 99th percentile
	faultyTime      = 500 * time.Millisecond // timeout for a response from a stopped or isolated host
	keptSecrets     = 4000                   // number of tokens that are checked again at the end
)

// The test logs in on one server and at once uses the token on all other servers, with ?stale, and through client
// agents, while servers are paused, the leader is killed and a server is isolated. No issued token is ever rejected.
// After each logout the test measures how long each agent still accepts the token.
func TestTokenGuarantee(t *testing.T) {
	tier.In(t, "ci:e2e", "release:guarantees")
	load := load{logins: 2000, workers: 24, measured: 1, calm: 250}
	if tier.Release.Enabled() {
		load.logins, load.workers, load.measured, load.calm = 100_000, 64, 4, 1000
	}
	run := newGuaranteeRun(t, load)
	began := time.Now()
	run.work()
	elapsed := time.Since(began)
	run.verify()
	run.report(elapsed)
}

// load is the amount of work in a run.
type load struct {
	logins   int64
	workers  int
	measured int64 // one of this number of logouts is measured
	calm     int64 // logins between faults
}

// testHost is a host with its state for the workers.
type testHost struct {
	*host
	agent  bool
	faults atomic.Int64 // odd while the host is stopped or isolated
}

func (p *testHost) faulty() bool { return p.faults.Load()%2 == 1 }

// guaranteeRun is a cluster under load with faults, and the results.
type guaranteeRun struct {
	t       *testing.T
	load    load
	cluster *cluster
	servers []*testHost
	places  []*testHost
	bearer  atomic.Pointer[string]

	logins, accepted, unanswered, unmeasured atomic.Int64
	pauses, kills, cuts                      int
	changes                                  atomic.Int64           // number of changes of the leader; odd while there may be no leader
	doing                                    atomic.Pointer[string] // the current fault
	ctx                                      context.Context
	cancel                                   context.CancelFunc // called when target is reached

	turn   atomic.Int64 // distributes requests over places
	random *rand.Rand   // selects faults

	mu         sync.Mutex
	refusals   []string
	revocation map[bool][]revoked // key true: on client agents
	gone       []string           // secrets of tokens after an acknowledged logout
}

// revoked is the time for which a host accepted a token after the acknowledged logout.
type revoked struct {
	after         time.Duration
	during, place string
	changed       bool // the leader has changed meanwhile
}

func newGuaranteeRun(t *testing.T, l load) *guaranteeRun {
	t.Helper()
	r := &guaranteeRun{t: t, load: l, cluster: prepareCluster(t, 3, 2), revocation: map[bool][]revoked{}, random: rand.New(rand.NewPCG(1, 0))}
	r.cluster.start(r.cluster.servers...)
	r.cluster.awaitLeader()
	r.cluster.startAgents()
	for _, h := range r.cluster.servers {
		r.servers = append(r.servers, &testHost{host: h})
	}
	r.places = slices.Clone(r.servers)
	for _, h := range r.cluster.agents {
		r.places = append(r.places, &testHost{host: h, agent: true})
	}
	r.say("nothing")
	r.setUp()
	r.sign()
	return r
}

// setUp creates the auth method, and a role for tokens that can read the client agents.
func (r *guaranteeRun) setUp() {
	client := r.servers[0].api().ACL()
	_, _, err := client.PolicyCreate(&api.ACLPolicy{Name: "agents", Rules: `agent_prefix "" { policy = "read" }`}, nil)
	if err == nil {
		_, _, err = client.RoleCreate(&api.ACLRole{Name: "tasks", Policies: []*api.ACLRolePolicyLink{{Name: "agents"}}}, nil)
	}
	if err == nil {
		_, _, err = client.AuthMethodCreate(&api.ACLAuthMethod{
			Name: "m", Type: "aws-iam",
			Config: map[string]any{
				"BoundIAMPrincipalARNs": []string{"arn:aws:iam::123456789012:role/consul-ecs/*"}, "EnableIAMEntityDetails": true,
			},
		}, nil)
	}
	if err == nil {
		_, _, err = client.BindingRuleCreate(&api.ACLBindingRule{AuthMethod: "m", BindType: "role", BindName: "tasks"}, nil)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	task, err := r.cluster.aws.startTask("consul-ecs/web")
	if err != nil {
		r.t.Fatal(err)
	}
	for _, pair := range append(r.cluster.aws.environ(), "AWS_CONTAINER_CREDENTIALS_FULL_URI="+task.CredentialsURI) {
		name, value, _ := strings.Cut(pair, "=")
		r.t.Setenv(name, value)
	}
}

// sign creates a new bearer token.
func (r *guaranteeRun) sign() {
	token, err := awsiam.NewBearerToken(context.Background(), awsiam.BearerInput{Region: region, IncludeEntity: true})
	if err != nil {
		r.t.Error(err)
		return
	}
	body, err := json.Marshal(map[string]any{"AuthMethod": "m", "BearerToken": token.Reveal()})
	if err != nil {
		r.t.Error(err)
		return
	}
	text := string(body)
	r.bearer.Store(&text)
}

// work runs the workers and the faults until there were enough successful logins.
func (r *guaranteeRun) work() {
	r.ctx, r.cancel = context.WithCancel(context.Background())
	defer r.cancel()
	var workers sync.WaitGroup
	for range r.load.workers {
		workers.Go(func() {
			for r.ctx.Err() == nil && !r.t.Failed() {
				r.life()
			}
			r.cancel()
		})
	}
	for round := 0; r.ctx.Err() == nil && !r.t.Failed(); round++ {
		r.sign()
		r.fault(round)
	}
	workers.Wait()
}

// life logs in, uses the token on all hosts at once, logs out, and checks that all hosts reject the token.
func (r *guaranteeRun) life() {
	secret, at, err := r.login()
	if err != nil {
		r.t.Error(err)
		return
	}
	r.everywhere(func(p *testHost) {
		r.use(p, at, "/v1/acl/token/self?stale", secret)
		if p.agent {
			r.use(p, at, "/v1/agent/self", secret)
		}
	})
	n := r.logins.Add(1)
	if n == r.load.logins {
		r.cancel()
	}
	out, err := r.logout(secret)
	if err != nil {
		r.t.Error(err)
		return
	}
	if n%r.load.measured == 0 {
		r.everywhere(func(p *testHost) { r.awaitRefusal(p, secret, out) })
	}
}

func (r *guaranteeRun) everywhere(f func(*testHost)) {
	var all sync.WaitGroup
	for _, p := range r.places {
		all.Go(func() { f(p) })
	}
	all.Wait()
}

// anywhere returns a host without a fault.
func (r *guaranteeRun) anywhere() *testHost {
	for {
		if p := r.places[r.turn.Add(1)%int64(len(r.places))]; !p.faulty() {
			return p
		}
	}
}

// login logs in, on another host after each attempt without a response.
func (r *guaranteeRun) login() (secret string, at *testHost, err error) {
	err = retry(10*time.Millisecond, func(ctx context.Context) error {
		at = r.anywhere()
		status, answer, err := at.ask(ctx, http.MethodPost, "/v1/acl/login", "", *r.bearer.Load())
		if err != nil || status != http.StatusOK {
			return fmt.Errorf("login at %s: status %d: %s: %w", at.name, status, answer, err)
		}
		var token struct{ SecretID string }
		if err := json.Unmarshal([]byte(answer), &token); err != nil {
			return err
		}
		secret = token.SecretID
		return nil
	})
	return secret, at, err
}

// use retries a request with a new token until there is a response, or sends it once to a stopped or isolated host.
func (r *guaranteeRun) use(p *testHost, from *testHost, path, secret string) {
	err := retry(5*time.Millisecond, func(ctx context.Context) error {
		faulty := p.faulty()
		if faulty {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, faultyTime)
			defer cancel()
		}
		status, answer, err := p.ask(ctx, http.MethodGet, path, secret, "")
		switch {
		case err == nil && status == http.StatusOK:
			r.accepted.Add(1)
			return nil
		case err == nil && status < http.StatusInternalServerError:
			r.refused(fmt.Sprintf("%s %s refuses a token issued by %s: status %d: %s", p.name, path, from.name, status, answer))
			return nil
		case faulty:
			r.unanswered.Add(1)
			return nil
		}
		return fmt.Errorf("%s %s does not answer: status %d: %s: %w", p.name, path, status, answer, err)
	})
	if err != nil {
		r.t.Error(err)
	}
}

func (r *guaranteeRun) refused(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refusals = append(r.refusals, what)
	r.t.Error("SAFETY: " + what)
}

// logout logs out on any host and returns the time of the acknowledgement.
func (r *guaranteeRun) logout(secret string) (at time.Time, err error) {
	tries := 0
	err = retry(10*time.Millisecond, func(ctx context.Context) error {
		p := r.anywhere()
		status, answer, err := p.ask(ctx, http.MethodPost, "/v1/acl/logout", secret, "")
		tries++
		at = time.Now()
		if err == nil && (status == http.StatusOK || tries > 1 && status == http.StatusForbidden) {
			return nil
		}
		return fmt.Errorf("logout at %s: status %d: %s: %w", p.name, status, answer, err)
	})
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.gone) < keptSecrets {
			r.gone = append(r.gone, secret)
		} else {
			r.gone[r.turn.Load()%keptSecrets] = secret
		}
	}
	return at, err
}

// awaitRefusal measures how long a host accepts a token after the logout. Hosts that were stopped or isolated in the
// meantime are not measured.
func (r *guaranteeRun) awaitRefusal(p *testHost, secret string, out time.Time) {
	path := "/v1/acl/token/self?stale"
	if p.agent {
		path = "/v1/agent/self"
	}
	faults, changes := p.faults.Load(), r.changes.Load()
	disturbed := func() bool { return p.faulty() || p.faults.Load() != faults }
	err := retry(5*time.Millisecond, func(ctx context.Context) error {
		if disturbed() {
			r.unmeasured.Add(1)
			return nil
		}
		status, answer, err := p.ask(ctx, http.MethodGet, path, secret, "")
		switch {
		case disturbed():
			return errors.New("disturbed")
		case err == nil && status == http.StatusForbidden:
			r.mu.Lock()
			defer r.mu.Unlock()
			r.revocation[p.agent] = append(r.revocation[p.agent], revoked{
				after: time.Since(out), during: *r.doing.Load(), place: p.name,
				changed: changes%2 == 1 || changes != r.changes.Load(),
			})
			return nil
		}
		return fmt.Errorf("%s %s does not refuse a token that was logged out: status %d: %s: %w", p.name, path, status, answer, err)
	})
	if err != nil {
		r.t.Error(err)
	}
}

// verify checks after the last fault that all hosts reject logged out tokens.
func (r *guaranteeRun) verify() {
	for _, p := range r.places {
		if err := p.answers(); err != nil {
			r.t.Fatalf("%s: %v", p.name, err)
		}
	}
	r.everywhere(func(p *testHost) {
		for _, secret := range r.gone {
			err := retry(10*time.Millisecond, func(ctx context.Context) error {
				status, answer, err := p.ask(ctx, http.MethodGet, "/v1/acl/token/self?stale", secret, "")
				if err == nil && status == http.StatusOK {
					r.t.Errorf("SAFETY: %s takes a token that was logged out: %s", p.name, answer)
					return nil
				}
				if err == nil && status != http.StatusForbidden {
					err = fmt.Errorf("%s: status %d: %s", p.name, status, answer)
				}
				return err
			})
			if err != nil {
				r.t.Error(err)
			}
		}
	})
}

// report logs the results. Slow revocation fails only a release run, which has the machine for itself.
func (r *guaranteeRun) report(elapsed time.Duration) {
	r.t.Logf("%s; %d logins in %v, %d pauses of followers, %d kills of the leader, %d partitions",
		r.cluster.network.name(), r.logins.Load(), elapsed.Round(time.Second), r.pauses, r.kills, r.cuts)
	r.t.Logf("uses of a token at once: %d accepted, %d refused; %d unanswered by a host that was down or cut off",
		r.accepted.Load(), len(r.refusals), r.unanswered.Load())
	for _, agents := range []bool{false, true} {
		where := map[bool]string{false: "servers", true: "client agents"}[agents]
		all := r.revocation[agents]
		p99 := r.percentiles("logout to refusal on "+where, all)
		r.percentiles("the same while one server leads", slices.DeleteFunc(slices.Clone(all), func(s revoked) bool { return s.changed }))
		if tier.Release.Enabled() && p99 >= revocationLimit {
			r.t.Errorf("the 99th percentile of logout to refusal on %s is %v, want less than %v", where, p99, revocationLimit)
		}
	}
	r.t.Logf("not measured, because the host was down or cut off: %d", r.unmeasured.Load())
}

// percentiles logs the percentiles of times and returns the 99th.
func (r *guaranteeRun) percentiles(what string, times []revoked) time.Duration {
	slices.SortFunc(times, func(a, b revoked) int { return cmp.Compare(a.after, b.after) })
	if len(times) == 0 {
		r.t.Fatalf("%s: nothing was measured", what)
	}
	at := func(share float64) revoked { return times[int(share*float64(len(times)-1))] }
	round := func(s revoked) time.Duration { return s.after.Round(100 * time.Microsecond) }
	r.t.Logf("%s: %d measured, p50 %v, p99 %v, max %v on %s (during: %s)",
		what, len(times), round(at(0.5)), round(at(0.99)), round(at(1)), at(1).place, at(1).during)
	return at(0.99).after
}
