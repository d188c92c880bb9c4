package ui_test

import (
	"fmt"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/browser"
	"github.com/lictor/lictor/test/support/tier"
)

// sample has an object for every kind of page.
var sample = []struct{ path, body string }{
	{"/v1/catalog/register", `{"Node":"ip-10-0-1-7","Address":"10.0.1.7","NodeMeta":{"zone":"eu-central-1a"},
		"Service":{"ID":"web-1","Service":"web","Port":8080,"Tags":["v2","public"]},
		"Checks":[{"Name":"HTTP on /health","CheckID":"w1","ServiceID":"web-1","Status":"critical","Output":"503 Service Unavailable"}]}`},
	{"/v1/catalog/register", `{"Node":"ip-10-0-1-8","Address":"10.0.1.8","Service":{"ID":"web-2","Service":"web","Port":8080},
		"Checks":[{"Name":"HTTP on /health","CheckID":"w2","ServiceID":"web-2","Status":"passing","Output":"200 OK"}]}`},
	{"/v1/catalog/register", `{"Node":"ip-10-0-1-8","Address":"10.0.1.8","Service":{"ID":"web-2-sidecar-proxy","Service":"web-sidecar-proxy",
		"Kind":"connect-proxy","Port":20000,"Proxy":{"DestinationServiceName":"web","Upstreams":[{"DestinationName":"orders","LocalBindPort":5000}]}}}`},
	{"/v1/config", `{"Kind":"service-defaults","Name":"web","Protocol":"http"}`},
	{"/v1/config", `{"Kind":"service-splitter","Name":"web","Splits":[{"Weight":100,"Service":"web"}]}`},
	{"/v1/connect/intentions/exact?source=shop&destination=web", `{"Action":"allow","Description":"The shop shows it"}`},
	{"/v1/connect/intentions/exact?source=*&destination=web", `{"Action":"deny"}`},
	{"/v1/kv/config/web/limits", `{"requests": 100}`},
	{"/v1/kv/motd", "Good evening"},
	{"/v1/acl/policy", `{"ID":"","Name":"web","Description":"What web needs","Rules":"service \"web\" { policy = \"write\" }"}`},
	{"/v1/acl/role", `{"Name":"developers","Policies":[{"Name":"web"}]}`},
	{"/v1/acl/token", `{"AccessorID":"5e1f5e1f-0000-4000-8000-000000000001","Description":"Deployments of web","Policies":[{"Name":"web"}]}`},
	{"/v1/acl/auth-method", `{"Name":"tasks","Type":"aws-iam","Config":{"Password":"x"}}`},
	{"/v1/acl/binding-rule", `{"AuthMethod":"tasks","BindType":"service","BindName":"${entity_name}"}`},
	{"/v1/namespace", `{"Name":"team","Description":"Payments"}`},
	{"/v1/partition", `{"Name":"payments-and-invoices"}`},
	{"/v1/catalog/register?partition=payments-and-invoices", `{"Node":"n","Address":"10.0.0.1","Checks":[{"Name":"disk","CheckID":"c","Status":"critical"}]}`},
}

// TestBrowser runs user scenarios, all in one browser.
func TestBrowser(t *testing.T) {
	tier.In(t, "release:browser")
	w := browser.Start(t).Open(t)
	for _, story := range []struct {
		name string
		tell func(s *site, w *browser.Window, ui string)
	}{
		{"logs in", testLogin},
		{"changes keys and tokens with permission", testKeysAndTokens},
		{"says which permission is missing", testMissingPermission},
		{"renews what has changed", testLiveUpdate},
		{"denies and allows a call on the map", testCallOnMap},
		{"finds out why a login was refused, and mends it", testRefusedLogin},
		{"shows every page in every look", testPagesRender},
		{"shows 3 services", testPagesWithServices(3)},
		{"shows 500 services", testPagesWithServices(500)},
		{"shows a shop of 40 services", testShopPages},
		{"opens the map of 40 services readable and whole", testMapOfShop},
		{"follows a deployment", testDeployment},
		{"shows failing requests, and an outage of last night", testOutagePages},
		{"shows eight problems on the first screen", testEightProblems},
		{"follows an outage through a partition with two namespaces", testOutageInPartition},
		{"silences a service", testSilence},
		{"draws the load balancer", testLoadBalancerOnMap},
		{"searches and completes names", testSearch},
		{"shows the calls that a form would deny", testPreview},
		{"observes, reviews and enforces", testEnforcement},
		{"revokes a service and a task", testRevocation},
		{"reports the loss of the leader", testLeaderLost},
		{"keeps what is being written", testInputSurvivesUpdates},
		{"loses nothing in forms", testFormsLoseNothing(true)},
		{"loses nothing in forms without scripts", testFormsLoseNothing(false)},
		{"converts the value of a key", testKeyFormats},
		{"keeps a form that is gone", testEditorOutlastsItsForm},
		{"sends a form once", testDoubleClick},
		{"copies over plain HTTP", testCopyOverHTTP},
		{"closes the menu with Escape", testMenu},
		{"needs no scripts", testWithoutScripts},
	} {
		t.Run(story.name, func(t *testing.T) {
			s := newSite(t)
			server := httptest.NewServer(s.Handler)
			defer server.Close()
			defer server.CloseClientConnections()          // end open long polls
			defer func() { _ = server.Listener.Close() }() // or the browser opens the next connection, for up to 20 seconds
			story.tell(s, w.In(t), server.URL+"/ui/")
		})
	}
}

