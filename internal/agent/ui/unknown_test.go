package ui_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

func TestPages_UnknownService(t *testing.T) {
	s := newSite(t)
	s.addPartition()
	s.Must("PUT", "/v1/connect/intentions/exact?source=shop/default/web&destination=shop/default/api", `{"Action":"deny"}`, nil)
	s.Must("PUT", "/v1/config?partition=shop", `{"Kind":"service-resolver","Name":"virtual","Redirect":{"Service":"api"}}`, nil)
	s.logIn(routestest.Management)
	for page, want := range map[string]string{
		"service?name=apii":       "No service named apii is known. Did you mean api ?",
		"review?name=apii":        "No service named apii is known. Did you mean api ?",
		"map?service=apii":        "No service named apii is known. Did you mean api ?",
		"service?name=web":        "No service named web is known. Did you mean team-1/web ?",
		"service?name=team-1/web": "Did you mean web in the namespace team-1 ?",
		"service?name=zzz":        "No service named zzz is known.",

		"call?source=shop/default/web&destination=shop/default/api": "No service named web is known. Did you mean team-1/web ?",
	} {
		expectText(t, s.get("/ui/"+page+"&partition=shop"), want)
	}
	for _, page := range []string{"service?name=API", "service?name=virtual", "service?name=nightly&ns=team-1"} {
		if body := s.get("/ui/" + page + "&partition=shop").Body.String(); strings.Contains(body, "unknown-name") {
			t.Errorf("%s is called unknown", page)
		}
	}
}

func TestPages_UnknownServiceOffersOnlyReadable(t *testing.T) {
	s := newSite(t)
	s.registerService("api", "passing")
	s.registerService("apis", "passing")
	s.logIn(s.Token("reader", `service "apii" { policy = "read" } service "api" { policy = "read" } node_prefix "" { policy = "read" }`))
	expectText(t, s.get("/ui/service?name=apii"), "Did you mean api ?")
	for _, name := range []string{"apis", "apix"} { // one exists, and the token may not learn which
		if body := s.get("/ui/service?name=" + name).Body.String(); strings.Contains(body, "unknown-name") {
			t.Errorf("%s is called unknown", name)
		}
	}
}

func TestPages_UnknownScope(t *testing.T) {
	s := newSite(t)
	s.addPartition()
	s.logIn(routestest.Management)
	for _, page := range []string{"", "map", "services", "keys", "intentions", "enforce"} {
		got := s.get("/ui/" + page + "?partition=shop&ns=team1")
		expectPage(t, got, http.StatusNotFound, `href="/ui/`+page+`?ns=team-1&amp;partition=shop"`)
		expectText(t, got, "No namespace named team1 is known. Did you mean team-1 ?")
		expectText(t, s.get("/ui/"+page+"?partition=shopp"), "No partition named shopp is known. Did you mean shop ?")
	}
	expectPage(t, s.get("/ui/places?partition=shop&ns=team1"), http.StatusOK)

	s.logIn(s.Token("reader", `partition "shop" { namespace "team-1" { key_prefix "" { policy = "read" } } }`))
	expectPage(t, s.get("/ui/keys?partition=shop&ns=team-1"), http.StatusOK)
}

func TestPages_TokenLacksNodeRead(t *testing.T) {
	s := newSite(t)
	s.registerService("api", "passing")
	s.logIn(s.Token("services", `service_prefix "" { policy = "read" }`))
	for _, page := range []string{"", "services", "service?name=api"} {
		expectText(t, s.get("/ui/"+page), "Your token may read services, but not their instances: it lacks node:read")
	}
	s.logIn(s.Token("nodes", `node_prefix "" { policy = "read" }`))
	for _, page := range []string{"", "services", "service?name=api"} {
		if strings.Contains(s.get("/ui/"+page).Body.String(), "it lacks <code>node:read") {
			t.Errorf("%q names a permission that the token has", page)
		}
	}
}

func TestLists_UnknownNames(t *testing.T) {
	s := newSite(t)
	s.addPartition()
	s.addTeamObjects()
	s.Must("PUT", "/v1/connect/intentions/exact?source=shop/default/web&destination=shop/default/api", `{"Action":"deny"}`, nil)
	s.Must("PUT", "/v1/acl/binding-rule?partition=shop", `{"AuthMethod":"of-default","BindType":"role","BindName":"nope"}`, nil)
	s.logIn(routestest.Management)
	for page, want := range map[string]string{
		"intentions": "web → api unknown service web", "binding-rules": "role nope unknown role nope",
	} {
		got := s.get("/ui/" + page + "?partition=shop")
		expectText(t, got, want)
		if n := strings.Count(got.Body.String(), ">unknown "); n != 1 {
			t.Errorf("%s has %d marks, want 1", page, n)
		}
	}
}
