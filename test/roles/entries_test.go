//go:build ci || release

package roles

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/lictor/configdir"
	"github.com/lictor/lictor/internal/cli/lictor/revoke"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/test/support/tier"
)

// write writes an entry alone and in a transaction. denial is a part of the expected error, "" for success.
func (c *cluster) write(role, kind, name, fields, denial string) {
	c.t.Helper()
	entry := fmt.Sprintf(`{"Kind":%q,"Name":%q,%s}`, kind, name, fields)
	c.expect(role, "PUT /v1/config", entry, denial)
	c.expect(role, "PUT /v1/config-txn", `[{"Verb":"set","Entry":`+entry+`}]`, denial)
}

// remove is write for a deletion.
func (c *cluster) remove(role, kind, name, denial string) {
	c.t.Helper()
	c.expect(role, "DELETE /v1/config/"+kind+"/"+name, "", denial)
	c.expect(role, "PUT /v1/config-txn", fmt.Sprintf(`[{"Verb":"delete","Entry":{"Kind":%q,"Name":%q}}]`, kind, name), denial)
}

func (c *cluster) expect(role, request, body, denial string) {
	c.t.Helper()
	want := http.StatusOK
	if denial != "" {
		want = http.StatusForbidden
	}
	if r := c.send(role, request, body); r.status != want || !strings.Contains(r.body, denial) || strings.TrimSpace(r.body) == "false" {
		c.t.Errorf("%s %s as %s = %d %s, want %d %s", request, body, role, r.status, r.body, want, denial)
	}
}

func TestOperator_PrivilegedFields(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t)
	const (
		service, proxies = "service-defaults", "proxy-defaults"

		expose   = `"expose":{"paths":[{"path":"/config_dump","listener_port":21500,"local_path_port":19000}]}`
		lua      = `"EnvoyExtensions":[{"Name":"builtin/lua","Arguments":{"ProxyType":"connect-proxy","Listener":"inbound","Script":"a"}}]`
		listener = `"Listeners":[{"Name":"a","Port":1,"Protocol":"http","TLS":{"Certificates":[{"Kind":"inline-certificate","Name":"a"}]}}]`
	)
	for _, tc := range []struct{ kind, fields, denial string }{
		{service, expose, "Expose"},
		{proxies, expose, "Expose"},
		{service, lua, "EnvoyExtensions"},
		{proxies, lua, "EnvoyExtensions"},
		{service, `"Destination":{"Addresses":["127.0.0.1"],"Port":19000}`, "Destination"},
		{service, `"UpstreamConfig":{"Overrides":[{"Name":"a","EnvoyClusterJSON":"{}"}]}`, "EnvoyClusterJSON"},
		{service, `"UpstreamConfig":{"Defaults":{"envoy_listener_json":"{}"}}`, "EnvoyListenerJSON"},
		{service, `"AccessLogs":{"Enabled":true,"Type":"file","Path":"/consul/a"}`, "Path"},
		{proxies, `"AccessLogs":{"Enabled":true,"TextFormat":"%ENVIRONMENT(A)%"}`, "TextFormat"},
		{proxies, `"Config":{"EnvoyBootstrapJSONTpl":"{}"}`, "envoy_bootstrap_json_tpl"},
		{proxies, `"Config":{"local_service_address":"127.0.0.1:19000"}`, "local_service_address"},
		{proxies, `"Config":{"of_a_later_release":{"a":[1.5,2]}}`, "of_a_later_release"},
		{"api-gateway", listener, "Certificates"},
		{"ingress-gateway", `"TLS":{"SDS":{"ClusterName":"a","CertResource":"b"}}`, "SDS"},
	} {
		c.write(operator, tc.kind, "global", tc.fields, tc.denial)
		c.write(admin, tc.kind, "global", tc.fields, "")
		c.write(operator, tc.kind, "global", tc.fields+`,"Meta":{"a":"b"}`, "")
		if tc.kind == service && tc.fields == expose {
			tc.denial = ""
		}
		c.remove(operator, tc.kind, "global", tc.denial)
		c.remove(admin, tc.kind, "global", "")
		c.remove(operator, tc.kind, "global", "")
	}
	for kind := range strings.FieldsSeq(`mesh exported-services sameness-group jwt-provider terminating-gateway inline-certificate
		file-system-certificate`) {
		c.write(operator, kind, "mesh", `"Meta":{}`, "mesh:write")
	}
}

