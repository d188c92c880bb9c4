//go:build ci || release

package terraform

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"
	"go.yaml.in/yaml/v4"

	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

// shopFile is a services.yaml. The tests of deploy/cdk find it at the same relative path.
const shopFile = "../cdk/test/services.yaml"

var fileFunc = function.New(&function.Spec{
	Params: []function.Parameter{{Type: cty.String}},
	Type:   function.StaticReturnType(cty.String),
	Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
		text, err := os.ReadFile(args[0].AsString())
		return cty.StringVal(string(text)), err
	},
})

// yamlDecodeFunc suits ordinary files. TestServicesFile_ReadersAgree has Terraform's own function.
var yamlDecodeFunc = function.New(&function.Spec{
	Params: []function.Parameter{{Type: cty.String}},
	Type:   function.StaticReturnType(cty.DynamicPseudoType),
	Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
		var document any
		if err := yaml.Unmarshal([]byte(args[0].AsString()), &document); err != nil {
			return cty.NilVal, err
		}
		return stdlib.JSONDecode(cty.StringVal(string(must(json.Marshal(document)))))
	},
})

func TestSidecar_ServicesFileOverridesMesh(t *testing.T) {
	tier.In(t, "ci:long")
	const mesh = `"mesh": {"server_addr": "http://a", "consul_ecs_image": "a", "name_ports": [81]}`
	for settings, want := range map[string]string{
		`"service": "web"`: "80,5432,9000", `"service": "db"`: "", `"name_ports": [82]`: "82", `"services_file": null`: "81",
	} {
		var variables map[string]string
		validSidecar(t, mesh, `"container_definitions": `+simple, `"services_file": "`+shopFile+`"`, settings).local("variables", &variables)
		if got := variables["CONSUL_ECS_NAME_PORTS"]; got != want {
			t.Errorf("%s: the name ports are %q, want %q", settings, got, want)
		}
	}
}

func TestSidecar_DefaultRollbackYieldsToDependency(t *testing.T) {
	tier.In(t, "ci:long")
	waiting := webWith(`"healthCheck": {"command": ["CMD", "true"]},
		"dependsOn": [{"containerName": "consul-ecs-drain", "condition": "HEALTHY"}]`)
	var rollback bool
	if validSidecar(t, `"container_definitions": `+waiting, `"services_file": "`+shopFile+`"`).local("rollback", &rollback); rollback {
		t.Error("rollback is on, although the application waits for consul-ecs-drain")
	}
}

func TestSidecar_CalledServiceIsMissing(t *testing.T) {
	tier.In(t, "ci:long")
	s := stack{t, t.TempDir()}
	s.write("services.yaml", "services: { web: { calls: [db] } }")
	_, failed := sidecarPlan(t, `"container_definitions": `+simple, fmt.Sprintf(`"services_file": %q`, filepath.Join(s.dir, "services.yaml")))
	if want := `web: services_file: it calls "db", but`; !strings.Contains(failed, want) {
		t.Errorf("the error is %q, want %q", failed, want)
	}
}

func TestServices_ForwardsEveryVariable(t *testing.T) {
	tier.In(t, "ci:long")
	m := read(t, "services")
	want := slices.Sorted(maps.Keys(read(t, "sidecar").named("variable")))

	entry := map[string]cty.Value{}
	for _, name := range want {
		entry[name] = cty.StringVal("the entry's " + name)
	}
	each := cty.ObjectVal(map[string]cty.Value{"key": cty.StringVal("web"), "value": cty.ObjectVal(entry)})
	context := &hcl.EvalContext{Functions: functions, Variables: map[string]cty.Value{"var": m.variables("{}"), "each": each}}
	arguments := m.named("module")["sidecar"].Attributes
	for _, name := range want {
		if arguments[name] == nil {
			t.Errorf("services/main.tf does not forward %s", name)
		} else if got, problems := arguments[name].Expr.Value(context); !got.RawEquals(entry[name]) {
			t.Errorf("services/main.tf forwards %#v as %s: %v", got, name, problems)
		}
	}

	text := must(os.ReadFile("services/variables.tf"))
	for _, part := range []string{"condition", "error_message"} {
		source := m.body("variable.services", "validation").Attributes[part].Expr.Range().SliceBytes(text)
		var got []string
		for _, key := range regexp.MustCompile(`"(\w+)",`).FindAllSubmatch(source, -1) {
			got = append(got, string(key[1]))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("the %s in services/variables.tf accepts %v, want %v", part, got, want)
		}
	}
}

