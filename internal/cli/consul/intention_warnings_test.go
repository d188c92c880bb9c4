package consul

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestIntentionWrites_WarnOfEffects(t *testing.T) {
	write := func(kind, name, rest string) string {
		return "config write " + clitest.File(t, "entry.hcl", `Kind = "`+kind+`", Name = "`+name+`", `+rest)
	}
	const (
		jwt   = `JWT = { Providers = [{ Name = "p" }] }, Sources = [{ Name = "web", Action = "allow" }]`
		open  = `Sources = [{ Name = "web", Permissions = [{ Action = "allow", HTTP = { PathPrefix = "/pub" } }] }]`
		paths = `Sources = [{ Name = "web", Permissions = [{ Action = "allow", HTTP = { PathPrefix = "/pub" } },
			{ Action = "deny", HTTP = { PathPrefix = "/" } }] }]`
		tcp   = "api has the protocol tcp"
		deny  = "intention create -deny * *"
		audit = "api is in audit mode"
	)
	http, allHTTP := write("service-defaults", "api", `Protocol = "http"`), write("proxy-defaults", "global", `Config = { protocol = "http" }`)
	apiJWT, allJWT := write("service-intentions", "api", jwt), write("service-intentions", "*", jwt)
	apiPaths, allPaths := write("service-intentions", "api", paths), write("service-intentions", "*", paths)
	for _, tc := range []struct {
		name  string
		lines []string
		want  string // the only warning of the last command
	}{
		{"last source with a JWT", []string{http, deny, apiJWT, "intention delete web api"}, ""},
		{"JWT left to a wildcard", []string{http, deny, "intention create web *", apiJWT, "intention delete web api"},
			"opens web => api without a JWT: web => * (allow) decides instead of web => api (allow, with a JWT)"},
		{"JWT left to the default", []string{http, apiJWT, "intention delete web api"}, "without a JWT: the default policy (allow)"},
		{"JWT left to the same JWT", []string{http, allJWT, apiJWT, "intention delete web api"}, ""},
		{"JWT left to paths", []string{http, allPaths, apiJWT, "intention delete web api"}, "opens web => api for some requests without a JWT"},
		{"paths left to a wildcard", []string{http, "intention create * *", apiPaths, "intention delete web api"}, "opens web => api: * => *"},
		{"paths replaced by a denial", []string{http, apiPaths, "intention create -replace -deny web api"}, ""},
		{"JWT replaced by a denial", []string{http, apiJWT, "intention create -replace -deny web api"}, ""},
		{"denial deleted", []string{"intention create -deny web api", "intention delete web api"}, ""},
		{"entry without the JWT", []string{http, apiJWT, "intention delete web api", apiPaths}, "removes the JWT requirement of api"},
		{"the mode keeps the JWT", []string{http, deny, apiJWT, "intention enforce api", "intention delete web api"}, ""},
		{"JWT of a wildcard", []string{http, allJWT, "intention create web api"}, "web => api (allow) needs no JWT"},
		{"JWT of another caller", []string{http, allJWT, "intention create job api"}, ""},
		{"deny in audit mode", []string{"intention audit *", "intention create -deny * api"}, audit},
		{"exact denial in audit mode", []string{"intention audit *", "intention create -deny web api"}, ""},
		{"replaced in audit mode", []string{"intention audit *", "intention create web api", "intention create -replace -deny web api"}, ""},
		{"entry in audit mode", []string{http, "intention audit *", apiPaths}, audit},
		{"revoked in audit mode",
			[]string{"intention audit *", "intention create -deny * *", "intention create web api", "intention delete web api"}, audit},
		{"allow in audit mode", []string{"intention audit *", "intention create web api"}, ""},
		{"enforced deny", []string{"intention audit *", "intention enforce api", "intention create -deny web api"}, ""},
		{"paths for http", []string{http, apiPaths}, ""},
		{"paths left to the default", []string{http, write("service-intentions", "api", open)}, "allowed by the servers' default policy"},
		{"paths for tcp", []string{apiPaths}, tcp},
		{"paths of a wildcard for tcp", []string{allPaths}, tcp},
		{"protocol of the registration", []string{write("service-intentions", "db", paths)}, ""},
		{"protocol left out", []string{http, apiPaths, write("service-defaults", "api", "MaxInboundConnections = 9")}, tcp},
		{"protocol deleted", []string{http, allPaths, "config delete -kind service-defaults -name api"}, tcp},
		{"default protocol deleted", []string{allHTTP, apiPaths, "config delete -kind proxy-defaults -name global"}, tcp},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newMeshCLI(t)
			c.Must("PUT", "/v1/config", `{"Kind":"jwt-provider","Name":"p","JSONWebKeySet":{"Remote":{"URI":"https://127.0.0.1/keys"}}}`, nil)
			for name, config := range map[string]string{"api": `{}`, "db": `{"protocol":"http"}`} {
				c.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"127.0.0.1","Service":{"Kind":"connect-proxy","Port":1,
					"Service":"`+name+`-proxy","Proxy":{"DestinationServiceName":"`+name+`","Config":`+config+`}}}`, nil)
			}
			last := len(tc.lines) - 1
			for _, line := range tc.lines[:last] {
				c.run(line, 0)
			}
			got := c.env.Run(t, strings.Fields(tc.lines[last])...)
			if got.Code != 0 || !strings.Contains(got.Err, tc.want) || strings.Count(got.Err, "Warning:") != min(len(tc.want), 1) {
				t.Errorf("%s exits with %d and warns %q, want 0 and %q", tc.lines[last], got.Code, got.Err, tc.want)
			}
		})
	}
}

func TestIntentionEnforce_ShowsFallback(t *testing.T) {
	c := newMeshCLI(t)
	c.Must("PUT", "/v1/config",
		`{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"api","Port":80,"Service":"api","Fallback":true}]}`, nil)
	c.run("intention audit *", 0)
	for _, name := range []string{"web", "api"} {
		c.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"127.0.0.1","Service":{"Kind":"connect-proxy","Port":1,
			"Service":"`+name+`-proxy","Proxy":{"DestinationServiceName":"`+name+`","Config":{"name_ports":[80]}}}}`, nil)
		for _, to := range []string{"api", "*", "db"} {
			got, want := c.env.Run(t, "intention", "enforce", "-plan", to), name == "web" && to != "db"
			if strings.Contains(got.Out, "api has no instance with a proxy") != want || want && got.Code != 2 {
				t.Errorf("with %s, the plan for %s exits with %d and prints %q; want the warning: %t", name, to, got.Code, got.Out, want)
			}
		}
	}
}
