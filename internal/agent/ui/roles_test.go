package ui_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/acl"
)

func TestRoles_PagesAndActions(t *testing.T) {
	for rules, status := range map[string]int{acl.ViewerRules(): http.StatusForbidden, acl.OperatorRules(nil): http.StatusSeeOther} {
		s := newSite(t)
		for _, one := range sample {
			s.Must("PUT", one.path, one.body, nil)
		}
		s.reportCalls("shop", "web", 12, 0)
		s.logIn(s.Token("role", rules))
		for _, page := range append([]string{"enforce", "review?name=web", "revocations", "peerings"}, pages...) {
			rec := s.get("/ui/" + page)
			if !strings.HasPrefix(page, "key") && (rec.Code != http.StatusOK || strings.Contains(rec.Body.String(), "How to get permission")) {
				t.Errorf("GET /ui/%s = %d, want the complete page: %s", page, rec.Code, rec.Body)
			}
		}
		expectPage(t, s.post("/ui/intention", url.Values{"source": {"a"}, "destination": {"b"}, "action": {"allow"}}), status)
		expectPage(t, s.post("/ui/revoke?service=web", url.Values{"do": {"revoke"}, "force": {"on"}}), status)
	}
}
