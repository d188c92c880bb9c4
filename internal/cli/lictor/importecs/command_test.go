package importecs

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/test/support/tier"
)

func TestMain(m *testing.M) {
	clitest.Main(m, func() []*command.Command { return []*command.Command{Command(), taskdefinition.Command()} })
}

const settings = `server_addr = "https://consul.internal:8501"
consul_ecs_image = "123456789012.dkr.ecr.eu-west-1.amazonaws.com/consul-ecs:1"
https_ca_secret = "arn:aws:secretsmanager:eu-west-1:123456789012:secret:ca"`

// imported runs the command, and returns its result and the written files by name.
func imported(t *testing.T, args ...string) (clitest.Result, map[string]string) {
	t.Helper()
	out := filepath.Join(t.TempDir(), "out")
	result := clitest.Environment{}.Run(t, append([]string{"ecs", "-config", clitest.File(t, "mesh.hcl", settings), "-o", out}, args...)...)
	result.Out = strings.ReplaceAll(result.Out, out, "out")
	files := readTree(out)
	for name, text := range files {
		files[name] = withFixedOwner(text)
	}
	return result, files
}

var randomOwner = regexp.MustCompile(`\bimport-[a-z2-7]{8}\b`)

func withFixedOwner(text string) string { return randomOwner.ReplaceAllString(text, "import-OWNER") }

// readTree returns the files below dir by name.
func readTree(dir string) map[string]string {
	files := map[string]string{}
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, _ error) error { // there may be none
		if text, err := os.ReadFile(filepath.Join(dir, name)); err == nil {
			files[name] = string(text)
		}
		return nil
	})
	return files
}

func shopFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "shop", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// shopWith returns a directory with the files of testdata/shop after a change.
func shopWith(t *testing.T, change func(string) string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"services.json", "definitions.txt", "discovery.json"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(change(shopFile(t, name))), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

var shop = filepath.Join("testdata", "shop")

func TestImport_Shop(t *testing.T) {
	for tool, extension := range extensions {
		result, files := imported(t, "-from", shop, "-tool", tool, "-listen", "stock=loopback")
		if result.Code != 0 {
			t.Fatalf("the import for %s exits with %d: %s", tool, result.Code, result.Err)
		}
		all := ""
		for _, name := range slices.Sorted(maps.Keys(files)) {
			switch {
			case strings.HasSuffix(name, ".json"), strings.HasPrefix(name, "services/web"), tool == terraformModules && name == "shared.tf":
				all += "-- " + name + "\n"
			case tool == pipeline || strings.HasSuffix(name, extension):
				all += "-- " + name + "\n" + files[name]
			}
		}
		clitest.Golden(t, tool, result.Out+all)
	}
}

// The step for a pipeline makes the imported definition from the old one.
func TestImport_PipelineStep(t *testing.T) {
	definitions := strings.Split(shopFile(t, "definitions.txt"), "\n")
	for _, flags := range []string{
		"", "-listen loopback", "-login=false -drain=false -tag ${x}", "-role-path /mesh/ -namespace shop",
	} {
		_, files := imported(t, append(strings.Fields(flags), "-from", shop)...)
		for i, s := range []struct{ name, family string }{{"mailer", "web"}, {"api", "Api"}, {"stock", "stock"}, {"cache", "redis"}} {
			config, old := clitest.File(t, "s.hcl", files["services/"+s.name+".hcl"]), clitest.File(t, "d.json", definitions[i])
			result := clitest.Environment{}.Run(t, "task-definition", "-config", config, old)
			if want := files["task-definitions/"+s.family+".json"]; result.Code != 0 || result.Out != want {
				t.Errorf("with %q the step for %s writes %s%s\nwant %s", flags, s.name, result.Err, result.Out, want)
			}
		}
	}
}

func TestImport_Decisions(t *testing.T) {
	tier.In(t, "ci:long")
	const stock80, stock8080, redis = `"port": 80,`, `"port": 8080,`, `{"containerPort": 6379`
	for _, tc := range []struct{ name, old, new, flags, file, want string }{
		{"own name", "", "", "-listen loopback", "README.md", "(as api) | not observed yet |"},
		{"another's name", stock80, stock8080, "-listen loopback", "README.md", "(as api) | listen on 127.0.0.1:8080; not"},
		{"another's name, by default", stock80, stock8080, "", "README.md", "(as api) | not observed yet |"},
		{"own name for another port", stock80, `"port": 9090,`, "-listen loopback", "README.md",
			"| stock | listen on 127.0.0.1:8000, 127.0.0.1:9090;"},
		{"port of unknown names", "", "", "-name-port 8080", "services/api.hcl", `listen = "loopback"`},
		{"listen of one", stock80, stock8080, "-listen port:7 -listen API-Service=port:8", "services/api.hcl", `listen = "port:8"`},
		{"listen of the others", stock80, stock8080, "-listen port:7 -listen web=port:8", "services/api.hcl", `listen = "port:7"`},
		{"listen unchanged", stock80, stock8080, "-listen api=unchanged", "services/api.hcl", "name_ports = [6379, 9090]\n"},
		{"role_path", "", "", "-role-path mesh", "roles.hcl", ":role/mesh/mesh-shop-cache-"},
		{"roles in a partition", "", "", "-partition demo", "roles.hcl", "\npartition = \"demo\"\n"},
		{"a service without a port reports", redis + "}]", `{"containerPort": 6379, "protocol": "udp"}]`, "",
			"mesh/service-intentions/cache.hcl", `Mode = "audit"`},
		{"roles for CDK", "", "", "-tool cdk", "roles.json", `role/shared":["mailer","web"]`},
		{"role in a namespace", "", "", "-namespace a", "roles.hcl", `role/shared" = ["mailer.a", "web.a"]`},
		{"appProtocol in Cloud Map", redis, redis + `, "appProtocol": "http"`, "", "mesh/service-defaults/cache.hcl", `Protocol = "tcp"`},
		{"UDP of an agent", redis + "}]", redis + `}]}, {"name": "x", "image": "amazon/aws-xray-daemon",
			"portMappings": [{"containerPort": 2000, "protocol": "udp"}]`, "", "names/proxy-defaults.hcl", "cache.shop.local"},
		{"port not in the table", `"image": "Api"`, `"image": "api:7", "command": ["http://stock/", "https://stock/"],
			"environment": [{"name": "A", "value": "redis://u:p@Cache.shop.local:8080/0"}]`, "", "README.md",
			"| check cache.shop.local:8080, stock:443;"},
		{"ingress at the public port", `"tls"`, `"ingressPortOverride": 20000, "tls"`, "", "README.md", "** at ingress port 20000;"},
		{"ingress at the health port", `"tls"`, `"ingressPortOverride": 22000, "tls"`, "", "README.md", "** at ingress port 22000;"},
		{"ingress at a name's port", `"tls"`, `"ingressPortOverride": 6379, "tls"`, "-listen loopback", "README.md", "ingress port 6379;"},
		{"ingress at an upstream", `"tls"`, `"ingressPortOverride": 7001, "tls"`, "-upstream x:7001", "README.md", "ingress port 7001;"},
		{"ingress at a free port", `"tls"`, `"ingressPortOverride": 7001, "tls"`, "", "README.md", "(as api) | not observed yet |"},
		{"another revision", `Api:3", "network`, `Api:2", "network`, "", "README.md", "--task-definition Api:2 "},
		{"several imports", "", "", "-discovery-namespace shop.local", "README.md", "share one name table"},
		{"rare settings", "", "", "-tool terraform -tag ${x}", "services/api.tf", `$${x}`},
		{"no mappings", redis + "}]", redis + `}]}, {"name": "fpm", "image": "php"`, "-listen loopback", "README.md", "redis (fpm)"},
		{"derived by CDK", redis + "}]", redis + `}]}, {"name": "x", "image": "datadog/agent", "portMappings": [{"containerPort": 9090}]`,
			"-tool cdk -listen loopback", "services/cache.ts", `listen: "loopback" });`},
		{"upstreams for CDK", "", "", "-tool cdk -upstream x:7001", "services/api.ts", `upstreams: ["x:7001"]`},
		{"renamed", "", "", "-rename API-Service=Orders", "names/proxy-defaults.hcl", `Name = "api", Port = 8080, Service = "orders"`},
		{"renamed role", "", "", "-rename api=orders", "roles.hcl", `consul-ecs/api" = ["orders"]`},
		{"renamed family", "", "", "-rename web=shop", "README.md", "use the family web-shop"},
		{"swapped names", "", "", "-rename api=stock -rename stock=api", "mesh/service-defaults/stock.hcl", "api-service"},
		{"listen of a new name", "", "", "-rename api=orders -listen orders=port:8", "services/orders.hcl", `listen = "port:8"`},
		{"Copilot", `"image": "Api"`, `"image": "a", "environment": [{"name": "COPILOT_SERVICE_NAME", "value": "a"}]`, "", "README.md",
			"api-service (api): **A task role of Copilot may not call `iam:GetRole`"},
		{"existing group", "", "", "-tool cdk -security-group sg-1a", "shared.ts", `taskSecurityGroup: "sg-1a"`},
	} {
		dir := shopWith(t, strings.NewReplacer(tc.old, tc.new).Replace)
		result, files := imported(t, append(strings.Fields(tc.flags), "-from", dir)...)
		files[reportFile] = rowPerService(files[reportFile])
		clitest.Contains(t, tc.name+result.Err, files[tc.file], tc.want)
	}
}

// The first deployment must not take a port that the application needs, whatever its definition says.
func TestImport_FirstDeploymentOnlyObserves(t *testing.T) {
	taken := regexp.MustCompile(`(?i)name_?ports|meshPorts|_LISTEN|listen *[=:]|listen on|\bready\b`)
	collision := shopWith(t, strings.NewReplacer(`"port": 80,`, `"port": 8080,`).Replace)
	for tool := range extensions {
		result, files := imported(t, "-from", collision, "-tool", tool)
		clitest.Contains(t, tool+result.Err, result.Out, "Not observed yet")
		files["README.md"], _, _ = strings.Cut(files["README.md"], "## Steps")
		files["stdout"] = result.Out
		for name, text := range files {
			if found := taken.FindString(text); found != "" {
				t.Errorf("with -tool %s, %s has %q:\n%s", tool, name, found, text)
			}
		}
	}
}

func TestImport_GeneratedNames(t *testing.T) {
	tier.In(t, "ci:long")
	for name, want := range map[string]bool{
		"ShopStack-MailerService5D771A1C-x7KqP2mZr9Tb": true, "shop-prod-mailer-Service-1A2B3C4D5E6F7": true,
		"DbServiceCloudmapService7A1B2C3D-q1w2e3r4t5y6": true, "DbService7A1B2C3D-qwertzuiopas": true, "db-q1w2e3r4t5y6": true,
		"shop-oauth2server":      false,
		"prod-shop-OrderService": false, "shop-notification": false, "mailer": false,
	} {
		dir := shopWith(t, strings.NewReplacer(`"serviceName": "mailer"`, `"serviceName": "`+name+`"`).Replace)
		result, files := imported(t, "-from", dir)
		if strings.Contains(result.Out, name+": A generated name") != want || strings.Contains(files["README.md"], "-rename") != want {
			t.Errorf("the import of %s prints %s, want a hint at -rename: %v", name, result.Out, want)
		}
		result, files = imported(t, "-from", dir, "-rename", name+"=mail")
		if strings.Contains(result.Out, "-rename") || files["services/mail.sh"] == "" {
			t.Errorf("with -rename the import of %s prints %s%s, want services/mail.sh and no hint", name, result.Out, result.Err)
		}
	}
}

func TestImport_HardenedDefinitions(t *testing.T) {
	for fields, want := range map[string]string{
		`"user": "1000:1000", "readonlyRootFilesystem": true`: "ECS.5 ECS.20",
		`"user": "root:1", "readonlyRootFilesystem": true`:    "ECS.5",
		`"user": "app"`: "ECS.20",
		`"user": "0"`:   "",
		`"user": "1", "readonlyRootFilesystem": true}, {"name": "agent", "image": "datadog/agent"`: "",
	} {
		const end = `"appProtocol": "http"}]}], "taskRoleArn": "arn:aws:iam::123456789012:role/consul-ecs/api"`
		_, files := imported(t, "-from", shopWith(t, strings.NewReplacer(end, strings.Replace(end, "}]}]", "}], "+fields+"}]", 1)).Replace))
		got := strings.Join(regexp.MustCompile(`ECS[.]\d+`).FindAllString(files["README.md"], -1), " ")
		if got != want || strings.Contains(files["README.md"], "upstreams") != (want != "") {
			t.Errorf("with %s the report names the rules %q, want %q and the way with upstreams:\n%s", fields, got, want, files["README.md"])
		}
	}
}

func TestImport_WorkerWithAgent(t *testing.T) {
	saved := clitest.File(t, "saved", `{"serviceName": "job", "taskDefinition": "job"} {"family": "job", "cpu": "256", "memory": "512",
		"executionRoleArn": "arn:aws:iam::123456789012:role/e", "containerDefinitions": [{"name": "a", "image": "a"},
		{"name": "b", "image": "datadog/agent", "portMappings": [{"containerPort": 4317}]}]}`)
	for listen, want := range map[string]string{"loopback": "-listen job=unchanged", "job=unchanged": "Imported 1 of 1 service,"} {
		result, _ := imported(t, "-from", saved, "-name-port", "4317", "-listen", listen)
		clitest.Contains(t, listen, result.Out+result.Err, want)
	}
}

func TestImport_ClosedCloudMap(t *testing.T) {
	result, files := imported(t, "-from", shop, "-outside", "closed")
	clitest.Contains(t, "stdout", result.Out, "\nredis: `-outside closed` makes calls through Cloud Map fail")
	clitest.Contains(t, "report", files["README.md"], "(as cache) | listen on 127.0.0.1:6379; **close only at step 7**;")
	clitest.Contains(t, "report", files["README.md"], "(as api) | listen on 127.0.0.1:8080;")
}

func TestImport_ClosedBesideServiceConnect(t *testing.T) {
	const warning = "`-outside closed` has no effect"
	for flags, want := range map[string]string{"-outside closed": "api-service, stock", "-listen loopback": ""} {
		result, files := imported(t, append(strings.Fields(flags), "-from", shop)...)
		for _, text := range []string{result.Out, files[reportFile]} {
			if got := subjects(text, warning); got != want {
				t.Errorf("with %s the warning is for %q, want %q:\n%s", flags, got, want, text)
			}
		}
	}
}

func TestImport_HidesRejectedFlags(t *testing.T) {
	help := clitest.Environment{}.Run(t, "ecs", "-h")
	clitest.Contains(t, "help", help.Out+help.Err, "-only")
	for _, name := range rejectedFlags {
		if regexp.MustCompile(`(?m)^\s*-` + name + `[\s=]`).MatchString(help.Out + help.Err) {
			t.Errorf("the help lists -%s", name)
		}
	}
}

func TestImport_TwoClusters(t *testing.T) {
	created := regexp.MustCompile(`mesh-\S+-[0-9a-f]{8}`)
	_, first := imported(t, "-from", shop)
	names := unique(created.FindAllString(first["shared.sh"], -1))
	if len(names) != 2 {
		t.Fatalf("shared.sh creates %q, want a role, and a name for the policy and the group", names)
	}
	for _, cluster := range []string{"eu-west-1:123456789012:cluster/staging", "us-east-1:123456789012:cluster/shop"} {
		both := shopWith(t, func(text string) string {
			return text + strings.ReplaceAll(text, "eu-west-1:123456789012:cluster/shop", cluster)
		})
		result, _ := imported(t, "-from", both)
		clitest.Contains(t, "stdout", result.Out, "import each with -cluster")
		result, second := imported(t, "-from", both, "-cluster", "arn:aws:ecs:"+cluster)
		clitest.Contains(t, "stdout", result.Out, "Imported 5 of 7")
		for _, name := range names {
			if strings.Contains(fmt.Sprint(second), name) {
				t.Errorf("%s also has %s", cluster, name)
			}
		}
	}
}

func TestImport_NamesWhatIsNotImported(t *testing.T) {
	tier.In(t, "ci:long")
	const service = `{"serviceName": "extra", "taskDefinition": "extra", "events": [{"message": "EVENT"}]}` + "\n"
	const definition = `{"family": "extra", "cpu": "256", "memory": "512", "executionRoleArn": "arn:aws:iam::123456789012:role/e",
		"containerDefinitions": [{"name": "a", "image": "a", "command": ["http://ARG#"]}]}` + "\n"
	const five, six = "can be missing. Imported: 5,", "can be missing. Imported: 6,"
	for _, tc := range []struct{ name, text, want, totals string }{
		{"Windows-1252 in an event", strings.Replace(service, "EVENT", "\xe4", 1) + definition, "x was ignored: line 1 is not in UTF-8", five},
		{"Windows-1252 in a value", service + strings.Replace(definition, "ARG", "\xe4", 1), "x was ignored: line 3 is not in UTF-8", five},
		{"warning", "Warning: \"old\n" + service + definition, "x: ignored what is not JSON: line 1\n", six},
		{"prompt", "[me@shell ~]$ aws\n" + service + "[WARNING] a\n" + definition + "$", "line 1 and 2 more", six},
		{"comments", "# a\n/* b\nc */" + service + strings.Replace(definition, "]}]}", "],}]} // d", 1), "Imported", "6 of 8"},
		{"truncated after a warning", "Warning\n" + service[:30], "x was ignored", five},
		{"empty", "", "x was ignored: it is empty", five},
		{"only a line end", "\r\n", "x was ignored: it is empty", five},
		{"empty lists", `{"Services": []} {"Namespaces": [ ], "NextToken": null} {"services": [], "failures": []} []`, "Imported", "5 of 7"},
		{"empty list beside other data", `{"services": ["extra"], "failures": []} {"services": null}`, "x: ignored 2 of 2", five},
		{"YAML", "services:\n- serviceName: extra\n", "x was ignored", five},
		{"binary", "\x00\x00\x00\x01", "x was ignored", five},
		{"other keys", definition + `{"ServiceName": "extra"}`, "x: ignored 1 of 2", five},
		{"failure", `{"services": [], "failures": [{"arn": "a/extra", "reason": "MISSING"}]}`, "extra: MISSING", five},
		{"only listed", `{"serviceArns": ["shop/web", "shop/extra"]}`, "is missing: extra\n", five},
		{"only a definition", definition, "no service uses them: extra\n", "5 of 7"},
	} {
		dir := shopWith(t, strings.Clone)
		if err := os.WriteFile(filepath.Join(dir, "x"), []byte(tc.text), 0o600); err != nil {
			t.Fatal(err)
		}
		result, _ := imported(t, "-from", dir)
		clitest.Contains(t, tc.name+result.Err, result.Out, tc.want)
		clitest.Contains(t, tc.name, result.Out, tc.totals)
	}
}

func TestImport_FortyServices(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct {
		step        int // between the services' ports
		flags, want string
		words       int
	}{
		{0, "", "40 of 40 services, 40 of them can be deployed", 520},
		{1, "", "40 of 40 services, 40 of them can be deployed", 520},
		{0, "-listen loopback", "40 of 40 services, 0 of them can be deployed", 580},
		{1, "-listen loopback", "40 of 40 services, 40 of them can be deployed", 520},
	} {
		var saved strings.Builder
		for i := range 40 {
			fmt.Fprintf(&saved, `{"serviceName": "s%d", "taskDefinition": "s%[1]d", "serviceConnectConfiguration": {"enabled": true,
				"services": [{"portName": "p", "clientAliases": [{"dnsName": "s%[1]d", "port": %[2]d}]}]}}
				{"family": "s%[1]d", "cpu": "256", "memory": "512", "taskRoleArn": "%[3]ss%[1]d", "executionRoleArn": "%[3]se",
				"containerDefinitions": [{"name": "a", "image": "a", "portMappings": [{"name": "p", "containerPort": %[2]d, "appProtocol": "http"}]}]}`,
				i, 8080+i*tc.step, "arn:aws:iam::123456789012:role/")
		}
		result, files := imported(t, append(strings.Fields(tc.flags), "-from", clitest.File(t, "saved", saved.String()))...)
		clitest.Contains(t, "stdout", result.Out, tc.want)
		if count := strings.Count(files["shared.sh"], "put-role-policy"); count != 1 {
			t.Errorf("the services' one execution role gets %d policies, want 1:\n%s", count, files["shared.sh"])
		}
		steps, _, _ := strings.Cut(files["README.md"], settingsHeading) // TestReport_OffersSettings limits the rest
		if words := len(strings.Fields(strings.ReplaceAll(steps, "|", ""))); words > tc.words {
			t.Errorf("the report has %d words, want a page:\n%s", words, files["README.md"])
		}
	}
}

func TestImport_FormsOfFiles(t *testing.T) {
	_, want := imported(t, "-from", shop)
	for name, change := range map[string]func(string) string{
		"Windows": func(text string) string { return "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n") },
		"PowerShell": func(text string) string {
			wide := []byte{0xff, 0xfe}
			for _, unit := range utf16.Encode([]rune(text)) {
				wide = append(wide, byte(unit&0xff), byte(unit>>8))
			}
			return string(wide)
		},
		"--query": strings.NewReplacer(`{"services": [`+"\n", "[", `], "failures": []}`, "]",
			`{"taskDefinition": {`, "{", `, "tags": []}`, "").Replace,
	} {
		result, got := imported(t, "-from", shopWith(t, change))
		if got["README.md"] != want["README.md"] || len(got) != len(want) {
			t.Errorf("%s: %s the report differs:\n%s", name, result.Err, got["README.md"])
		}
	}
}

