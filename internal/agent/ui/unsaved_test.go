package ui_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestForm_Unsaved(t *testing.T) {
	const banner = "Your change is in force, but not yet safe."
	s := newSite(t)
	s.logIn(routestest.Management)
	bucket := &clitest.FailingBucket{}
	s.wrapAPI = func(api http.Handler) http.Handler {
		bucket.API = api
		return bucket
	}

	created := s.post("/ui/token", url.Values{"description": {"for the pipeline"}})
	expectPage(t, created, 303)
	address := created.Header().Get("Location")
	expectPage(t, s.get(address), 200, banner, "for the pipeline")
	expectPage(t, s.post(address, url.Values{"do": {"secret"}}), 200, "This is the token's secret")
	if len(bucket.Writes()) != 1 {
		t.Errorf("the writes are %q, want one", bucket.Writes())
	}

	s.wrapAPI = nil
	saved := s.post("/ui/token", url.Values{"description": {"later"}})
	if page := s.get(saved.Header().Get("Location")).Body.String(); strings.Contains(page, banner) {
		t.Errorf("the page after a saved write has the banner: %s", page)
	}
}
