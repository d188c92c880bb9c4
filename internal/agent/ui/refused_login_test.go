package ui_test

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/people"
)

const (
	refusedTask  = "0123abcd0123456789abcdef01234567"
	grantsWeb    = `"BindType":"service","BindName":"web"`
	allowThisOne = "Allow this login"
)

var ruleForWeb = url.Values{"method": {"m"}, "selector": {`entity_name == "web"`}, "type": {"service"}, "name": {"web"}}

// logInTask returns the page of a refused login of refusedTask, "" if it has succeeded.
func (s *site) logInTask(method, bearer string) string {
	body := fmt.Sprintf(`{"AuthMethod":%q,"BearerToken":%q,"Meta":{"consul.hashicorp.com/task-id":%q}}`, method, bearer, refusedTask)
	if response := s.Call("POST", "/v1/acl/login", body); response.Code != http.StatusOK {
		return "/ui/refused?id=" + response.Header().Get("X-Lictor-Login-Id")
	}
	return ""
}

func (s *site) revokeRefusedTask() {
	s.Must("PUT", "/v1/connect/revocations/task/"+refusedTask, `{"Force":true}`, nil)
}

func TestRefusedLogin_AdviceByCause(t *testing.T) {
	for _, c := range []struct {
		name, method, settings, rule, bearer string
		revoked                              bool
		solution                             string
		offersRule                           bool
	}{
		{name: "no rule", solution: "add a binding rule to the auth method", offersRule: true},
		{name: "no matching rule", rule: grantsWeb + `,"Selector":"entity_name==db"`, solution: "add a binding rule that", offersRule: true},
		{name: "revoked task", rule: grantsWeb, revoked: true, solution: "stop the task"},
		{name: "revoked task without a rule", revoked: true, solution: "stop the task"},
		{name: "missing role", rule: `"BindType":"role","BindName":"ops"`, solution: "create the role"},
		{name: "invalid name", rule: `"BindType":"service","BindName":"${entity_name}"`, bearer: "a.b:x", solution: "exclude this identity"},
		{name: "missing namespace", settings: `,"NamespaceRules":[{"BindNamespace":"team"}]`, rule: grantsWeb, solution: "create the namespace"},
		{name: "rule of a controller deleted", method: ecsstatus.ControllerPrefix + "a", solution: "run lictor setup"},
		{name: "rule of people deleted", method: people.Method, solution: "run lictor setup"},
		{name: "not trusted", bearer: "outsider:x", solution: "let the auth method trust it"},
		{name: "wrong credentials", bearer: "web:wrong", solution: "if the client is yours, check its credentials"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t)
			s.logIn(routestest.Management)
			method := cmp.Or(c.method, "m")
			s.Must("PUT", "/v1/acl/auth-method", `{"Name":"`+method+`","Type":"aws-iam","Config":{"Password":"x"}`+c.settings+`}`, nil)
			if c.rule != "" {
				s.Must("PUT", "/v1/acl/binding-rule", `{"AuthMethod":"m",`+c.rule+`}`, nil)
			}
			if c.revoked {
				s.revokeRefusedTask()
			}
			address := s.logInTask(method, cmp.Or(c.bearer, "web:x"))

			page := s.get(address)
			expectPage(t, page, http.StatusOK, "Solution: "+c.solution)
			text := page.Body.String()
			if strings.Contains(text, allowThisOne) != c.offersRule || strings.Contains(text, "binding-rule create") && !c.offersRule {
				t.Errorf("want the offer of a rule: %t, in %s", c.offersRule, text)
			}
			if !c.offersRule {
				expectPage(t, s.post(address, ruleForWeb), http.StatusConflict, "No binding rule was added")
				return
			}
			expectPage(t, s.post(address, ruleForWeb), http.StatusSeeOther)
			if s.logInTask(method, "web:x") != "" {
				t.Error("the login is refused with the offered rule")
			}
			expectPage(t, s.post(address, ruleForWeb), http.StatusConflict, "This login would succeed now")
		})
	}
}
