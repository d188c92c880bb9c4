package ui_test

import (
	"maps"
	"net/url"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

// Without the index, the API would store both of two changes that were made at once.
func TestObjects_UpdateWithIndex(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	var policy, role, rule struct{ ID string }
	var token struct{ AccessorID string }
	s.Must("PUT", "/v1/acl/policy", `{"Name":"p"}`, &policy)
	s.Must("PUT", "/v1/acl/role", `{"Name":"r","Policies":[{"Name":"p"}]}`, &role)
	s.Must("PUT", "/v1/acl/token", `{"Description":"t"}`, &token)
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"m","Type":"aws-iam","Config":{"Password":"x"}}`, nil)
	s.Must("PUT", "/v1/acl/binding-rule", `{"AuthMethod":"m","BindType":"service","BindName":"web"}`, &rule)
	s.Must("PUT", "/v1/namespace", `{"Name":"team"}`, nil)
	s.Must("PUT", "/v1/partition", `{"Name":"unit"}`, nil)
	s.Must("PUT", "/v1/connect/intentions/exact?source=web&destination=api", `{"Action":"allow"}`, nil)
	for address, form := range map[string]url.Values{
		"policy?id=" + policy.ID:       {"name": {"p"}},
		"role?id=" + role.ID:           {"name": {"r"}, "policies": {"p"}},
		"token?id=" + token.AccessorID: {},
		"auth-method?id=m":             {"config": {`{"Password":"x"}`}},
		"binding-rule?id=" + rule.ID:   {"type": {"service"}, "bind": {"web"}},
		"namespace?id=team":            {},
		"partition?id=unit":            {},
		"intention?id=web%3Eapi":       {"action": {"allow"}},
	} {
		t.Run(address, func(t *testing.T) {
			page := s.get("/ui/" + address)
			expectPage(t, page, 200)
			version := versionOf(t, page)
			cas := ""
			s.onQuery = func(q url.Values) { cas += q.Get("cas") }
			defer func() { s.onQuery = nil }()
			sent := url.Values{"description": {"changed"}, "index": {version}}
			maps.Copy(sent, form)
			if got := s.post("/ui/"+address, sent); got.Code != 303 || cas != version {
				t.Errorf("%d, written with cas=%q, want %s", got.Code, cas, version)
			}
		})
	}
}
