//go:build ci || release

package terraform

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// sharedMesh returns the control plane's output mesh as a setting, merged with the members of a JSON object.
func sharedMesh(t *testing.T, members string) string {
	mesh := controlPlane(t).value("output.mesh", "value").(map[string]any)
	maps.Copy(mesh, fromJSON[map[string]any]("{"+members+"}"))
	return `"mesh": ` + string(must(json.Marshal(mesh)))
}

func TestSidecar_SharedSettingsEqualArguments(t *testing.T) {
	tier.In(t, "ci:long")
	const both = `"rollback": true, "sidecar_log_group": "/shop"`
	for _, tc := range []struct{ name, containers, own, want string }{
		{name: "a service", containers: simple, own: `"drain": true`, want: both},
		{name: "no port", containers: `[{"name": "job", "image": "j"}]`, own: `"drain": true`, want: `"sidecar_log_group": "/shop"`},
		{name: "port 0", containers: simple, own: `"port": 0`, want: `"port": 0, "sidecar_log_group": "/shop"`},
		{name: "no log group", containers: simple, own: `"sidecar_log_group": "none"`, want: `"rollback": true`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := sidecarContainers(t, tc.containers, sharedMesh(t, both), tc.own)
			same(t, got, sidecarContainers(t, tc.containers, sharedMesh(t, ""), tc.want))
		})
	}
}

func TestSidecar_SharedSettingsAreChecked(t *testing.T) {
	tier.In(t, "ci:long")
	shared := sharedMesh(t, `"rollback": true, "sidecar_log_group": "/shop"`)
	for settings, want := range map[string]string{
		`"drain": false`:              "which mesh can have too",
		`"rollback": true, "port": 0`: "a task without a port",
	} {
		if _, got := sidecarPlan(t, shared, `"container_definitions": `+simple, settings); !strings.Contains(got, want) {
			t.Errorf("the module with %s reports %q, want %q", settings, got, want)
		}
	}

	p := validSidecar(t, shared, `"container_definitions": `+simple, `"iam_roles": {"execution": "`+role+`e"}`)
	p.want(false, "check.allow_rollback", "assert", "condition")
	p.want(false, "check.readiness", "assert", "condition")
	var streams []string
	p.local("log_streams", &streams)
	same(t, streams, []string{"arn:aws:logs:*:" + account + ":log-group:/shop:*"})
}

func TestControlPlane_PolicyOutputs(t *testing.T) {
	tier.In(t, "ci:long")
	listed := controlPlane(t, `"execution_roles": ["e"]`)
	same(t, controlPlane(t).value("output.execution_policy", "value"), listed.value("resource.aws_iam_policy.sidecar", "policy"))

	type policy struct {
		Statement []struct{ Condition map[string]map[string]string }
	}
	template := readTemplate(t, "control-plane.yaml", map[string]any{"Name": "shop"})
	want := must(json.Marshal(template.properties("TaskPolicy")["PolicyDocument"]))
	got := controlPlane(t, `"name": "shop"`).value("output.task_policy", "value").(string)
	same(t, fromJSON[policy](got), fromJSON[policy](string(want)))
}

func TestControlPlane_ExistingNamespace(t *testing.T) {
	tier.In(t, "ci:long")
	p := controlPlane(t, `"name": "mesh", "cloud_map_namespace": {"id": "ns-1", "arn": "", "name": "shop.internal", "hosted_zone": "Z1"}`)
	p.want(0, "resource.aws_service_discovery_private_dns_namespace.server", "count")
	p.want("mesh", "resource.aws_service_discovery_service.server", "name")
	p.want("https://mesh.shop.internal:8501", "output.address", "value")
	var config struct{ DNSName string }
	p.local("config", &config)
	same(t, config.DNSName, "mesh.shop.internal")

	// Other triggers would make the deletion protection reject every plan of a released state.
	controlPlane(t, `"vpc": "vpc-1"`).want("[vpc-1 lictor.internal]", "resource.terraform_data.network", "triggers_replace")
}
