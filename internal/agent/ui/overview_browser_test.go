package ui_test

import (
	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/browser"
)

func testCallOnMap(s *site, w *browser.Window, ui string) {
	s.Must("PUT", "/v1/connect/intentions/exact?source=web&destination=api", `{"Action":"allow"}`, nil)
	s.reportCalls("web", "api", 12, 0)
	allowed := func(want string) {
		s.t.Helper()
		if rec := s.Call("GET", "/v1/connect/intentions/check?source=web&destination=api", "", routestest.AsManagement); rec.Body.String() != want {
			s.t.Errorf("the API answers %s", rec.Body)
		}
	}
	enter(w, ui, routestest.Management)
	w.Click("//nav//a[.='Map']")
	w.Click("a.line.used text")
	w.WaitForText("This would have denied 12 calls")
	w.Click("//button[.='Deny these calls']")
	w.WaitForText("this would deny calls that work now")
	allowed(`{"Allowed":true}`)
	w.Click("//*[@id='preview']//button[.='Deny these calls']")
	w.Click("//td/a[.='denied']")
	allowed(`{"Allowed":false}`)
	w.Click("//button[.='Allow these calls']")
	w.WaitForText("allowed and used")
	allowed(`{"Allowed":true}`)
}

func testRefusedLogin(s *site, w *browser.Window, ui string) {
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"m","Type":"aws-iam","Config":{"Password":"secret"}}`, nil)
	login := func(want int) {
		s.t.Helper()
		if code := s.Call("POST", "/v1/acl/login", `{"AuthMethod":"m","BearerToken":"web:secret"}`).Code; code != want {
			s.t.Errorf("the login is answered with %d", code)
		}
	}
	login(403)
	enter(w, ui, routestest.Management)
	w.WaitForText("Refused logins")
	w.Click("#row-logins-0 a")
	w.WaitForText("add a binding rule to the auth method")
	w.Click("//button[.='Add the binding rule']")
	w.WaitForText("This login would succeed now")
	login(200)
}
