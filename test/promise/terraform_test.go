//go:build linux && (ci || release)

package promise

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/installed"
)

// terraformVariables returns the variables and the names of the outputs of each module. A type has the defaults of optional attributes.
func terraformVariables(t *testing.T, b build) object {
	modules := object{}
	for _, file := range glob(t, b.source(t, "deploy/terraform/*/*.tf")) {
		module := filepath.Base(filepath.Dir(file))
		if strings.HasPrefix(module, "example") {
			continue // users copy these
		}
		if modules[module] == nil {
			modules[module] = object{}
		}
		declared := modules[module].(object)
		for name, block := range parseHCL(t, file, readFile(t, file)) {
			attributes := block.(object)
			switch {
			case strings.HasPrefix(name, "variable."):
				variable := object{"type": attributes["type"]}
				if value, optional := attributes["default"]; optional { // so that the first default of a required variable is a new value
					variable["default"] = value
				}
				if variable["default"] == b.version(t) { // The images follow the module's release.
					variable["default"] = "the release"
				}
				declared[name] = variable
			case strings.HasPrefix(name, "output."):
				declared[name] = "an output"
			}
		}
	}
	return modules
}

// terraformResources does what a user does who changes only the source of the modules, with Terraform's mock of the provider. It returns
// the state after an apply with the release, and after a further one with the working tree.
func terraformResources(t *testing.T) (released, current any) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "upgrade.tftest.hcl"), []byte(readFile(t, "testdata/upgrade.tftest.hcl")), 0o600))
	for name, b := range map[string]build{"released": release, "current": workingTree} {
		must(t, os.CopyFS(filepath.Join(dir, name), os.DirFS("testdata/terraform")))
		modules, err := filepath.Abs(b.source(t, "deploy/terraform"))
		must(t, err)
		must(t, os.Symlink(modules, filepath.Join(dir, name, "modules")))
	}

	installation := installed.Tool(t, "terraform")
	terraform := func(args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(installation, "bin", "terraform"), args...)
		cmd.Dir = dir
		cmd.Env = []string{"HOME=" + dir, "PATH=" + os.Getenv("PATH"), "CHECKPOINT_DISABLE=1", "AWS_EC2_METADATA_DISABLED=true"}
		return cmd
	}
	output(t, terraform("init", "-no-color", "-plugin-dir="+filepath.Join(installation, "plugins")))

	messages, err := terraform("test", "-json", "-verbose").Output()
	states := readStates(t, string(messages))
	must(t, err)
	return states["released"], states["current"]
}

// terraformMessage is a line that terraform test prints.
type terraformMessage struct {
	Run        string `json:"@testrun"`
	Diagnostic struct{ Severity, Summary, Detail string }
	State      *struct {
		Root    moduleState `json:"root_module"`
		Outputs map[string]struct{ Value any }
	} `json:"test_state"`
}

type moduleState struct {
	Children  []moduleState `json:"child_modules"`
	Resources []struct {
		Address, Mode string
		Values        object
	}
}

// readStates returns the resources and outputs after each run, by its name.
func readStates(t *testing.T, messages string) map[string]object {
	states := map[string]object{}
	for line := range strings.Lines(messages) {
		var message terraformMessage
		must(t, json.Unmarshal([]byte(line), &message))
		// A failed check is a warning, but ends a test.
		if message.Diagnostic.Severity == "error" || strings.HasPrefix(message.Diagnostic.Summary, "Check block") {
			t.Fatalf("terraform test: %s: %+v", message.Run, message.Diagnostic)
		}
		if message.State != nil {
			states[message.Run] = object{"outputs": message.State.Outputs["outputs"].Value}
			message.State.Root.addResources(states[message.Run])
		}
	}
	return states
}

func (m moduleState) addResources(state object) {
	for _, resource := range m.Resources {
		if resource.Mode == "managed" {
			delete(resource.Values, "alarm_description") // It is for people, like a help text.
			state[resource.Address] = resource.Values
		}
	}
	for _, child := range m.Children {
		child.addResources(state)
	}
}
