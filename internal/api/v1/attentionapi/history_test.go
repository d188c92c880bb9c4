package attentionapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	clusterARN = "arn:aws:ecs:us-west-2:123456789012:cluster/prod"
	taskID     = "1a2b3c4d5e6f708192a3b4c5d6e7f809"
)

// leader is a server with a clock that the test advances, and the one task of web.
type leader struct {
	*apitest.World
	t       *testing.T
	watcher *attentionapi.Watcher
	streams []proxycfg.SyncStatus
	partial bool
	started string
}

func newLeader(t *testing.T) *leader {
	l := &leader{World: apitest.NewWorld(t), t: t}
	l.streams = []proxycfg.SyncStatus{{Service: "web", Scope: tenancy.Default, ID: "p", Node: clusterARN}}
	l.started = l.Clock.Format(time.RFC3339)
	l.elect()
	return l
}

// elect replaces the server with one that has copied its history.
func (l *leader) elect() {
	former := l.watcher
	l.watcher = &attentionapi.Watcher{API: healthyAPI(l.World), Leads: func() bool { return former == nil }}
	l.watcher.API.Streams = func(context.Context) ([]proxycfg.SyncStatus, bool) { return l.streams, !l.partial }
	l.watcher.FromLeader = func(_ context.Context, response any) error {
		text, _ := json.Marshal(former.API.Export())
		former = nil
		return json.Unmarshal(text, response)
	}
	l.watcher.Round(apitest.Ctx)
}

func (l *leader) pass(d time.Duration) {
	for end := l.Clock.Add(d); l.Clock.Before(end); {
		l.Clock = l.Clock.Add(max(10*time.Second, d/50))
		if err := l.watcher.Round(apitest.Ctx); err != nil {
			l.t.Fatal(err)
		}
	}
}

func (l *leader) task(status, output string) {
	i := &catalog.Instance{Service: catalog.Service{ID: "p", Service: "web-proxy", Kind: catalog.KindConnectProxy, Scope: tenancy.Default}}
	i.Proxy.DestinationServiceName = "web"
	i.Meta = map[string]string{"task-id": taskID, "task-arn": "arn:task/" + taskID, catalog.MetaTaskStarted: l.started}
	l.Propose(fsm.Register{
		Node: catalog.Node{Node: clusterARN, Scope: tenancy.Default}, Instance: i,
		Checks: []catalog.Check{{CheckID: "c", ServiceID: "p", Status: status, Output: output, Scope: tenancy.Default}},
	})
}

func (l *leader) read(caller acl.Caller) (current, resolved []finding.Finding) {
	all, _, err := l.watcher.API.Attention(apitest.Ctx, caller, tenancy.DefaultName, operation.Read{})
	if err != nil {
		l.t.Fatal(err)
	}
	for _, c := range all {
		current, resolved = append(current, c.Items...), append(resolved, c.Resolved...)
	}
	return current, resolved
}

// want checks the number of resolved problems and the texts of the current ones, and returns all.
func (l *leader) want(ended int, texts ...string) []finding.Finding {
	l.t.Helper()
	current, resolved := l.read(l.Root)
	contains := func(i finding.Finding, text string) bool { return strings.Contains(i.What, text) }
	if len(resolved) != ended || !slices.EqualFunc(current, texts, contains) {
		l.t.Fatalf("problems = %+v, resolved %+v, want %q and %d resolved", current, resolved, texts, ended)
	}
	return append(current, resolved...)
}

func TestHistory_NewLeaderKnowsLoadBalancers(t *testing.T) {
	l := newLeader(t)
	report := loadbalancer.Report{Partition: tenancy.DefaultName, Cluster: clusterARN}
	report.Targets = []ecsstatus.Targets{{Ports: []int{8080}, Tasks: []string{taskID}}}
	if err := l.watcher.API.LoadBalancers.Set(report); err != nil {
		t.Fatal(err)
	}
	l.elect()
	if got := l.watcher.API.LoadBalancers.Reports(); len(got) != 1 || got[0].Targets[0].Ports[0] != 8080 {
		t.Errorf("Reports() after an election = %+v, want %+v", got, report)
	}
}

func TestPlanned_LifeOfTheOnlyTask(t *testing.T) {
	for _, knownStart := range []bool{true, false} {
		l := newLeader(t)
		if !knownStart {
			l.started = ""
		}
		l.task(catalog.Critical, catalog.NotKnownYet)
		l.pass(time.Minute)
		l.want(0)
		l.task(catalog.Passing, "")
		l.pass(time.Hour)
		l.task(catalog.Critical, "the application does not accept connections")
		l.want(0)
		l.task(catalog.Critical, catalog.StoppingSince+l.Clock.Format(time.RFC3339))
		l.streams = nil
		l.pass(2 * time.Minute)
		l.want(0)
		l.pass(2 * time.Minute)
		l.want(0, "stopping since")
	}
}

func TestPlanned_OutagesOfNewTasks(t *testing.T) {
	l := newLeader(t)
	l.task(catalog.Critical, catalog.NotKnownYet)
	l.pass(140 * time.Second)
	l.want(0, "in task 1a2b3c4d does not work: not known yet")

	l = newLeader(t)
	l.task(catalog.Passing, "")
	l.pass(10 * time.Second)
	l.task(catalog.Critical, "closed")
	l.pass(20 * time.Second)
	l.want(0, "closed")
}

