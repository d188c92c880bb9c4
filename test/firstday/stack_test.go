//go:build linux && (ci || release)

package firstday

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/lictor/lictor/test/support/harness"
)

const (
	servicesFile = "shop/mesh/services.yaml"
	entriesBegin = "  services = {\n" // in the module mesh
)

// original returns a file of the team's stack without the mesh.
func (a *account) original(name string) string {
	text, err := os.ReadFile("testdata/shop/" + name)
	harness.Must(a.t, err)
	return string(text)
}

// serversOfShop returns the servers' block for the team's own services, whose execution role lacks AWS's policy. It also gives the admin
// a name, with which to call them.
func serversOfShop(guide page) string {
	const settings = `
  execution_roles = ["shop-execution"]
  call_as         = { "arn:aws:iam::123456789012:role/Administrator" = ["developers"] }
}
`
	return strings.Replace(guide.block(`module "control_plane"`), "\n}\n", settings, 1)
}

// writePlatform creates a repository that has only the servers.
func (a *account) writePlatform(servers string) {
	a.run("an empty repository", "git init --quiet "+a.path("platform"))
	a.write("platform/lictor.tf", servers+a.readPage("ecs/terraform.md").block(`provider "aws"`))
}

// replace changes the first occurrence of a text in a file on the laptop.
func (a *account) replace(name, old, text string) {
	a.t.Helper()
	before, after, found := strings.Cut(a.read(name), old)
	if !found {
		a.t.Fatalf("%s has no %q", name, old)
	}
	a.write(name, before+text+after)
}

// read returns a file on the laptop.
func (a *account) read(name string) string {
	text, err := os.ReadFile(a.path(name))
	harness.Must(a.t, err)
	return string(text)
}

// patchService applies one of the manual's diffs for api to the resources of a service.
func (a *account) patchService(name, diff string) {
	file := "shop/" + name + ".tf"
	a.write(file, a.patch(a.read(file), strings.ReplaceAll(diff, "api", name)))
}

// keepRevisions takes the first step for running services, before they have anything of Lictor.
func (a *account) keepRevisions(steps page) {
	for _, name := range []string{"api", "web"} {
		a.patchService(name, steps.block("+  skip_destroy"))
	}
	a.run("skip_destroy is applied alone", "terraform -chdir="+a.path("shop")+" apply")
}

// joinWebAndAPI edits the team's stack as the steps say. mesh is the expression for the servers' output.
func (a *account) joinWebAndAPI(guide, steps page, mesh string) {
	block, _, _ := strings.Cut(guide.block(`module "mesh"`), entriesBegin)
	// The team's services log to Splunk.
	block = strings.Replace(block, mesh, fmt.Sprintf("merge(%s, { sidecar_log_group = %[1]s.log_group })", mesh), 1)
	a.write("shop/mesh.tf", block+entriesBegin+steps.block(`file("web.json")`)+"  }\n}\n")
	a.write(servicesFile, "owner: shop\nservices:\n"+steps.block("calls: [api]")+"  developers: { calls: [web] }\n")
	a.write("shop/mesh/proxy-defaults.hcl", "Kind = \"proxy-defaults\"\nName = \"global\"\nConfig = { cloudwatch_metrics = true }\n")

	for _, name := range []string{"api", "web"} {
		a.patchService(name, steps.block("+  tags"))
		a.failOnRollback(steps, name)
	}
	a.patchService("web", steps.block("load_balancer {"))
}

// failOnRollback gives a service the steps' postcondition. The team's services wait for a steady state already.
func (a *account) failOnRollback(steps page, name string) {
	_, lines, _ := strings.Cut(strings.ReplaceAll(steps.block("postcondition"), "api", name), "{\n")
	lines = strings.TrimSuffix(lines, "}\n")
	file := "shop/" + name + ".tf"
	a.write(file, strings.Replace(a.read(file), "  wait_for_steady_state = true\n", lines, 1))
}

// addService gives a service a line in the services file, and an entry in the module mesh.
func (a *account) addService(line, entry string) {
	a.write(servicesFile, a.read(servicesFile)+line)
	a.replace("shop/mesh.tf", entriesBegin, entriesBegin+entry)
}

// joinLikeAPI gives a service a line and a copy of the entry of api, and applies a diff for api to its resources.
func (a *account) joinLikeAPI(name, line, diff string) {
	a.addService(line, strings.ReplaceAll(a.line("shop/mesh.tf", " api = "), "api", name))
	a.patchService(name, diff)
}

// line returns the first line of a file on the laptop that contains a text.
func (a *account) line(name, text string) string {
	a.t.Helper()
	for line := range strings.Lines(a.read(name)) {
		if strings.Contains(line, text) {
			return line
		}
	}
	a.t.Fatalf("%s has no %q", name, text)
	return ""
}

// patch applies a diff without line numbers, in which each added line follows the line before it, or replaces that.
func (a *account) patch(text, diff string) string {
	previous := ""
	for line := range strings.Lines(diff) {
		added, isAdded := strings.CutPrefix(line, "+")
		switch {
		case !isAdded:
		case !strings.Contains(text, previous[1:]):
			a.t.Fatalf("the team's stack has no line %q", previous[1:])
		case previous[0] == '-':
			text = strings.Replace(text, previous[1:], added, 1)
		default:
			text = strings.Replace(text, previous[1:], previous[1:]+added, 1)
		}
		previous = line
	}
	return text
}

// expectDeletions checks which resources a plan of the current directory deletes or replaces. It returns the plan as JSON.
func (a *account) expectDeletions(want ...string) string {
	a.t.Helper()
	text := a.run("a plan", `terraform plan -out="$HOME/plan" >&2; terraform show -json "$HOME/plan"`)
	var plan struct {
		Changes []struct {
			Address string
			Change  struct{ Actions []string }
		} `json:"resource_changes"`
	}
	harness.Must(a.t, json.Unmarshal([]byte(text), &plan))
	var got []string
	for _, c := range plan.Changes {
		if slices.Contains(c.Change.Actions, "delete") {
			got = append(got, c.Address)
		}
	}
	if !slices.Equal(got, want) {
		a.t.Errorf("the plan deletes %q, want %q", got, want)
	}
	return text
}

// expectNoWarning checks that no module has objected in the output of an apply.
func (a *account) expectNoWarning(output string) {
	a.t.Helper()
	if _, warning, found := strings.Cut(output, "Check block assertion failed"); found {
		a.t.Errorf("the apply warns: %.1000s", warning)
	}
}
