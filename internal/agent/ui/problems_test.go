package ui_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/test/support/browser"
)

// failCalls gives a service a task that fails some of web's 1,000 calls in a minute.
func (s *site) failCalls(service string, failed uint64) {
	s.addTask(service, 0, "7")
	s.reportTraffic("web", service, 1000, failed, 5)
	s.reportStatus(service, 0, 1000, failed, callstats.Failure{Cause: callstats.AppErrors, Failed: failed, Calls: 1000})
}

// crashTasks reports that three tasks of a service have crashed, while another one runs.
func (s *site) crashTasks(service string) {
	s.addTask(service, 0, "7")
	report := ecsstatus.Report{Cluster: "arn:aws:ecs:eu-west-1:123456789012:cluster/shop", Command: "controller"}
	for n := range 3 {
		stopped := time.Now().Add(time.Duration(n-3) * time.Minute)
		report.Failures = append(report.Failures, ecsstatus.Failure{
			Family: service, Revision: "7", Task: taskID(service, n+1), Created: stopped.Add(-20 * time.Second), Stopped: stopped,
			Cause: ecsstatus.Exited, Reason: "app exited with 1",
		})
	}
	body, _ := json.Marshal(report)
	s.Must("PUT", "/v1/operator/controller-status", string(body), nil)
}

// addEightProblems returns the services of the problems in the order in which the overview has to show them.
func (s *site) addEightProblems() []string {
	s.stopTrafficClock()
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	failures := map[string]uint64{"ads": 20, "cart": 60, "mail": 900, "payments": 100, "search": 300, "stock": 1000, "tax": 40}
	for service, failed := range failures {
		s.failCalls(service, failed)
	}
	s.crashTasks("export")
	s.Must("PUT", "/v1/config", `{"Kind": "service-alarm", "Name": "payments", "For": "20s"}`, nil)
	s.Must("PUT", "/v1/connect/silences/mail", `{"Reason": "<b>a move</b>", "Duration": "2h"}`, nil)
	s.requests.Store(&requesttable.Tables{Failing: []requesttable.FailingRequest{
		{Method: "GET", Path: "/wp-admin", Status: "404", Class: requeststats.ClientError, Recent: 5000},
		{Method: "POST", Path: "/orders/{id}", Status: "503", Class: requeststats.ServerError, Recent: 20},
	}})

	s.API.Attention.Streams = func(context.Context) ([]proxycfg.SyncStatus, bool) { return nil, false } // No proxy has a stream here.
	watcher := &attentionapi.Watcher{API: &s.API.Attention, Leads: func() bool { return true }}
	for _, ago := range []time.Duration{30 * time.Second, 20 * time.Second, 10 * time.Second, 0} {
		s.API.Backend.Now = func() time.Time { return time.Now().Add(-ago) }
		if err := watcher.Round(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
	}
	return []string{"payments", "stock", "search", "cart", "export", "mail", "tax", "ads"}
}

func TestOverview_OneRowForEachProblem(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	want := s.addEightProblems()
	page := s.get("/ui/")

	var got []string
	for _, row := range strings.Split(page.Body.String(), `<li id="row-`)[1:] {
		_, name, _ := strings.Cut(row, "?name=")
		name, _, _ = strings.Cut(name, "&")
		got = append(got, name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the rows are about %v, want %v", got, want)
	}
	expectText(t, page, "payments responds with errors alarm", "POST /orders/{id} 503 · failed calls in the last minute: ",
		"Alarm by the rule service-alarm payments: 5% of a caller's calls fail for 20s", "mail responds with errors silenced", "<b>a move</b>")
	if n := strings.Count(page.Body.String(), `class="tag alarm"`); n != 1 {
		t.Errorf("%d problems are marked as alarms, want one", n)
	}
}

func TestService_HasTheProblemsOfItsTasksAndRoutes(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.stopTrafficClock()
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	s.crashTasks("export")
	s.addTask("quotes", 0, "7")
	s.addTask("prices", 0, "7")
	s.failCalls("quotes-v2", 1000)
	for _, entry := range []string{
		`"Kind": "proxy-defaults", "Name": "global", "Config": {"protocol": "http"}`,
		`"Kind": "service-splitter", "Name": "quotes", "Splits": [{"Weight": 80}, {"Weight": 20, "Service": "quotes-v2"}]`,
		`"Kind": "service-splitter", "Name": "prices", "Splits": [{"Weight": 100}, {"Weight": 0, "Service": "quotes-v2"}]`,
	} {
		s.Must("PUT", "/v1/config", "{"+entry+"}", nil)
	}

	expectText(t, s.get("/ui/services"), "export has an error 1 passing", "quotes calls fail 1 passing", "prices 1 passing")
	expectText(t, s.get("/ui/service?name=export"), "has an error", "app exited with 1")
	expectText(t, s.get("/ui/service?name=quotes"), "quotes-v2 responds with errors", "Routes send calls there from: quotes")
	expectPage(t, s.get("/ui/map"), 200, `data-name="export" data-status="critical"`, `data-name="quotes" data-status="critical"`)
}

func TestSilence_FormNamesWhatIsWrong(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	post := func(duration string) url.Values {
		return url.Values{"do": {"set"}, "reason": {"a move"}, "duration": {duration}}
	}
	expectPage(t, s.post("/ui/silence?name=api", post("2 nights")), http.StatusBadRequest, "has to be a duration", `value="a move"`)

	s.logIn(s.Token("viewer", `service_prefix "" { policy = "read" }`))
	expectPage(t, s.post("/ui/silence?name=api", post("2h")), http.StatusForbidden, "routing:write")
}

func testEightProblems(s *site, w *browser.Window, ui string) {
	s.addEightProblems()
	enter(w, ui, routestest.Management)
	w.WaitForText("payments responds with errors")
	const visible = `return [...document.querySelectorAll("#problems li[id]")].filter((li) => li.getBoundingClientRect().bottom <= %d).length`
	if n := w.Script(fmt.Sprintf(visible, 720)); n != 8.0 {
		s.t.Errorf("%v rows are within the first 720 pixels, want 8", n)
	}
	v := newViewer(s.t, w)
	v.check("eight-problems")
	w.Click("#problems li summary")
	w.WaitForText("Alarm by the rule")
	v.check("eight-problems-open")
	v.finish()
}

func testSilence(s *site, w *browser.Window, ui string) {
	s.failUploads()
	enter(w, ui, routestest.Management)
	w.Go(ui + "service?name=api")
	w.Click("//a[.='Silence']")
	w.Type("#reason", "database upgrade")
	w.Click("//button[.='Silence']")
	w.WaitForText("This service raises no alarm")
	v := newViewer(s.t, w)
	v.check("silenced-service")

	w.Click("//a[.='Silence']")
	w.WaitForText("database upgrade")
	v.check("silence")
	w.Click("//button[.='End the silence']")
	w.WaitForText("Statuses in the last minute")
	if got := s.Call("GET", "/v1/connect/silences", "", routestest.AsManagement).Body.String(); strings.Contains(got, "api") {
		s.t.Errorf("the silences are %s after the end", got)
	}
	v.finish()
}
