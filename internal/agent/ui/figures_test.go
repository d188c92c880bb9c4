package ui_test

import (
	"context"
	"regexp"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/requeststats"
)

// beginOutage reports what the proxies do in the first seconds of an outage. The minute of the pair has only some of the errors yet,
// the status of api has 41, and the exact statuses, which are the latest, have 42.
func (s *site) beginOutage(counted uint64) {
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	s.addTask("api", 0, "7")
	s.addTask("web", 0, "7", "api")
	pair := callstats.Traffic{Seconds: 10, Requests: 420}
	pair.AddHTTPStatus(500, counted)
	s.reportExactTraffic("web", "api", pair)
	s.reportStatus("api", 0, 420, 41, callstats.Failure{Cause: callstats.AppErrors, Failed: 41, Calls: 420})
	s.reportStatus("web", 0, 0, 0, callstats.Failure{Cause: callstats.Errors, Upstream: named("api"), Failed: 41, Calls: 420})

	counts := requeststats.Counts{requeststats.HTTP(200): 378, requeststats.HTTP(500): 42}
	for service, report := range map[string]requeststats.Report{
		"api": {Inbound: counts}, "web": {Outbound: []requeststats.Upstream{{Service: named("api"), Counts: counts}}},
	} {
		report.ID, report.Node = service+"-"+taskID(service, 0)+"-sidecar-proxy", "shop"
		s.API.Traffic.Calls.History.SetRequests(named(service), &report)
	}
}

func TestPages_OneFigureInFirstMinute(t *testing.T) {
	allIsWell := regexp.MustCompile(`[> ]100%|no errors|Statuses: 500 × 10`)
	for _, counted := range []uint64{0, 10} {
		s := newSite(t)
		s.logIn(routestest.Management)
		s.beginOutage(counted)
		for page, want := range map[string][]string{
			"":         {"failed calls in the last minute: 41 ", "41 of 420 (9%) in the last minute", "9.8% errors"},
			"services": {"calls fail 1 passing 90.2%"},
			"map":      {"41 of 420 (9%) in the last minute", "7 requests/s, 9.8% errors"},
			"service?name=api": {
				"42 of 420 (10%) in the last minute", "from web 420 200 ×\u00a0378 500 ×\u00a042", "Success rate 90% ", "web 90% 7/s",
				"500: 10%", "127.0.3.10:8080 90%",
			},
			webToAPI: {"42 of 420 (10%) in the last minute", "7 requests/s, 10% errors", "500 ×\u00a042"},
		} {
			got := s.get("/ui/" + page)
			expectText(t, got, want...)
			if found := allIsWell.FindString(got.Body.String()); found != "" {
				t.Errorf("%q has %q during the outage", page, found)
			}
		}
	}
}

func TestPages_ErrorsAfterRecovery(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.beginOutage(400)
	s.reportStatus("api", 0, 420, 0)
	s.reportStatus("web", 0, 0, 0)
	s.API.Attention.Streams = func(context.Context) ([]proxycfg.SyncStatus, bool) { return nil, false } // No proxy has a stream here.
	expectText(t, s.get("/ui/"), "No open problems The figures of the last minute still have errors", "95% errors")
	expectText(t, s.get("/ui/map"), "the calls have recovered", "95% errors")
}