// stack is a directory for Terraform itself.
type stack struct {
	t   *testing.T
	dir string
}

func (s stack) write(name, text string) {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s stack) terraform(args ...string) (string, error) {
	program := filepath.Join(installed.Tool(s.t, "terraform"), "bin", "terraform")
	cmd := exec.CommandContext(s.t.Context(), program, append(args, "-no-color")...)
	cmd.Dir = s.dir
	cmd.Env = []string{"CHECKPOINT_DISABLE=1", "AWS_EC2_METADATA_DISABLED=true", "HOME=" + s.dir}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (s stack) must(args ...string) string {
	s.t.Helper()
	out, err := s.terraform(args...)
	if err != nil {
		s.t.Fatalf("terraform %s: %v\n%s", args[0], err, out)
	}
	return out
}

// newSystem has entries with values that the plan does not know. The provider calls no API to plan new resources.
const newSystem = `
provider "aws" {
  region                      = "us-west-2"
  access_key                  = "test"
  secret_key                  = "test"
  skip_credentials_validation = true
  skip_requesting_account_id  = true
  skip_metadata_api_check     = true
}

resource "terraform_data" "later" {}

locals {
  later = terraform_data.later.id
  app   = { name = "app", image = "app:1", portMappings = [{ containerPort = 8080 }] }
}

module "mesh" {
  source        = "./modules/services"
  mesh          = { server_addr = "https://server.lictor.internal:8501", consul_ecs_image = "consul-ecs:1" }
  services_file = "services.yaml"
  services = {
    web = { container_definitions = jsonencode([local.app]), iam_roles = { task = local.later }, load_balancer_port = 20080 }
    db  = { container_definitions = jsonencode([merge(local.app, { image = local.later })]), iam_roles = { task = local.later } }
    job = { container_definitions = sensitive(jsonencode([local.app])), iam_roles = { execution = local.later } }
    api = { container_map = { app = merge(local.app, { image = local.later, secrets = [{ name = "A", valueFrom = local.later }] }) } }
    %s
  }
}

output "web" { value = module.mesh.services["web"].container_definitions }
output "target" { value = join(":", values(module.mesh.services["web"].load_balancer)) }
output "keys" { value = join(",", keys(module.mesh.services["api"].container_map)) }
`

func TestServices_PlanOfNewSystem(t *testing.T) {
	tier.In(t, "ci:long")
	s := stack{t, t.TempDir()}
	for _, name := range []string{"services", "sidecar"} {
		if err := os.CopyFS(filepath.Join(s.dir, "modules", name), os.DirFS(name)); err != nil {
			t.Fatal(err)
		}
	}
	s.write("services.yaml", string(must(os.ReadFile(shopFile))))
	s.write("main.tf", fmt.Sprintf(newSystem, ""))
	s.must("init", "-plugin-dir="+installed.Tool(t, "terraform")+"/plugins")

	// No further init follows, whichever entry is added.
	expect := func(entry string, wantError bool, want ...string) {
		t.Helper()
		s.write("main.tf", fmt.Sprintf(newSystem, entry))
		out, err := s.terraform("plan")
		if (err != nil) != wantError {
			t.Errorf("the plan with %s: %v, want an error: %t\n%s", entry, err, wantError, out)
		}
		for _, text := range want {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
				t.Errorf("the plan with %s lacks %s:\n%s", entry, text, out)
			}
		}
	}
	expect(`migrate = { service = "job", container_definitions = [local.app], iam_roles = { task = local.later } }`, false,
		"Plan: 5 to add", `name = "CONSUL_ECS_NAME_PORTS" + value = "80,5432,9000"`, "CONSUL_ECS_ROLLBACK",
		`target = "consul-ecs-sidecar:20080"`, `keys = "app,consul-ecs-drain,consul-ecs-sidecar"`)
	expect(`search = { container_definitions = local.later, roles = { task = local.later }, outsde = "closed" }`, true,
		`search: unknown key "roles"`, `search: unknown key "outsde"`)
	expect(`wbe = { container_definitions = jsonencode([{ image = local.later }]) }`, true, `services.yaml has no service "wbe"`)
}
