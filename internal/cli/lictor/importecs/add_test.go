package importecs

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/test/support/tier"
)

// outputDirectory is the directory of several imports.
type outputDirectory struct {
	t    *testing.T
	path string
}

func newOutput(t *testing.T) outputDirectory {
	t.Helper()
	return outputDirectory{t, filepath.Join(t.TempDir(), "out")}
}

func (d outputDirectory) try(from, flags string) clitest.Result {
	d.t.Helper()
	args := []string{"ecs", "-config", clitest.File(d.t, "mesh.hcl", settings), "-o", d.path, "-from", from}
	return clitest.Environment{}.Run(d.t, append(args, strings.Fields(flags)...)...)
}

func (d outputDirectory) run(from, flags string) string {
	d.t.Helper()
	result := d.try(from, flags)
	if result.Code != 0 {
		d.t.Fatalf("the import with %q exits with %d: %s", flags, result.Code, result.Err)
	}
	return result.Out
}

func (d outputDirectory) files() map[string]string { return readTree(d.path) }

// edit replaces old in a file, or creates the file if old is empty.
func (d outputDirectory) edit(name, old, replacement string) {
	d.t.Helper()
	text := d.files()[name]
	if !strings.Contains(text, old) {
		d.t.Fatalf("%s lacks %q:\n%s", name, old, text)
	}
	if old != "" {
		replacement = strings.ReplaceAll(text, old, replacement)
	}
	if err := os.WriteFile(filepath.Join(d.path, name), []byte(replacement), 0o600); err != nil {
		d.t.Fatal(err)
	}
}

// randomCluster returns the input for services that share roles, families, host names and discovery names.
func randomCluster(random *rand.Rand, names []string) string {
	const role = "arn:aws:iam::123456789012:role/"
	var saved strings.Builder
	for i, name := range names {
		endpoint := fmt.Sprintf(`{"portName": "p", "discoveryName": "d%d", "clientAliases": [{"dnsName": "h%d", "port": %d}]}`,
			random.IntN(8), random.IntN(6), 8080+random.IntN(4))
		if random.IntN(4) == 0 {
			endpoint = ""
		}
		fmt.Fprintf(&saved, `{"serviceName": %q, "taskDefinition": "f%d", "serviceConnectConfiguration": {"enabled": true, "services": [%s]}}`,
			name, random.IntN(i+1), endpoint)

		taskRole := []string{"", role + "common", role + name}[random.IntN(3)]
		fmt.Fprintf(&saved, `{"family": "f%d", "cpu": "256", "memory": "512", "taskRoleArn": %q, "executionRoleArn": "%se%d",
			"containerDefinitions": [{"name": "a", "image": "a", "portMappings": [{"name": "p", "containerPort": %d, "appProtocol": %q}]}]}`,
			i, taskRole, role, random.IntN(3), 8080+random.IntN(2), []string{"", "http"}[random.IntN(2)])
	}
	return saved.String()
}

var (
	roleID      = regexp.MustCompile(`TaskRole\d+`)
	punctuation = regexp.MustCompile(`[\[\](){},]`)
)

// withoutOrder returns the content of a file without the order in which its services were imported.
func withoutOrder(t *testing.T, name, text string) string {
	t.Helper()
	switch {
	case name == recordFile || strings.HasPrefix(name, "shared."):
		return strings.Join(slices.Sorted(strings.FieldsSeq(punctuation.ReplaceAllString(roleID.ReplaceAllString(text, ""), " "))), " ")
	case name == nameTableFile:
		return strings.Join(slices.Sorted(strings.Lines(text)), "")
	case name == rolesFile || name == rolesJSONFile:
		file, err := strict.File([]byte(strings.Replace(text, `{"`, `{"roles": {"`, 1) + map[string]string{rolesJSONFile: "}"}[name]))
		var listed struct{ Roles map[string][]string }
		if err != nil || decodeFields(file, &listed) != nil {
			t.Fatalf("%s is invalid: %v\n%s", name, err, text)
		}
		for _, services := range listed.Roles {
			slices.Sort(services)
		}
		return fmt.Sprint(listed)
	}
	return withFixedOwner(text)
}

