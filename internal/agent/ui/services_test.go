package ui_test

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

func TestServices_Sidecars(t *testing.T) {
	s := newTeamSite(t, 99) // one service has one critical instance, and media-09 has no healthy instance
	page := s.get("/ui/services")
	expectPage(t, page, 200, "100 total", "1 critical")
	expectPage(t, s.get("/ui/services?find=public"), 200, "api-gateway")
	if strings.Contains(page.Body.String(), "sidecar-proxy") {
		t.Error("sidecars are listed")
	}
	first := page.Body.String()[strings.Index(page.Body.String(), "<tbody>"):]
	if !strings.HasPrefix(first, "<tbody>\n<tr id=\"default/media-09\">") { // no instance is healthy
		t.Errorf("the list begins with %.200s", first)
	}
	s.Must("PUT", "/v1/catalog/register", `{"Node":"ip-10-0-0-0","Address":"10.0.0.1","Checks":[
		{"CheckID":"proxy","ServiceID":"checkout-0-sidecar-proxy","Status":"critical","Output":"proxy is down"}]}`, nil)
	expectPage(t, s.get("/ui/services?find=checkout&health=critical"), 200, "1 of 3")
	expectPage(t, s.get("/ui/service?name=checkout"), 200, "1 critical", "proxy is down")
}

// A service whose instances are not registered has those of its sidecars, in the list and on its page.
func TestServices_OnlySidecars(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/catalog/register", `{"Node":"n9","Address":"10.0.0.1","Service":{"ID":"old-proxy","Service":"old-proxy","Kind":"connect-proxy","Proxy":{"DestinationServiceName":"old"}},
		"Checks":[{"CheckID":"a","ServiceID":"old-proxy","Status":"critical","Output":"refused"}]}`, nil)
	expectPage(t, s.get("/ui/services"), 200, "1 total", `/ui/service?name=old`, "1 critical")
	expectPage(t, s.get("/ui/service?name=old"), 200, "1 critical", "old-proxy", "a: refused")
	expectPage(t, s.get("/ui/map"), 200, `data-health="1 of 1 critical"`)
}

func TestServices_Filter(t *testing.T) {
	s := newTeamSite(t, 30)
	s.Must("PUT", "/v1/namespace", `{"Name":"blue"}`, nil)
	s.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"10.0.0.1","Service":{"Service":"painter","Namespace":"blue","Tags":["<b>"]}}`, nil)
	for query, want := range map[string]string{
		"tag=team-3": "3 selected", "tag=team-3&find=accounts-01": "1 of 3 selected", "health=passing": "30 selected",
		"all=yes":             "32 total",
		"all=yes&tag=%3Cb%3E": `<a href="/ui/service?name=painter&amp;ns=blue&amp;partition=default">blue/painter</a>`, "ns=blue": "1 total",
		"health=nonsense": "No service matches.",
	} {
		expectPage(t, s.get("/ui/services?"+query), 200, want)
	}
	expectPage(t, s.get("/ui/services"), 200, `placeholder="Find a service"`)
	if page := s.get("/ui/services?all=yes").Body.String(); strings.Contains(page, "<b>") {
		t.Error("a tag is markup")
	}
}

func TestService_DashboardLink(t *testing.T) {
	s := newTeamSite(t, 3)
	expectPage(t, s.get("/ui/service?name=a%26b+%22c%22%2F"), 200, `<a href="https://grafana.example/d/x?var-service=a%26b%20%22c%22%2F&amp;ns=default&amp;dc=dc1" rel="noopener noreferrer">`)
}

func TestService_DefaultDecision(t *testing.T) {
	s := newTeamSite(t, 3)
	expectPage(t, s.get("/ui/service?name=checkout"), 200, "Calls from all services are denied by default.")
	s.Must("PUT", "/v1/connect/intentions/exact?source=search&destination=checkout", `{"Action":"allow"}`, nil)
	expectPage(t, s.get("/ui/service?name=checkout"), 200, "<td>any other service</td><td>denied by default</td>")
	s.Must("PUT", "/v1/connect/intentions/exact?source=*&destination=checkout", `{"Action":"allow"}`, nil)
	if page := s.get("/ui/service?name=checkout").Body.String(); strings.Contains(page, "by default") {
		t.Error("an intention for all services leaves nothing to the default")
	}
}

// A service disappears while its page is open.
func TestService_DeregisteredWhileOpen(t *testing.T) {
	s := newTeamSite(t, 3)
	s.logIn(routestest.Management)
	index := s.get("/ui/service?name=public").Header().Get("Lictor-Index")
	answer := make(chan string)
	go func() { answer <- s.get("/ui/service?name=public", "Lictor-Since: "+index).Body.String() }()
	s.Must("PUT", "/v1/catalog/deregister", `{"Node":"ip-10-0-9-9","ServiceID":"public"}`, nil)
	if page := <-answer; !strings.Contains(page, "This service has no instances.") {
		t.Error(page)
	}
}

func TestNodes_Health(t *testing.T) {
	s := newTeamSite(t, 30)
	page := s.get("/ui/nodes").Body.String()
	if first := page[strings.Index(page, "<tbody>"):]; !strings.HasPrefix(first, `<tbody>`+"\n"+`<tr><td><a href="/ui/node?name=ip-10-0-1-0">ip-10-0-1-0</a></td><td><span class="status critical">`) {
		t.Errorf("the list begins with %.300s", first)
	}
}

// The reason of a failure is visible without opening the checks.
func TestChecks_FailureReason(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	register := func(id, checks string) {
		s.Must("PUT", "/v1/catalog/register", `{"Node":"n9","Address":"10.0.0.1","Service":{"ID":"`+id+`","Service":"web"},"Checks":[`+checks+`]}`, nil)
	}
	register("w1", `{"CheckID":"a","Name":"slow","ServiceID":"w1","Status":"warning","Output":"took 2 s"},
		{"CheckID":"b","Name":"HTTP","ServiceID":"w1","Status":"critical","Output":"\n 503 <b>Unavailable\nsecond line"}`)
	register("w2", `{"CheckID":"c","Name":"HTTP","ServiceID":"w2","Status":"passing","Output":"200 OK"}`)
	register("w3", `{"CheckID":"_service_maintenance:w3","Name":"Service Maintenance Mode","ServiceID":"w3","Status":"critical","Notes":"new disk"}`)
	register("w4", `{"CheckID":"d","Name":"long","ServiceID":"w4","Status":"critical","Output":"`+strings.Repeat("ü", 500)+`"}`)
	for _, address := range []string{"/ui/service?name=web", "/ui/node?name=n9"} {
		page := s.get(address)
		expectPage(t, page, 200, `">HTTP: 503 &lt;b&gt;Unavailable</td>`, `">Service Maintenance Mode: new disk</td>`, `">long: `+strings.Repeat("ü", 240)+"…</td>")
		if n := strings.Count(page.Body.String(), `class="reason"`); n != 3 {
			t.Errorf("%s: %d reasons", address, n)
		}
	}
}
