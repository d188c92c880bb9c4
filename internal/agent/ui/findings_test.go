package ui_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/tier"
)

// reportStatus reports the requests that the sidecar of a task has received in the last minute.
func (s *site) reportStatus(service string, task int, requests, errors uint64, failures ...callstats.Failure) {
	status := &callstats.Status{
		ID: service + "-" + taskID(service, task) + "-sidecar-proxy", Node: "shop", Proxy: callstats.EnvoyProxy, Failures: failures,
		Inbound: callstats.Traffic{Seconds: 60, Requests: requests, Errors: errors},
	}
	status.Inbound.Latency.Add(float64(40+errors/10), requests)
	s.API.Traffic.Calls.History.SetStatus(named(service), status)
}

// breakShop makes the canary of payments fail, misspells an upstream, and puts two services in audit mode.
func (s *site) breakShop() {
	s.reportStatus("payments", 0, 3600, 0)
	s.reportStatus("payments", 1, 3600, 0)
	s.reportStatus("payments", 2, 1800, 1800, callstats.Failure{Cause: callstats.AppErrors, Failed: 1800, Calls: 1800})
	s.addTask("support", 0, "41", "accounts", "returns", "ordres")
	s.API.Traffic.Calls.History.Add(callstats.Counts{
		Pair: callstats.Pair{Source: named("support"), Destination: named("ordres")},
		Last: time.Now().Add(time.Hour), Traffic: callstats.Traffic{Seconds: 60, Requests: 60, Errors: 60}, // stays recent in a slow test
	})
	for _, service := range []string{"orders", "warehouse"} {
		s.Must("PUT", "/v1/connect/intentions/mode?destination="+service, `{"Mode":"audit"}`, nil)
	}
}

func TestFailingCalls_AreShown(t *testing.T) {
	tier.In(t, "ci:long")
	s := newShop(t)
	s.breakShop()
	const misspelt = "call?source=default/default/support&destination=default/default/ordres"
	for page, want := range map[string][]string{
		"":                      {"Calls between services", "Calls to payments fail", "there is no service ordres"},
		"services":              {"payments calls fail 3 passing 80%", "support calls fail"},
		"map":                   {"payments calls fail", "Why calls fail", "there is no such service"},
		"service?name=payments": {"Calls to payments fail", "41 2 100% 120/s 49 ms", "42 1 0% 30/s", "canary 1 0% 30/s", "stable 2 100%"},
		canaryPage:              {"Calls to payments fail", "Success rate 0%", "Subsets canary"},
		"service?name=support":  {"ordres no such service 127.0.0.1:9003", "orders"},
		misspelt:                {"there is no service ordres"},
	} {
		expectText(t, s.get("/ui/"+page), want...)
	}
	if page := s.get("/ui/" + misspelt).Body.String(); strings.Contains(page, "Allow these calls") {
		t.Error("the page offers an intention for a service that does not exist")
	}
	expectPage(t, s.get("/ui/"), 200, `name=support&amp;ns=default&amp;partition=default">Calls from support to ordres`)
	s.leaderless.Store(true)
	s.logIn(routestest.Management)
	expectText(t, s.get("/ui/"), "Calls to payments fail", "Other problems could not be checked")
}

func TestService_TrafficByCallerAndUpstream(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.stopTrafficClock()
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	for _, name := range []string{"web", "batch", "api", "db"} {
		s.addTask(name, 0, "1")
	}
	s.reportTraffic("web", "api", 60000, 0, 5)
	s.reportTraffic("batch", "api", 600, 48, 5)
	s.API.Traffic.Calls.History.Add(callstats.Counts{
		Pair: callstats.Pair{Source: named("api"), Destination: named("db")}, Made: 60, Last: time.Now(),
		Traffic: callstats.Traffic{Seconds: 60, Connections: 60},
	})
	expectText(t, s.get("/ui/service?name=api"),
		"batch 92%", "503: 6% abandoned: 2%", "web 100%", "db not measured", "503: <0.1% Service Unavailable × 30")
	// One failing caller makes the service red on every page, although few of all calls fail.
	expectPage(t, s.get("/ui/service?name=api"), 200, `figure critical">99.9%`)
	expectPage(t, s.get("/ui/services"), 200, `number critical">99.9%`, `number none">not measured`)
	expectPage(t, s.get("/ui/map"), 200, `data-name="api" data-status="critical"`, `api" data-state="used" data-failing="many"`,
		`db" data-state="used" data-failing="unmeasured"`, "success not measured")
}

