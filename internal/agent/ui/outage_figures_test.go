package ui_test

import (
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

func TestServices_ListsOneWithoutInstances(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	stopped := s.addTask("stock", 0, "1")
	for _, id := range []string{stopped, stopped + "-sidecar-proxy"} {
		s.Must("PUT", "/v1/catalog/deregister", `{"Node":"shop","ServiceID":"`+id+`"}`, nil)
	}
	for caller, n := range map[string]uint64{"batch": 60, "worker": 120} {
		s.addTask(caller, 0, "1", "stock")
		s.reportStatus(caller, 0, 0, 0, callstats.Failure{Cause: callstats.NoInstance, Upstream: named("stock"), Failed: n, Calls: n, All: true})
		s.API.Traffic.Calls.History.Add(callstats.Counts{
			Pair: callstats.Pair{Source: named(caller), Destination: named("stock")}, Last: time.Now(), Allowed: 1,
			Traffic: callstats.Traffic{Seconds: 10, Requests: n, Errors: n},
		})
	}
	later := time.Now().Add(20 * time.Second)
	s.API.Traffic.Calls.History.Now = func() time.Time { return later }

	for _, page := range []string{"services", "services?health=critical", "services?find=stock", "services?all=yes"} {
		expectText(t, s.get("/ui/"+page), "stock calls fail no instances 0%")
	}
	expectText(t, s.get("/ui/search?find=stock"), "Services stock")
	expectText(t, s.get("/ui/"), "Several services find no instance of stock", "failed calls in the last minute: 180 ",
		"1 critical 2 passing", "Without a healthy instance: stock")
	s.Must("PUT", "/v1/namespace", `{"Name":"team"}`, nil)
	expectText(t, s.get("/ui/services?ns=team"), "no services")
}

func TestServices_FailingOneIsNotPassing(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.beginOutage(41)
	expectText(t, s.get("/ui/"), "1 critical 1 passing")
	expectText(t, s.get("/ui/services?health=passing"), "1 selected", "web 1 passing")
}

// denyAtSource reports a call by name that has not left its task, and so is not in the traffic.
func (s *site) denyAtSource(source, destination string) {
	s.addTask(source, 0, "1")
	s.Must("PUT", "/v1/connect/intentions/exact?source="+source+"&destination="+destination, `{"Action":"deny"}`, nil)
	s.API.Traffic.Calls.History.Add(callstats.Counts{
		Pair: callstats.Pair{Source: named(source), Destination: named(destination)},
		Made: 58, Last: time.Now(), LastDenied: time.Now(), Reason: callstats.DeniedAtSource,
	})
}

func TestOverview_DenialLacksFailuresOfOtherCause(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.beginOutage(41)
	s.denyAtSource("batch", "api")
	page := s.get("/ui/")
	expectText(t, page, "Calls from batch to api are denied", "api responds with errors")
	if n := strings.Count(page.Body.String(), "failed calls in the last minute: 41"); n != 1 {
		t.Errorf("%d rows have the failed calls of the application, want 1", n)
	}
}

func TestPages_SuccessBesideDenial(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	s.addTask("api", 0, "7")
	s.addTask("web", 0, "7", "api")
	s.reportExactTraffic("web", "api", callstats.Traffic{Seconds: 10, Requests: 420})
	s.denyAtSource("batch", "api")
	for _, page := range []string{"services", "service?name=api"} {
		expectText(t, s.get("/ui/"+page), "100% of allowed calls")
	}
	expectText(t, s.get("/ui/call?source=default/default/batch&destination=default/default/api"), "Last minute only denied calls")
}

func TestSearch_RevokedTask(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	task := taskID("api", 0)
	s.Must("PUT", "/v1/connect/revocations/task/"+task, `{"Force":true}`, nil)
	expectText(t, s.get("/ui/search?find="+task[:8]), "Revocations task "+task)
}
