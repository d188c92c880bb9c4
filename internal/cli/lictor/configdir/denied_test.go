package configdir

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// newCalledCluster returns a cluster in which web has the upstream api, and its calls to a destination were observed.
func newCalledCluster(t *testing.T, destination string) *cluster {
	service := func(name string) configentry.Service { return configentry.Service{Name: name, Scope: tenancy.Default} }
	c := newOwnedCluster(t, func(s *routestest.Served) {
		s.Mesh.Observed = func(context.Context) (*observed.List, error) {
			return &observed.List{Calls: []observed.Call{{Source: service("web"), Destination: service(destination), Count: 7}}}, nil
		}
	})
	c.Must("PUT", "/v1/config", `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`, nil)
	c.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"127.0.0.1","Service":{"Kind":"connect-proxy","Service":"web-proxy","Port":1,
		"Proxy":{"DestinationServiceName":"web","Upstreams":[{"DestinationName":"api","LocalBindPort":2}]}}}`, nil)
	return c
}

func TestApply_DeniedFollowsRoutes(t *testing.T) {
	const (
		direct   = `Kind = "service-resolver", Name = "api"`
		redirect = direct + `, Redirect = { Service = "green" }`
		failover = direct + `, Failover = { "*" = { Service = "green" } }`
		split    = `Kind = "service-splitter", Name = "api", Splits = [{ Weight = 0 }, { Weight = 100, Service = "green" }]`
		router   = `Kind = "service-router", Name = "api",
			Routes = [{ Match = { HTTP = { PathPrefix = "/" } }, Destination = { Service = "green" } }]`
	)
	blue := strings.Replace(redirect, "green", "blue", 1)
	for _, tc := range []struct{ name, proxy, called, before, after, allowed, want string }{
		{"redirect to a denial", "", "api", direct, redirect, "api", "web => green"},
		{"redirect changed", "", "blue", blue, redirect, "blue", "web => green"},
		{"redirect removed", "", "blue", blue, direct, "blue", "web => api"},
		{"move by resolver", "", "api", direct, redirect, "green", ""},
		{"move between redirects", "", "blue", blue, redirect, "green", ""},
		{"move by splitter", "", "api", direct, split, "green", ""},
		{"move by router", callstats.EnvoyProxy, "api", direct, router, "green", ""},
		{"move of one path", callstats.EnvoyProxy, "api", direct, strings.Replace(router, `"/"`, `"/v2"`, 1), "green", "web => api"},
		{"move by an ignored router", callstats.BuiltInProxy, "api", direct, router, "green", "web => api"},
		{"ignored router to a denial", callstats.BuiltInProxy, "api", direct, router, "api", ""},
		{"router and an unknown proxy", "", "api", direct, router, "other", "web => api, web => green"},
		{"failover revoked", "", "green", failover, failover, "api", "web => green"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCalledCluster(t, tc.called)
			c.API.Mesh.ProxyKinds = func(context.Context) configapi.ProxyKinds {
				return func(*catalog.Instance) string { return tc.proxy }
			}
			c.write("r.hcl", tc.before, "i.hcl", allow(tc.called, "web"))
			c.run("apply -yes -wait 0", 0)
			c.write("r.hcl", tc.after, "i.hcl", allow(tc.allowed, "web"))
			out := c.run("apply -plan -prune", 2)
			if got := strings.Join(regexp.MustCompile(`web => \w+`).FindAllString(out, -1), ", "); got != tc.want {
				t.Errorf("the plan lists %q as denied, want %q", got, tc.want)
			}
		})
	}
}

func TestApply_RewrittenRequests(t *testing.T) {
	const (
		router   = `Kind = "service-router", Name = "api", Routes = [{ Match = { HTTP = { PathPrefix = "/" } }, Destination = { %s } }]`
		splitter = `Kind = "service-splitter", Name = "api", Splits = [{ Weight = 100, %s }]`
		header   = `RequestHeaders = { Set = { x-team = "a" } }`
		byPath   = `Permissions = [{ Action = "allow", HTTP = { PathPrefix = "/pub" } }]`
	)
	for _, tc := range []struct {
		name, entry, before, after, rule string
		want                             bool
	}{
		{"new prefix", router, "", `PrefixRewrite = "/v2/"`, byPath, true},
		{"header removed", router, header, "", byPath, true},
		{"header of a split", splitter, "", header, byPath, true},
		{"only retries", router, header, header + ", NumRetries = 2", byPath, false},
		{"all requests allowed", router, "", header, `Action = "allow"`, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCalledCluster(t, "api")
			c.write("r.hcl", fmt.Sprintf(tc.entry, tc.before),
				"i.hcl", `Kind = "service-intentions", Name = "api", Sources = [{ Name = "web", `+tc.rule+` }]`)
			c.run("apply -yes -wait 0", 0)
			c.write("r.hcl", fmt.Sprintf(tc.entry, tc.after))
			if out := c.run("apply -plan", 2); strings.Contains(out, "! web => api") != tc.want {
				t.Errorf("want web => api in the plan: %t\n%s", tc.want, out)
			}
		})
	}
}

func TestApply_PermissionsOverTCP(t *testing.T) {
	c := newCalledCluster(t, "api")
	c.write("i.hcl", `Kind = "service-intentions", Name = "api",
		Sources = [{ Name = "web", Permissions = [{ Action = "allow", HTTP = { PathPrefix = "/pub" } }] }]`)
	c.run("apply -yes", 0)
	c.write("d.hcl", defaults("api", "tcp"))
	c.run("apply -yes", 0, "! web => api (7 calls, last at 0001-01-01T00:00:00Z)\n", "api has the protocol tcp")
	c.write("d.hcl", defaults("api", "http"))
	if out := c.run("apply -plan", 2); strings.Contains(out, "web => api") {
		t.Errorf("the plan lists calls that all fail already:\n%s", out)
	}
}

func TestApply_UnreadableDestination(t *testing.T) {
	c := newCalledCluster(t, "api")
	c.write("i.hcl", allow("*", "web"))
	c.run("apply -yes", 0)
	c.token = c.Token("ci", `service_prefix "" { policy = "read" } service "api" { policy = "read", intentions = "deny" }`)
	c.write("i.hcl", allow("*", "job"))
	c.run("apply -plan", 2, "Some calls are hidden")
}

func TestPlan_OneCall(t *testing.T) {
	var call configentry.DeniedCall
	call.Count, call.Checked, call.Denied = 1, 1, 1
	var out strings.Builder
	printer{out: &out}.plan("", nil, []configentry.DeniedCall{call})
	if want := "(1 call, last at 0001-01-01T00:00:00Z), in part: 1 of 1 checked request\n"; !strings.HasSuffix(out.String(), want) {
		t.Errorf("plan() prints %q, want the end %q", out.String(), want)
	}
}