func TestImport_Placeholders(t *testing.T) {
	importWith := func(fields string) clitest.Result {
		result, _ := imported(t, "-from", shopWith(t, strings.NewReplacer(`"serviceName": "web",`, `"serviceName": "web", `+fields+`,`).Replace))
		return result
	}
	if got := importWith(`"desiredCount": "${COUNT}", "deploymentConfiguration": {"maximumPercent": "${MAX}"}`); got.Code != 0 {
		t.Errorf("with placeholders for unused numbers the import exits with %d: %s", got.Code, got.Err)
	}
	got := importWith(`"deploymentConfiguration": {"minimumHealthyPercent": "${MIN}"}`)
	clitest.Contains(t, "a used number", got.Err, ": deploymentConfiguration.minimumHealthyPercent must be a number")
}

func TestImport_NamesLeftOut(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct{ name, old, new, absent, want string }{
		{"two services", `"port": 80, "dnsName": "stock"`, `"port": 8080, "dnsName": "api"`, `"api", Port`,
			"stock (api:8080): The name is left out"},
		{"no host name", `"dnsName": "API"`, `"dnsName": "a\nb"`, `Service = "api"`, "is not a host name"},
		{"port of the mesh", `"port": 8080`, `"port": 20000`, "20000",
			"port 20000 is one that the mesh reserves in every task (19000, 20000, 20300, 22000)"},
		{"port out of range", `"port": 8080`, `"port": 70000`, "70000", "port 70000 is not between 1 and 65535"},
		{"another port of the name", `"port": 80, "dnsName": "stock"`, `"port": 20000, "dnsName": "api"`, `"api", Port`,
			"(api:8080), stock (api:20000): The name is left out. The name's port 20000"},
		{"unknown port", `"portName": "rpc"`, `"portName": "nope"`, "9090", "stock (nope): The name is left out"},
		{"unknown namespace", `"Namespaces"`, `"Other"`, "shop.local", "aws servicediscovery list-namespaces"},
		{"only SRV", `{"Type": "A"}, `, "", "cache.shop.local", "no SRV records"},
		{"UDP", `6379}`, `6379}, {"containerPort": 8125, "protocol": "udp"}`, "cache.shop.local", "has a UDP port"},
		{"only UDP", `6379}`, `6379, "protocol": "udp"}`, "cache.shop.local", "has a UDP port"},
		{"range of ports", `6379}`, `6379}, {"containerPortRange": "7000-7005"}`, "cache.shop.local", "containerPortRange"},
	} {
		result, files := imported(t, "-from", shopWith(t, strings.NewReplacer(tc.old, tc.new).Replace))
		if table := files["names/proxy-defaults.hcl"]; result.Code != 0 || strings.Contains(table, tc.absent) {
			t.Errorf("%s: the import exits with %d %s and writes\n%s\nwant no %s", tc.name, result.Code, result.Err, table, tc.absent)
		}
		clitest.Contains(t, tc.name, files["README.md"], tc.want)
		clitest.Contains(t, tc.name, result.Out, tc.want)
	}
}

