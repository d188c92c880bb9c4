package ui_test

import (
	"fmt"
	"maps"
	"net/http/httptest"
	"net/url"
	"regexp"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

func (s *site) expectAllowed(source, destination string, want bool) {
	s.t.Helper()
	var got struct{ Allowed bool }
	s.Must("GET", "/v1/connect/intentions/check?source="+source+"&destination="+destination, "", &got)
	if got.Allowed != want {
		s.t.Errorf("%s → %s: allowed = %v, want %v", source, destination, got.Allowed, want)
	}
}

// field returns the value of a form field on a page.
func field(t testing.TB, page *httptest.ResponseRecorder, name string) string {
	t.Helper()
	found := regexp.MustCompile(`name="` + name + `" value="([^"]*)"`).FindStringSubmatch(page.Body.String())
	if found == nil {
		t.Fatalf("no field %s in %s", name, page.Body)
	}
	return found[1]
}

func TestForms_ShowDeniedCalls(t *testing.T) {
	const all = "intention?id=default/default/*>default/default/api"
	for _, c := range []struct {
		name, page string
		form       url.Values
		shown      string
	}{
		{"new intention", "intention", url.Values{"source": {"web"}, "destination": {"api"}, "action": {"deny"}}, "web"},
		{"changed intention", all, url.Values{"action": {"deny"}}, "web"},
		{"deleted intention", all, url.Values{"do": {"delete"}}, "web"},
		{"wildcard on the map", "call?source=default/default/*&destination=default/default/api", url.Values{"do": {"deny"}}, "web"},
		{"deleted on the map", "call?source=default/default/*&destination=default/default/api", url.Values{"do": {"remove"}}, "web"},
		{"deleted namespace", "namespace?id=team", url.Values{"do": {"delete"}}, "team/jobs"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t)
			s.logIn(routestest.Management)
			s.Must("PUT", "/v1/namespace", `{"Name":"team"}`, nil)
			s.Must("PUT", "/v1/connect/intentions/exact?source=*&destination=api", `{"Action":"allow"}`, nil)
			s.Must("PUT", "/v1/connect/intentions/exact?source=team/jobs&destination=api", `{"Action":"allow"}`, nil)
			s.reportCalls("web", "api", 12, 0)
			jobs := named("jobs")
			jobs.Namespace = "team"
			pair := callstats.Pair{Source: jobs, Destination: named("api")}
			s.API.Traffic.Calls.History.Add(callstats.Counts{Pair: pair, Allowed: 1, Last: time.Now()})
			form := maps.Clone(c.form)
			if c.page == all || c.shown != "web" {
				form.Set("index", field(t, s.get("/ui/"+c.page), "index"))
			}
			preview := s.post("/ui/"+c.page, form)
			expectPage(t, preview, 409, "Nothing was changed yet", fmt.Sprintf("<bdi>%s</bdi> → <bdi>api</bdi>", c.shown))
			s.expectAllowed(c.shown, "api", true)
			form.Set("confirmed", field(t, preview, "confirmed"))
			expectPage(t, s.post("/ui/"+c.page, form), 303)
			if c.shown == "web" {
				s.expectAllowed("web", "api", false)
			}
		})
	}
}

func TestForms_ConfirmationCoversOnlyShownCalls(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	s.reportCalls("web", "api", 12, 0)
	form := url.Values{"source": {"*"}, "destination": {"api"}, "action": {"deny"}}
	form.Set("confirmed", field(t, s.post("/ui/intention", form), "confirmed"))
	s.reportCalls("<i>", "api", 1, 0)
	expectPage(t, s.post("/ui/intention", form), 409, "<bdi>&lt;i&gt;</bdi>")
	form.Set("destination", "idle")
	expectPage(t, s.post("/ui/intention", form), 303)

	s.missing = func(path string) bool { return path == "/v1/connect/intentions/preview" }
	form = url.Values{"source": {"web"}, "destination": {"api"}, "action": {"deny"}}
	expectPage(t, s.post("/ui/intention", form), 409, "cannot determine whether", "Not available", "Continue anyway")
}

func TestCallPage_CallsAfterItWasOpened(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/connect/intentions/exact?source=web&destination=api", `{"Action":"allow"}`, nil)
	page := s.get("/ui/" + webToAPI)
	expectText(t, page, "This would not have denied any call")
	s.reportCalls("web", "api", 12, 0)
	expectText(t, s.post("/ui/"+webToAPI, url.Values{"do": {"deny"}}), "web → api 12", "Deny these calls")
}