func TestAdd_EqualsOneImport(t *testing.T) {
	tier.In(t, "ci:long")
	for seed := range uint64(15) {
		random := rand.New(rand.NewPCG(seed, 0))
		names := strings.Fields("a b c d e f g")
		from := clitest.File(t, "saved", randomCluster(random, names))
		flags := "-tool " + unique(toolNames())[seed%5] + []string{"", " -listen loopback", " -namespace n -security-group sg-1"}[seed%3]
		once, stepwise := newOutput(t), newOutput(t)
		once.run(from, flags)

		random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		for add := ""; len(names) > 0; add = " -add" {
			count := 1 + random.IntN(min(3, len(names)))
			only := " -only " + strings.Join(names[:count], ",")
			stepwise.run(from, flags+only+add)
			names = names[count:]

			before := stepwise.files()
			if out := stepwise.run(from, flags+only+" -add"); !maps.Equal(stepwise.files(), before) {
				t.Errorf("seed %d: a second run with%s changes files: %s", seed, only, out)
			}
		}

		got, want := stepwise.files(), once.files()
		for _, name := range unique(slices.Concat(slices.Collect(maps.Keys(got)), slices.Collect(maps.Keys(want)))) {
			if withoutOrder(t, name, got[name]) != withoutOrder(t, name, want[name]) {
				t.Errorf("seed %d, %s: step by step, %s is\n%s\nwant\n%s", seed, flags, name, got[name], want[name])
			}
		}
	}
}

func TestOnly_Pilot(t *testing.T) {
	d := newOutput(t)
	out := d.run(shop, "-only web -only stock")
	files := d.files()
	clitest.Contains(t, "stdout", out, "Imported 2 of 2 selected services")
	clitest.Contains(t, "report", files[reportFile], "-only leaves out api-service, legacy, lost, mailer, redis")
	clitest.Contains(t, "report", files[reportFile], "have to keep it: api:8080, cache.shop.local, http.shop.local:7000\n")
	delete(files, reportFile)
	if found := regexp.MustCompile(`\b(api|cache|redis|mailer)\b`).FindString(fmt.Sprint(files)); found != "" {
		t.Errorf("the files have %s, which is not selected:\n%v", found, files)
	}
}

func TestOnly_SharedHostName(t *testing.T) {
	from, d := shopWith(t, strings.NewReplacer(`"dnsName": "stock"`, `"dnsName": "api"`).Replace), newOutput(t)
	clitest.Contains(t, "stdout", d.run(from, "-only stock"), "stock (api:80): The name is left out. It also leads to api-service")
	if table := d.files()[nameTableFile]; strings.Contains(table, `"api"`) {
		t.Errorf("the table takes calls from api-service:\n%s", table)
	}
	clitest.Contains(t, "stdout", d.run(from, "-add"), "Added names: api:80, api:8080,")
	clitest.Contains(t, "entry", d.files()["mesh/service-defaults/stock.hcl"], `lictor-ecs-names = "2"`)
}

