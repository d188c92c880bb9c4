package importecs

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestImport_SharedNames(t *testing.T) {
	const arn = "arn:aws:servicediscovery:eu-west-1:123456789012:"
	const registered = `"serviceRegistries": [{"registryArn": "` + arn + `service/srv-1"}]`
	connect := func(namespace, alias string) string {
		return `"serviceConnectConfiguration": {"enabled": true, "namespace": "` + arn + "namespace/" + namespace + `",
			"services": [{"portName": "http", "discoveryName": "rpc", "clientAliases": [{"port": 90, "dnsName": "` + alias + `"}]}]}`
	}
	for _, tc := range []struct {
		name, cluster, definition, discovery, host string
		published                                  bool
	}{
		{"bridge mode", "shop", "legacy", connect("ns-1", "api"), "api", false},
		{"no definition", "shop", "none", connect("ns-1", "Api."), "api", false},
		{"default name", "shop", "none", connect("ns-1", ""), "rpc.shop.local", false},
		{"no port mapping", "shop", "web", connect("ns-1", "api"), "api", false},
		{"Cloud Map in bridge mode", "shop", "legacy", registered, "cache.shop.local", false},
		{"Cloud Map without a definition", "shop", "none", registered, "cache.shop.local", false},
		{"Cloud Map in another cluster", "other", "redis", registered, "cache.shop.local", false},
		{"another cluster", "other", "Api", connect("ns-1", "api"), "api", false},
		{"another environment", "other", "Api", connect("ns-2", "api"), "api", true},
		{"both imported", "shop", "Api", connect("ns-1", "api"), "api", true},
	} {
		twin := `, {"serviceName": "twin", "clusterArn": "arn:aws:ecs:eu-west-1:123456789012:cluster/` + tc.cluster +
			`", "taskDefinition": "` + tc.definition + `", ` + tc.discovery + "}"
		result, files := imported(t, "-cluster", "shop", "-from", shopWith(t, strings.NewReplacer(`], "failures"`, twin+`], "failures"`).Replace))
		if got := strings.Contains(files["names/proxy-defaults.hcl"], `Name = "`+tc.host+`"`); got != tc.published {
			t.Errorf("%s: %s is published: %t, want %t %s", tc.name, tc.host, got, tc.published, result.Err)
		} else if !got {
			clitest.Contains(t, tc.name, result.Out, "twin, which the mesh would not reach")
		}
	}
}
