package ui_test

import (
	"fmt"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

const markup = `<script>alert("1")</script>`

// reportCalls reports calls from one service to another, as proxies do.
func (s *site) reportCalls(source, destination string, allowed, denied uint64) {
	end := func(name string) configentry.Service { return configentry.Service{Name: name, Scope: tenancy.Default} }
	f := callstats.Counts{Pair: callstats.Pair{Source: end(source), Destination: end(destination)}, Allowed: allowed, Denied: denied, Last: time.Now()}
	if denied > 0 {
		f.LastDenied, f.Reason = f.Last, "Matched L4 intention"
	}
	s.API.Traffic.Calls.History.Add(f)
}

func TestStartPage_Problems(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	expectPage(t, s.get("/ui/"), 200, "No problems")
	s.Must("PUT", "/v1/catalog/register", `{"Node":"n2","Address":"10.0.0.1","Service":{"Service":"web"},
		"Checks":[{"CheckID":"alive","Status":"critical","ServiceID":"web","Name":"`+strings.ReplaceAll(markup, `"`, `\"`)+`"}]}`, nil)
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"m","Type":"aws-iam","Config":{"Password":"secret"}}`, nil)
	for range 3 {
		s.Call("POST", "/v1/acl/login", `{"AuthMethod":"m","BearerToken":"web:secret"}`)
	}
	page := s.get("/ui/")
	expectPage(t, page, 200, "Health checks</summary>", "&lt;script&gt;", "Refused logins</summary>", "3 times",
		"add a binding rule to the auth method", "consul acl binding-rule create -method m ")
	if strings.Contains(page.Body.String(), "<script>alert") {
		t.Error("a name is markup")
	}
	if text := page.Body.String(); strings.Index(text, "Health checks") > strings.Index(text, "Refused logins") {
		t.Error("a refused login is before a critical check")
	}
}

func TestMap_ShowsAndChangesCalls(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.reportCalls("web", "api", 12, 0)
	s.reportCalls("jobs", "api", 0, 3)
	s.reportCalls(markup, "api", 0, 1)
	s.Must("PUT", "/v1/connect/intentions/exact?source=web&destination=api", `{"Action":"allow"}`, nil)
	page := s.get("/ui/map")
	expectCall(t, page, "web", "api", "allowed and used", "12 in the last hour", "no metrics from this proxy")
	expectCall(t, page, "jobs", "api", "attempted and denied", "3 denied in the last hour")
	expectPage(t, page, 200, "&lt;script&gt;")
	if strings.Contains(page.Body.String(), "<script>alert") {
		t.Error("a name is markup")
	}
	call := "/ui/call?source=default%2Fdefault%2Fweb&destination=default%2Fdefault%2Fapi"
	expectPage(t, s.get(call), 200, "Stages of a call", "Where allowed calls go now",
		"Calls go to the first service below", "it is the destination",
		"This would have denied 12 calls", "Deny these calls", "Delete the intention")
	confirmed := field(t, s.post(call, url.Values{"do": {"deny"}}), "confirmed")
	s.expectAllowed("web", "api", true)
	expectPage(t, s.post(call, url.Values{"do": {"deny"}, "confirmed": {confirmed}}), 303)
	expectCall(t, s.get("/ui/map"), "web", "api", ">denied<")
	expectPage(t, s.post(call, url.Values{"do": {"remove"}}), 303)
	expectPage(t, s.post(call, url.Values{"do": {"burn"}}), 400, "did not specify whether to allow, deny or delete")
	expectPage(t, s.get("/ui/call?source=x"), 400)
	s.Must("PUT", "/v1/config", `{"Kind":"service-defaults","Name":"api","Protocol":"http"}`, nil)
	s.Must("PUT", "/v1/connect/intentions/exact?source=web&destination=api", `{"Permissions":[{"Action":"allow","HTTP":{"PathPrefix":"/a"}}]}`, nil)
	if page := s.get(call); !strings.Contains(page.Body.String(), "has L7 permissions") || strings.Contains(page.Body.String(), "Allow these calls") {
		t.Errorf("an intention about requests may be lost: %s", page.Body)
	}
	other := strings.ReplaceAll(call, "web", "jobs")
	expectPage(t, s.get(other), 200, "would have allowed 3 calls that were denied", "Allow these calls")
	expectPage(t, s.post(other, url.Values{"do": {"allow"}}), 303)
	expectCall(t, s.get("/ui/map?service=default/default/jobs"), "jobs", "api", "allowed and used")
}

// expectCall checks the row of a call on the map.
func expectCall(t *testing.T, page *httptest.ResponseRecorder, source, destination string, texts ...string) {
	t.Helper()
	for row := range strings.SplitSeq(page.Body.String(), "<tr ") {
		if !strings.Contains(row, ">"+source+"</a></td>") || !strings.Contains(row, ">"+destination+"</a></td>") {
			continue
		}
		for _, text := range texts {
			if !strings.Contains(row, text) {
				t.Errorf("no %q in %s", text, row)
			}
		}
		return
	}
	t.Errorf("%s does not call %s in %s", source, destination, page.Body)
}

func TestMap_AllNamespaces(t *testing.T) {
	s := newSite(t)
	s.Must("PUT", "/v1/namespace", `{"Name":"pay"}`, nil)
	s.Must("PUT", "/v1/catalog/register", `{"Node":"n1","Address":"10.0.0.1","Service":{"Service":"invoices","Namespace":"pay"}}`, nil)
	s.registerService("web", "passing")
	s.logIn(routestest.Management)
	if page := s.get("/ui/map").Body.String(); strings.Contains(page, "invoices") {
		t.Errorf("the map of one namespace has services of another: %s", page)
	}
	expectPage(t, s.get("/ui/map?all=yes"), 200, ">pay/invoices</a>", ">web</a>", "Only the namespace default")
	expectPage(t, s.get("/ui/map?all=yes&find=invo"), 200, `<p id="found"><a href="/ui/map?all=yes&amp;service=default%2Fpay%2Finvoices">pay/invoices</a></p>`)
}

func TestMap_TrafficAndHealth(t *testing.T) {
	s := newSite(t)
	s.registerService("web", "passing")
	s.registerService("api", "critical")
	s.registerService("db", "passing")
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	s.reportTraffic("web", "api", 6000, 600, 20)
	s.reportTraffic("api", "db", 0, 0, 0)
	s.reportCalls("db", "web", 1, 0)
	s.logIn(routestest.Management)
	page := s.get("/ui/map")
	expectCall(t, page, "web", "api", "requests/s, 10% errors, median 18 ms, P95 24 ms")
	expectCall(t, page, "api", "db", "no requests or new connections in the last minute")
	expectCall(t, page, "db", "web", "no metrics from this proxy")
	expectPage(t, page, 200, "1 of 1 critical", "1 healthy")
	expectPage(t, s.get("/ui/call?source=default%2Fdefault%2Fweb&destination=default%2Fdefault%2Fapi"), 200, "<dt>Last minute</dt>", "10% errors")
	s.logIn(s.Token("reader", `service "web" { policy = "read" } service "db" { policy = "read" } node_prefix "" { policy = "read" }`))
	page = s.get("/ui/map")
	expectCall(t, page, "db", "web")
	if regexp.MustCompile(`\bapi\b`).MatchString(page.Body.String()) {
		t.Errorf("the page names a service that the token may not read: %s", page.Body)
	}
	expectPage(t, s.get("/ui/map?find=A"), 200, "No service that you may view matches “A”.")
	s.logIn(routestest.Management)
	expectPage(t, s.get("/ui/map?find=A"), 200, `<p id="found"><a href="/ui/map?service=default%2Fdefault%2Fapi">api</a></p>`)
}

func TestRefusedLogin_AddBindingRule(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"m","Type":"aws-iam","Config":{"Password":"secret"}}`, nil)
	id := s.Call("POST", "/v1/acl/login", `{"AuthMethod":"m","BearerToken":"web:secret"}`).Header().Get("X-Lictor-Login-Id")
	page := "/ui/refused?id=" + id
	expectPage(t, s.get(page), 200, "add a binding rule to the auth method", "entity_name == &#34;web&#34;",
		"also matches anyone with the same values", "Add the binding rule")
	expectPage(t, s.post(page, url.Values{"method": {"m"}, "selector": {`entity_name=="web"`}, "type": {"service"}, "name": {"web"}}), 303)
	expectPage(t, s.get(page), 200, "This login would succeed now")
	id = s.Call("POST", "/v1/acl/login", `{"AuthMethod":"m","BearerToken":"App-WebRole-1X:secret"}`).Header().Get("X-Lictor-Login-Id")
	expectPage(t, s.get("/ui/refused?id="+id), 200, `name="name" required value="app-webrole-1x"`) // names of services are lower case
}

