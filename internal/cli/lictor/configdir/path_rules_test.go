package configdir

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

func TestApply_WarnsOfPathRules(t *testing.T) {
	const (
		intentions = `{"Kind": "service-intentions", "Name": "API", "Sources": [{"Name": "web", "Permissions": [
			{"Action": %q, "HTTP": {"PathPrefix": "/admin"}, "JWT": {"Providers": [{"Name": "okta"}]}},
			{"Action": "allow", "HTTP": {"PathPrefix": %q}}]}]}`
		mesh  = `{"Kind": "mesh", "HTTP": {"Incoming": {"RequestNormalization": {%s}}}}`
		route = `{"Kind": "http-route", "Name": "public", "Parents": [{"Name": "edge"}], "Rules": [
			{"Matches": [{"Path": {"Match": "prefix", "Value": %q}}], "Services": [{"Name": %q}]}]}`
	)
	for _, tc := range []struct{ entry, want string }{
		{fmt.Sprintf(intentions, "allow", "/"), ""},
		{fmt.Sprintf(intentions, "deny", "/"), ""},
		{fmt.Sprintf(mesh, `"InsecureDisablePathNormalization": true`), "InsecureDisablePathNormalization weakens"},
		{fmt.Sprintf(mesh, `"PathWithEscapedSlashesAction": "KEEP_UNCHANGED"`), "KEEP_UNCHANGED weakens"},
		{fmt.Sprintf(mesh, `"MergeSlashes": true, "PathWithEscapedSlashesAction": "REJECT_REQUEST"`), ""},
		{fmt.Sprintf(route, "/", "api"), ""},
	} {
		c := newCluster(t)
		for _, entry := range []string{
			`{"Kind": "proxy-defaults", "Name": "global", "Config": {"protocol": "http"}}`,
			`{"Kind": "jwt-provider", "Name": "okta", "Issuer": "okta", "JSONWebKeySet": {"Remote": {"URI": "https://okta.test/keys"}}}`,
			`{"Kind": "api-gateway", "Name": "edge", "Listeners": [{"Name": "http", "Port": 8080, "Protocol": "http"}]}`,
			`{"Kind": "http-route", "Name": "admin", "Parents": [{"Name": "edge"}], "Rules": [{"Services": [{"Name": "api"}],
				"Matches": [{"Path": {"Match": "prefix", "Value": "/admin"}}], "Filters": {"JWT": {"Providers": [{"Name": "okta"}]}}}]}`,
		} {
			c.Must("PUT", "/v1/config", entry, nil)
		}

		c.write("entry.json", tc.entry)
		outputs := map[string]string{"the plan": c.run("apply -plan", 2), "apply": c.run("apply -yes", 0)}
		c.run("apply -plan", 0)
		written := c.Call("PUT", "/v1/config", tc.entry, routestest.AsManagement)
		outputs["the write"] = strings.Join(written.Header().Values("Warning"), "\n")

		for name, output := range outputs {
			warnings := strings.Count(output, "weakens")
			if !strings.Contains(output, tc.want) || warnings != min(1, len(tc.want)) {
				t.Errorf("%s of %s reports\n%s\nwant only %q", name, tc.entry, output, tc.want)
			}
		}
	}
}
