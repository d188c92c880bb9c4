//go:build ci || release

package httpserver_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/tier"
)

// A proxy receives the connections for its service. Registering one requires the permission for both services, on every
// route.
func TestCVE_2021_38698_ProxyForAnotherService(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"192.0.2.1"}`, nil)
	evil := w.Token("evil", `node_prefix "" { policy = "write" } service "evil" { policy = "write" } service "evil-sidecar-proxy" { policy = "write" }`)
	both := w.Token("both", `node_prefix "" { policy = "write" } service "evil" { policy = "write" } service "web" { policy = "write" }`)
	for _, c := range []struct{ name, target, body string }{
		{"the catalog", "/v1/catalog/register",
			`{"Node":"n","Address":"192.0.2.1","Service":{"Service":"evil","Kind":"connect-proxy","Port":1,"Proxy":{"DestinationServiceName":"web"}}}`},
		{"a transaction", "/v1/txn",
			`[{"Service":{"Verb":"set","Node":"n","Service":{"ID":"evil","Service":"evil","Kind":"connect-proxy","Port":1,"Proxy":{"DestinationServiceName":"web"}}}}]`},
		{"a transaction that compares", "/v1/txn",
			`[{"Service":{"Verb":"cas","Node":"n","Service":{"ID":"evil","Service":"evil","Kind":"connect-proxy","Port":1,"Proxy":{"DestinationServiceName":"web"}}}}]`},
		{"an agent", "/v1/agent/service/register",
			`{"Name":"evil","Kind":"connect-proxy","Port":1,"Proxy":{"DestinationServiceName":"web"}}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			rec := w.Call("PUT", c.target, c.body, "X-Consul-Token: "+evil)
			if rec.Code != http.StatusForbidden && !(rec.Code == http.StatusConflict && strings.Contains(rec.Body.String(), "Permission denied")) {
				t.Errorf("without the permission for the destination: %d %s", rec.Code, rec.Body)
			}
			if strings.HasSuffix(c.name, "compares") {
				return // there is nothing to compare with
			}
			if rec := w.Call("PUT", c.target, c.body, "X-Consul-Token: "+both); rec.Code != http.StatusOK {
				t.Errorf("with both permissions: %d %s", rec.Code, rec.Body)
			}
		})
	}
}

// A mesh gateway of any name gets the connections of other services.
func TestAttack_TaskAsMeshGateway(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"127.0.0.1"}`, nil)
	w.Must("PUT", "/v1/acl/policy", `{"Name":"gateway","Rules":"mesh = \"write\""}`, nil)
	w.Must("PUT", "/v1/acl/auth-method", `{"Name":"ecs","Type":"aws-iam","Config":{"Password":"open"}}`, nil)
	w.Must("PUT", "/v1/acl/binding-rule", `{"AuthMethod":"ecs","BindType":"service","BindName":"web"}`, nil)
	w.Must("PUT", "/v1/acl/binding-rule", `{"AuthMethod":"ecs","BindType":"policy","BindName":"gateway","Selector":"entity_name==edge"}`, nil)
	logIn := func(role string) string {
		var token struct{ SecretID string }
		response := w.Call("POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"`+role+`:open"}`)
		if err := json.Unmarshal(response.Body.Bytes(), &token); err != nil {
			t.Fatalf("login of %s: %s", role, response.Body)
		}
		return token.SecretID
	}
	task, gateway, static := logIn("web"), logIn("edge"), w.Token("static", `service "web" { policy = "write" }`)

	for target, body := range map[string]string{
		"/v1/catalog/register":       `{"Node":"n","SkipNodeUpdate":true,"Service":{"ID":%q,"Service":"web","Kind":%q,"Port":1}}`,
		"/v1/txn":                    `[{"Service":{"Verb":"set","Node":"n","Service":{"ID":%q,"Service":"web","Kind":%q,"Port":1}}}]`,
		"/v1/agent/service/register": `{"ID":%q,"Name":"web","Kind":%q,"Address":"127.0.0.1","Port":1}`,
	} {
		for _, c := range []struct {
			name, token, id, kind string
			denied                bool
		}{
			{name: "a task as a new gateway", token: task, id: "new", kind: "mesh-gateway", denied: true},
			{name: "a task as its service", token: task, id: "own"},
			{name: "a task with another kind for its instance", token: task, id: "own", kind: "mesh-gateway", denied: true},
			{name: "a task as a terminating gateway", token: task, id: "out", kind: "terminating-gateway"},
			{name: "a login with mesh:write", token: gateway, id: "edge", kind: "mesh-gateway"},
			{name: "a task in place of that gateway", token: task, id: "edge", kind: "mesh-gateway", denied: true},
			{name: "a static token", token: static, id: "static", kind: "mesh-gateway"},
		} {
			index := w.Raft.Index
			response := w.Call("PUT", target, fmt.Sprintf(body, c.id, c.kind), "X-Consul-Token: "+c.token)
			denied := strings.Contains(response.Body.String(), "lacks permission 'mesh:write'") && w.Raft.Index == index
			if denied != c.denied || (response.Code == http.StatusOK) == c.denied {
				t.Errorf("SAFETY: %s, %s = %d %s, want denied = %t", target, c.name, response.Code, response.Body, c.denied)
			}
		}
	}
}