func TestImport_Errors(t *testing.T) {
	for want, args := range map[string][]string{
		"-cluster or -from is required":    nil,
		"is not one of cdk,":               {"-from", shop, "-tool", "pulumi"},
		"settings shutdown_delay":          {"-from", shop, "-tool", "CDK", "-shutdown-delay", "1s"},
		"remove the setting kind":          {"-from", shop, "-kind", "dataplane"},
		"-proxy envoy gives them Envoy":    {"-from", shop, "-envoy-image", "envoy"},
		`there is no service "x"`:          {"-from", shop, "-listen", "x=trace"},
		`-rename: there is no service "y"`: {"-from", shop, "-rename", "y=a"},
		"is not SERVICE=NAME":              {"-from", shop, "-rename", "api"},
		"is not a service name":            {"-from", shop, "-rename", "api=../a"},
		"would both be named stock":        {"-from", shop, "-rename", "api=stock"},
		"is renamed twice":                 {"-from", shop, "-rename", "api=a", "-rename", "api-service=b"},
		`the mode "x"`:                     {"-from", shop, "-listen", "api=x"},
		"reserves port 20000":              {"-from", shop, "-tool", "terraform", "-public-listener-port", "21000"},
		"setting health_sync":              {"-from", shop, "-tool", "cdk", "-health-sync", "none"},
		"is not an ID":                     {"-from", shop, "-security-group", "mesh"},
		"no service is in the cluster":     {"-from", shop, "-cluster", "x"},
		"has no ECS service":               {"-from", shopWith(t, func(string) string { return "services:\n- serviceName: a\n" })},
		"services.json: invalid character": {"-from", shopWith(t, strings.NewReplacer(`"failures":`, `"failures"`).Replace)},
		"is not a URL":                     {"-from", shop, "-server-addr", "ftp://x"},
		"differ for each task":             {"-from", shop, "-service", "x"},
		`"stok": did you mean stock?`:      {"-from", shop, "-only", "web,stok"},
		"did you mean redis?":              {"-from", shop, "-only", "cache"},
		"choose from api-service,":         {"-from", shop, "-only", "x"},
		"ECS service is missing":           {"-from", shop, "-only", "web,"},
		"leaves out lost":                  {"-from", shop, "-only", "lost", "-discovery-namespace", "shop.local"},
		"has no earlier import":            {"-from", shop, "-add"},
		"is not empty":                     {"-from", shop, "-o", shop},
		"no service is in the namespace":   {"-from", shop, "-discovery-namespace", "x"},
	} {
		result, files := imported(t, args...)
		if result.Code != 1 || !strings.Contains(result.Err, want) || len(files) > 0 {
			t.Errorf("%q exits with %d and %d files: %s\nwant 1, none and %q", args, result.Code, len(files), result.Err, want)
		}
	}
}