func TestAdd_KeepsEdits(t *testing.T) {
	tier.In(t, "ci:long")
	_, complete := imported(t, "-from", shop)
	for tool, extension := range extensions {
		d, shared := newOutput(t), "shared."+extension
		d.run(shop, "-only web,stock -rename web=front -tool "+tool)
		d.edit("mesh/service-intentions/stock.hcl", `"audit"`, `"enforce"`)
		d.edit("services/front."+extension, "", "name_ports = [80]\n")
		d.edit(nameTableFile, `  { Name = "stock"`, `# { Name = "stock"`)
		d.edit(nameTableFile, ", Fallback = true },\n]\n", " } # mine\n]\nConfig { cloudwatch_metrics = true }\n")
		d.edit(nameTableFile, "\n", "\r\n")
		d.edit(rolesFile, "roles = {", "roles = {\n  mine = [\"x\"] # mine")
		d.edit(shared, "What all services", "What our services")
		before := d.files()

		out := d.run(deployedShop(t, complete), "-add -rename web=front -tool "+tool)
		clitest.Contains(t, "stdout", out, "Added services: api-service, mailer, redis\n")
		clitest.Contains(t, "stdout", out, "not in audit mode: stock.")
		after := d.files()
		for name, text := range before {
			switch name {
			case reportFile, recordFile, rolesJSONFile:
			case nameTableFile, rolesFile, shared:
				if after[name] == text && name != shared || !isSubsequence(text, after[name]) {
					t.Errorf("%s: %s is\n%s\nwant only additions to\n%s", tool, name, after[name], text)
				}
			default:
				if after[name] != text {
					t.Errorf("%s: %s has changed to\n%s", tool, name, after[name])
				}
			}
		}
		table, err := strict.HCL([]byte(after[nameTableFile]))
		if names, _ := table.At["Names"].([]any); err != nil || len(names) != 3 {
			t.Errorf("%s: the table is\n%s%v\nwant three names, without stock", tool, after[nameTableFile], err)
		}
	}
}

func isSubsequence(part, text string) bool {
	for i := range len(text) {
		if part != "" && part[0] == text[i] {
			part = part[1:]
		}
	}
	return part == ""
}

// CloudFormation would replace a role whose logical ID changes, and fail at its name.
func TestAdd_KeepsLogicalIDs(t *testing.T) {
	taskRole := regexp.MustCompile(`, "taskRoleArn": "[^"]*"`)
	from, d := shopWith(t, func(text string) string { return taskRole.ReplaceAllString(text, "") }), newOutput(t)
	d.run(from, "-tool cloudformation -only stock")
	d.edit("shared.yaml", "      Path:", "      Description: mine\n      Path:")
	d.run(from, "-tool cloudformation -add -only api-service")
	want := regexp.MustCompile(`(?s)TaskRole0:.*-stock-.*Description: mine.*TaskRole1:.*-api-`)
	if text := d.files()["shared.yaml"]; !want.MatchString(text) {
		t.Errorf("shared.yaml is\n%s\nwant %s", text, want)
	}
}

// After the move the services have no Service Connect, and the input can have only the new one.
func TestAdd_LaterService(t *testing.T) {
	later := func(name, host string) string {
		return clitest.File(t, "saved", fmt.Sprintf(`{"serviceName": %q, "clusterArn": "arn:aws:ecs:eu-west-1:123456789012:cluster/shop",
			"taskDefinition": "stock", "serviceConnectConfiguration": {"enabled": true,
			"services": [{"portName": "p", "discoveryName": "stock", "clientAliases": [{"dnsName": %q, "port": 80}]}]}}
			{"family": "stock", "cpu": "256", "memory": "512", "executionRoleArn": "arn:aws:iam::123456789012:role/e",
			"containerDefinitions": [{"name": "a", "image": "a", "portMappings": [{"name": "p", "containerPort": 6379}]}]}`, name, host))
	}
	const flags = "-listen loopback -consul-ecs-image 123456789012.dkr.ecr.eu-west-1.amazonaws.com/consul-ecs:"
	d := newOutput(t)
	d.run(shop, flags+"1")
	clitest.Contains(t, "stdout", d.run(later("copy", "stock"), flags+"2 -add"), "An earlier import has given it to stock.")
	clitest.Contains(t, "stdout", d.run(later("search", "search"), flags+"2 -add"), "Added names: search:80\n")
	files := d.files()
	clitest.Contains(t, "settings", files["services/search.hcl"], "name_ports = [80, 6379, 8080, 9090]\nlisten = \"loopback\"")
	clitest.Contains(t, "definition", files["task-definitions/stock-search.json"], "consul-ecs:2")
}

