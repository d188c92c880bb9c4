//go:build ci || release

package terraform

import (
	"encoding/json"
	"maps"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// sharedMesh returns the control plane's output mesh as a setting, merged with the members of a JSON object.
func sharedMesh(t *testing.T, members string) string {
	mesh := controlPlane(t).value("output.mesh", "value").(map[string]any)
	maps.Copy(mesh, fromJSON[map[string]any]("{"+members+"}"))
	return `"mesh": ` + string(must(json.Marshal(mesh)))
}

func TestSidecar_SharedLogGroup(t *testing.T) {
	tier.In(t, "ci:long")
	const group = `"sidecar_log_group": "/shop"`
	shared, plain := sharedMesh(t, group), sharedMesh(t, "")
	same(t, sidecarContainers(t, simple, shared), sidecarContainers(t, simple, plain, group))
	same(t, sidecarContainers(t, simple, shared, `"sidecar_log_group": "none"`), sidecarContainers(t, simple, plain))

	p := validSidecar(t, shared, `"container_definitions": `+simple, `"iam_roles": {"execution": "`+role+`e"}`)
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
