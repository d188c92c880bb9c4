package trafficapi_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// observing is a leader under default deny, and an agent that gets the reports of proxies.
type observing struct {
	*apitest.EntryWorld
	agent    *callstats.History
	observer *trafficapi.Observer
}

func newObserving(t testing.TB) *observing {
	w := &observing{EntryWorld: apitest.NewEntryWorld(t)}
	w.Intentions = &configapi.Intentions{Backend: w.Backend, DefaultPolicy: "deny"}
	w.agent = &callstats.History{Now: w.Time}
	w.elect()
	return w
}

func (w *observing) elect() {
	w.observer = &trafficapi.Observer{Graph: trafficapi.Graph{Intentions: w.Intentions}}
	w.observer.Collect = func(context.Context) []callstats.AgentCounts {
		return []callstats.AgentCounts{w.agent.AgentCounts("n1")}
	}
}

func (w *observing) call(from, to string, c callstats.Counts) {
	c.Pair, c.Last = callstats.Pair{Source: named(from), Destination: named(to)}, w.Time()
	w.agent.Add(c)
}

func (w *observing) mode(to string, m configentry.Mode) {
	w.T.Helper()
	if err := w.Intentions.SetMode(apitest.Ctx, w.Root, named(to), m); err != nil {
		w.T.Fatal(err)
	}
}

func (w *observing) calls() []observed.Call {
	w.T.Helper()
	list, _, err := w.observer.Observed(apitest.Ctx, w.Root, named("*"))
	if err != nil {
		w.T.Fatal(err)
	}
	return list.Calls
}

func (w *observing) want(want string) {
	w.T.Helper()
	got := ""
	for _, c := range w.calls() {
		got += fmt.Sprintf("%s>%s %s %d/%d/%d;", c.Source.Name, c.Destination.Name, c.Decision, c.Count, c.WouldDeny, c.Denied)
	}
	if got != want {
		w.T.Errorf("Observed() = %q, want %q", got, want)
	}
}

func TestObserver_CountsAndWrites(t *testing.T) {
	w := newObserving(t)
	w.mode("*", configentry.Audit)
	start := w.Raft.Index
	for range 120 {
		w.call("Web", "api", callstats.Counts{Allowed: 10})
		w.call("web", "api", callstats.Counts{Made: 10})
		w.calls()
		w.Clock = w.Clock.Add(time.Minute)
	}
	w.want("web>api would-deny 1200/1200/0;")
	if writes := w.Raft.Index - start; writes > 25 {
		t.Errorf("%d writes in two hours, want at most 25", writes)
	}
	w.elect()
	w.want("web>api would-deny 1200/1200/0;")
	w.mode("*", configentry.Enforce)
	w.call("web", "api", callstats.Counts{Denied: 2})
	w.want("web>api denied 1202/1200/2;")
	start = w.Raft.Index
	w.Clock = w.Clock.Add(29 * 24 * time.Hour)
	w.want("web>api denied 1202/1200/2;")
	w.Clock = w.Clock.Add(2 * 24 * time.Hour)
	w.want("")
	if w.Raft.Index != start {
		t.Error("an idle cluster has written")
	}
}

func TestObserver_AgentLeavesBetweenCollections(t *testing.T) {
	w := newObserving(t)
	w.mode("*", configentry.Audit)
	collector := &callstats.Collector{Request: func() {}}
	w.observer.Collect = collector.Collect
	w.want("")
	w.call("job", "api", callstats.Counts{Allowed: 2})
	collector.Receive(w.agent.Final("n1"))
	w.want("job>api would-deny 2/2/0;")
	w.want("job>api would-deny 2/2/0;")

	// The agent returns at another server.
	w.Clock = w.Clock.Add(time.Minute)
	w.agent = &callstats.History{Now: w.Time}
	w.call("job", "api", callstats.Counts{Allowed: 1})
	w.observer.Collect = func(ctx context.Context) []callstats.AgentCounts {
		return append(collector.Collect(ctx), w.agent.AgentCounts("n1"))
	}
	w.want("job>api would-deny 3/3/0;")
	w.want("job>api would-deny 3/3/0;")
}