func TestAdd_BuiltInProxy(t *testing.T) {
	d := newOutput(t)
	d.run(shopWith(t, strings.NewReplacer(`"appProtocol"`, `"other"`).Replace), "-only web")
	d.run(shop, "-add")
	if got := subjects(d.files()[reportFile], "Calls from the built-in proxy get no HTTP timeouts"); got != "web" {
		t.Errorf("the report names the built-in proxy of %q, want web", got)
	}
}

func TestAdd_ChangedService(t *testing.T) {
	d := newOutput(t)
	d.run(shop, "")
	alias := shopWith(t, strings.NewReplacer(`{"port": 9090}`, `{"port": 9090}, {"port": 1, "dnsName": "rpc"}`).Replace)
	d.run(alias, "-add")
	clitest.Contains(t, "table", d.files()[nameTableFile], `"rpc", Port = 1, Service = "stock", ServicePort = "rpc"`)

	port := shopWith(t, strings.NewReplacer(`"containerPort": 6379`, `"containerPort": 6379}, {"containerPort": 6380`).Replace)
	clitest.Contains(t, "stdout", d.run(port, "-add"), "Port 6380 of cache is new since its import")

	_, reimported := imported(t, "-from", port)
	clitest.Contains(t, "stdout", d.run(deployedShop(t, reimported), "-add"), "Added names: cache.shop.local:6380\n")
}

func TestAdd_Errors(t *testing.T) {
	tier.In(t, "ci:long")
	otherCluster := shopWith(t, strings.NewReplacer("cluster/shop", "cluster/test").Replace)
	for _, tc := range []struct{ from, flags, file, old, new, want string }{
		{flags: "-tool cdk", want: `-tool was "terraform", and is now "cdk"`},
		{flags: "-namespace a", want: `namespace was "", and is now "a"`},
		{flags: "-partition a", want: `partition was ""`},
		{from: otherCluster, want: `-cluster was "arn:`},
		{flags: "-only stok", want: "did you mean stock?"},
		{flags: "-rename stock=other", want: "stock was imported as stock"},
		{flags: "-rename redis=stock", want: "choose another name for redis"},
		{flags: "-listen stock=trace", want: "set listen in services/stock.*"},
		{file: "services/web.tf", new: "mine", want: "web.tf: the file exists"},
		{file: nameTableFile, old: "Names = [", new: "Names = ", want: "proxy-defaults.hcl: "},
		{file: rolesFile, old: "roles =", new: "other =", want: "roles has to be there exactly once"},
		{file: recordFile, old: `"Name": "stock"`, new: `"Name": "../a"`, want: "without a valid name"},
		{
			from: shopWith(t, strings.NewReplacer(`role/execution", "containerDefinitions": [{"name": "app", "image": "web"`,
				`role/other", "containerDefinitions": [{"name": "app", "image": "web"`).Replace),
			file: "shared.tf", old: `toset(["execution"])`, new: "local.roles", want: `toset(["execution", "other"])`,
		},
	} {
		d := newOutput(t)
		d.run(shop, "-tool terraform -only stock")
		if tc.file != "" {
			d.edit(tc.file, tc.old, tc.new)
		}
		before := d.files()
		result := d.try(cmp.Or(tc.from, shop), "-add -tool terraform "+tc.flags)
		if result.Code != 1 || !strings.Contains(result.Err, tc.want) || !maps.Equal(d.files(), before) {
			t.Errorf("%+v: -add exits with %d: %s\nwant 1, and unchanged files", tc, result.Code, result.Err)
		}
	}
}

func TestWrite_AllOrNothing(t *testing.T) {
	d := newOutput(t)
	d.run(shop, "-only stock")
	before := d.files()
	err := write(d.path, map[string][]byte{reportFile: nil, "roles.hcl/below-a-file": nil, recordFile: nil})
	if err == nil || !maps.Equal(d.files(), before) {
		t.Errorf("write() = %v, and leaves %v, want an error and the old files", err, slices.Sorted(maps.Keys(d.files())))
	}
}
