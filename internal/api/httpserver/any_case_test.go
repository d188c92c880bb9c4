//go:build ci || release

package httpserver_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/tier"
)

// byName are requests with an object name, NAME, for which case must not matter.
var byName = []struct{ method, target, body string }{
	{"GET", "/v1/catalog/service/NAME", ""},
	{"GET", "/v1/catalog/connect/NAME", ""},
	{"GET", "/v1/catalog/gateway-services/NAME", ""},
	{"GET", "/v1/catalog/node/NAME", ""},
	{"GET", "/v1/catalog/node-services/NAME", ""},
	{"GET", "/v1/health/service/NAME", ""},
	{"GET", "/v1/health/connect/NAME", ""},
	{"GET", "/v1/internal/service-virtual-ip/NAME", ""},
	{"GET", "/v1/health/ingress/NAME", ""},
	{"GET", "/v1/health/checks/NAME", ""},
	{"GET", "/v1/health/node/NAME", ""},
	{"PUT", "/v1/catalog/register", `{"Node":"NAME","Address":"10.0.0.2"}`},
	{"PUT", "/v1/catalog/register", `{"Node":"other","SkipNodeUpdate":true,"Service":{"Service":"NAME"}}`},
	{"PUT", "/v1/catalog/register", `{"Node":"other","SkipNodeUpdate":true,"Service":{"Service":"web-proxy","Kind":"connect-proxy","Proxy":{"DestinationServiceName":"NAME"}}}`},
	{"PUT", "/v1/catalog/register", `{"Node":"NAME","SkipNodeUpdate":true,"Check":{"Name":"alive","Status":"critical"}}`},
	{"PUT", "/v1/catalog/deregister", `{"Node":"NAME"}`},
	{"PUT", "/v1/catalog/deregister", `{"Node":"NAME","ServiceID":"payments"}`},
	{"PUT", "/v1/catalog/deregister", `{"Node":"NAME","CheckID":"alive"}`},
	{"GET", "/v1/coordinate/node/NAME", ""},
	{"PUT", "/v1/coordinate/update", `{"Node":"NAME","Coord":{"Vec":[0,0,0,0,0,0,0,0]}}`},
	{"PUT", "/v1/session/create", `{"Node":"NAME","Checks":[]}`},
	{"GET", "/v1/session/node/NAME", ""},
	{"PUT", "/v1/txn", `[{"Node":{"Verb":"get","Node":{"Node":"NAME"}}}]`},
	{"PUT", "/v1/txn", `[{"Node":{"Verb":"set","Node":{"Node":"NAME","Address":"10.0.0.2"}}}]`},
	{"PUT", "/v1/txn", `[{"Node":{"Verb":"delete","Node":{"Node":"NAME"}}}]`},
	{"PUT", "/v1/txn", `[{"Service":{"Verb":"get","Node":"NAME","Service":{"ID":"payments"}}}]`},
	{"PUT", "/v1/txn", `[{"Service":{"Verb":"set","Node":"other","Service":{"Service":"NAME"}}}]`},
	{"PUT", "/v1/txn", `[{"Service":{"Verb":"delete","Node":"NAME","Service":{"ID":"payments"}}}]`},
	{"PUT", "/v1/txn", `[{"Check":{"Verb":"get","Check":{"Node":"NAME","CheckID":"alive"}}}]`},
	{"PUT", "/v1/txn", `[{"Check":{"Verb":"delete","Check":{"Node":"NAME","CheckID":"alive"}}}]`},

	{"PUT", "/v1/config", `{"Kind":"service-defaults","Name":"NAME","Protocol":"http"}`},
	{"PUT", "/v1/config", `{"Kind":"service-intentions","Name":"NAME","Sources":[{"Name":"web","Action":"allow"}]}`},
	{"GET", "/v1/config/service-defaults/NAME", ""},
	{"DELETE", "/v1/config/service-defaults/NAME", ""},
	{"GET", "/v1/config/service-intentions/NAME", ""},
	{"DELETE", "/v1/config/service-intentions/NAME", ""},
	{"POST", "/v1/connect/intentions", `{"SourceName":"web","DestinationName":"NAME","Action":"allow"}`},
	{"GET", "/v1/connect/intentions/exact?source=db&destination=NAME", ""},
	{"GET", "/v1/connect/intentions/exact?source=NAME&destination=db", ""},
	{"PUT", "/v1/connect/intentions/exact?source=web&destination=NAME", `{"Action":"allow"}`},
	{"DELETE", "/v1/connect/intentions/exact?source=db&destination=NAME", ""},
	{"GET", "/v1/connect/intentions/match?by=destination&name=NAME", ""},
	{"GET", "/v1/connect/intentions/match?by=source&name=NAME", ""},
	{"GET", "/v1/connect/intentions/check?source=db&destination=NAME", ""},
	{"GET", "/v1/connect/intentions/check?source=NAME&destination=db", ""},
	{"GET", "/v1/agent/connect/ca/leaf/NAME", ""},
	{"POST", "/v1/agent/connect/authorize", `{"Target":"NAME","ClientCertURI":"spiffe://d9a1a5c4-0000-4000-8000-000000000001.consul/ns/default/dc/dc1/svc/db"}`},
	{"POST", "/v1/agent/connect/authorize", `{"Target":"db","ClientCertURI":"spiffe://d9a1a5c4-0000-4000-8000-000000000001.consul/ns/default/dc/dc1/svc/NAME"}`},

	{"PUT", "/v1/agent/service/register", `{"ID":"new","Name":"NAME"}`},
	{"PUT", "/v1/agent/service/register", `{"Name":"web-proxy","Port":1,"Kind":"connect-proxy","Proxy":{"DestinationServiceName":"NAME"}}`},
	{"GET", "/v1/agent/health/service/name/NAME", ""},

	{"GET", "/v1/acl/policy/name/NAME", ""},
	{"GET", "/v1/acl/role/name/NAME", ""},
	{"PUT", "/v1/acl/token", `{"Policies":[{"Name":"NAME"}],"Roles":[{"Name":"NAME"}]}`},
	{"GET", "/v1/acl/auth-method/NAME", ""},
	{"DELETE", "/v1/acl/auth-method/NAME", ""},
	{"PUT", "/v1/acl/binding-rule", `{"AuthMethod":"NAME","BindType":"service","BindName":"x"}`},
	{"GET", "/v1/acl/binding-rules?authmethod=NAME", ""},
	{"GET", "/v1/acl/tokens?authmethod=NAME", ""},
	{"POST", "/v1/acl/login", `{"AuthMethod":"NAME","BearerToken":"web:wrong"}`},
	{"GET", "/v1/namespace/NAME", ""},
	{"DELETE", "/v1/namespace/NAME", ""},
	{"GET", "/v1/catalog/services?ns=NAME", ""},
	{"GET", "/v1/kv/k?ns=NAME", ""},
	{"GET", "/v1/partition/NAME", ""},
	{"DELETE", "/v1/partition/NAME", ""},
	{"GET", "/v1/catalog/nodes?partition=NAME", ""},

	{"POST", "/v1/internal/acl/authorize", `[{"Resource":"service","Access":"read","Segment":"NAME"},{"Resource":"node","Access":"write","Segment":"NAME"},{"Resource":"intention","Access":"write","Segment":"NAME"}]`},
	{"POST", "/v1/acl/explain", `{"Resource":"service","Access":"write","Segment":"NAME"}`},
}

