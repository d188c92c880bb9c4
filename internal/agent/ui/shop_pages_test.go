package ui_test

import (
	"html"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

var tagsAndSpace = regexp.MustCompile(`(?:\s|<[^>]*>)+`)

// expectText checks the text of a page, in which markup and white space count as one space.
func expectText(t testing.TB, page *httptest.ResponseRecorder, texts ...string) {
	t.Helper()
	_, content, _ := strings.Cut(page.Body.String(), "<main")
	got := html.UnescapeString(tagsAndSpace.ReplaceAllString(content, " "))
	for _, text := range texts {
		if !strings.Contains(got, text) {
			t.Errorf("no %q in %s", text, got)
		}
	}
}

func newShop(t testing.TB) *site {
	s := newSite(t)
	s.addShop()
	s.logIn(routestest.Management)
	return s
}

func TestShop_Pages(t *testing.T) {
	s, canary := newShop(t), taskID("payments", 2)
	for page, want := range map[string][]string{
		"services": {"3 passing 80% 150/s 98 ms"},
		"service?name=payments": {
			canary[:8] + " passing", "42 eu-west-1c 2 h 127.0.8.12:8080", "fraud 127.0.0.1:9001", "returns allow POST /refunds/* deny /admin",
			"POST /refunds/* service ledger", "header x-canary is yes service payments subset canary failover service payments subset stable",
			"all other requests split by weight 80% service payments subset stable 20%",
			"The service-splitter was changed by ", "Splits[0].Weight: 95 → 80",
		},
		canaryPage:                   {"payments · " + canary[:8], "Revision 42 Zone eu-west-1c Age 2 h", "ledger 127.0.0.1:9002"},
		"intentions?find=refunds":    {"returns → payments allow POST /refunds/*; deny /admin"},
		"search?find=" + canary[:10]: {"Instances payments-" + canary},
		"search?find=LEDGER":         {"Services ledger", "Intentions invoices → ledger"},
		"search?find=global-m":       {"Policies global-management"},
		"search?find=%3Cb%3E":        {"Results for “<b>”", "Nothing that you may view matches."},
	} {
		expectText(t, s.get("/ui/"+page), want...)
	}
	s.logIn(s.Token("team", `service "tax" { policy = "read" } node_prefix "" { policy = "read" }`))
	expectText(t, s.get("/ui/search?find="+canary), "Nothing that you may view matches.", "Not searched")
}

// The first rule that a page names is enough.
func TestPermissions_RuleSuffices(t *testing.T) {
	rule := regexp.MustCompile(`(?s)<pre id="rule">(.*?)</pre>`)
	for _, c := range []struct {
		page string
		form url.Values
	}{
		{"intention", url.Values{"source": {"web"}, "destination": {"api"}, "action": {"deny"}}},
		{"call?source=default/default/web&destination=default/default/api", url.Values{"do": {"allow"}}},
		{"policy", url.Values{"name": {"new"}}},
		{"service?name=payments", nil}, {canaryPage, nil}, {"services", nil}, {"map", nil}, {"nodes", nil}, {"intentions", nil},
		{"enforce", nil}, {"", nil},
	} {
		t.Run(c.page, func(t *testing.T) {
			s := newSite(t)
			s.addTask("payments", 2, "42")
			s.reportCalls("web", "api", 0, 1)
			s.Must("PUT", "/v1/connect/intentions/exact?source=web&destination=db", `{"Action":"allow"}`, nil)
			request := func(rules string) *httptest.ResponseRecorder {
				s.logIn(s.Token("t"+taskID(rules, 0), rules))
				if c.form != nil {
					return s.post("/ui/"+c.page, c.form)
				}
				return s.get("/ui/" + c.page)
			}
			first := request(`key "a" { policy = "read" }`).Body.String()
			found := rule.FindStringSubmatch(first)
			if found == nil {
				t.Fatalf("the page names no rule: %s", first)
			}
			page := request(html.UnescapeString(found[1]))
			if text := page.Body.String(); page.Code >= 400 || strings.Contains(text, "lacks") || rule.MatchString(text) {
				t.Errorf("with %s: status %d, %s", found[1], page.Code, text)
			}
		})
	}
}

func TestLeaderless_StaleReads(t *testing.T) {
	t.Parallel()
	s := newTeamSite(t, 3)
	index := s.get("/ui/services").Header().Get("Lictor-Index")
	update := make(chan *httptest.ResponseRecorder)
	go func() { update <- s.get("/ui/services", "Lictor-Since: "+index) }()
	s.leaderless.Store(true)
	expectPage(t, <-update, 200, "The servers have no leader.", "checkout")
	s.logIn(routestest.Management)
	for _, page := range []string{"", "map", "service?name=checkout", "intentions", "tokens", "search?find=checkout"} {
		expectPage(t, s.get("/ui/"+page), 200, "The servers have no leader.")
	}
	go func() { update <- s.get("/ui/services", "Lictor-Since: "+index, "Lictor-Leaderless: yes") }()
	s.leaderless.Store(false)
	if page := (<-update).Body.String(); strings.Contains(page, "no leader") || !strings.Contains(page, "checkout") {
		t.Errorf("page after the leader's return: %s", page)
	}
}

// A page that follows several reads learns of the loss in its first read. The later ones must not wait for a change.
func TestLeaderless_LostBetweenReads(t *testing.T) {
	t.Parallel()
	s := newTeamSite(t, 3)
	index := s.get("/ui/nodes").Header().Get("Lictor-Index")
	s.onQuery = func(q url.Values) {
		if q.Has("stale") && q.Has("index") {
			t.Errorf("a read blocks after the loss of the leader: %s", q.Encode())
			q.Del("index")
		}
		s.leaderless.Store(true)
	}
	expectPage(t, s.get("/ui/nodes", "Lictor-Since: "+index), 200, "The servers have no leader.", `id="outdated"`)
}
