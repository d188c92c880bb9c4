//go:build ci || release

package terraform

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/task/ecsserver"
	"github.com/lictor/lictor/test/support/tier"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// The tests that run the control plane in the local ECS read what the module produces from a file.
func TestControlPlane_IsWhatTestsRun(t *testing.T) {
	tier.In(t, "ci:long")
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
	const required = place + `"consul_image": "consul:1", "consul_ecs_image": "consul-ecs:1"`
	deployments := map[int]any{}
	alarms := map[int]any{}
	for _, n := range []int{1, 3, 5} {
		p := controlPlane(t, fmt.Sprint(`"servers": `, n))
		alarms[n] = p.resources("aws_cloudwatch_metric_alarm", "alarm_description", "alarm_actions", "ok_actions")
		deployments[n] = map[string]any{
			"minimumHealthyPercent": p.value(serverService, "deployment_minimum_healthy_percent"),
			"maximumPercent":        p.value(serverService, "deployment_maximum_percent"),
			"deploymentCircuitBreaker": map[string]any{
				"enable":   p.value(serverService, "deployment_circuit_breaker", "enable"),
				"rollback": p.value(serverService, "deployment_circuit_breaker", "rollback"),
			},
		}
	}
	named := planWithLogicalIDs(t, "{"+required+"}")
	got := append(must(json.MarshalIndent(map[string]any{
		"Config": json.RawMessage(config), "Deployments": deployments,
		"Policy":        json.RawMessage(p.value("resource.aws_iam_role_policy.server", "policy").(string)),
		"Exec":          p.value(serverService, "enable_execute_command"),
		"ServerGroups":  named.value(serverService, "network_configuration", "security_groups"),
		"Ingress":       named.resources("aws_vpc_security_group_ingress_rule", "description"),
		"Egress":        named.resources("aws_vpc_security_group_egress_rule", "description"),
		"Alarms":        alarms,
		"MetricFilters": named.resources("aws_cloudwatch_log_metric_filter", "log_group_name"),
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
		t.Errorf("%s is out of date: run go test -tags ci ./deploy/terraform -run %s -update", file, t.Name())
	}
}

// resources returns the arguments of all instances of a type of resource, merged with those of their nested blocks.
func (p plan) resources(kind string, omitted ...string) (all []map[string]any) {
	for _, b := range p.blocks {
		if b.Type != "resource" || b.Labels[0] != kind {
			continue
		}
		instances := p.instances(b.Body, "each")
		for _, key := range slices.Sorted(maps.Keys(instances)) {
			arguments := p.arguments(b.Body, instances[key])
			for _, nested := range arguments["blocks"].([]any) {
				maps.Copy(arguments, nested.(map[string]any))
			}
			maps.DeleteFunc(arguments, func(name string, _ any) bool { return name == "blocks" || slices.Contains(omitted, name) })
			all = append(all, arguments)
		}
	}
	return all
}
