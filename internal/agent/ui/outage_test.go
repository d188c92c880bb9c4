package ui_test

import (
	"fmt"
	"math"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/test/support/browser"
)

const (
	markupPath = "/<img src=x>"
	webToAPI   = "call?source=default/default/web&destination=default/default/api"
)

// recordDay records a day of calls to api with every class of result, a gap, and an outage of five minutes. It returns the start of the
// period with the outage.
func (s *site) recordDay() time.Time {
	now := s.API.Mesh.Intentions.Time()
	outage := now.Add(-9 * time.Hour).Truncate(10 * time.Minute)
	for ago := 24 * 60; ago >= 0; ago-- {
		end := now.Add(-time.Duration(ago) * time.Minute)
		calls := callstats.Traffic{Seconds: 60, Requests: uint64(1000 + 500*math.Cos(float64(ago)/200)), Connections: 90}
		switch since := end.Sub(outage); {
		case since >= 3*time.Minute && since < 8*time.Minute:
			calls.Requests = 540
			calls.AddHTTPStatus(502, 400)
			calls.AddCode(callstats.CodeAbandoned, 140)
		case ago > 1000 && ago < 1040:
			continue
		default:
			calls.AddHTTPStatus(301, 100)
			calls.AddHTTPStatus(404, uint64(ago/100%4*50))
		}
		calls.Latency.Add(40, calls.Requests)
		s.API.Traffic.Calls.Recorded.Add(end, []callstats.Counts{{Pair: callstats.Pair{Destination: named("api")}, Traffic: calls}}, true)
	}
	return outage.UTC()
}

// failUploads gives api failing requests of every kind.
func (s *site) failUploads() {
	s.stopTrafficClock()
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	s.addTask("api", 0, "7")
	s.reportTraffic("web", "api", 6000, 1200, 5)
	s.reportStatus("api", 0, 6000, 1200, callstats.Failure{Cause: callstats.AppErrors, Failed: 1200, Calls: 6000})

	counts := []requesttable.StatusCount{
		{Status: "200", Class: requeststats.Success, Count: 4700}, {Status: "502", Class: requeststats.ServerError, Count: 1200},
		{Status: "301", Class: requeststats.Redirect, Count: 90},
		{Status: "gRPC ResourceExhausted", Class: requeststats.ClientError, Count: 10},
	}
	tables := &requesttable.Tables{Paths: requesttable.PathsOn, Statuses: []requesttable.StatusRow{
		{Name: "from web", Requests: 6000, Counts: counts}, {Name: "to revision 7", Requests: 6000, Counts: counts},
	}}
	tasks := []requesttable.FailingTask{{Task: taskID("api", 0), Count: 2}, {Task: "stopped", Count: 1}}
	tables.Failing = []requesttable.FailingRequest{{
		Method: "POST", Path: "/upload", Status: "502", Class: requeststats.ServerError, Recent: 1200, Count: 3400, Last: s.now,
		From: "web", Tasks: tasks[:1], At: "first (revision 7)",
	}}
	for _, path := range []string{markupPath, strings.Repeat("/long", 25), "/a", "/b", "/c", "/d", "/e", "/folded", ""} {
		tables.Failing = append(tables.Failing, requesttable.FailingRequest{
			Method: "GET", Path: path, Status: "404", Class: requeststats.ClientError, Count: 3, Last: s.now.Add(-3 * time.Hour),
			From: "load balancer", Tasks: tasks, At: "2 tasks",
		})
	}
	s.requests.Store(tables)
}

func TestTraffic_LastDay(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	outage := s.recordDay()
	want := fmt.Sprintf("%s–%s UTC: ", outage.Format("Jan 2, 15:04"), outage.Add(10*time.Minute).Format("15:04"))
	for _, address := range []string{"/ui/?period=day", "/ui/service?name=api&period=day"} {
		page := s.get(address)
		expectPage(t, page, 200, `aria-label="Requests in the last day: `, `viewBox="0 0 144 40"`, `<rect class="gap"`)
		expectText(t, page, "TCP connection success redirect client error server error no response "+want,
			"of the calls failed. Statuses: 502 × 2,000, abandoned × 700")
	}
	if body := s.Call("GET", "/v1/connect/traffic/history/api", "", routestest.AsManagement).Body.String(); strings.Contains(body, "Step") {
		t.Errorf("the history of the hour has a new field: %s", body)
	}
}

