package ui_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/browser"
)

func TestRevoke_UnknownTask(t *testing.T) {
	const task = "0123abcd0123456789abcdef01234567"
	s := newSite(t)
	s.logIn(routestest.Management)
	expectPage(t, s.post("/ui/revoke?task="+task, url.Values{"do": {"revoke"}}), http.StatusNotFound, "I have checked the ID")
	expectPage(t, s.get("/ui/revocations"), http.StatusOK, "Nothing is revoked")
	expectPage(t, s.post("/ui/revoke?task="+task, url.Values{"do": {"revoke"}, "force": {"on"}}), http.StatusSeeOther)
	expectPage(t, s.get("/ui/revocations"), http.StatusOK, "task "+task)
}

func testRevocation(s *site, w *browser.Window, ui string) {
	s.addTask("api", 0, "1")
	enter(w, ui, routestest.Management)
	v := newViewer(s.t, w)
	v.show("revoke", ui+"revoke?service=api")
	w.Click("//button[.='Revoke']")
	w.WaitForText("renewing")
	w.Click("//nav//a[.='Services']")
	w.Click("//main//a[.='api']")
	w.Click("#instances a")
	w.Click("//a[.='Revoke']")
	w.Click("//button[.='Revoke']")
	w.WaitForText("refused")
	v.check("revocations")
}
