package configdir

import (
	"fmt"
	"strings"
	"testing"
)

// ecsTask registers the sidecar of an ECS task whose application has port 8080. meta is empty, or begins with a comma.
func (c *cluster) ecsTask(service, config, meta string) {
	c.Must("PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node":"tasks","Address":"127.0.0.1","Service":{"Kind":"connect-proxy",
		"Service":"%[1]s-proxy","Port":20000,"Meta":{"task-id":%[1]q%[3]s},
		"Proxy":{"DestinationServiceName":%[1]q,"LocalServicePort":8080,"Config":{%[2]s}}}}`, service, config, meta), nil)
}

func (c *cluster) applyQuietly() {
	c.t.Helper()
	if got := c.run("apply -yes -wait 0", 0); strings.Contains(got, "calls from") || strings.Contains(got, "LocalSource:") {
		c.t.Errorf("the plan has a warning about calls:\n%s", got)
	}
}

func TestApply_NewIntentionDoesNotArrive(t *testing.T) {
	const settings = `deploy web with name_ports = [8080] and listen = "loopback", and bind its port 8080 to 127.0.0.1`
	c := newCluster(t)
	c.ecsTask("web", "", "")
	c.ecsTask("api", "", "")
	c.write("api.hcl", allow("api", "*"), "later.hcl", allow("later", "web"))
	c.applyQuietly()

	c.write("api.hcl", allow("api", "web"))
	c.run("apply -yes -wait 0", 0, "api.hcl:2: calls from web to api need a name",
		`add { Name = "api", Port = 8080, Service = "api" } to Names in the proxy-defaults; `+settings)
	c.write("defaults.hcl", defaults("api", "http"))
	c.applyQuietly() // the change is not the cause
	c.names("api:8080")
	c.run("apply -plan", 2, "calls from web to api need a deployment", settings)
	c.ecsTask("web", `"name_ports":[8080]`, "")
	c.applyQuietly()

	c.write("resolver.hcl", `Kind = "service-resolver", Name = "api", Redirect = { Service = "later" }`,
		"defaults.hcl", defaults("api", "tcp"))
	c.run("apply -yes -wait 0", 0, "calls from web to api would no longer arrive")
}

// A sidecar's own default applies when nothing overrides it.
func TestApply_DefaultSource(t *testing.T) {
	const (
		service = `Kind = "service-defaults", Name = "api"`
		global  = `Kind = "proxy-defaults", Name = "global"`
		warning = "web may forward a load balancer's requests to it"
	)
	c := newCluster(t)
	c.ecsTask("web", "", `,"ecs-load-balancer-port":"8081"`)
	c.Must("PUT", "/v1/catalog/register", `{"Node":"tasks","Address":"127.0.0.1","Service":{"Kind":"connect-proxy","Service":"api-proxy",
		"Port":20000,"Meta":{"task-id":"api"},"TaggedAddresses":{"local_source":{"Address":"127.0.0.9"}},
		"Proxy":{"DestinationServiceName":"api","LocalServicePort":8080}}}`, nil)
	c.write("api.hcl", allow("api", "web"))
	c.run("apply -yes -wait 0", 0)

	c.write("defaults.hcl", service+`, LocalSource = "instance"`)
	c.applyQuietly()
	c.write("defaults.hcl", service+`, LocalSource = "loopback"`)
	c.applyQuietly()
	c.write("defaults.hcl", service+`, LocalSource = ""`)
	c.run("apply -yes -wait 0", 0, warning)

	c.write("global.hcl", global+`, Config = { local_source = "loopback" }`)
	c.applyQuietly()
	c.write("global.hcl", global+`, Config = { local_source = "instance" }`)
	c.run("apply -yes -wait 0", 0, warning)
}

func TestApply_LocalSource(t *testing.T) {
	const (
		instance = `Kind = "service-defaults", Name = "api", LocalSource = "instance"`
		port     = `,"ecs-load-balancer-port":"8081"`
	)
	for _, tc := range []struct{ name, entry, webMeta, apiMeta, want string }{
		{name: "no load balancer", entry: instance},
		{name: "before its caller", entry: instance, webMeta: port, want: "web may forward a load balancer's requests to it"},
		{name: "before itself", entry: instance, apiMeta: port, want: "whose own calls do not change"},
		{name: "imported", entry: instance + `, Meta = { lictor-ecs-load-balanced = "true" }`, want: "it is behind a load balancer"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t)
			c.ecsTask("web", "", tc.webMeta)
			c.write("api.hcl", allow("api", "web"), "defaults.hcl", tc.entry)
			if got := c.run("apply -plan", 2); strings.Contains(got, "X-Forwarded-Proto") {
				t.Errorf("the plan warns although no proxy calls api yet:\n%s", got)
			}
			c.ecsTask("api", "", tc.apiMeta)
			if got := c.run("apply -yes -wait 0", 0, tc.want); strings.Contains(got, "X-Forwarded-Proto") != (tc.want != "") {
				t.Errorf("the plan prints\n%s\nwant the warning %q", got, tc.want)
			}
			c.write("defaults.hcl", tc.entry+`, Protocol = "http"`)
			c.applyQuietly()
		})
	}
}
