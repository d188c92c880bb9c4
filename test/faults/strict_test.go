//go:build ci || release

package faults

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul-server-connection-manager/discovery"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// strictFleet has a task of web and one of api for each kind of task, with tokens of one minute.
type strictFleet struct {
	*mesh
	ecs     *ecstask.ECS
	tasks   []*taskrun.Task
	callers []*mesh
}

func (f *strictFleet) add(s ecstask.Service) {
	caller := &mesh{t: f.t, interval: 20 * meshTick}
	if tier.Release.Enabled() {
		caller.interval = 5 * meshTick
	}
	for _, names := range [][2]string{{"api", "web"}, {"web", "api"}} {
		s.Name, s.Upstream, s.Port = names[0], names[1], f.application
		task, upstream, err := f.ecs.Run(s, nil)
		must(f.t, err)
		f.tasks, caller.upstream = append(f.tasks, task), upstream
		f.t.Cleanup(func() {
			if f.t.Failed() {
				f.t.Logf("%s with Envoy %q:\n%s", names[0], s.Envoy, task.Log(ecstask.Proxy(task)))
			}
		})
	}
	f.callers = append(f.callers, caller)
	f.until("healthy tasks", func() bool { return len(f.instances()) == len(f.tasks) && caller.call(http.DefaultClient) == nil })
}

func (f *strictFleet) until(what string, done func() bool) {
	f.t.Helper()
	began := time.Now()
	for tick := time.Tick(time.Second / 2); !done(); <-tick {
		if time.Since(began) > 3*time.Minute {
			f.t.Fatalf("after three minutes, want %s", what)
		}
	}
	f.t.Logf("after %v: %s", time.Since(began).Round(time.Second), what)
}

// instances returns the indexes at which the healthy proxies were registered.
func (f *strictFleet) instances() (created []uint64) {
	for _, name := range []string{"api", "web"} {
		again(f.t, func() error {
			found, _, err := f.client.Health().Connect(name, "", true, nil)
			for _, entry := range found {
				created = append(created, entry.Service.CreateIndex)
			}
			return err
		})
	}
	slices.Sort(created)
	return created
}

// awaitNewTokens waits until every task has a token, and none is from before since.
func (f *strictFleet) awaitNewTokens(since time.Time) {
	f.t.Helper()
	f.until("new tokens", func() bool {
		list, _, _ := f.client.ACL().TokenListFiltered(api.ACLTokenFilterOptions{AuthMethod: ecstask.Method}, nil)
		tasks := map[string]bool{}
		for _, token := range list {
			if token.CreateTime.Before(since) {
				return false
			}
			tasks[token.Description] = true
		}
		return len(tasks) == len(f.tasks)
	})
}