func enter(w *browser.Window, ui, secret string) {
	w.Go(ui)
	w.Type("#secret", secret)
	w.Click("//button[.='Log in']")
	w.WaitForText("Log out")
}

func testLogin(s *site, w *browser.Window, ui string) {
	w.Go(ui + "tokens")
	w.Type("#secret", "a guess")
	w.Click("//button[.='Log in']")
	w.WaitForText("ACL not found")
	w.Type("#secret", routestest.Management)
	w.Click("//button[.='Log in']")
	w.WaitForText("Log out")
	w.WaitForText("Tokens") // the page requested before the login
	if kept := w.Script("return document.cookie + JSON.stringify(localStorage) + JSON.stringify(sessionStorage)"); kept != "{}{}" {
		s.t.Errorf("scripts find %v", kept)
	}
	w.Click("//button[.='Log out']")
	w.WaitForText("Token secret")
}

func testKeysAndTokens(s *site, w *browser.Window, ui string) {
	s.Must("PUT", "/v1/kv/lamp", "off", nil)
	enter(w, ui, routestest.Management)
	w.Click("//nav//a[.='Keys']")
	w.Click("//td/a[.='lamp']")
	w.Type("#value", "on")
	w.Click("//button[.='Save']")
	w.WaitForText("Saved.")
	if got := s.Call("GET", "/v1/kv/lamp?raw", "", routestest.AsManagement).Body.String(); got != "on" {
		s.t.Errorf("the API has %q", got)
	}
	w.Click("//nav//a[.='Tokens']")
	w.Click("//a[.='New token']")
	w.Type("#description", "For a browser")
	w.Type("#services", "web")
	w.Click("//button[.='Create']")
	w.WaitForText("Saved.")
	w.Click("//button[.='Show the secret']")
	w.WaitForText("This is the token's secret")
	w.Click("//summary[.='Delete']")
	w.Click("//button[.='Delete For a browser']")
	w.WaitForText("New token")
	if got := s.Call("GET", "/v1/acl/tokens", "", routestest.AsManagement).Body.String(); strings.Contains(got, "For a browser") {
		s.t.Errorf("the API has %s", got)
	}
}

func testMissingPermission(s *site, w *browser.Window, ui string) {
	s.Must("PUT", "/v1/kv/lamp", "off", nil)
	enter(w, ui, s.Token("reader", `key "lamp" { policy = "read" }`))
	w.Go(ui + "key?name=lamp")
	w.Type("#value", "on")
	w.Click("//button[.='Save']")
	w.WaitForText("key:write")
	if typed := w.Script("return document.getElementById('value').value"); typed != "on" {
		s.t.Errorf("what was written is lost: %v", typed)
	}
	w.Click("//nav//a[.='Tokens']")
	w.WaitForText("acl:read")
}

func testLiveUpdate(s *site, w *browser.Window, ui string) {
	s.Must("PUT", "/v1/kv/a", "x", nil)
	enter(w, ui, routestest.Management)
	w.Go(ui + "keys")
	w.Type("#find", "half a wo")
	s.Must("PUT", "/v1/kv/"+url.PathEscape(`<img src=x onerror="window.broken=1">`), "x", nil)
	w.WaitForText("<img src=x onerror=")
	if found := w.Script("return [window.broken, document.images.length, document.getElementById('find').value]"); fmt.Sprint(found) != "[<nil> 0 half a wo]" {
		s.t.Errorf("%v", found)
	}
}

func testWithoutScripts(s *site, w *browser.Window, ui string) {
	w.Emulate(browser.Emulation{NoScripts: true})
	enter(w, ui, routestest.Management)
	w.Click("//nav//a[.='Policies']")
	w.Click("//a[.='New policy']")
	w.Type("#name", "plain")
	w.Click("//button[.='Create']")
	w.WaitForText("Saved.")
}

// pages has one page of each kind.
var pages = []string{
	"", "map", "map?service=default/default/web", "call?source=default/default/shop&destination=default/default/web", "services", "service?name=web", "intentions", "intention?id=default/default/shop>default/default/web", "nodes", "node?name=ip-10-0-1-7",
	"keys", "key?name=motd", "tokens", "token", "token?id=5e1f5e1f-0000-4000-8000-000000000001", "policies", "policy", "roles", "auth-methods",
	"auth-method?id=tasks", "binding-rules", "namespaces", "namespace?id=team", "partitions", "places", "key?name=nowhere",
}

// checker is the tool that checks accessibility, axe.min.js of npm's axe-core.
const checker = "axe"

func testPagesRender(s *site, w *browser.Window, ui string) {
	for _, one := range sample {
		s.Must("PUT", one.path, one.body, nil)
	}
	s.reportCalls("shop", "web", 1200, 0)
	s.reportCalls("web", "orders", 340, 0)
	s.reportCalls("batch", "web", 0, 17)
	refused := s.Call("POST", "/v1/acl/login", `{"AuthMethod":"tasks","BearerToken":"`+strings.Repeat("a.long.name.", 9)+`:x"}`).Header().Get("X-Lictor-Login-Id")
	v := newViewer(s.t, w)
	v.show("login", ui)
	enter(w, ui, routestest.Management)
	for _, page := range append([]string{"refused?id=" + refused}, pages...) {
		v.show("page-"+page, ui+page)
	}
	v.finish()
}
