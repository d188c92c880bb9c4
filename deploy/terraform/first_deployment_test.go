//go:build ci || release

package terraform

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/zclconf/go-cty/cty"

	"github.com/lictor/lictor/test/support/tier"
)

// test/interop/terraform/provider5.py runs these resources with Terraform.
func TestControlPlane_FirstDeployment(t *testing.T) {
	tier.In(t, "ci:long")
	var (
		provider5, provider6 = object("name", cty.True), object("deployment_configuration", cty.True)
		newState, oldState   = cty.StringVal("set"), cty.NullVal(cty.String)
		none, one            = cty.ListValEmpty(cty.String), cty.ListVal([]cty.Value{cty.StringVal("snapshots/1")})
	)
	for _, tc := range []struct {
		name                      string
		service, state, snapshots cty.Value
		waits, fails              bool
	}{
		{"unhealthy servers", provider5, newState, none, true, true},
		{"healthy servers", provider5, newState, one, true, false},
		{"a provider that waits itself", provider6, newState, none, false, false},
		{"an upgrade", provider5, oldState, none, false, false},
	} {
		p := controlPlane(t)
		values := p.context.Variables
		values["aws_ecs_service"] = object("server", tc.service)
		values["terraform_data"] = object("first_applier", object("triggers_replace", tc.state))
		checks := object("input", cty.BoolVal(p.value("resource.terraform_data.first_deployment", "input").(bool)))
		values["self"], values["terraform_data"] = checks, object("first_deployment", checks)
		values["data"] = object("aws_s3_objects", object("snapshots", object("keys", tc.snapshots)))

		wait := p.value("resource.terraform_data.first_deployment", "provisioner.local-exec", "command").(string)
		if strings.HasPrefix(wait, "sleep ") != tc.waits {
			t.Errorf("with %s the first command is %q, want a wait: %t", tc.name, wait, tc.waits)
		}
		check := p.value("resource.terraform_data.first_leader", "provisioner.local-exec", "command").(string)
		out, err := exec.Command("sh", "-c", check).CombinedOutput()
		if (err != nil) != tc.fails || strings.Contains(string(out), "The log group /ecs/lictor has the reason") != tc.fails {
			t.Errorf("with %s the check returns %q, %v, want a failure: %t", tc.name, out, err, tc.fails)
		}
	}
}