func TestServicePage_FailingRequests(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.failUploads()
	const statuses = "from web 6,000 200 ×\u00a04,700 502 ×\u00a01,200"
	page := s.get("/ui/service?name=api")
	expectText(t, page, statuses, "POST /upload 502 1,200 3,400 web first (revision 7)", "GET "+markupPath+" 404 none 3 load balancer",
		"3 hours ago 2 more Request Status Last minute Total Caller Task Last time GET /folded", "other paths 404")
	expectPage(t, page, 200, `service=api">first (revision 7)</a>`, "<div>stopped × 1</div>", `<tr class="ended">`)
	expectText(t, s.get("/ui/"+webToAPI), "Statuses of api in the last minute", statuses, "See the failing requests")
}

func TestServicePage_ManyCallers(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	var rows []requesttable.StatusRow
	for _, name := range strings.Fields("a b c d e f g") {
		rows = append(rows, requesttable.StatusRow{Name: "from " + name, Caller: requeststats.Caller{Service: named(name)}, Requests: 1})
	}
	rows[6].Counts = []requesttable.StatusCount{{Status: "500", Class: requeststats.ServerError, Count: 1}}
	s.requests.Store(&requesttable.Tables{Statuses: append(rows, requesttable.StatusRow{Name: "to all instances", Requests: 7})})
	expectText(t, s.get("/ui/service?name=api"),
		"from c 1 from g 1 500 ×\u00a01 to all instances 7 3 more Calls Requests Statuses from d 1 from e 1 from f 1")
}

func TestServicePage_WithoutStatuses(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.addTask("api", 0, "7")
	calls := callstats.Traffic{Seconds: 10, Requests: 100}
	calls.AddHTTPStatus(502, 20)
	calls.AddHTTPStatus(404, 10)
	s.reportExactTraffic("web", "api", calls)
	const codes = "502: 20% Bad Gateway × 20 404: 10% × 10"
	expectText(t, s.get("/ui/service?name=api"), codes, "request_paths = true")

	s.missing = func(path string) bool { return strings.HasPrefix(path, "/v1/connect/requests/") }
	s.onQuery = func(q url.Values) { q.Del("requests") }
	expectText(t, s.get("/ui/service?name=api"), codes, "Not available")
	expectText(t, s.get("/ui/"+webToAPI), "Stages of a call", "Not available")
}

func TestServicePage_FewSuccesses(t *testing.T) {
	for _, tc := range []struct {
		status     int
		percent    uint64
		tile, note string
	}{
		{status: 401, percent: 100, tile: `none">only client errors`, note: "with 100% client errors"},
		{status: 301, percent: 100, tile: `none">only redirects`, note: "with 100% redirects"},
		{status: 404, percent: 95, tile: `none">100%`, note: "with 95% client errors"},
		{status: 404, percent: 5, tile: `passing">100%`, note: "with 5% client errors"},
	} {
		s := newSite(t)
		s.logIn(routestest.Management)
		s.registerService("api", "passing")
		calls := callstats.Traffic{Seconds: 10, Requests: 100}
		calls.AddHTTPStatus(tc.status, tc.percent)
		s.reportExactTraffic("web", "api", calls)
		expectPage(t, s.get("/ui/service?name=api"), 200, `Success rate</h2><p class="figure `+tc.tile, tc.note)
	}
}

func testOutagePages(s *site, w *browser.Window, ui string) {
	s.failUploads()
	s.recordDay()
	enter(w, ui, routestest.Management)
	v := newViewer(s.t, w)
	v.show("outage-call", ui+webToAPI)
	v.show("outage", ui+"service?name=api")
	w.WaitForText(markupPath)

	w.Click("//a[.='Day']")
	w.WaitForText("Calls to this service in the last day")
	s.addTask("api", 1, "7")
	w.WaitForText("2 passing")
	w.WaitForText("Statuses: 502 × 2,000") // the update has kept the day
	v.check("outage-day")
	v.show("outage-overview", ui+"?period=day#traffic")
	v.finish()
}
