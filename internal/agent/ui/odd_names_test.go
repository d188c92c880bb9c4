package ui_test

import (
	"net/url"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

func TestPages_OddNames(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	for _, name := range []string{"50%", "a/b", "..", "../../catalog/nodes", "a b", "a+b", "%2e%2e", "a?b", "a#b", "über", ">", "a>b"} {
		q := url.QueryEscape(name)
		for _, page := range []string{
			"policy?id=", "role?id=", "token?id=", "auth-method?id=", "binding-rule?id=", "namespace?id=", "partition?id=", "intention?id=", "refused?id=",
			"call?source=web&destination=", "call?destination=api&source=", "map?service=", "service?name=", "node?name=", "key?name=", "keys?prefix=", "places?partition=", "keys?ns=", "services?ns=", "policies?partition=",
		} {
			got := s.get("/ui/" + page + q)
			if got.Code != 200 && got.Code != 400 && got.Code != 404 {
				t.Errorf("%s%s: %d %s", page, q, got.Code, got.Body)
			}
		}
	}
}