// newLargeSite returns a site with 5,000 services on 500 nodes, and calls between them.
func newLargeSite(t testing.TB) *site {
	s := newSite(t)
	s.logIn(routestest.Management)
	name := func(i int) string { return fmt.Sprintf("team%02d-service%04d", i%50, i%5000) }
	for i := range 5000 {
		s.Must("PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node":"n%d","Address":"10.0.0.1","Service":{"Service":%q}}`, i%500, name(i)), nil)
		for _, other := range []int{i + 1, i + 50, i + 1700} {
			s.reportCalls(name(other), name(i), 1, 0)
		}
	}
	return s
}

func TestPage_SizeOnLargeCluster(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	s := newLargeSite(t)
	for _, target := range []string{"/ui/", "/ui/map", "/ui/map?group=team07", "/ui/map?service=default/default/team07-service0007"} {
		if page := s.get(target); page.Code != 200 || page.Body.Len() > 200_000 {
			t.Errorf("%s: %d, %d bytes", target, page.Code, page.Body.Len())
		}
	}
}

func TestStartPage_OtherPartitions(t *testing.T) {
	s := newSite(t)
	s.Must("PUT", "/v1/partition", `{"Name":"pay"}`, nil)
	s.logIn(routestest.Management)
	expectPage(t, s.get("/ui/"), 200, "No problems</h1>")
	s.Must("PUT", "/v1/catalog/register?partition=pay", `{"Node":"n","Address":"10.0.0.1","Checks":[{"Name":"disk","CheckID":"c","Status":"critical"}]}`, nil)
	expectPage(t, s.get("/ui/"), 200, "No problems in this partition</h1>", `<a href="/ui/?partition=pay">pay</a> (1)`)
	if page := s.get("/ui/?partition=pay").Body.String(); strings.Contains(page, "Other partitions") {
		t.Error(page)
	}
	expectPage(t, s.get("/ui/?partition=payy"), 404, "No partition named <bdi>payy</bdi> is known.")
	s.logIn(s.Token("stranger", `key "a" { policy = "read" }`))
	expectPage(t, s.get("/ui/?partition=pay"), 200, "No visible problems")
	if page := s.get("/ui/").Body.String(); strings.Contains(page, "pay") || strings.Contains(page, "No problems") || strings.Contains(page, "no critical checks") {
		t.Errorf("the page has data that the token may not read: %s", page)
	}
}

// A matching binding rule with an invalid name refuses the login, so an additional rule would not help.
func TestRefusedLogin_NoFormWithInvalidRule(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"m","Type":"aws-iam","Config":{"Password":"secret"}}`, nil)
	s.Must("PUT", "/v1/acl/binding-rule", `{"AuthMethod":"m","BindType":"service","BindName":"${entity_name}"}`, nil)
	page := "/ui/refused?id=" + s.Call("POST", "/v1/acl/login", `{"AuthMethod":"m","BearerToken":"-:secret"}`).Header().Get("X-Lictor-Login-Id")
	rec := s.get(page)
	expectPage(t, rec, 200, "invalid bind name", `<a href="/ui/binding-rule?id=`)
	if strings.Contains(rec.Body.String(), "Add the binding rule") {
		t.Error("a rule is offered")
	}
	expectPage(t, s.get(page+"&done=added"), 200, "This login would still be refused")
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"n","Type":"aws-iam","Config":{"Password":"secret"}}`, nil)
	s.Must("PUT", "/v1/acl/binding-rule", `{"AuthMethod":"n","BindType":"role","BindName":"${entity_name}"}`, nil)
	answer := s.Call("POST", "/v1/acl/login", `{"AuthMethod":"n","BearerToken":"<Error><Message>no</Message></Error>:secret"}`) // the format of an AWS error
	expectPage(t, s.get("/ui/refused?id="+answer.Header().Get("X-Lictor-Login-Id")), 200, `<p class="status critical">invalid bind name: &#34;no&#34;</p>`)
}

// The page names the denied identity, the identities trusted by the auth method, and the command to permit the login.
func TestRefusedLogin_NotTrusted(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"m","Type":"aws-iam","Config":{"Password":"secret"}}`, nil)
	id := s.Call("POST", "/v1/acl/login", `{"AuthMethod":"m","BearerToken":"outsider:secret"}`).Header().Get("X-Lictor-Login-Id")
	expectPage(t, s.get("/ui/refused?id="+id), 200, "<dt>Identity</dt><dd>outsider</dd>", "insiders",
		"Solution: let the auth method trust it:",
		`consul acl auth-method update -name m -config &#39;{&#34;Password&#34;:&#34;open&#34;}&#39;`)
	expectPage(t, s.get("/ui/"), 200, "outsider was refused by m", "consul acl auth-method update")
}

func TestMap_NameWithSlashes(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.registerService("a/b/c", "passing")
	expectPage(t, s.get("/ui/map?service=default%2Fdefault%2Fa%2Fb%2Fc"), 200, "a/b/c and its neighbours", "1 healthy")
}