// fakeAWS has 25 services in pages of 12. It throttles more often than awsapi retries, and denies access to Cloud Map.
func fakeAWS(t *testing.T) http.HandlerFunc {
	throttled := 0
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Target") == "" {
			simulatePolicy(w, r)
			return
		}
		var request struct {
			NextToken, TaskDefinition string
			Services                  []string
		}
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			t.Error(err)
		}
		fail := func(code string) { http.Error(w, `{"__type":"`+code+`","message":"no"}`, http.StatusBadRequest) }
		var parts []string
		switch _, action, _ := strings.Cut(r.Header.Get("X-Amz-Target"), "."); {
		case action == "ListServices":
			first, _ := strconv.Atoi(request.NextToken)
			for i := first; i < min(first+12, 25); i++ {
				parts = append(parts, fmt.Sprintf(`"s%d"`, i))
			}
			next := map[int]string{0: "12", 12: "24"}[first]
			fmt.Fprintf(w, `{"serviceArns":[%s],"nextToken":%q}`, strings.Join(parts, ","), next)
		case action == "DescribeServices" && len(request.Services) > 10:
			fail("InvalidParameterException")
		case action == "DescribeServices" && throttled < 4:
			throttled++
			fail("ThrottlingException")
		case action == "DescribeServices":
			for _, name := range request.Services {
				parts = append(parts, fmt.Sprintf(`{"serviceName":%q,"taskDefinition":"%[1]s:1","serviceRegistries":[{"registryArn":"srv"}]}`, name))
			}
			fmt.Fprintf(w, `{"services":[%s]}`, strings.Join(parts, ","))
		case action == "DescribeTaskDefinition":
			fmt.Fprintf(w, `{"taskDefinition":{"family":%q,"revision":1,"cpu":"256","memory":"512",
				"taskRoleArn":"arn:aws:iam::123456789012:role/%[1]s",
				"executionRoleArn":"arn:aws:iam::123456789012:role/e","containerDefinitions":[{"name":"a","image":"a"}]}}`,
				strings.TrimSuffix(request.TaskDefinition, ":1"))
		case action == "DescribeClusters", action == "GetService":
			fail("AccessDeniedException")
		default:
			t.Errorf("the import calls %s", action)
		}
	}
}