func TestObserver_Reports(t *testing.T) {
	w := newObserving(t)
	w.Propose(registered("n1", "db"))
	for _, name := range []string{"*", "a*", "a/b", "a b", ""} {
		w.call(name, "api", callstats.Counts{Allowed: 1})
	}
	upper := named("web")
	upper.Namespace = "Default" // no intention matches it, but a suggested one would be for "default"
	w.agent.Add(callstats.Counts{Pair: callstats.Pair{Source: upper, Destination: named("api")}, Allowed: 1, Last: w.Time()})
	w.call("web", "unregistered", callstats.Counts{Made: 1})
	w.call("web", "db", callstats.Counts{Made: 1})
	w.want("web>db denied 1/0/1;")
	if s, _, err := w.observer.Suggest(apitest.Ctx, w.Root, named("*"), false); err != nil || len(s.Entries) > 0 || len(s.Skipped) != 1 {
		t.Errorf("SAFETY: Suggest() = %+v, %v; want nothing for denied calls that only the caller reports", s, err)
	}
	for i := range observed.MaxSources + 1 {
		w.call(fmt.Sprint("s", i), "api", callstats.Counts{Allowed: 1})
	}
	list, hidden, err := w.observer.Observed(apitest.Ctx, w.Caller(tenancy.Default, `service "api" { policy = "read" }`), named("*"))
	if err != nil || !hidden || !list.Full || len(list.Calls) != observed.MaxSources {
		t.Fatalf("Observed() hides = %v, %v; want the %d calls to api only, and Full", hidden, err, observed.MaxSources)
	}
}

func TestAuditMode_Inheritance(t *testing.T) {
	w := newObserving(t)
	want := func(step, to string, allowed bool) {
		t.Helper()
		d, _, err := w.Intentions.Check(apitest.Ctx, w.Root, configapi.IntentionRead{Source: named("job"), Destination: named(to)})
		if err != nil || d.Allowed != allowed || d.WouldDeny != allowed {
			t.Errorf("SAFETY: %s: Check(job, %s) = %+v, %v; want allowed = %v", step, to, d, err, allowed)
		}
	}
	const withoutMode = `{"Kind": "service-intentions", "Name": "api", "Sources": [{"Name": "web", "Action": "allow"}]}`
	w.mode("api", configentry.Audit)
	want("audit", "api", true)
	want("another service", "db", false)
	w.Set(tenancy.Default, withoutMode)
	want("rewritten", "api", true)
	w.mode("*", configentry.Audit)
	want("inherited", "api", true)
	w.mode("api", configentry.Enforce)
	w.Set(tenancy.Default, withoutMode)
	want("an exception is rewritten", "api", false)
	w.Propose(fsm.IntentionDelete{Destination: named("api"), Source: named("web")})
	want("its last source is deleted", "api", false)
	w.mode("db", configentry.Audit)
	w.mode("*", configentry.Enforce)
	want("all are enforced", "db", false)
	w.mode("*", configentry.Audit)
	want("the exception has outlasted that", "api", false)
	want("the others are audited again", "db", true)
	err := w.Intentions.SetMode(apitest.Ctx, w.Root, named("api"), "off")
	apitest.WantError(t, err, errs.Invalid, "Mode must be set to 'audit' or 'enforce'")
}

func TestAuditMode_ExactDenial(t *testing.T) {
	w := newObserving(t)
	w.Propose(registered("n1", "api"))
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"*","Mode":"audit","Sources":[{"Name":"job","Action":"deny"}]}`)
	w.Set(tenancy.Default, `{"Kind":"sameness-group","Name":"shops","IncludeLocal":true,"Members":[{"Peer":"west"}]}`)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"Web","Action":"deny"},
		{"Name":"*","Namespace":"team","Action":"deny"}, {"Name":"cart","SamenessGroup":"shops","Action":"deny"},
		{"Name":"mail","Partition":"other","Action":"deny"}]}`)
	in := func(name, partition, namespace, peer string) configentry.Service {
		return configentry.Service{Name: name, Scope: tenancy.Scope{Partition: partition, Namespace: namespace}, Peer: peer}
	}
	for source, want := range map[configentry.Service]bool{
		named("web"): false, in("cart", "", "default", "west"): false, in("mail", "other", "default", ""): false,
		named("job"): true, named("mail"): true, in("web", "default", "team", ""): true, in("web", "", "default", "west"): true,
	} {
		d, _, err := w.Intentions.Check(apitest.Ctx, w.Root, configapi.IntentionRead{Source: source, Destination: named("api")})
		if err != nil || d.Allowed != want || d.WouldDeny != want {
			t.Errorf("SAFETY: Check(%+v, api) = %+v, %v; want allowed = %v", source, d, err, want)
		}
	}

	w.call("job", "api", callstats.Counts{Made: 2})
	w.call("web", "api", callstats.Counts{Made: 3})
	w.want("job>api would-deny 2/2/0;web>api denied 3/0/3;")
	if c := w.calls()[1]; c.AtRisk() || c.WouldDenyText() != "0" {
		t.Errorf("the denied calls have the forecast %+v, want none that enforcing affects", c.Forecast)
	}
}
