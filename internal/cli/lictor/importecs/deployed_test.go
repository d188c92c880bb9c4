package importecs

import (
	"maps"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/test/support/dataplanetask"
	"github.com/lictor/lictor/test/support/tier"
)

// deployedShop returns the input after the definitions of an import were deployed, with further replacements.
func deployedShop(t *testing.T, files map[string]string, replacements ...string) string {
	t.Helper()
	var deploy []string
	for i, family := range []string{"Api", "stock", "redis"} {
		start := `{"revision": 3, "taskDefinitionArn": "arn:aws:ecs:eu-west-1:123456789012:task-definition/` + family + `:3",`
		text := strings.Join(strings.Fields(files["task-definitions/"+family+".json"]), " ")
		deploy = append(deploy, strings.Split(shopFile(t, "definitions.txt"), "\n")[i+1], strings.Replace(text, "{", start, 1))
	}
	return shopWith(t, func(text string) string {
		return strings.NewReplacer(replacements...).Replace(strings.NewReplacer(deploy...).Replace(text))
	})
}

// importedAs returns the files of an import. For the kind dataplane it changes the definitions to that kind, as 0.7.0 wrote them.
func importedAs(t *testing.T, kind string, flags ...string) map[string]string {
	t.Helper()
	if kind != sidecarKind {
		flags = append(flags, "-name-port=6379", "-name-port=8080", "-name-port=9090") // a dataplane needs these ports for itself
	}
	_, files := imported(t, append(flags, "-from", shop)...)
	for name, text := range files {
		if kind == sidecarKind || !strings.HasPrefix(name, "task-definitions/") {
			continue
		}
		definition, err := dataplanetask.FromSidecar([]byte(text), dataplanetask.Options{EnvoyImage: "envoy"})
		if err != nil {
			t.Fatal(err)
		}
		files[name] = string(definition)
	}
	return files
}

func TestReimport_ConvertsDataplanes(t *testing.T) {
	result, files := imported(t, "-from", deployedShop(t, importedAs(t, "dataplane")))
	definition := files["task-definitions/Api.json"]
	clitest.Contains(t, result.Err, definition, `"consul-ecs-sidecar"`)
	clitest.Contains(t, result.Err, definition, "consul-ecs-envoy")
	if strings.Contains(definition, "consul-dataplane") {
		t.Errorf("the definition still has a dataplane:\n%s", definition)
	}
}

func TestAdd_ToImportOfDataplanes(t *testing.T) {
	d := newOutput(t)
	d.run(shop, "-only redis")
	d.edit(recordFile, `"kind": "sidecar"`, `"kind": "dataplane", "envoy_image": "envoy"`)
	before := d.files()
	clitest.Contains(t, "-add", d.try(shop, "-add -only stock").Err, "import into a new directory, with -proxy envoy")
	if !maps.Equal(d.files(), before) {
		t.Error("-add has changed the directory")
	}
}

func TestReimport_SameOutput(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct{ both, first string }{
		{"", ""}, {"-namespace a", ""}, {"", "-proxy envoy -name-port 77"}, {"", "-outside closed"},
		{"-name-port 8080", "-listen api=port:8081"}, {"", "-listen api=unchanged -listen stock=loopback"},
	} {
		_, first := imported(t, append(strings.Fields(tc.both+" "+tc.first), "-from", shop)...)
		result, second := imported(t, append(strings.Fields(tc.both), "-from", deployedShop(t, first))...)
		for _, name := range []string{
			"task-definitions/Api.json", "task-definitions/stock.json", "task-definitions/redis.json", "services/api.hcl",
			"names/proxy-defaults.hcl", "roles.hcl", "mesh/service-defaults/stock.hcl", "mesh/service-defaults/cache.hcl",
		} {
			if first[name] == "" || second[name] != first[name] {
				t.Errorf("%v: %s is %s%s\nwant %s", tc, name, result.Err, second[name], first[name])
			}
		}
	}
}

func TestReimport_NoAdviceForOwnContainers(t *testing.T) {
	for _, kind := range []string{sidecarKind, "dataplane"} {
		first := importedAs(t, kind, "-name-port", "77")
		_, second := imported(t, "-from", deployedShop(t, first))
		if report := second["README.md"]; report == "" || strings.Contains(report, "(consul-") {
			t.Errorf("%s: the report is missing, or asks for a change of the mesh's containers:\n%s", kind, report)
		}
	}
}

func TestReimport_ChangedServices(t *testing.T) {
	tier.In(t, "ci:long")
	for _, kind := range []string{sidecarKind, "dataplane"} {
		first := importedAs(t, kind)
		for _, tc := range []struct{ name, old, new, flags, file, want string }{
			{"new first port", `"containerPort": 6379`, `"containerPort": 6000}, {"containerPort": 6379`, "", "services/cache.hcl",
				`["port-6379:6379", "port-6000:6000"]`},
			{"discovery name", `"discoveryName": "api"`, `"discoveryName": "v2"`, "", "services/api.hcl", `service = "api"`},
			{"name is wanted", `"serviceName": "mailer"`, `"serviceName": "api"`, "", "mesh/service-defaults/api.hcl", "api-service"},
			{"port name", `ame": "rpc"`, `ame": "v2"`, "", "names/proxy-defaults.hcl", `ServicePort = "rpc"`},
			{"no Service Connect", `"enabled": true`, `"enabled": false`, "", "services/stock.hcl", `["http:8000", "rpc:9090"]`},
			{"shared sidecar", "lost:3", "Api:3", "", "README.md", "lost: not imported: its sidecar has the name api"},
			{"report", "", "", "", "README.md", "**merge its entries**"},
			{"warning", "", "", "", "stdout", "api-service, redis, stock: already in the mesh"},
			{"renamed", "", "", "-rename api=orders", "stderr", "already has a sidecar with the name api"},
			{"the same rename again", "", "", "-rename api-service=api", "services/api.hcl", `service = "api"`},
			{"namespace", "", "", "-namespace a", "stderr", "-partition default -namespace default"},
			{"partition", "", "", "-partition a", "stderr", "-partition default -namespace default"},
		} {
			result, files := imported(t, append(strings.Fields(tc.flags), "-from", deployedShop(t, first, tc.old, tc.new))...)
			files["stdout"], files["stderr"] = result.Out, result.Err
			clitest.Contains(t, kind+": "+tc.name, files[tc.file], tc.want)
		}
	}
}