// simulatePolicy denies the role s1 explicitly, and s2 by its boundary. The caller may not simulate the last role.
func simulatePolicy(w http.ResponseWriter, r *http.Request) {
	decision, boundary := "implicitDeny", true
	switch taskmeta.ResourceName(r.FormValue("PolicySourceArn")) {
	case "s1":
		decision = "explicitDeny"
	case "s2":
		boundary = false
	case "s9":
		http.Error(w, "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>", http.StatusForbidden)
		return
	}
	fmt.Fprintf(w, `<SimulatePrincipalPolicyResponse><SimulatePrincipalPolicyResult><EvaluationResults><member>
		<EvalDecision>%s</EvalDecision><PermissionsBoundaryDecisionDetail><AllowedByPermissionsBoundary>%t</AllowedByPermissionsBoundary>
		</PermissionsBoundaryDecisionDetail></member></EvaluationResults></SimulatePrincipalPolicyResult></SimulatePrincipalPolicyResponse>`,
		decision, boundary)
}

func TestImport_PagesAndThrottling(t *testing.T) {
	tier.In(t, "ci:long")
	server := httptest.NewServer(fakeAWS(t))
	defer server.Close()
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": server.URL, "AWS_ENDPOINT_URL_ECS": server.URL, "AWS_EC2_METADATA_DISABLED": "true", "AWS_PROFILE": "",
		"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_CONFIG_FILE": os.DevNull, "AWS_ENDPOINT_URL_IAM": server.URL,
	} {
		t.Setenv(name, value)
	}
	result, files := imported(t, "-cluster", "shop", "-region", "eu-west-1")
	clitest.Contains(t, "stdout", result.Out, "Imported 25 of 25 services")
	for _, want := range []string{"AWS is throttling requests", "[25/25] s24"} {
		clitest.Contains(t, "stderr", result.Err, want)
	}
	for _, want := range []string{
		"AccessDeniedException", "\n- s1 (s1), s2 (s2): **The task role may not call `iam:GetRole`", "not all task roles were checked",
	} {
		clitest.Contains(t, "report", files["README.md"], want)
	}
}

func FuzzInput(f *testing.F) {
	f.Add(`{"services":[{"serviceName":"a","taskDefinition":"a","serviceConnectConfiguration":{"enabled":true,"services":[{}]}},
		{"family":"a","containerDefinitions":[{"portMappings":[{"containerPort":1}]}]}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		in := &input{}
		values, _, _ := splitJSON([]byte(text))
		for _, value := range values {
			if _, err := in.add("f", value, 0); err != nil {
				return
			}
		}
		settings := taskdefinition.Settings{Kind: sidecarKind, ServerAddr: "http://s", ConsulECSImage: "i", Login: new(false)}
		for tool := range extensions {
			m, err := newMove(in, options{tool: tool, earlier: &record{}, settings: settings})
			if err != nil {
				return
			}
			if _, err := m.files(); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestOneLine(t *testing.T) {
	for text, want := range map[string]string{
		"one  line":                    "one line",
		"problems:\n  first\n  second": "problems: first; second",
		"A sentence.\n\nAnother.\n":    "A sentence. Another.",
	} {
		if got := oneLine(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}