// No call fails while the cluster becomes strict, tokens reach MaxTokenLifetime, and all tokens expire without servers.
// TestLeafs_RenewedDuringWait has the time that is left on certificates.
func TestStrict_TokensEnd(t *testing.T) {
	tier.In(t, "ci:faults", "release:strict-logins")
	t.Parallel()
	aws := startAWS(t)
	c := startStableCluster(t, 0, awsEnv(aws)...)
	f := &strictFleet{}
	f.mesh, f.ecs = prepareTasks(t, c, aws)
	must(t, f.ecs.AddRelease())
	method, _, err := f.client.ACL().AuthMethodRead(ecstask.Method, nil)
	must(t, err)
	method.MaxTokenTTL, method.Config["MaxTokenLifetime"] = time.Minute, "80s"
	_, _, err = f.client.ACL().AuthMethodUpdate(method, nil)
	must(t, err)
	for _, s := range []ecstask.Service{{Sidecar: true}, {Sidecar: true, Envoy: realenvoy.Path(t)}, {}, {Envoy: realenvoy.Path(t)}} {
		f.add(s)
	}
	var stops []func()
	for _, caller := range f.callers {
		stops = append(stops, caller.traffic())
	}
	plan, blocking, err := aclsetup.Logins{Strict: new(true)}.Plan(t.Context(), f.client, *method)
	if must(t, err); len(plan) != 1 || len(blocking) > 0 {
		t.Fatalf("Plan() = %v, %q, want one change and no task", plan, blocking)
	}
	must(t, aclsetup.Apply(t.Context(), plan, nil))
	roots, _, err := f.client.Connect().CARoots(nil)
	must(t, err)
	f.add(ecstask.Service{Released: true, ServerID: roots.TrustDomain})
	stops = append(stops, f.callers[len(stops)].traffic())
	registered := f.instances()
	f.awaitNewTokens(time.Now())

	_, sign := bearers(t, aws, roots.TrustDomain)
	captured := &api.ACLLoginParams{AuthMethod: ecstask.Method, BearerToken: sign()}
	_, _, err = f.client.ACL().Login(captured, nil)
	must(t, err)

	for _, server := range c.Servers {
		server.Kill()
	}
	killed, iam := time.Now(), awslocal.Counter{Service: "iam"}
	f.until("expired tokens", func() bool { return time.Since(killed) > method.MaxTokenTTL+5*time.Second })
	before := aws.Total(iam).Calls
	for _, server := range c.Servers {
		must(t, server.Launch())
	}
	f.awaitNewTokens(killed)
	returned := time.Now()
	f.until("the end of the time in which proxies keep their configuration", func() bool { return time.Since(returned) > 35*time.Second })
	verified := aws.Total(iam).Calls - before
	if t.Logf("%d logins of %d tasks", verified, len(f.tasks)); verified > 3*len(f.tasks) {
		t.Error("want at most three logins for each task")
	}
	for _, server := range c.Servers {
		if _, _, err := managementClient(t, server).ACL().Login(captured, nil); !strings.Contains(fmt.Sprint(err), "was used before") {
			t.Errorf("SAFETY: replay at %s = %v, want a denial", server.Name, err)
		}
	}
	f.awaitNewTokens(returned)
	if got := f.instances(); !slices.Equal(got, registered) {
		t.Errorf("healthy instances were registered at %v, want %v", got, registered)
	}
	for i, caller := range f.callers {
		stops[i]()
		caller.report()
	}
	f.setIntention("web", api.IntentionActionDeny)
	once, denied := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, 0
	f.until("a new intention in all proxies", func() bool {
		if denied++; slices.ContainsFunc(f.callers, func(m *mesh) bool { return m.call(once) == nil }) {
			denied = 0
		}
		return denied == 10
	})
}

// The published client logs in twice with one request, and the controller deletes its tokens.
func TestStrict_PublishedClient(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	aws := startAWS(t)
	c := startWith(t, cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 1, Env: awsEnv(aws)})
	m, ecs := prepareTasks(t, c, aws)
	strict := aclsetup.Logins{Owner: "test", Strict: new(true), PublishedConsulECS: []string{ecstask.RolePath + "web"}}
	plan, _, err := strict.Plan(t.Context(), m.client, api.ACLAuthMethod{Name: ecstask.Method})
	must(t, err)
	must(t, aclsetup.Apply(t.Context(), plan, nil))
	taskID, sign := bearers(t, aws, "")
	login := discovery.LoginCredential{
		AuthMethod: ecstask.Method, BearerToken: sign(), Meta: map[string]string{aclsetup.MetaTask: taskID, aclsetup.MetaCluster: ecstask.Node},
	}
	for range 2 {
		p := connect(t, c, discovery.Credentials{Type: discovery.CredentialsTypeLogin, Login: login})
		t.Cleanup(p.Stop)
		p.state(nil)
	}
	if got := logins(t, m.client); got != 2 {
		t.Fatalf("the task has %d tokens, want 2", got)
	}
	aws.StopTask(taskID)
	_, err = ecs.RunController(cluster.Management)
	must(t, err)
	await(t, func() error { return leftovers(t, m.client) })
}
