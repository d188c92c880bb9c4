package localapi_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/model/acl"
)

func TestRegister_KeySpelling(t *testing.T) {
	tests := []struct {
		name, body string
		code       int
		want       string
	}{
		{"as the client writes them", `{"Name":"web","TaggedAddresses":{"lan":{"Address":"10.0.0.1","Port":1}},"EnableTagOverride":true}`, 200, ""},
		{"as files write them", `{"name":"web","tagged_addresses":{"my_lan":{"address":"10.0.0.1","port":1}},"enable_tag_override":true,
			"meta":{"a_b":"c"},"connect":{"sidecar_service":{"proxy":{"config":{"some_key":1},"upstreams":[{"destination_name":"db","local_bind_port":1}]}}},
			"checks":[{"ttl":"1m","deregister_critical_service_after":"1h"}]}`, 200, ""},
		{"an unknown field", `{"Name":"web","Bogus":1}`, 400, `Request decode failed: json: unknown field "Bogus"`},
		{"an unknown nested field", `{"Name":"web","Proxy":{"Bogus":1}}`, 400, `json: unknown field "Bogus"`},
		{"a letter too few", `{"Name":"web","Proxy":{"Upstreams":[{"DestinationNme":"db"}]}}`, 400,
			`json: unknown field "DestinationNme" in Proxy.Upstreams[0]: did you mean DestinationName?`},
		{"two spellings of one", `{"Name":"web","EnableTagOverride":true,"enable_tag_override":false}`, 400, "json: duplicate key"},
		{"the same twice", `{"Name":"web","Name":"db"}`, 400, "json: duplicate key"},
		{"an invalid duration", `{"Name":"web","Check":{"TTL":"abc"}}`, 400,
			`Request decode failed: Check: TTL: time: invalid duration "abc": use the units ms, s, m and h, such as 10s or 1h30m`},
		{"no JSON", `{`, 400, "Request decode failed: unexpected EOF"},
		{"nothing", ``, 400, "Request decode failed: EOF: the request needs a body in JSON"},
		{"no name", `{}`, 400, "Missing service name"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w := routestest.NewWorld(t)
			rec := w.Call("PUT", "/v1/agent/service/register", tc.body, routestest.AsManagement)
			if rec.Code != tc.code || !strings.Contains(rec.Body.String(), tc.want) {
				t.Fatalf("%d %s", rec.Code, rec.Body)
			}
		})
	}
}