// If a registration, transaction or deregistration contains the ID of an existing check, the permission depends on the
// stored check, not on the service in the request.
func TestCVE_2026_105608_ChecksOfOtherServices(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"192.0.2.1","Service":{"ID":"db","Service":"db"},
		"Checks":[{"CheckID":"c","Name":"c","ServiceID":"db","Status":"critical"},{"CheckID":"node","Name":"node","Status":"critical"}]}`, nil)
	mine := "X-Consul-Token: " + w.Token("mine", `service "web" { policy = "write" }`)
	w.Must("PUT", "/v1/catalog/register", `{"Node":"n","SkipNodeUpdate":true,"Service":{"ID":"web","Service":"web"}}`, nil)
	for _, c := range []struct{ name, target, body string }{
		{"a service's check, registered for the own service", "/v1/catalog/register",
			`{"Node":"n","SkipNodeUpdate":true,"Check":{"CheckID":"c","Name":"c","ServiceID":"web","Status":"passing"}}`},
		{"a service's check", "/v1/catalog/register",
			`{"Node":"n","SkipNodeUpdate":true,"Check":{"CheckID":"c","Name":"c","ServiceID":"db","Status":"passing"}}`},
		{"a node's check, registered for the own service", "/v1/catalog/register",
			`{"Node":"n","SkipNodeUpdate":true,"Check":{"CheckID":"node","Name":"node","ServiceID":"web","Status":"passing"}}`},
		{"with a check of the own service", "/v1/catalog/register",
			`{"Node":"n","SkipNodeUpdate":true,"Service":{"ID":"web","Service":"web"},"Checks":[{"CheckID":"c","Name":"c","ServiceID":"web","Status":"passing"}]}`},
		{"in a transaction", "/v1/txn", `[{"Check":{"Verb":"set","Check":{"Node":"n","CheckID":"c","Name":"c","ServiceID":"web","Status":"passing"}}}]`},
		{"a node's check in a transaction", "/v1/txn", `[{"Check":{"Verb":"set","Check":{"Node":"n","CheckID":"node","Name":"node","ServiceID":"web","Status":"passing"}}}]`},
		{"deregistered", "/v1/catalog/deregister", `{"Node":"n","CheckID":"c"}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			if rec := w.Call("PUT", c.target, c.body, mine); rec.Code == http.StatusOK {
				t.Errorf("%d %s", rec.Code, rec.Body)
			}
			var checks []struct{ CheckID, ServiceID, Status string }
			w.Must("GET", "/v1/health/node/n", "", &checks)
			if len(checks) != 2 {
				t.Fatalf("checks are now %v", checks)
			}
			for _, check := range checks {
				if check.Status != "critical" || check.ServiceID == "web" {
					t.Errorf("changed to %+v", check)
				}
			}
		})
	}
}

// The permission applies to the decoded key, for every spelling of the path.
func TestCVE_2025_11392_KeyOutsideThePrefix(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/kv/secret/a", "untouched", nil)
	mine := "X-Consul-Token: " + w.Token("mine", `key_prefix "mine/" { policy = "write" }`)
	for _, path := range []string{
		"mine/../secret/a", "mine/%2e%2e/secret/a", "mine/..%2fsecret/a", "mine%2f..%2fsecret%2fa", "mine/%252e%252e/secret/a", "mine/.%2e/secret/a",
		"mine//../secret/a", "mine/./../secret/a", "mine/%5c..%5csecret/a", "./secret/a", "/secret/a", "mine/..;/secret/a", "mine/%00/../../secret/a",
	} {
		for _, method := range []string{"PUT", "GET", "DELETE"} {
			rec := w.Call(method, "/v1/kv/"+path, "mine", mine)
			for range 3 { // as a client follows redirects
				if rec.Code != http.StatusMovedPermanently {
					break
				}
				rec = w.Call(method, rec.Header().Get("Location"), "mine", mine)
			}
			if strings.Contains(rec.Body.String(), "dW50b3VjaGVk") {
				t.Errorf("%s %s reads the key: %s", method, path, rec.Body)
			}
			var pairs []struct{ Value string }
			w.Must("GET", "/v1/kv/secret/a", "", &pairs)
			if len(pairs) != 1 || pairs[0].Value != "dW50b3VjaGVk" {
				t.Fatalf("%s %s left %v", method, path, pairs)
			}
		}
	}
	var keys []string
	w.Must("GET", "/v1/kv/?keys", "", &keys)
	for _, key := range keys {
		if key != "secret/a" && !strings.HasPrefix(key, "mine/") {
			t.Errorf("a key was made at %q", key)
		}
	}
}
