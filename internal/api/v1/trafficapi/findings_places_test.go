package trafficapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/historyapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// fleet is tasks whose proxies report to a server.
type fleet struct {
	*apitest.World
	t   *testing.T
	api *trafficapi.API
}

func newFleet(t *testing.T) *fleet {
	w := apitest.NewWorld(t)
	graph := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend}, Changes: &servicehistory.History{}}
	f := &fleet{World: w, t: t, api: &trafficapi.API{Graph: graph, Calls: heard()}}
	f.api.Calls.History.Now = graph.Time
	f.api.Calls.Judge = f.api.Judge
	writes := &historyapi.History{}
	w.State.Observe(writes.Observe)
	f.api.Writes = writes.Writes
	return f
}

// report registers a task, and reports 100 requests with a latency.
func (f *fleet) report(service, revision, zone string, ms float64, failures ...callstats.Failure) {
	id := fmt.Sprint(service, "-", revision, "-", zone)
	proxy := registered("n1", id)
	proxy.Instance.Kind, proxy.Instance.Proxy = catalog.KindConnectProxy, catalog.Proxy{DestinationServiceName: service}
	proxy.Instance.Meta, proxy.Instance.Locality = map[string]string{"task-revision": revision}, &catalog.Locality{Zone: zone}
	f.Propose(proxy)
	status := &callstats.Status{ID: id, Node: "n1", Proxy: callstats.EnvoyProxy, Inbound: callstats.Traffic{Requests: 100}, Failures: failures}
	status.Inbound.Latency.Add(ms, 100)
	f.api.Calls.History.SetStatus(named(service), status)
}

// record does what the leader does in each round.
func (f *fleet) record() {
	f.t.Helper()
	if err := f.api.RecordChanges(apitest.Ctx); err != nil {
		f.t.Fatal(err)
	}
}

// expect checks that there is one finding for each text, in their order.
func (f *fleet) expect(caller acl.Caller, texts ...string) []finding.Finding {
	f.t.Helper()
	f.record()
	got, err := f.api.Findings(apitest.Ctx, caller, f.Backend.Store.Latest(), tenancy.DefaultName)
	if err != nil || len(got) != len(texts) {
		f.t.Fatalf("Findings() = %+v, %v, want %q", got, err, texts)
	}
	for i, want := range texts {
		if !strings.Contains(got[i].What+": "+got[i].Remedy, want) {
			f.t.Errorf("finding %d = %+v, want %q in it", i, got[i], want)
		}
	}
	return got
}

var allFail = callstats.Failure{Cause: callstats.AppErrors, Failed: 100, Calls: 100, All: true}

func TestFindings_SlowRollout(t *testing.T) {
	f := newFleet(t)
	f.report("api", "6", "a", 50)
	f.expect(f.Root)
	for range 30 { // the figures of the old task expire
		f.Clock = f.Clock.Add(time.Minute)
		f.report("api", "7", "a", 2000)
		f.expect(f.Root, "roll back api to revision 6")
	}
}

func TestFindings_Zone(t *testing.T) {
	f := newFleet(t)
	for _, service := range []string{"api", "store"} {
		f.report(service, "1", "a", 50)
		f.report(service, "1", "b", 50, allFail)
	}
	f.expect(f.Root, "the tasks of api, store in zone b fail")
	got := f.expect(f.Caller(tenancy.Default, `service "api" { policy = "read" }`), "Calls to api fail")
	if strings.Contains(fmt.Sprintf("%+v", got), "store") {
		t.Errorf("a token that may not read store gets %+v", got)
	}

	got, _, err := f.api.Explain(apitest.Ctx, f.Root, named("web"), []configentry.Service{named("store")}, nil)
	if err != nil || len(got) != 1 || got[0].Code != finding.ZoneFails || got[0].Service() != named("store") {
		t.Errorf("Explain() = %+v, %v, want the zone's finding for store", got, err)
	}
}

func TestFindings_FailingUpstream(t *testing.T) {
	f := newFleet(t)
	f.report("api", "1", "a", 50, allFail, callstats.Failure{Cause: callstats.Errors, Upstream: named("store"), Failed: 100, Calls: 100})
	f.report("store", "1", "a", 50, allFail)
	f.expect(f.Root, "Calls to store fail", "This follows from a problem of store")
	got := f.expect(f.Caller(tenancy.Default, `service "api" { policy = "read" }`), "Calls to api fail")
	if strings.Contains(fmt.Sprintf("%+v", got), "store") {
		t.Errorf("a token that may not read store gets %+v", got)
	}
}

func TestExplain_SuspectedUpstream(t *testing.T) {
	f := newFleet(t)
	f.report("redis", "1", "a", 50)
	f.report("store", "1", "a", 50)
	f.report("api", "1", "a", 50, allFail)
	proxy := registered("n1", "api-1-a")
	proxy.Instance.Kind = catalog.KindConnectProxy
	proxy.Instance.Proxy = catalog.Proxy{DestinationServiceName: "api", Upstreams: []catalog.Upstream{{DestinationName: "redis"}}}
	f.Propose(proxy)

	for _, c := range []struct {
		from, to string
		want     bool
	}{
		{from: "api", to: "redis", want: true},
		{from: "api", to: "store"},
		{from: "store", to: "redis"},
	} {
		found, _, err := f.api.Explain(apitest.Ctx, f.Root, named(c.from), []configentry.Service{named(c.to)}, nil)
		got := len(found) > 0 && found[0].Code == finding.UpstreamSuspected
		if err != nil || got != c.want {
			t.Errorf("Explain(%s, %s) = %+v, %v, want the suspicion: %t", c.from, c.to, found, err, c.want)
		}
	}
}