func TestHistory_DisconnectedProxy(t *testing.T) {
	l := newLeader(t)
	l.task(catalog.Passing, "")
	connected := l.streams
	outage := func(d time.Duration) (since time.Time) {
		l.streams, since = nil, l.Clock.Add(10*time.Second)
		l.pass(d)
		return since
	}
	reconnect := func() {
		l.streams, l.partial = connected, false
		l.pass(10 * time.Second)
	}
	outage(20 * time.Second)
	reconnect()
	l.partial = true
	outage(time.Minute)
	reconnect()
	l.want(0)

	since := outage(30 * time.Second)
	l.elect()
	l.pass(time.Minute)
	reconnect()
	if got := l.want(1)[0]; !got.Since.Equal(since) || !got.Resolved.Equal(l.Clock) || got.Cause != "disconnected" {
		t.Errorf("resolved problem = %+v, want a disconnection from %v to %v", got, since, l.Clock)
	}
	l.pass(time.Minute) // until then it would be the same problem
	outage(30 * time.Second)
	l.want(1, "The proxy of web in task 1a2b3c4d has no connection")
	reconnect()
	l.pass(23 * time.Hour)
	l.want(2)
	l.pass(time.Hour)
	l.want(0)
}

func TestControllers_Rounds(t *testing.T) {
	l := newLeader(t)
	report := func(r ecsstatus.Report) {
		r.Cluster, r.Command = clusterARN, "controller"
		if err := l.watcher.API.SetControllerStatus(l.Root, tenancy.DefaultName, &r); err != nil {
			t.Fatal(err)
		}
		l.pass(20 * time.Second)
	}
	report(ecsstatus.Report{Error: "throttled"})
	report(ecsstatus.Report{})
	l.want(0)
	report(ecsstatus.Report{Error: "AccessDenied"})
	report(ecsstatus.Report{Error: "AccessDenied"})
	l.want(0, "cannot complete its rounds: AccessDenied")
	report(ecsstatus.Report{Failures: crashes("web", l.Clock)})
	l.want(1, "web:7 is in a crash loop")
	l.elect()
	l.pass(80 * time.Second)
	l.want(2, "The controller of ECS cluster prod has not reported a round since")
	l.pass(25 * time.Hour)
	l.want(1)
	report(ecsstatus.Report{})
	l.task(catalog.Passing, "")
	l.pass(50 * time.Hour)
	l.want(0, "has not reported")
}

// The oracle is what each token saw while the problems lasted.
func TestHistory_SamePermissionsAfterwards(t *testing.T) {
	l := newLeader(t)
	l.task(catalog.Passing, "")
	l.streams[0].Rejection = "no such file"
	l.Propose(critical("db", "n2"))
	l.Propose(critical("", "n3"))
	l.Propose(fsm.PeeringSet{Peering: peering.Peering{ID: "1", Name: "dc2", State: peering.Failing, Scope: tenancy.Default}})
	l.Token(tenancy.Default, acl.Token{ExpirationTime: new(l.Clock.Add(time.Hour))})
	l.watcher.API.AcceptsPlaintext = func() bool { return true }
	l.pass(10 * time.Second)
	rules := []string{
		`service "web" { policy = "read" }`, `service "db" { policy = "read" }`, `node_prefix "" { policy = "read" }`,
		`node "n2" { policy = "deny" }`, `operator = "read"`, `acl = "read"`,
	}
	headlines := func(items []finding.Finding) (all []string) {
		for _, i := range items {
			all = append(all, i.Headline)
		}
		return all
	}
	saw := map[string][]string{}
	for set := range 1 << len(rules) {
		policy := `key "a" { policy = "read" }`
		for n, rule := range rules {
			policy += strings.Repeat("\n"+rule, set>>n&1)
		}
		current, _ := l.read(l.Caller(tenancy.Default, policy))
		saw[policy] = headlines(current)
	}
	l.World = apitest.NewWorld(t) // all objects are gone
	l.elect()
	l.pass(time.Minute)
	l.want(6)
	for policy, want := range saw {
		if _, resolved := l.read(l.Caller(tenancy.Default, policy)); !slices.Equal(headlines(resolved), want) {
			t.Errorf("resolved problems = %q, want %q for\n%s", headlines(resolved), want, policy)
		}
	}
}

func TestHistory_DetailsOfCalls(t *testing.T) {
	l := newLeader(t)
	found := []finding.Finding{{
		Subject: finding.OfService(configentry.Service{Name: "api", Scope: tenancy.Default}),
		Source:  configentry.Service{Name: "web", Scope: tenancy.Default},
		Code:    finding.CallsFail, Headline: "headline", What: "details",
	}}
	l.watcher.API.Findings = func(context.Context, acl.Caller, *state.Tx, string) ([]finding.Finding, error) { return found, nil }
	l.pass(20 * time.Second)
	found = nil
	l.pass(20 * time.Second)
	if got := l.want(1)[0].What; got != "details" {
		t.Errorf("the management token reads %q, want the details", got)
	}
	for denied, want := range map[string]string{
		`key "a"`: "details", `node "n"`: "headline", `service "db"`: "headline", `service "web"`: "", `service "api"`: "",
	} {
		rules := `namespace_prefix "" { service_prefix "" { policy = "read" } node_prefix "" { policy = "read" } %s { policy = "deny" } }`
		_, resolved := l.read(l.Caller(tenancy.Default, fmt.Sprintf(rules, denied)))
		if got := append(resolved, finding.Finding{})[0].What; got != want {
			t.Errorf("without %s the resolved problem is %q, want %q", denied, got, want)
		}
	}
}

func TestProxies_ClosedPortOfApplication(t *testing.T) {
	l := newLeader(t)
	l.task(catalog.Critical, reason.CheckOutput(reason.PortClosed, "the application does not accept connections on port 7004"))
	l.pass(140 * time.Second)
	l.want(0, "in task 1a2b3c4d gets no calls: the application does not accept")
}
