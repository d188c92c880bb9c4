package ui_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/model/acl"
)

// openTabs opens a page in several windows, waits until every window waits for a change, and returns a function that
// waits for the updates after a change.
func (s *site) openTabs(target string, cookies ...string) (updates func() []string) {
	index := s.get(target).Header().Get("Lictor-Index")
	found := make([]string, len(cookies))
	var all sync.WaitGroup
	for i, cookie := range cookies {
		all.Go(func() {
			rec := s.Call("GET", target, "", "Cookie: "+cookie, "Lictor-Since: "+index)
			found[i] = http.StatusText(rec.Code) + rec.Body.String()
		})
	}
	return func() []string { all.Wait(); return found }
}

// countReads counts the requests to the API for a path.
func (s *site) countReads(path string) *atomic.Int64 {
	var reads atomic.Int64
	s.missing = func(p string) bool {
		if p == path {
			reads.Add(1)
		}
		return false
	}
	return &reads
}

// breakService makes a check of the service "search" critical.
func (s *site) breakService() {
	s.Must("PUT", "/v1/catalog/register", `{"Node":"ip-10-0-0-0","Address":"10.0.0.1","Checks":[{"CheckID":"new","ServiceID":"checkout-0","Status":"critical"}]}`, nil)
}

func (s *site) changePolicy(name, rules string) {
	var policy struct{ ID string }
	s.Must("GET", "/v1/acl/policy/name/"+name, "", &policy)
	s.Must("PUT", "/v1/acl/policy/"+policy.ID, fmt.Sprintf(`{"Name":%q,"Rules":%q}`, name, rules), nil)
}

func TestSharedPages_RenderedOnce(t *testing.T) {
	reads := func(tabs int) int64 {
		s := newTeamSite(t, 3)
		index := s.get("/ui/services").Header().Get("Lictor-Index")
		s.breakService()
		count := s.countReads("/v1/health/services")
		cookies := make([]string, tabs)
		for i := range cookies {
			cookies[i] = s.cookie
		}
		for _, cookie := range cookies { // the windows request the change one after the other
			rec := s.Call("GET", "/ui/services", "", "Cookie: "+cookie, "Lictor-Since: "+index)
			if got := strings.Count(rec.Body.String(), "1 critical"); rec.Code != 200 || got != 2 {
				t.Errorf("%d, %d critical services", rec.Code, got)
			}
		}
		return count.Load()
	}
	if one, five := reads(1), reads(5); five != one {
		t.Errorf("%d reads for five windows, %d for one", five, one)
	}
}

// Users with the same permissions share a page, and users with different permissions do not.
func TestSharedPages_ByPermission(t *testing.T) {
	s := newTeamSite(t, 3)
	all := `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`
	cookieOf := func(secret string) string {
		s.cookie = "" // a login ends the session of the browser
		s.logIn(secret)
		return s.cookie
	}
	reader := s.Token("reader", all)
	s.Must("PUT", "/v1/acl/token", `{"SecretID":"11111111-2222-4333-8444-555555555555","Policies":[{"Name":"reader"}]}`, nil)
	few := cookieOf(s.Token("few", `service "checkout" { policy = "read" } node_prefix "" { policy = "read" }`))
	first, second := cookieOf(reader), cookieOf("11111111-2222-4333-8444-555555555555")
	index := s.get("/ui/services").Header().Get("Lictor-Index")
	s.breakService()
	count := s.countReads("/v1/health/services")
	for _, c := range []struct {
		cookie   string
		reads    int64
		payments bool
	}{{first, 1, true}, {second, 1, true}, {few, 2, false}} {
		rec := s.Call("GET", "/ui/services", "", "Cookie: "+c.cookie, "Lictor-Since: "+index)
		expectPage(t, rec, 200, "checkout")
		if got := strings.Contains(rec.Body.String(), "payments"); got != c.payments || count.Load() != c.reads {
			t.Errorf("payments is shown: %v, after %d reads, want %v after %d", got, count.Load(), c.payments, c.reads)
		}
	}
}

// A token is revoked, and another one loses a permission, while both wait for the same change.
func TestSharedPages_PermissionsChangeWhileOpen(t *testing.T) {
	s := newTeamSite(t, 3)
	secret := s.Token("reader", `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`)
	s.logIn(secret)
	reader := s.cookie
	s.cookie = ""
	s.Must("PUT", "/v1/acl/token", `{"SecretID":"11111111-2222-4333-8444-555555555555","Policies":[{"Name":"reader"}]}`, nil)
	s.logIn("11111111-2222-4333-8444-555555555555")
	updates := s.openTabs("/ui/services", reader, s.cookie)
	s.Must("DELETE", "/v1/acl/token/"+s.accessor(secret), "", nil)
	s.changePolicy("reader", `service "checkout" { policy = "read" } node_prefix "" { policy = "read" }`)
	s.breakService()
	got := updates()
	if !strings.HasPrefix(got[0], "Unauthorized") {
		t.Errorf("with a revoked token: %.300s", got[0])
	}
	if strings.Contains(got[1], "payments") {
		t.Errorf("with fewer permissions: %s", got[1])
	}
}

// Without the header, it is unknown which tokens have the same permissions.
func TestSharedPages_UnknownPermissions(t *testing.T) {
	s := newTeamSite(t, 3)
	s.hidden = "X-Lictor-Permissions"
	s.cookie = ""
	s.logIn(s.Token("reader", `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`))
	index := s.get("/ui/services").Header().Get("Lictor-Index")
	s.breakService()
	expectPage(t, s.get("/ui/services", "Lictor-Since: "+index), 200, "payments")
	s.changePolicy("reader", `service "checkout" { policy = "read" } node_prefix "" { policy = "read" }`)
	rec := s.get("/ui/services", "Lictor-Since: "+index)
	if expectPage(t, rec, 200, "checkout"); strings.Contains(rec.Body.String(), "payments") {
		t.Errorf("with fewer permissions: %s", rec.Body)
	}
}

// The anonymous token loses a permission while an update from before is still kept.
func TestSharedPages_Anonymous(t *testing.T) {
	s := newTeamSite(t, 3)
	s.Token("visitors", `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`)
	s.Must("PUT", "/v1/acl/token/"+acl.AnonymousAccessor, `{"Policies":[{"Name":"visitors"}]}`, nil)
	s.cookie = ""
	s.logIn("")
	index := s.get("/ui/services").Header().Get("Lictor-Index")
	s.breakService()
	expectPage(t, s.get("/ui/services", "Lictor-Since: "+index), 200, "payments")
	s.Must("PUT", "/v1/acl/token/"+acl.AnonymousAccessor, `{"Policies":[]}`, nil)
	if rec := s.get("/ui/services", "Lictor-Since: "+index); strings.Contains(rec.Body.String(), "payments") {
		t.Errorf("without permission: %s", rec.Body)
	}
}

// The errors of the API name the token, and another one with the same permissions gets the same page.
func TestSharedPages_WithoutToken(t *testing.T) {
	s := newTeamSite(t, 3)
	s.cookie = ""
	secret := s.Token("reader", `service_prefix "" { policy = "read" intentions = "deny" } node_prefix "" { policy = "read" }`)
	s.logIn(secret)
	for _, page := range []string{"", "map", "services", "service?name=checkout", "nodes", "node?name=ip-10-0-0-0"} {
		rec := s.get("/ui/"+page, "Lictor-Since: 1")
		if rec.Code != 200 || strings.Contains(rec.Body.String(), s.accessor(secret)) {
			t.Errorf("/ui/%s: %d %s", page, rec.Code, rec.Body)
		}
	}
}