// What varies between equal answers.
var varies = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}|"(create|update)[a-z]*":"[^"]*"|"hash":"[^"]*"`)

// A denied service was once readable with its name in upper case.
func TestAttack_NamesInAnyCase(t *testing.T) {
	tier.In(t, "ci:long")
	const (
		allButIt = `service_prefix "" { policy = "write" intentions = "write" } service "payments" { policy = "deny" }
			node_prefix "" { policy = "write" } node "payments" { policy = "deny" }
			session_prefix "" { policy = "write" } session "payments" { policy = "deny" }`
		onlyIt = `service "payments" { policy = "write" intentions = "write" } node "payments" { policy = "write" } session "payments" { policy = "write" }`
	)
	filled := func() (*routestest.World, []string) {
		w := routestest.NewWorld(t)
		w.FillNamed("payments")
		return w, []string{w.Token("all-but-it", allButIt), w.Token("only-it", onlyIt), routestest.Management}
	}
	unchanged, readers := filled()
	for _, c := range byName {
		var first [3]string
		for _, name := range []string{"payments", "Payments", "PAYMENTS"} {
			w, callers := unchanged, readers
			if c.method != http.MethodGet {
				w, callers = filled()
			}
			target, body := strings.ReplaceAll(c.target, "NAME", name), strings.ReplaceAll(c.body, "NAME", name)
			for who, token := range callers {
				rec := w.Call(c.method, target, body, "X-Consul-Token: "+token)
				got := varies.ReplaceAllString(strings.ToLower(fmt.Sprint(rec.Code, " ", rec.Body)), "")
				if name == "payments" {
					first[who] = got
				} else if got != first[who] {
					t.Errorf("%s %s %s by caller %d:\n%s\nand as payments\n%s", c.method, target, body, who, got, first[who])
				}
			}
		}
	}
}

// A token without permission for one service could once write the intention on all services.
func TestAttack_IntentionOnAllServices(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	tokens := map[string]string{
		"all":         w.Token("all", `service_prefix "" { policy = "write" intentions = "write" }`),
		"all but one": w.Token("all-but-one", `service_prefix "" { policy = "write" intentions = "write" } service "payments" { policy = "deny" }`),
		"everywhere":  w.Token("everywhere", `namespace_prefix "" { service_prefix "" { policy = "write" intentions = "write" } }`),
		"everywhere but in one": w.Token("everywhere-but-in-one", `namespace_prefix "" { service_prefix "" { policy = "write" intentions = "write" } }
			namespace "team" { service_prefix "" { policy = "read" } }`),
	}
	for _, c := range []struct {
		token, destination string
		status             int
	}{
		{"all", "*", 200}, {"all", "payments", 200}, {"all", "*/*", 403},
		{"all but one", "web", 200}, {"all but one", "payments", 403}, {"all but one", "*", 403},
		{"everywhere", "*", 200}, {"everywhere", "*/*", 200},
		{"everywhere but in one", "*", 200}, {"everywhere but in one", "*/*", 403}, {"everywhere but in one", "team/*", 403},
	} {
		namespace, name, scoped := strings.Cut(c.destination, "/")
		if !scoped {
			namespace, name = "default", c.destination
		}
		entry := fmt.Sprintf(`{"Kind":"service-intentions","Name":%q,"Namespace":%q,"Sources":[{"Name":"web","Action":"allow"}]}`, name, namespace)
		for target, body := range map[string]string{
			"/v1/connect/intentions/exact?source=web&destination=" + c.destination: `{"Action":"allow"}`,
			"/v1/config": entry,
		} {
			if rec := w.Call("PUT", target, body, "X-Consul-Token: "+tokens[c.token]); rec.Code != c.status {
				t.Errorf("%s with %s on %s: %d %s", target, c.token, c.destination, rec.Code, rec.Body)
			}
		}
	}
}