func TestOverview_HeadlinesAndResolved(t *testing.T) {
	s := newSite(t)
	s.now = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	s.logIn(routestest.Management)
	s.failure = func(w http.ResponseWriter) {
		fmt.Fprint(w, `[{"Kind":"calls","Title":"Calls","Count":1,
			"Items":[{"Headline":"api hangs","What":"75 callers gave up","Remedy":"restart it","Since":"2030-01-02T11:48:00Z"}],
			"Resolved":[{"Headline":"db is slow","Since":"2030-01-02T08:00:00Z","Resolved":"2030-01-02T08:30:00Z"}]},
			{"Kind":"checks","Title":"Checks","Count":1,"Items":[{"What":"The disk is full","Remedy":"empty it"}]}]`)
	}
	expectText(t, s.get("/ui/"), "api hangs since 11:48 UTC (12 min) Calls 75 callers gave up Solution: restart it",
		"The disk is full Checks Solution: empty it", "Resolved in the last day 3 hours ago db is slow lasted 30 min")
}

func TestOverview_AdviceIsNoProblem(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.failure = func(w http.ResponseWriter) {
		fmt.Fprint(w, `[{"Kind":"calls","Advice":[{"Code":"setting-needs-envoy","Severity":"warning","What":"ignored","Remedy":"remove it"}]}]`)
	}
	expectText(t, s.get("/ui/"), "No problems", "Advice 1 ignored Solution: remove it")
}

func TestOverview_CausesFirstWithCodes(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t)
	s.logIn(routestest.Management)
	s.failure = func(w http.ResponseWriter) {
		fmt.Fprint(w, `[{"Kind":"calls","Title":"Calls","Count":1,"Items":[{"Code":"calls-fail","Severity":"error","What":"symptom"}]},
			{"Kind":"proxies","Title":"Proxies","Count":1,
			"Items":[{"Code":"proxy-hangs","Severity":"error","Blocks":true,"What":"cause"}]}]`)
	}
	page := s.get("/ui/")
	expectText(t, page, "cause Proxies Code: proxy-hangs symptom Calls Code: calls-fail")
	expectPage(t, page, 200, `href="/ui/finding?code=proxy-hangs"`)

	s.failure = nil
	for _, d := range finding.Definitions() {
		expectPage(t, s.get("/ui/finding?code="+string(d.Code)), 200, "<h1>"+string(d.Code), "The manual has all codes")
	}
	expectText(t, s.get("/ui/finding?code=proxy-hangs"), "A proxy of ‹name› does not work")
	expectPage(t, s.get("/ui/finding?code=none"), 404, "There is no finding with the code")
}

func TestOverview_UnknownIsNotOK(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"127.0.0.1",
		"Service":{"Service":"web","Meta":{"task-arn":"arn:task"}}}`, nil)
	expectText(t, s.get("/ui/"), "No known problems", "Unknown: Deployments: no controller reports the stopped tasks")

	s.logIn(s.Token("auditor", `operator = "read" acl = "read" peering = "read"`))
	expectText(t, s.get("/ui/"), "No known problems", "Proxies, Health checks: the token may not read all services and nodes")
}

func TestOverview_FindingsShowChanges(t *testing.T) {
	s := newSite(t)
	s.now = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	s.logIn(routestest.Management)
	const changes = `"Changes":[
		{"Time":"2030-01-02T07:59:10Z","Service":{"Name":"api","Namespace":"default"},"Kind":"tasks","What":"4 tasks became 1"},
		{"Time":"2030-01-02T01:00:00Z","Service":{"Name":"web","Namespace":"default"},"Kind":"none","What":"no change since then"}]`
	s.failure = func(w http.ResponseWriter) {
		fmt.Fprint(w, `[{"Kind":"calls","Title":"Calls","Count":1,"Items":[{"Headline":"api hangs",`+changes+`}],
			"Resolved":[{"Headline":"api is slow","Since":"2030-01-02T08:00:00Z","Resolved":"2030-01-02T08:30:00Z",`+changes+`}]}]`)
	}
	const shown = " 07:59:10 UTC api: 4 tasks became 1 web: no change since then"
	expectText(t, s.get("/ui/"), "api hangs Calls"+shown, "api is slow lasted 30 min from 08:00 UTC"+shown)
}
