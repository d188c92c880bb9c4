package configapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	extAuthz  = `{"Name":"builtin/ext-authz","Arguments":{"Config":{"Timeout":1,"Target":{"URI":"127.0.0.1:9400"}}}}`
	oktaToken = `{"JWT":{"Providers":[{"Name":"okta"}]}}`
)

func withExtensions(list string) string {
	return `{"Kind":"service-defaults","Name":"stock","EnvoyExtensions":[` + list + `]}`
}

func withListener(fields string) string {
	return `{"Kind":"api-gateway","Name":"edge","Listeners":[{"Name":"a","Port":8443` + fields + `}]}`
}

func withRules(list string) string {
	return `{"Kind":"http-route","Name":"shop","Parents":[{"Name":"edge"}],"Rules":[` + list + `]}`
}

func TestConfigEntries_SkippedChecks(t *testing.T) {
	const (
		lua       = `{"Name":"builtin/lua","Arguments":{"Script":"function envoy_on_request(h) %s end"}}`
		authzRule = `{"Filters":{"ExtAuthz":{"Enabled":true}},"Services":[{"Name":"a"}],"Matches":[{"Path":{"Match":"prefix","Value":%q}}]}`
	)
	jwtOnTCP := withListener(`,"Default":` + oktaToken)
	for _, tc := range []struct{ name, stored, entry, refused string }{
		{name: "ext-authz", entry: withExtensions(extAuthz), refused: "EnvoyExtensions[0]"},
		{name: "for all proxies", entry: `{"Kind":"proxy-defaults","Name":"global","EnvoyExtensions":[` + extAuthz + `]}`, refused: "ext-authz"},
		{name: "wasm", entry: withExtensions(`{"Name":"builtin/wasm"}`), refused: "builtin/wasm"},
		{name: "unknown extension", entry: withExtensions(`{"Name":"builtin/ext_authz"}`), refused: "builtin/ext_authz"},
		{name: "script that responds", entry: withExtensions(fmt.Sprintf(lua, "h:respond({})")), refused: "builtin/lua"},
		{name: "script that logs", entry: withExtensions(fmt.Sprintf(lua, "h:logInfo('a')"))},
		{name: "access log", entry: withExtensions(`{"Name":"builtin/otel-access-logging"}`)},
		{name: "default protocol", entry: jwtOnTCP, refused: "Listeners[0].Default.JWT"},
		{name: "override", entry: withListener(`,"Protocol":"TCP","Override":` + oktaToken), refused: "Listeners[0].Override.JWT"},
		{name: "http listener", entry: withListener(`,"Protocol":"http","Default":` + oktaToken)},
		{name: "changed to tcp", stored: withListener(`,"Protocol":"http","Default":` + oktaToken), entry: jwtOnTCP, refused: "tcp"},
		{name: "gateway", entry: `{"Kind":"api-gateway","Name":"edge","ExtAuthz":{"Enabled":true}}`, refused: "ExtAuthz"},
		{name: "gateway, disabled", entry: `{"Kind":"api-gateway","Name":"edge","ExtAuthz":{"Enabled":false}}`},
		{name: "rule", entry: withRules(fmt.Sprintf(authzRule, "/a")), refused: "Rules[0].Filters.ExtAuthz"},
		{name: "service of a rule", entry: withRules(`{"Services":[{"Name":"a","Filters":{"ExtProc":[{}]}}]}`), refused: "Services[0].Filters"},
		{name: "processor, disabled", entry: withRules(`{"Services":[{"Name":"a"}],"Filters":{"ExtProc":[{"Mode":"disabled"}]}}`)},

		{name: "unchanged", stored: withExtensions(extAuthz), entry: withExtensions(extAuthz)},
		{name: "at another index", stored: withExtensions(extAuthz), entry: withExtensions(`{"Name":"builtin/lua"},` + extAuthz)},
		{name: "removed", stored: withExtensions(extAuthz), entry: withExtensions("")},
		{name: "other authorizer", stored: withExtensions(extAuthz), entry: withExtensions(strings.Replace(extAuthz, "94", "95", 1)),
			refused: "ext-authz"},
		{name: "other port", stored: jwtOnTCP, entry: strings.Replace(jwtOnTCP, "8443", "9443", 1)},
		{name: "empty list", stored: jwtOnTCP, entry: strings.Replace(jwtOnTCP, `"okta"`, `"okta","VerifyClaims":[]`, 1)},
		{name: "second listener", stored: jwtOnTCP, refused: "Listeners[1]",
			entry: withListener(`,"Default":` + oktaToken + `},{"Name":"b","Port":1,"Default":` + oktaToken)},
		{name: "second rule", stored: withRules(fmt.Sprintf(authzRule, "/a")), refused: "Rules[0]",
			entry: withRules(fmt.Sprintf(authzRule, "/b") + "," + fmt.Sprintf(authzRule, "/a"))},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := routestest.NewWorld(t)
			w.Must("PUT", "/v1/config", `{"Kind":"jwt-provider","Name":"okta","Issuer":"okta",
				"JSONWebKeySet":{"Remote":{"URI":"https://okta.test/keys"}}}`, nil)
			if tc.stored != "" {
				stored, err := configentry.DecodeJSON([]byte(tc.stored))
				routestest.Check(t, err)
				stored.Scope = tenancy.Default
				routestest.Check(t, stored.Normalize())
				_, err = w.Raft.Propose(t.Context(), fsm.ConfigEntrySet{Entry: *stored})
				routestest.Check(t, err)
			}

			ops := `[{"Verb":"set","Entry":` + tc.entry + `}]`
			for _, write := range []struct{ target, body string }{
				{"/v1/config-txn?dry-run", ops}, {"/v1/config?cas=0", tc.entry}, {"/v1/config", tc.entry}, {"/v1/config-txn", ops},
			} {
				got := w.Call("PUT", write.target, write.body, routestest.AsManagement)
				if (got.Code == http.StatusOK) != (tc.refused == "") || !strings.Contains(got.Body.String(), tc.refused) {
					t.Errorf("PUT %s = %d %s, want the refusal %q", write.target, got.Code, got.Body, tc.refused)
				}
			}
		})
	}
}