func TestOperator_CleansUpAfterRevocation(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t)
	const (
		kind     = "service-defaults"
		health   = `{"Path":"/health","ListenerPort":21500,"LocalPathPort":8080}`
		both     = `"Expose":{"Paths":[` + health + `,{"Path":"/config_dump","ListenerPort":21501,"LocalPathPort":19000}]}`
		logs     = `"AccessLogs":{"Enabled":true,"Type":"file","Path":"/consul/a"}`
		instance = `{"Node":"n","ServiceID":"loot"}`
	)
	c.write(admin, kind, "loot", both+","+logs, "")
	c.expect(admin, "PUT /v1/catalog/register", `{"Node":"n","Address":"127.0.0.1","Service":{"Service":"loot"}}`, "")
	c.write(operator, kind, "loot", `"Expose":{"Paths":[`+health+`]},`+logs, "")
	c.write(operator, kind, "loot", both+","+logs, "Expose")
	c.remove(operator, kind, "loot", "Path")
	c.expect(operator, "PUT /v1/catalog/deregister", instance, "service:write")

	if out := c.run(operator, 0, "revoke", "-yes", "-now", "-service=loot"); !strings.Contains(out, "sets Expose, AccessLogs") {
		t.Errorf("lictor revoke prints %q, want the fields of the service-defaults", out)
	}
	c.write(operator, kind, "loot", strings.Replace(logs, "/a", "/b", 1), "Path")
	c.remove(operator, kind, "loot", "")
	c.expect(teamOperator, "PUT /v1/catalog/deregister", instance, "service:write")
	c.expect(operator, "PUT /v1/catalog/deregister", instance, "")
}

func TestOperator_Namespaces(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t)
	const (
		general = `{"Name":"db","Port":1,"Service":"db"}`
		own     = `{"Name":"db","Port":1,"Service":"db","CallerNamespace":"Team"}`
		foreign = `{"Name":"db","Port":1,"Service":"db","Namespace":"team","CallerNamespace":"default"}`
	)
	for _, tc := range []struct{ role, kind, fields, denial string }{
		{viewer, "service-resolver", `"Namespace":"team"`, "routing:write"},
		{viewer, "proxy-defaults", `"Names":[` + own + `]`, "routing:write"},
		{viewer, "api-gateway", `"Namespace":"team"`, "routing:write"},
		{teamOperator, "service-resolver", `"Namespace":"team"`, ""},
		{teamOperator, "service-resolver", `"Namespace":"default"`, "routing:write"},
		{teamOperator, "tcp-route", `"Namespace":"team","Parents":[{"Kind":"api-gateway","Name":"a"}]`, ""},
		{teamOperator, "tcp-route", `"Namespace":"team","Parents":[{"Kind":"api-gateway","Name":"a","Namespace":"default"}]`, "gateway"},
		{teamOperator, "proxy-defaults", `"Names":[` + own + `]`, ""},
		{teamOperator, "proxy-defaults", `"Names":[` + own + `],"Config":{"protocol":"http"}`, "CallerNamespace"},
		{teamOperator, "proxy-defaults", `"Names":[` + own + `,` + foreign + `]`, "CallerNamespace"},
		{teamOperator, "proxy-defaults", `"Names":[` + general + `]`, "CallerNamespace"},
		{operator, "proxy-defaults", `"Names":[` + general + `],"Config":{"Protocol":"tcp"}`, ""},
		{teamOperator, "proxy-defaults", `"Names":[` + own + `],"Config":{"Protocol":"tcp"}`, "CallerNamespace"},
		{teamOperator, "proxy-defaults", `"Names":[` + own + `,` + general + `],"Config":{"Protocol":"tcp"}`, ""},
	} {
		c.write(tc.role, tc.kind, "global", tc.fields, tc.denial)
	}
	c.remove(teamOperator, "proxy-defaults", "global", "CallerNamespace")
	c.write(teamOperator, "service-intentions", "*", `"Namespace":"*","Sources":[{"Name":"a","Action":"allow"}]`, "intention:write")
}

func (c *cluster) run(role string, code int, args ...string) string {
	c.t.Helper()
	result := clitest.Environment{
		Root: &command.Command{Name: "lictor", Sub: []*command.Command{configdir.Apply(), configdir.Export(), revoke.Command()}},
		Env:  map[string]string{"CONSUL_HTTP_ADDR": c.URL(), "CONSUL_CACERT": c.Files.CA, "CONSUL_HTTP_TOKEN": c.tokens[role]},
	}.Run(c.t, args...)
	if result.Code != code {
		c.t.Errorf("lictor %q as %s = %+v, want the exit code %d", args, role, result, code)
	}
	return fmt.Sprint(result)
}

