package ui_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

func TestCall_AdvisesServicesFile(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/partition", `{"Name":"pay"}`, nil)
	s.Must("PUT", "/v1/namespace?partition=pay", `{"Name":"team"}`, nil)
	s.Must("PUT", "/v1/connect/intentions/exact?partition=pay&ns=team&source=web&destination=api", `{"Action":"deny"}`, nil)
	for owner, want := range map[string]bool{"shop": false, servicesfile.MarkedOwner("shop"): true} {
		entry := `{"Kind":"proxy-defaults","Name":"global","Meta":{"` + configentry.OwnerKey + `":"` + owner + `"}}`
		s.Must("PUT", "/v1/config?partition=pay", entry, nil)
		page := s.get("/ui/call?partition=pay&ns=team&source=pay/team/web&destination=pay/team/api")
		expectPage(t, page, http.StatusOK)
		if got := strings.Contains(page.Body.String(), `id="services-file"`); got != want {
			t.Errorf("with the owner %q the page names services.yaml: %t, want %t", owner, got, want)
		}
	}
}
