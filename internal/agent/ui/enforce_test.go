package ui_test

import (
	"context"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/test/support/browser"
)

// observe stores calls that were observed some hours ago.
func (s *site) observe(source, destination string, decision observed.Decision) {
	now := s.API.Mesh.Intentions.Time()
	call := observed.Call{
		Source: named(source), Destination: named(destination), First: now.Add(-72 * time.Hour), Last: now.Add(-9 * time.Hour),
		Count: 3, ByDestination: 3, Decision: decision,
	}
	if _, err := s.API.Mesh.Intentions.Raft.Propose(context.Background(), fsm.CallsObserve{Calls: []observed.Call{call}}); err != nil {
		s.t.Fatal(err)
	}
}

func testEnforcement(s *site, w *browser.Window, ui string) {
	s.addTask("api", 0, "1")
	enter(w, ui, routestest.Management)
	w.Click("//nav//a[.='Enforcement']")
	w.Click("//button[@value='audit']")
	w.Click("//button[.='Suspend these denials']")
	w.WaitForText("1 in audit mode")
	s.observe("nightly", "api", observed.WouldDeny)
	s.observe("stranger", "api", observed.WouldDeny)
	v := newViewer(s.t, w)
	v.show("enforce", ui+"enforce")
	w.Click("//a[.='Review 2 callers']")
	w.Click("input[value$='/stranger']")
	v.check("review")
	w.Click("//button[.='Allow the selected callers']")
	w.Click("//ol[not(.//input[contains(@value, 'nightly')])]//button[.='Enforce the intentions']")
	w.Click("//*[@id='preview']//bdi[.='stranger']")
	s.expectAllowed("stranger", "api", true)
	w.Click("//button[.='Deny these calls']")
	w.WaitForText("The intentions are enforced.")
	s.expectAllowed("nightly", "api", true)
	s.expectAllowed("stranger", "api", false)
}

func TestAuditMode_IsShown(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.addTask("api", 0, "1")
	s.addTask("db", 0, "1")
	s.Must("PUT", "/v1/connect/intentions/mode?destination=*", `{"Mode":"audit"}`, nil)
	expectPage(t, s.post("/ui/review?name=db", url.Values{"do": {"enforce"}}), 303)
	s.reportCalls("web", "api", 5, 0)
	for page, want := range map[string][]string{
		"":                 {"Audit mode lets denied calls through to all services of the namespace default", `Mode: "audit"`, "by token"},
		"services":         {"api audit 1 passing", "db 1 passing"},
		"service?name=api": {"Audit mode.", "Calls from all services are denied by default"},
		"map":              {"api 1 healthy audit", "web api no metrics from this proxy would be denied"},
		"enforce":          {"1 in audit mode", "1 enforced"},
	} {
		expectText(t, s.get("/ui/"+page), want...)
	}
	if page := s.get("/ui/service?name=db").Body.String(); strings.Contains(page, "Audit mode.") {
		t.Error("an enforced service is shown in audit mode")
	}
	expectPage(t, s.post("/ui/enforce", url.Values{"do": {"enforce"}}), 409, "<bdi>web</bdi> → <bdi>api</bdi>")
}

func TestAuditMode_ListsTheDenialsFirst(t *testing.T) {
	for _, page := range []string{"/ui/enforce", "/ui/review?name=api"} {
		s := newSite(t)
		s.logIn(routestest.Management)
		deny := func(pair string) { s.Must("PUT", "/v1/connect/intentions/exact?"+pair, `{"Action":"deny"}`, nil) }
		deny("source=*&destination=api")
		deny("source=mail&destination=api")
		form := url.Values{"do": {"audit"}}
		confirm := func(denials ...string) {
			t.Helper()
			preview := s.post(page, form)
			expectPage(t, preview, 409, append(denials, "the default deny", "Suspend these denials")...)
			s.expectAllowed("web", "api", false)
			form.Set("confirmed", regexp.MustCompile(`name="confirmed" value="(\w+)"`).FindStringSubmatch(preview.Body.String())[1])
		}
		confirm("* =&gt; api (deny)", "stay in effect: mail =&gt; api (deny)")
		deny("source=job&destination=*")
		confirm("job =&gt; * (deny)") // which the first confirmation did not cover
		expectPage(t, s.post(page, form), 303)
		s.expectAllowed("web", "api", true)
		s.expectAllowed("mail", "api", false)
	}
}

