package terraform

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/lictor/lictor/internal/task/ecsserver"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// The tests that run the control plane in the local ECS read what the module produces from a file.
func TestControlPlane_IsWhatTestsRun(t *testing.T) {
	const file = "../../test/support/controlplane/module.json"
	p := controlPlane(t, `"role_path": "/consul-ecs/"`)
	var containers []map[string]any
	p.local("containers", &containers)
	config := string(must(json.Marshal(plain(t, p.context.Variables["local"].GetAttr("config")))))
	for _, c := range containers { // the harness adds the configuration, which tests can change
		environment, want := c["environment"].([]any), map[string]any{"name": ecsserver.PlaneVariable, "value": config}
		if fmt.Sprint(environment[0]) != fmt.Sprint(want) {
			t.Fatalf("the environment of %s is %v, want it to begin with %v", c["name"], environment, want)
		}
		c["environment"] = environment[1:]
	}
	deployments := map[int]any{}
	for _, n := range []int{1, 3, 5} {
		p := controlPlane(t, fmt.Sprint(`"servers": `, n))
		deployments[n] = map[string]any{
			"minimumHealthyPercent": p.value(serverService, "deployment_minimum_healthy_percent"),
			"maximumPercent":        p.value(serverService, "deployment_maximum_percent"),
			"deploymentCircuitBreaker": map[string]any{
				"enable":   p.value(serverService, "deployment_circuit_breaker", "enable"),
				"rollback": p.value(serverService, "deployment_circuit_breaker", "rollback"),
			},
		}
	}
	got := append(must(json.MarshalIndent(map[string]any{
		"Config": json.RawMessage(config), "Deployments": deployments,
		"Policy": json.RawMessage(p.value("resource.aws_iam_role_policy.server", "policy").(string)),
		"Definition": map[string]any{
			"containerDefinitions": containers, "networkMode": p.value(serverDefinition, "network_mode"),
			"volumes": []any{map[string]any{"name": p.value(serverDefinition, "volume", "name")}},
		},
	}, "", "  ")), '\n')
	if *update {
		if err := os.WriteFile(file, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want := must(os.ReadFile(file)); !bytes.Equal(got, want) {
		t.Errorf("%s is out of date: run go test ./deploy/terraform -run %s -update", file, t.Name())
	}
}
