// Package internal_test checks what spans packages: the rules of imports, and the names that docs use.
package internal_test

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	repository = "github.com/lictor/lictor/"
	module     = repository + "internal/"
)

// layers maps each directory of internal/ to the other directories that its packages may import.
var layers = map[string][]string{
	"lib":       {},
	"model":     {"lib"},
	"auth":      {"lib", "model"},
	"mesh":      {"lib", "model"},
	"cluster":   {"lib", "model", "mesh"},
	"diagnosis": {"lib", "model", "mesh", "cluster"},
	"api":       {"lib", "model", "auth", "mesh", "cluster", "diagnosis"},
	"agent":     {"lib", "model", "auth", "mesh", "cluster", "diagnosis", "api"},
	"task":      {"lib", "model", "auth", "mesh"},
	"cli":       {"lib", "model", "auth", "mesh", "cluster", "diagnosis", "api", "agent", "task"},
	"dev":       {"lib", "model"},
}

// subjectParents are the directories whose packages are subjects, which do not import each other.
var subjectParents = []string{"api/v1/", "cli/consul/", "cli/lictor/"}

// subjectImports are the exceptions: proxies and the map of calls are derived from config entries, and the import from ECS
// and lictor leave write task definitions.
var subjectImports = map[string]string{
	"api/v1/proxyapi": "api/v1/configapi", "api/v1/trafficapi": "api/v1/configapi", "cli/lictor/importecs": "cli/lictor/taskdefinition",
	"cli/lictor/leave": "cli/lictor/taskdefinition",
}

// importError returns the rule that an import breaks, or "". Paths are relative to the repository.
func importError(pkg, imported string) string {
	pkg = strings.TrimPrefix(pkg, "internal/")
	imported, isInternal := strings.CutPrefix(imported, "internal/")
	if !isInternal {
		if strings.HasSuffix(pkg, "test") && strings.HasPrefix(imported, "test/support/") {
			return ""
		}
		return "product code imports only packages of internal/"
	}
	from, _, _ := strings.Cut(pkg, "/")
	to, _, _ := strings.Cut(imported, "/")
	startsServer := pkg == "task/ecsserver" && imported == "cluster/backup" // from the data that servers have saved
	if from != to && !slices.Contains(layers[from], to) && !startsServer {
		return from + " may not import " + to
	}
	if strings.HasPrefix(pkg, "dev/awslocal") && !strings.HasPrefix(imported, "dev/awslocal") && imported != "lib/taskdef" {
		return "the local AWS shares no code with its clients, except the rules of task definitions (decision 0047)"
	}
	for _, parent := range subjectParents {
		own, other := subjectOf(pkg, parent), subjectOf(imported, parent)
		if own != "" && other != "" && own != other && subjectImports[pkg] != imported {
			return "subjects in " + parent + " do not import each other"
		}
	}
	return ""
}

// subjectOf returns the subject in parent that a package is, or is a part of; "" for none.
func subjectOf(pkg, parent string) string {
	rest, found := strings.CutPrefix(pkg, parent)
	if !found {
		return ""
	}
	subject, _, _ := strings.Cut(rest, "/")
	return subject
}

func TestImports_Layers(t *testing.T) {
	seen := map[string]bool{}
	for _, line := range goList(t, "-f", `{{if .GoFiles}}{{.ImportPath}} {{join .Imports " "}}{{end}}`, "./...") {
		paths := strings.Fields(line)
		pkg := strings.TrimPrefix(paths[0], repository)
		layer, _, _ := strings.Cut(strings.TrimPrefix(paths[0], module), "/")
		if _, placed := layers[layer]; !placed {
			t.Errorf("%s is in none of the directories: see docs/contributing/architecture.md", pkg)
			continue
		}
		seen[layer] = true
		for _, path := range paths[1:] {
			if imported, ours := strings.CutPrefix(path, repository); ours {
				if rule := importError(pkg, imported); rule != "" {
					t.Errorf("%s imports %s: %s", pkg, imported, rule)
				}
			}
		}
	}
	if len(seen) != len(layers) {
		t.Errorf("found packages in %d directories, want %d", len(seen), len(layers))
	}
}

func TestImports_Rules(t *testing.T) {
	for _, tc := range []struct {
		pkg, imported string
		allowed       bool
	}{
		{"internal/mesh/xds", "internal/model/catalog", true},
		{"internal/model/catalog", "internal/mesh/xds", false},
		{"internal/cli/lictor/taskdefinition", "internal/dev/awslocal", false},
		{"internal/dev/awslocal", "internal/lib/taskdef", true},
		{"internal/cli/consul", "internal/cli/consul/kv", true},
		{"internal/cli/consul/kv", "internal/cli/consul/acl", false},
		{"internal/cli/lictor/doctor/move", "internal/cli/lictor/doctor/inspect", true},
		{"internal/cli/lictor/setup", "internal/cli/lictor/doctor/inspect", false},
		{"internal/api/v1/proxyapi", "internal/api/v1/configapi", true},
		{"internal/api/v1/configapi", "internal/api/v1/proxyapi", false},
		{"internal/dev/awslocal", "internal/lib/errs", false},
		{"internal/lib/errs", "internal/unplaced", false},
		{"internal/agent", "test/support/testkit", false},
		{"internal/api/apitest", "test/support/testkit", true},
	} {
		if rule := importError(tc.pkg, tc.imported); (rule == "") != tc.allowed {
			t.Errorf("importError(%s, %s) = %q, want allowed = %t", tc.pkg, tc.imported, rule, tc.allowed)
		}
	}
}

