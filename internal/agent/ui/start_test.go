package ui_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func TestStartPage_StateOfTheCluster(t *testing.T) {
	s := newTeamSite(t, 3)
	page := s.get("/ui/")
	expectPage(t, page, 200, "of 2 healthy", "Leader node-s1", "Lictor 0.2.0&#43;abc", "servers that can fail without losing quorum: 0",
		`<p class="figure">4</p>`, "1 critical</a>", "3 passing</a>", "Recent changes", "Upcoming expirations")
	if strings.Contains(page.Body.String(), "sidecar-proxy") {
		t.Error("sidecars are listed")
	}
}

func TestStartPage_ExpiringTokens(t *testing.T) {
	s := newTeamSite(t, 3)
	s.Must("PUT", "/v1/acl/token", `{"Description":"deployments","ExpirationTTL":"1h"}`, nil)
	s.Must("PUT", "/v1/acl/token", `{"Description":"ACL token for backups","ExpirationTTL":"2h"}`, nil)
	_, section, _ := strings.Cut(s.get("/ui/").Body.String(), "Upcoming expirations")
	section, _, _ = strings.Cut(section, "</section>")
	rows := strings.Split(section, "<li>")
	for _, description := range []string{"deployments", "for backups"} {
		i := slices.IndexFunc(rows, func(row string) bool { return strings.Contains(row, description) })
		if i < 0 || strings.Count(rows[i], "ACL token") != 1 {
			t.Errorf(`want a row for %q with "ACL token" once: %s`, description, section)
		}
	}
}

// Counts depend on permissions: the page has to name missing permissions instead of showing zeros.
func TestStartPage_MissingPermission(t *testing.T) {
	s := newTeamSite(t, 3)
	s.logIn(s.Token("stranger", `key "a" { policy = "read" }`))
	page := s.get("/ui/")
	expectPage(t, page, 200, "Your token lacks operator:read.", "Your token is not allowed to view any service.",
		"Your token is not allowed to view any instance.", "that you may view")
	if strings.Contains(page.Body.String(), `class="figure"`) {
		t.Error("the page has a number")
	}
	s.logIn(s.Token("team", `service "checkout" { policy = "read" } node_prefix "" { policy = "read" }`))
	expectPage(t, s.get("/ui/"), 200, `<p class="figure">1</p>`, "Your token is not allowed to view all services.")
}

func TestStartPage_MissingRoutes(t *testing.T) {
	s := newTeamSite(t, 3)
	s.missing = func(path string) bool {
		return path == "/v1/health/services" || path == "/v1/catalog/changes" || path == "/v1/operator/expirations"
	}
	page := s.get("/ui/")
	expectPage(t, page, 200, "check", "Leader node-s1")
	if got := strings.Count(page.Body.String(), "Not available"); got != 4 {
		t.Errorf("%d parts say that they are missing: %s", got, page.Body)
	}
	expectPage(t, s.get("/ui/services"), 404)
}

// Without a leader no part of the page can be read, and the page has an error.
func TestStartPage_NoLeader(t *testing.T) {
	s := newTeamSite(t, 3)
	s.failure = func(w http.ResponseWriter) { http.Error(w, "No cluster leader", http.StatusInternalServerError) }
	page := s.get("/ui/")
	expectPage(t, page, 200, "There is no leader", "No cluster leader", "Problems could not be checked")
	if index := page.Header().Get("Lictor-Index"); index != "1" {
		t.Errorf("index %s: the browser does not update the page", index)
	}
	s.failure = nil
	expectPage(t, s.get("/ui/", "Lictor-Since: 1"), 200, "Leader node-s1")
}

// A token is revoked while its page waits for a change.
func TestStartPage_TokenRevokedWhileOpen(t *testing.T) {
	s := newTeamSite(t, 3)
	reader := s.Token("reader", `operator = "read" service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`)
	s.logIn(reader)
	index := s.get("/ui/").Header().Get("Lictor-Index")
	answer := make(chan *httptest.ResponseRecorder)
	go func() { answer <- s.get("/ui/", "Lictor-Since: "+index) }()
	s.Must("DELETE", "/v1/acl/token/"+s.accessor(reader), "", nil)
	expectPage(t, <-answer, http.StatusUnauthorized, "Your token has expired or was deleted.")
}

// accessor returns the accessor ID of a token.
func (s *site) accessor(secret string) string {
	s.t.Helper()
	var t struct{ AccessorID string }
	if err := json.Unmarshal(s.Call("GET", "/v1/acl/token/self", "", "X-Consul-Token: "+secret).Body.Bytes(), &t); err != nil {
		s.t.Fatal(err)
	}
	return t.AccessorID
}