func TestReview_NeverOverridesADeny(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.observe("web", "api", observed.Allowed)
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	expectPage(t, s.get("/ui/review?name=api"), 200, `value="default/default/web" checked`, "Deny all other callers")
	expectPage(t, s.get("/ui/enforce"), 200, "Default deny does not hold yet", "the default is allow", "Review 1 caller")
	s.Must("PUT", exactIntention, `{"Action":"deny"}`, nil)
	form := url.Values{"do": {"allow"}, "source": {"default/default/web"}}
	expectPage(t, s.post("/ui/review?name=api", form), 409, "nothing was saved", "explicit deny")
	s.expectAllowed("web", "api", false)
}

// A nightly job has made no call in the last hour.
func TestForms_ShowObservedCalls(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	s.observe("nightly", "api", observed.Allowed)
	expectText(t, s.post("/ui/intention", url.Values{"source": {"*"}, "destination": {"api"}, "action": {"deny"}}), "nightly → api none")
}

func TestEnforce_NamesThatFallBack(t *testing.T) {
	for _, page := range []string{"/ui/enforce", "/ui/review?name=api"} {
		s := newSite(t)
		s.logIn(routestest.Management)
		s.addFallback()
		expectText(t, s.get("/ui/enforce"), "api audit 0 Deploy it with the mesh")
		form := url.Values{"do": {"enforce"}}
		preview := s.post(page, form)
		if expectPage(t, preview, 409, "end the fallback", "Deploy api with the mesh first", "Let these calls fail"); t.Failed() {
			return
		}
		s.expectAllowed("web", "api", true)
		form.Set("confirmed", regexp.MustCompile(`name="confirmed" value="(\w+)"`).FindStringSubmatch(preview.Body.String())[1])
		expectPage(t, s.post(page, form), 303)
		s.expectAllowed("web", "api", false)
	}
}

func TestEnforce_CallsThatBypassTheMesh(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/connect/intentions/mode?destination=*", `{"Mode":"audit"}`, nil)
	s.addTask("api", 0, "1")
	s.observe("job", "api", observed.Allowed)
	s.Must("PUT", "/v1/connect/intentions/exact?source=job&destination=api", `{"Action":"allow"}`, nil)
	now := s.API.Traffic.Graph.Time()
	link := observed.Link{Service: named("web"), Kind: observed.Outbound, Peer: named("api"), Port: 80, First: now, Last: now}
	if _, err := s.API.Mesh.Intentions.Raft.Propose(t.Context(), fsm.LinksObserve{Put: []observed.Link{link}}); err != nil {
		t.Fatal(err)
	}

	const bypass = "Calls of web to api bypass the mesh"
	expectText(t, s.get("/ui/enforce"), "api audit 1 Some callers bypass the mesh", bypass)
	form := url.Values{"do": {"enforce"}}
	preview := s.post("/ui/review?name=api", form)
	if expectPage(t, preview, 409, "the intentions would not apply", bypass); t.Failed() {
		return
	}
	form.Set("confirmed", regexp.MustCompile(`name="confirmed" value="(\w+)"`).FindStringSubmatch(preview.Body.String())[1])
	expectPage(t, s.post("/ui/review?name=api", form), 303)
	expectText(t, s.get("/ui/review?name=api"), bypass, "They apply only to calls through the mesh")
}

// addFallback makes the name api fall back in a task of web.
func (s *site) addFallback() {
	s.Must("PUT", "/v1/connect/intentions/mode?destination=*", `{"Mode":"audit"}`, nil)
	s.Must("PUT", "/v1/config",
		`{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"api","Port":80,"Service":"api","Fallback":true}]}`, nil)
	s.Must("PUT", "/v1/catalog/register", `{"Node":"n1","Address":"127.0.0.1","Service":{"Service":"web-sidecar-proxy","Port":20000,
		"Kind":"connect-proxy","Proxy":{"DestinationServiceName":"web","Config":{"name_ports":[80]}}}}`, nil)
}