// Every task has a copy of consul-ecs. It needs neither Envoy's generated types, nor the web UI, nor the table of findings.
func TestImports_ConsulECS(t *testing.T) {
	for _, name := range goList(t, "-deps", "../cmd/consul-ecs") {
		for _, heavy := range []string{"github.com/envoyproxy/", "github.com/prometheus/", module + "agent/ui", module + "model/finding"} {
			if strings.HasPrefix(name, heavy) {
				t.Errorf("consul-ecs links %s", name)
			}
		}
	}
}

// Only lictor reads and writes images. go-containerregistry brings Docker's configuration, a logger and two compressors.
func TestImports_ContainerRegistry(t *testing.T) {
	tier.In(t, "ci:long")
	for _, program := range []string{"consul", "consul-ecs"} {
		for _, name := range goList(t, "-deps", "../cmd/"+program) {
			if strings.HasPrefix(name, "github.com/google/go-containerregistry/") {
				t.Errorf("%s links %s", program, name)
			}
		}
	}
}

// The commands that a person runs get their AWS credentials from cli/awscreds, with its options and its prompt. The other packages
// here run in tasks and agents.
func TestImports_AWSConfiguration(t *testing.T) {
	tier.In(t, "ci:long")
	allowed := []string{
		"cli/awscreds", "auth/awsiam", "auth/caprovider", "cluster/autojoin", "cluster/backup", "task/ecsserver", "task/taskenv",
	}
	for _, line := range goList(t, "-f", `{{.ImportPath}} {{join .Imports " "}}`, "./...", "../cmd/...") {
		paths := strings.Fields(line)
		if slices.Contains(paths[1:], "github.com/aws/aws-sdk-go-v2/config") && !slices.Contains(allowed, strings.TrimPrefix(paths[0], module)) {
			t.Errorf("%s loads the AWS configuration itself: use cli/awscreds", paths[0])
		}
	}
}

// Without its Config, a BearerInput has the default credentials, whatever profile the command has selected.
func TestBearerInput_HasConfigInCommands(t *testing.T) {
	tier.In(t, "ci:long")
	literal := regexp.MustCompile(`awsiam\.BearerInput\{\s*(\w*)`)
	for _, file := range goList(t, "-f", `{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}`, "./cli/...") {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range literal.FindAllSubmatch(source, -1) {
			if string(match[1]) != "Config" {
				t.Errorf("%s has an awsiam.BearerInput that does not start with Config: take it from cli/awscreds", file)
			}
		}
	}
}

// Rules are functions from facts to findings, so they cannot read the state, the network or a file.
func TestImports_PureRules(t *testing.T) {
	tier.In(t, "ci:long")
	for _, rules := range goList(t, "./diagnosis/...") {
		for _, name := range goList(t, "-f", `{{join .Imports "\n"}}`, rules) {
			if slices.Contains([]string{"context", "net/http", "os", module + "cluster/state"}, name) {
				t.Errorf("%s imports %s", rules, name)
			}
		}
	}
}

// The doctor's facts have types of packages that also have clients. Without a context or a client in these files, none can be used.
func TestImports_PureDoctorRules(t *testing.T) {
	impure := regexp.MustCompile(`"(context|os|os/exec|net/http|crypto/tls)"|doctor/collect"|aws-sdk-go-v2/(service|config)|` +
		`\btime\.(Now|Since|Until)\b|\bnet\.(Dial|Lookup|Default)|\bawsapi\.(New|Service|ECSClient)|` +
		`\bapi\.(New)?Client\b|\blictor\.Read`)
	const files = `{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}`
	const doctor = "./cli/lictor/doctor/"
	for _, file := range goList(t, "-f", files, doctor+"facts", doctor+"rules", doctor+"move", doctor+"security") {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if found := impure.Find(text); found != nil {
			t.Errorf("%s has %s, which belongs in package collect", file, found)
		}
	}
}

// Trying lictor dev compiles it first, and the clients of these AWS services take as long as everything else.
func TestImports_LargeAWSClients(t *testing.T) {
	tier.In(t, "ci:long")
	for _, name := range goList(t, "-deps", "../cmd/...") {
		for _, service := range []string{"ec2", "ecs", "ssm"} {
			if name == "github.com/aws/aws-sdk-go-v2/service/"+service {
				t.Errorf("a program links %s: internal/lib/awsapi makes single calls", name)
			}
		}
	}
}

// Envoy's generated types slow down the linking of every program and test that imports the replicated state.
func TestImports_ClusterWithoutEnvoy(t *testing.T) {
	for _, name := range goList(t, "-deps", "./cluster/...", "./api/operation", "./api/httpserver") {
		if strings.HasPrefix(name, "github.com/envoyproxy/") {
			t.Fatalf("cluster or the base of the API depends on %s", name)
		}
	}
}

// Each of these clients takes longer to compile than the tests of most packages take to run.
func TestImports_LargeAWSClientsInTests(t *testing.T) {
	modules, err := os.ReadFile("../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	for _, service := range []string{"ec2", "ssm"} {
		if strings.Contains(string(modules), "github.com/aws/aws-sdk-go-v2/service/"+service+" ") {
			t.Errorf("go.mod requires the client of %s: record its results instead, as in internal/lib/awsapi", service)
		}
	}
}

// goList returns the non-empty lines that go list prints.
func goList(t *testing.T, args ...string) []string {
	t.Helper()
	if err := programs.DependOnSource("test", "deploy"); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("go", append([]string{"list"}, args...)...).Output()
	if err != nil {
		t.Fatalf("go list %s: %v", strings.Join(args, " "), err)
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' })
}