func TestRegister_FreeFormKeysUnchanged(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/agent/service/register", `{"name":"p","kind":"connect-proxy","port":1,"meta":{"tag_ged":"x"},
		"proxy":{"destination_service_name":"web","config":{"local_connect_timeout_ms":1,"Port":{"Name":2}}}}`, nil)
	var got struct {
		Meta  map[string]string
		Proxy struct{ Config map[string]any }
	}
	w.Must("GET", "/v1/agent/service/p", "", &got)
	if text, _ := json.Marshal(got); string(text) != `{"Meta":{"tag_ged":"x"},"Proxy":{"Config":{"Port":{"Name":2},"local_connect_timeout_ms":1}}}` {
		t.Errorf("%s", text)
	}
}

func TestAgentHealth_StatusCode(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/agent/service/register", `{"Name":"web","Check":{"TTL":"1h"}}`, nil)
	steps := []struct {
		name, put, get string
		code           int
		reason, text   string
	}{
		{"critical", "/v1/agent/check/fail/service:web", "id/web", 503, "critical", "critical"},
		{"warning", "/v1/agent/check/warn/service:web?note=hm", "id/web", 429, "warning", "warning"},
		{"passing", "/v1/agent/check/pass/service:web", "id/web", 200, "passing", "passing"},
		{"passing by name", "/v1/agent/check/pass/service:web", "name/web", 200, "passing", "passing"},
		{"in maintenance", "/v1/agent/service/maintenance/web?enable=true", "name/web", 503, "maintenance", "maintenance"},
		{"disable maintenance", "/v1/agent/service/maintenance/web?enable=false", "name/web", 200, "passing", "passing"},
		{"the node in maintenance", "/v1/agent/maintenance?enable=true", "id/web", 503, "maintenance", "maintenance"},
		{"no such id", "/v1/agent/maintenance?enable=false", "id/nope", 404, "ServiceId nope not found", "ServiceId nope not found"},
		{"no such name", "/v1/agent/maintenance?enable=false", "name/nope", 404, "ServiceName nope Not Found", "ServiceName nope Not Found"},
	}
	for _, s := range steps {
		w.Must("PUT", s.put, "", nil)
		rec := w.Call("GET", "/v1/agent/health/service/"+s.get, "", routestest.AsManagement)
		if rec.Code != s.code || rec.Header().Get("X-Consul-Reason") != s.reason || !json.Valid(rec.Body.Bytes()) {
			t.Errorf("%s: %d %v %s", s.name, rec.Code, rec.Header(), rec.Body)
		}
		if rec := w.Call("GET", "/v1/agent/health/service/"+s.get+"?format=text", "", routestest.AsManagement); rec.Code != s.code || rec.Body.String() != s.text {
			t.Errorf("%s as text: %d %s", s.name, rec.Code, rec.Body)
		}
	}
}

func TestAgentRoutes_Invalid(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/agent/service/register", `{"Name":"web","Checks":[{"CheckID":"ttl","TTL":"1h"},{"CheckID":"tcp","TCP":"127.0.0.1:1","Interval":"1h"}]}`, nil)
	tests := []struct {
		method, target, body string
		code                 int
		want                 string
	}{
		{"PUT", "/v1/agent/maintenance", "", 400, "Missing value for enable: add ?enable=true or ?enable=false"},
		{"PUT", "/v1/agent/maintenance?enable=maybe", "", 400, `Invalid value for enable: "maybe"; must be true or false`},
		{"PUT", "/v1/agent/service/maintenance/?enable=true", "", 400, "Missing service ID"},
		{"PUT", "/v1/agent/service/deregister/nope", "", 404, `Unknown service ID "nope". Ensure that the service ID is passed, not the service name.`},
		{"GET", "/v1/agent/service/nope", "", 404, "unknown service ID: nope"},
		{"PUT", "/v1/agent/check/deregister/nope", "", 404, `Unknown check ID "nope". Ensure that the check ID is passed, not the check name.`},
		{"PUT", "/v1/agent/check/pass/tcp", "", 400, `CheckID "tcp" does not have associated TTL`},
		{"PUT", "/v1/agent/check/update/ttl", `{"Status":"HEALTHY"}`, 400,
			"Invalid check status: 'HEALTHY'; must be passing, warning or critical"},
		{"PUT", "/v1/agent/check/register", `{"Name":"c","TTL":"1m","ServiceID":"nosvc"}`, 404, `ServiceID "nosvc" does not exist`},
		{"PUT", "/v1/agent/check/register", `{"TTL":"1m"}`, 400, "Missing check name"},
		{"PUT", "/v1/agent/check/register", `{"Name":"c","TTL":"abc"}`, 400,
			`Request decode failed: TTL: time: invalid duration "abc": use the units ms, s, m and h, such as 10s or 1h30m`},
		{"GET", "/v1/agent/services?filter=Bogus==1", "", 400, "Failed to create boolean expression evaluator: Selector \"Bogus\" is not valid"},
		{"GET", "/v1/agent/checks?filter=Status==", "", 400, "Failed to create boolean expression evaluator: "},
		{"GET", "/v1/agent/services?partition=east", "", 400, `request targets partition "east"`},
		{"PUT", "/v1/agent/service/register?ns=a", `{"Name":"x","Namespace":"b"}`, 400, "Mismatched partition/namespace"},
		{"PUT", "/v1/agent/service/register?replace-existing-checks=maybe", `{"Name":"x"}`, 400,
			"Invalid value for ?replace-existing-checks: use true or false"},
		{"GET", "/v1/agent/service/web?hash=x&wait=abc", "", 400, "Invalid wait time: ?wait must be a duration such as 30s or 5m"},
		{"GET", "/v1/agent/service/register", "", 405, "method GET not allowed: this path accepts PUT"},
	}
	for _, tc := range tests {
		rec := w.Call(tc.method, tc.target, tc.body, routestest.AsManagement)
		if rec.Code != tc.code || !strings.HasPrefix(rec.Body.String(), tc.want) {
			t.Errorf("%s %s: %d %s, want %d %s", tc.method, tc.target, rec.Code, rec.Body, tc.code, tc.want)
		}
	}
}

func TestAgentRoutes_Filters(t *testing.T) {
	w := routestest.NewWorld(t)
	for _, body := range []string{`{"Name":"web","Tags":["v1"],"Check":{"TTL":"1h"}}`, `{"Name":"db","Meta":{"env":"prod"},"Check":{"TTL":"1h"}}`, `{"Name":"web","Namespace":"team"}`} {
		w.Must("PUT", "/v1/agent/service/register", body, nil)
	}
	tests := []struct{ target, want string }{
		{"/v1/agent/services", "db web"},
		{`/v1/agent/services?filter="v1"+in+Tags`, "web"},
		{`/v1/agent/services?filter=Meta.env+==+prod`, "db"},
		{`/v1/agent/services?ns=team`, "web"},
		{`/v1/agent/services?ns=*`, "db team/web web"},
		{"/v1/agent/checks", "service:db service:web"},
		{`/v1/agent/checks?filter=ServiceName+==+db`, "service:db"},
	}
	for _, tc := range tests {
		var got map[string]json.RawMessage
		w.Must("GET", tc.target, "", &got)
		if keys := strings.Join(slices.Sorted(maps.Keys(got)), " "); keys != tc.want {
			t.Errorf("%s: %s, want %s", tc.target, keys, tc.want)
		}
	}
	secret := w.Token("db-reader", `service "db" { policy = "read" }`)
	rec := w.Call("GET", "/v1/agent/services", "", "X-Consul-Token: "+secret)
	if rec.Code != http.StatusOK || strings.Contains(rec.Body.String(), "web") || rec.Header().Get("X-Consul-Results-Filtered-By-Acls") != "" {
		t.Errorf("%d %v %s", rec.Code, rec.Header(), rec.Body)
	}
}

func TestAgentServices_IDWithASlash(t *testing.T) {
	w := routestest.NewWorld(t)
	for _, body := range []string{`{"Name":"web","Namespace":"team"}`, `{"ID":"team/web","Name":"api"}`} {
		w.Must("PUT", "/v1/agent/service/register", body, nil)
	}
	var got map[string]struct{ Service string }
	w.Must("GET", "/v1/agent/services?ns=*", "", &got)
	if got["team/web"].Service != "web" || got["default/team/web"].Service != "api" {
		t.Errorf("got %v", got)
	}
}

func TestAgentRoutes_TokensHidden(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/agent/service/register", `{"Name":"web","Token":"in-the-body","Check":{"TTL":"1h","Token":"in-the-check"}}`, nil)
	for _, target := range []string{"/v1/agent/services", "/v1/agent/service/web", "/v1/agent/checks", "/v1/agent/health/service/id/web"} {
		body := w.Call("GET", target, "", routestest.AsManagement).Body.String()
		for _, secret := range []string{"Token", "in-the-", routestest.Management} {
			if strings.Contains(body, secret) {
				t.Errorf("%s shows %s: %s", target, secret, body)
			}
		}
	}
}

// With the current hash, a request waits for another hash, the end of the wait time, or the end of the permission.
func TestAgentRoutes_BlockingQueryByHash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := routestest.NewWorld(t)
		w.Must("PUT", "/v1/agent/service/register", `{"Name":"web","Port":1}`, nil)
		reader := "X-Consul-Token: " + w.Token("web-reader", `service "web" { policy = "read" }`)
		var policy struct{ ID string }
		w.Must("GET", "/v1/acl/policy/name/web-reader", "", &policy)
		get := func(query string) (hash string, code int, took time.Duration) {
			began := time.Now()
			rec := w.Call("GET", "/v1/agent/service/web?"+query, "", reader)
			return rec.Header().Get("X-Consul-ContentHash"), rec.Code, time.Since(began)
		}
		after := func(d time.Duration, do func()) {
			go func() {
				time.Sleep(d) // of the bubble's clock
				do()
			}()
		}
		first, _, _ := get("")
		if _, _, took := get("hash=another&wait=1m"); first == "" || took != 0 {
			t.Errorf("hash %q, took %v", first, took)
		}
		if hash, _, took := get("hash=" + first + "&wait=16s"); hash != first || took < 16*time.Second || took > 17*time.Second+time.Millisecond {
			t.Errorf("hash %q after %v", hash, took)
		}
		after(10*time.Second, func() { w.Must("PUT", "/v1/agent/service/register", `{"Name":"db"}`, nil) })
		after(20*time.Second, func() { w.Must("PUT", "/v1/agent/service/register", `{"Name":"web","Port":2}`, nil) })
		second, _, took := get("hash=" + first + "&wait=1m")
		if second == first || took != 20*time.Second {
			t.Errorf("hash %q after %v", second, took)
		}
		after(10*time.Second, func() { w.Must("PUT", "/v1/acl/policy/"+policy.ID, `{"Name":"web-reader","Rules":""}`, nil) })
		after(20*time.Second, func() { w.Must("PUT", "/v1/agent/service/deregister/db", "", nil) })
		if _, code, took := get("hash=" + second + "&wait=1m"); code != http.StatusForbidden || took != 20*time.Second {
			t.Errorf("%d after %v", code, took)
		}
	})
}

// A deleted token ends its requests without any other event.
func TestAgentRoutes_TokenDeletedDuringWait(t *testing.T) {
	for path, seen := range map[string]string{"/v1/agent/service/web?hash=": "X-Consul-Contenthash", "/v1/event/list?index=": "X-Consul-Index"} {
		synctest.Test(t, func(t *testing.T) {
			changes := &operation.Changes{}
			w := routestest.NewWorld(t, func(a *routestest.Served) { a.Changed = changes.Changed })
			w.Saved.Store.Observe(changes.Observe)
			w.Must("PUT", "/v1/agent/service/register", `{"Name":"web","Port":1}`, nil)
			for life, ends := range map[string]time.Duration{"1h": 10 * time.Second, "1m": time.Minute} {
				var token acl.Token
				w.Must("PUT", "/v1/acl/token", `{"ServiceIdentities":[{"ServiceName":"web"}],"ExpirationTTL":"`+life+`"}`, &token)
				began, as := time.Now(), "X-Consul-Token: "+token.SecretID.Reveal()
				time.AfterFunc(10*time.Second, func() {
					if life == "1h" {
						w.Must("DELETE", "/v1/acl/token/"+token.AccessorID, "", nil)
					}
				})
				known := w.Call("GET", path, "", as).Header().Get(seen)
				rec := w.Call("GET", path+known, "", as)
				if took := time.Since(began); known == "" || rec.Code != http.StatusForbidden || took < ends || took > ends+time.Second {
					t.Errorf("%s%s: %d after %v, not %v", path, known, rec.Code, took, ends)
				}
			}
		})
	}
}

func TestAgentRoutes_PublishedClient(t *testing.T) {
	w := routestest.NewWorld(t)
	agent := w.Client(routestest.Management).Agent()
	routestest.Check(t, agent.ServiceRegister(&api.AgentServiceRegistration{
		Name: "web", Port: 80, Weights: &api.AgentWeights{Passing: 2, Warning: 1},
		Connect: &api.AgentServiceConnect{SidecarService: &api.AgentServiceRegistration{}},
		Checks:  api.AgentServiceChecks{{TTL: "15s"}, {HTTP: "http://127.0.0.1:1/", Interval: "10m", Header: map[string][]string{"A": {"b"}}}},
	}))
	routestest.Check(t, agent.CheckRegister(&api.AgentCheckRegistration{Name: "disk", AgentServiceCheck: api.AgentServiceCheck{TTL: "15s"}}))
	routestest.Check(t, agent.UpdateTTL("disk", "fine", api.HealthPassing))
	routestest.Check(t, agent.EnableServiceMaintenance("web", "repair"))
	services, err := agent.Services()
	routestest.Check(t, err)
	checks, err := agent.Checks()
	routestest.Check(t, err)
	if len(services) != 2 || services["web-sidecar-proxy"].Proxy.LocalServicePort != 80 || services["web"].Weights.Passing != 2 || len(checks) != 6 {
		t.Errorf("%v %v", services, checks)
	}
	if c := checks["disk"]; c.Status != api.HealthPassing || c.Output != "fine" || c.Type != "ttl" {
		t.Errorf("%+v", c)
	}
	if state, info, err := agent.AgentHealthServiceByID("web"); err != nil || state != api.HealthCritical || info.AggregatedStatus != api.HealthMaint {
		t.Errorf("%s %+v %v", state, info, err)
	}
	service, meta, err := agent.Service("web", nil)
	routestest.Check(t, err)
	if service.ContentHash == "" || meta.LastContentHash != service.ContentHash {
		t.Errorf("%+v %+v", service, meta)
	}
	routestest.Check(t, agent.ServiceDeregister("web"))
	routestest.WantError(t, agent.ServiceDeregister("web"), "404 (Unknown service ID")
}

func TestRegister_Warnings(t *testing.T) {
	w := routestest.NewWorld(t)
	body := `{"Name":"web","Port":80,"Connect":{"SidecarService":{"Port":81,"Proxy":{"Config":{"protocol":"http","protokol":"http"},
		"Upstreams":[{"DestinationName":"db","LocalBindPort":82,"Config":{"connect_timeout":1}}]}}}}`
	rec := w.Call("PUT", "/v1/agent/service/register", body, "X-Consul-Token: "+routestest.Management)
	want := []string{`299 - "Proxy.Config: \"protokol\" has no effect: unknown key"`,
		`299 - "Proxy.Upstreams[0].Config: \"connect_timeout\" has no effect: unknown key"`}
	if rec.Code != 200 || !slices.Equal(rec.Header().Values("Warning"), want) {
		t.Errorf("%d %s, warnings %q", rec.Code, rec.Body, rec.Header().Values("Warning"))
	}
}

func TestServiceRegister_ReplaceExistingChecks(t *testing.T) {
	for query, replaced := range map[string]bool{"": false, "?replace-existing-checks": true, "?replace-existing-checks=1": true, "?replace-existing-checks=false": false} {
		w := routestest.NewWorld(t)
		w.Must("PUT", "/v1/agent/service/register", `{"Name":"x","Check":{"CheckID":"old","TTL":"1m"}}`, nil)
		w.Must("PUT", "/v1/agent/service/register"+query, `{"Name":"x"}`, nil)
		if rec := w.Call("GET", "/v1/agent/checks", "", routestest.AsManagement); strings.Contains(rec.Body.String(), "old") == replaced {
			t.Errorf("%q: the checks are %s", query, rec.Body)
		}
	}
}

func TestTTLCheck_KeepsTheBeginningOfALongOutput(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/agent/check/register", `{"CheckID":"ttl","Name":"ttl","TTL":"1h"}`, nil)
	for _, size := range []int{4 << 10, 100 << 10, 1 << 20} {
		w.Must("PUT", "/v1/agent/check/update/ttl", `{"Status":"passing","Output":"`+strings.Repeat("x", size)+`"}`, nil)
		var got map[string]struct{ Status, Output string }
		w.Must("GET", "/v1/agent/checks", "", &got)
		if c := got["ttl"]; c.Status != "passing" || c.Output != strings.Repeat("x", 4096) {
			t.Errorf("%d bytes of output: %s with %d bytes", size, c.Status, len(c.Output))
		}
	}
}
