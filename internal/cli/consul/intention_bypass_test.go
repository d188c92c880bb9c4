package consul

import (
	"fmt"
	"strings"
	"testing"
)

func TestIntentionEnforce_ShowsBypasses(t *testing.T) {
	c := newMeshCLI(t)
	traffic := &c.API.Traffic
	traffic.Observer.Collect = traffic.Calls.Local
	traffic.Calls.Collector.Request = func() {}
	register := func(service, address, config string) {
		c.Must("PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node":"tasks","Address":"127.0.0.1","Service":{"Kind":"connect-proxy",
			"Service":"%[1]s-proxy","Address":%q,"Port":20000,
			"Proxy":{"DestinationServiceName":%[1]q,"LocalServicePort":9090,"Config":%[3]s}}}`, service, address, config), nil)
	}
	report := func(service, fields string) {
		c.Must("PUT", "/v1/agent/connect/calls",
			fmt.Sprintf(`{"Service":%q,"Sockets":{"ID":"%[1]s-proxy","Node":"tasks","Sampled":true,%s}}`, service, fields), nil)
	}
	expectWithout := func(out, unwanted string) {
		t.Helper()
		if strings.Contains(out, unwanted) {
			t.Errorf("the output has %q:\n%s", unwanted, out)
		}
	}
	c.Must("PUT", "/v1/config",
		`{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"api","Port":80,"Service":"api","Fallback":true}]}`, nil)
	c.run("intention audit *", 0)
	for i, service := range []string{"api", "web", "job"} {
		register(service, fmt.Sprint("127.0.0.1", i), "{}")
	}
	c.run("intention enforce -plan api", 0, "Tasks of job, web lack name_ports", "own port is open unless")

	const byName, byAddress = "Calls of web to api bypass the mesh", "Calls of job to api bypass the mesh"
	report("web", `"Calls":[{"Host":"api","Port":80}]`)
	c.run("intention enforce -plan api", 0, byName, "The caller lacks name_ports", "Tasks of job lack name_ports")
	report("api", `"Inbound":["127.0.0.12:9090"]`)
	c.run("intention observed -format=json api", 0, `"Bypasses"`, `"Change": "deploy job with name_ports = [80]"`)
	expectWithout(c.run("intention enforce -plan web", 0), "bypass the mesh")
	expectWithout(c.run("intention enforce api", 0, byName, byAddress, "own port is open unless"), "lack name_ports")

	// With names, only the calls that go on count.
	register("web", "127.0.0.11", `{"name_ports":[80]}`)
	register("job", "127.0.0.12", `{"name_ports":[80]}`)
	expectWithout(c.run("intention enforce api", 0, byAddress), byName)
}