func TestRegistration_SkippedChecks(t *testing.T) {
	const proxy = `"Kind":"connect-proxy","ID":"p","Port":21000,"Proxy":{"DestinationServiceName":"stock","EnvoyExtensions":[%s]}`
	w := routestest.NewWorld(t)
	for _, write := range []struct{ target, body string }{
		{"/v1/catalog/register", `{"Node":"n","Address":"127.0.0.1","Service":{"Service":"p",` + proxy + `}}`},
		{"/v1/txn", `[{"Service":{"Verb":"set","Node":"n","Service":{"Service":"p",` + proxy + `}}}]`},
		{"/v1/agent/service/register", `{"Name":"p",` + proxy + `}`},
	} {
		for extension, refused := range map[string]bool{extAuthz: true, `{"name":"builtin/wasm"}`: true, `{"name":"builtin/lua"}`: false} {
			got := w.Call("PUT", write.target, fmt.Sprintf(write.body, extension), routestest.AsManagement)
			if (got.Code != http.StatusOK) != refused || strings.Contains(got.Body.String(), "Proxy.EnvoyExtensions[0]") != refused {
				t.Errorf("PUT %s with %s = %d %s, want refused = %t", write.target, extension, got.Code, got.Body, refused)
			}
		}
	}
}

func TestRegistration_StoredSkippedCheck(t *testing.T) {
	const body = `{"Node":"n","Address":"127.0.0.1","Service":{"Service":"p","Kind":"connect-proxy","Port":21001,
		"Proxy":{"DestinationServiceName":"stock","EnvoyExtensions":[{"Name":"builtin/ext-authz"}]}}}`
	w := routestest.NewWorld(t)
	proxy := catalog.Service{ID: "p", Service: "p", Scope: tenancy.Default, Kind: catalog.KindConnectProxy, Proxy: catalog.Proxy{
		DestinationServiceName: "stock", EnvoyExtensions: []map[string]any{{"Name": "builtin/ext-authz"}},
	}}
	_, err := w.Raft.Propose(t.Context(), fsm.Register{
		Node: catalog.Node{Node: "n", Address: "127.0.0.1", Scope: tenancy.Default}, Instance: &catalog.Instance{Node: "n", Service: proxy},
	})
	routestest.Check(t, err)
	w.Must("PUT", "/v1/catalog/register", body, nil)
}