// The directory also has an admin's entry, which stays as it is.
func TestOperator_Commands(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t)
	c.must("PUT /v1/config", `{"Kind":"mesh","ValidateClusters":true}`)
	c.must("PUT /v1/config", `{"Kind":"proxy-defaults","Name":"global","Config":{"envoy_stats_tags":["a=b"]}}`)
	for _, role := range []string{teamOperator, operator} {
		dir := t.TempDir()
		c.run(viewer, 0, "export", dir)
		service := fmt.Sprintf("Name = %q\nNamespace = \"team\"\n", role)
		for file, text := range map[string]string{
			"proxy-defaults/global": `Name = "global", Config = { envoy_stats_tags = ["a=b"] }
				Names = [{ Name = "api", Port = 80, Service = "` + role + `", CallerNamespace = "team" }]`,
			"service-defaults":   service + `Protocol = "http"`,
			"service-router":     service + `Routes = [{ Destination = { NumRetries = 2 } }]`,
			"service-intentions": service + `Sources = [{ Name = "web", Action = "allow" }]`,
		} {
			kind, _, _ := strings.Cut(file, "/")
			if err := os.WriteFile(filepath.Join(dir, file+".hcl"), fmt.Appendf(nil, "Kind = %q\n%s\n", kind, text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c.run(viewer, 2, "apply", "-plan", "-owner=team", dir)
		c.run(viewer, 1, "apply", "-yes", "-owner=team", dir)
		c.run(role, 0, "apply", "-yes", "-drain=0", "-owner=team", dir)
		if err := os.Remove(filepath.Join(dir, "service-router.hcl")); err != nil {
			t.Fatal(err)
		}
		c.run(role, 0, "apply", "-yes", "-drain=0", "-owner=team", "-prune", dir)
		c.run(viewer, 0, "apply", "-plan", "-owner=team", "-prune", dir)
		c.run(role, 0, "revoke", "-yes", "-force", "-now", "-namespace=team", "-service=web")
	}
	c.run(teamOperator, 1, "revoke", "-yes", "-force", "-service=web")
}

func TestOperator_KeepsOwnerOfProxyDefaults(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c, dir := newCluster(t), t.TempDir()
	const (
		head  = `{"Kind":"proxy-defaults","Name":"global",`
		names = `"Names":[{"Name":"db","Port":1,"Service":"db","CallerNamespace":"team"}]`
	)
	if err := os.WriteFile(filepath.Join(dir, "names.json"), []byte(head+names+"}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, meta := range []string{"", "", `"lictor-owner":""`, `"lictor-owner":"platform"`} {
		if i > 0 { // the first apply creates the entry
			c.must("PUT /v1/config", head+`"Meta":{%s}}`, meta)
		}
		c.write(teamOperator, "proxy-defaults", "global", names+`,"Meta":{"lictor-owner":"mine"}`, "CallerNamespace")
		c.run(teamOperator, 0, "apply", "-yes", "-force", "-owner=mine", dir)
		c.run(teamOperator, 0, "apply", "-plan", "-adopt", "-owner=mine", dir)
		got := c.must("GET /v1/config/proxy-defaults/global", "").body
		if !strings.Contains(got, meta) || strings.Contains(got, "mine") || !strings.Contains(got, `"db"`) {
			t.Errorf("the entry = %s, want the name and the Meta {%s}", got, meta)
		}
	}
}

func TestRoles_ErrorsNameTheCause(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t)
	c.expect(viewer, "PUT /v1/connect/revocations/service/web", "{}", "revocation:write")
	c.expect(viewer, "POST /v1/connect/intentions", `{"SourceName":"a","DestinationName":"b","Action":"allow"}`, "intention:write")
	c.expect(teamOperator, "DELETE /v1/connect/intentions/exact?source=a&destination=b", "", "intention:write")

	const override = `"UpstreamConfig":{"Overrides":[{%s,"EnvoyClusterJSON":"{}"}]}`
	c.write(admin, "service-defaults", "web", fmt.Sprintf(override, `"Name":"a"`), "")
	for _, other := range []string{`"Name":"b"`, `"Name":"a","Namespace":"team"`, `"Name":"a","Peer":"p"`} {
		c.write(operator, "service-defaults", "web", fmt.Sprintf(override, other), "EnvoyClusterJSON")
	}

	c.write(admin, "proxy-defaults", "global", `"Config":{"protocol":"http"}`, "")
	c.write(teamOperator, "service-splitter", "pin", `"Namespace":"team","Splits":[{"Weight":100,"Service":"pay","Namespace":"default"}]`, "")
	const noProxy = `"web" has no proxy in partition default, namespace team`
	for _, tc := range []struct{ got, want string }{
		{c.send(admin, "PUT /v1/config", `{"Kind":"service-defaults","Name":"pay","Protocol":"tcp"}`).body, `namespace "team"`},
		{c.send(viewer, "GET /v1/connect/envoy/web?ns=team", "").body, noProxy},
		{c.send(viewer, "GET /v1/connect/envoy/team/web", "").body, noProxy},
		{c.send(viewer, "GET /v1/connect/envoy/default/team/web", "").body, noProxy},
		{c.run("anonymous", 0, "export", t.TempDir()), "has no token"},
	} {
		if !strings.Contains(tc.got, tc.want) {
			t.Errorf("got %s, want %s", tc.got, tc.want)
		}
	}
}
