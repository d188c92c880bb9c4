package ui_test

import (
	"encoding/base64"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/browser"
)

// testFormsLoseNothing has the steps in which a form could destroy an object or the user's text.
func testFormsLoseNothing(scripts bool) func(*site, *browser.Window, string) {
	return func(s *site, w *browser.Window, ui string) {
		w.Emulate(browser.Emulation{NoScripts: !scripts})
		defer w.Emulate(browser.Emulation{})
		s.Must("PUT", "/v1/namespace", `{"Name":"team-1","Description":"theirs"}`, nil)
		var own struct{ AccessorID, SecretID string }
		s.Must("PUT", "/v1/acl/token", `{"Policies":[{"Name":"global-management"}]}`, &own)
		enter(w, ui, own.SecretID)

		w.Go(ui + "namespace")
		w.Type("#name", "team-1")
		w.Click("//button[.='Create']")
		w.WaitForText("already exists")

		w.Go(ui + "silence?name=api")
		w.Type("#reason", "mine")
		w.Type("#duration", "10 min")
		s.Must("PUT", "/v1/connect/silences/api", `{"Reason":"their upgrade","Duration":"1h"}`, nil)
		w.Click("//button[.='Silence']")
		w.WaitForText("their upgrade")
		s.Must("PUT", "/v1/connect/silences/api", `{"Reason":"their second","Duration":"1h"}`, nil)
		w.Click("//button[.='End the silence']")
		w.WaitForText("their second")

		s.Must("PUT", "/v1/kv/k", "a\r\nb\r\n", nil)
		w.Go(ui + "key?name=k")
		w.Click("//option[.='text']")
		w.Click("//button[.='Save']")
		w.WaitForText("Saved.")
		s.expectKey("a\r\nb\r\n", 0)
		expectValue(s, w, "value", "a\nb\n")

		policy := s.idOf("policy", `{"Name":"p"}`)
		for _, c := range []struct{ page, field, route string }{
			{"key?name=k", "value", "/v1/kv/k"}, {"policy?id=" + policy, "rules", "/v1/acl/policy/" + policy},
		} {
			w.Go(ui + c.page)
			w.Type("#"+c.field, "# my text")
			s.Must("DELETE", c.route, "", nil)
			w.Click("//button[.='Save']")
			w.WaitForText("was deleted after you opened it")
			expectValue(s, w, c.field, "# my text")
		}

		s.Must("PUT", "/v1/kv/k", "old", nil)
		w.Go(ui + "key?name=k")
		w.Click("//summary[.='Delete']")
		s.Must("PUT", "/v1/kv/k", "important", nil)
		if scripts {
			w.WaitForText("9 bytes")
		}
		w.Click("//button[.='Delete k']")
		w.WaitForText("Another user has changed this")
		s.expectKey("important", 0)

		s.Must("PUT", "/v1/kv/motd?ns=team-1", "x", nil)
		w.Go(ui + "namespace?id=team-1")
		w.Click("//summary[.='Delete']")
		w.Click("//button[.='Delete team-1']")
		w.WaitForText("Keys (1): motd")
		if scripts {
			newViewer(s.t, w).check("deleted-with-it")
		}
		w.Click("//button[.='Delete anyway']")
		w.WaitForText("New namespace")

		w.Go(ui + "token?id=" + own.AccessorID)
		w.Click("input[value=global-management]")
		w.Click("//button[.='Save']")
		w.WaitForText("Your own token loses acl:write")
		w.Click("//button[.='Continue anyway']")
		w.WaitForText("Saved.")
	}
}

func expectValue(s *site, w *browser.Window, id, want string) {
	s.t.Helper()
	if got := w.Script("return document.getElementById('" + id + "').value"); got != want {
		s.t.Errorf("the field %s has %q, want %q", id, got, want)
	}
}

func testKeyFormats(s *site, w *browser.Window, ui string) {
	enter(w, ui, routestest.Management)
	for _, value := range keyValues {
		s.Must("PUT", "/v1/kv/k", value, nil)
		w.Go(ui + "key?name=k")
		w.Click("//option[.='text']")
		w.Click("//option[.='base64']")
		expectValue(s, w, "value", base64.StdEncoding.EncodeToString([]byte(value)))
		w.Click("//option[.='text']")
		w.Click("//button[.='Save']")
		w.WaitForText("Saved.")
		s.expectKey(value, 0)
	}
	w.Go(ui + "key?name=k") // the last value has CRLF
	w.Click("//option[.='text']")
	w.Type("#value", "x\ny")
	w.Click("//button[.='Save']")
	w.WaitForText("Saved.")
	s.expectKey("x\r\ny", 0)
}

// The page of a namespace that is being deleted has no form.
func testEditorOutlastsItsForm(s *site, w *browser.Window, ui string) {
	s.Must("PUT", "/v1/namespace", `{"Name":"team"}`, nil)
	enter(w, ui, routestest.Management)
	w.Go(ui + "namespace?id=team")
	w.Type("#description", "my text")
	s.Must("DELETE", "/v1/namespace/team", "", nil)
	w.WaitForText("Another user has changed or deleted this")
	expectValue(s, w, "description", "my text")
}
