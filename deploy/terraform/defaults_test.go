//go:build ci || release

package terraform

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/lictor/lictor/test/support/tier"
)

func TestControlPlane_Defaults(t *testing.T) {
	tier.In(t, "ci:long")
	p := controlPlane(t)
	p.want(512, serverDefinition, "cpu")
	p.want(1024, serverDefinition, "memory")
	p.want(1, "data.aws_vpc.checked", "count")
	var sink struct{ Exclude []string }
	p.local("audit_sink", &sink)
	same(t, sink.Exclude, []string{"GET", "accepted-reports"})
}

// A team may have set only one of the two, beside the other's earlier default.
func TestControlPlane_SizeThatFargateLacks(t *testing.T) {
	tier.In(t, "ci:long")
	for setting, valid := range map[string]bool{
		`"cpu": 256`: true, `"memory": 2048`: true, `"memory": 4096`: true, `"cpu": 1024, "memory": 8192`: true,
		`"cpu": 1024`: false, `"cpu": 2048`: false, `"memory": 5120`: false, `"memory": 8192`: false,
	} {
		p := controlPlane(t, setting)
		failed := p.failed(lifecycleOf(p.module, "aws_ecs_task_definition"), "precondition", p.context)
		if refused := strings.Contains(failed, "Set both cpu and memory"); refused == valid {
			t.Errorf("%s: the plan fails with %q, want it to be valid: %t", setting, failed, valid)
		}
	}
}

func lifecycleOf(m *module, kind string) *hclsyntax.Body {
	resource := m.blocks[slices.IndexFunc(m.blocks, func(b *hclsyntax.Block) bool { return b.Type == "resource" && b.Labels[0] == kind })]
	return resource.Body.Blocks[slices.IndexFunc(resource.Body.Blocks, func(b *hclsyntax.Block) bool { return b.Type == "lifecycle" })].Body
}

func TestSidecar_DefaultLogGroup(t *testing.T) {
	tier.In(t, "ci:long")
	const (
		granted = `"iam_roles": {"execution": "` + role + `e"}`
		group   = `"sidecar_log_group": "/ecs/lictor/tasks"`
		routed  = `[{"name": "log", "image": "l", "firelensConfiguration": {"type": "fluentbit"}},
			{"name": "web", "image": "w", "portMappings": [{"containerPort": 9090}], "logConfiguration": {"logDriver": "awsfirelens"}}]`
	)
	mesh := sharedMesh(t, `"name_ports": [90], "execution_roles": ["e"]`)
	for _, tc := range []struct{ name, given, equals string }{
		{name: "the module grants it", given: granted, equals: group},
		{name: "the execution role is unknown", given: `"iam_roles": {"task": "` + role + `t"}`, equals: `"iam_roles": {}`},
		{name: "another account", given: `"iam_roles": {"execution": "arn:aws:iam::210987654321:role/e"}`, equals: `"iam_roles": {}`},
		{name: "servers of 0.7.0", given: granted + ", " + sharedMesh(t, `"name_ports": [90], "account": null`), equals: `"iam_roles": {}`},
		{name: "none", given: granted + `, "sidecar_log_group": "none"`, equals: `"sidecar_log_group": "none"`},
		{name: "a group of its own", given: granted + `, "sidecar_log_group": "/shop"`, equals: `"sidecar_log_group": "/shop"`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for _, containers := range []string{simple, multiline, routed} {
				same(t, sidecarContainers(t, containers, mesh, tc.given), sidecarContainers(t, containers, mesh, tc.equals))
			}
			p := validSidecar(t, mesh, tc.given, `"container_definitions": `+routed)
			var streams []string
			p.local("log_streams", &streams)
			logs, allowed := p.value("output.container_definitions", "value").(string), fmt.Sprint(streams)
			want := tc.equals == group
			if strings.Contains(logs, "/ecs/lictor/tasks") != want || strings.Contains(allowed, "/ecs/lictor/tasks") != want {
				t.Errorf("containers = %s, allowed streams = %s, want the servers' group in both: %t", logs, allowed, want)
			}
			explicit := validSidecar(t, mesh, tc.equals, `"container_definitions": `+routed)
			for _, check := range []string{"check.metrics", "check.log_router"} {
				p.want(explicit.value(check, "assert", "condition"), check, "assert", "condition")
			}
		})
	}
}

// The root module of terraform-aws-modules/ecs creates the roles from the variable that contains the map, so that would be a cycle.
func TestSidecar_MapDoesNotDependOnRoles(t *testing.T) {
	tier.In(t, "ci:long")
	m := read(t, "sidecar")
	locals := hclsyntax.Attributes{}
	for _, b := range m.blocks {
		for name, a := range b.Body.Attributes {
			if b.Type == "locals" {
				locals[name] = a
			}
		}
	}
	var visit func(node hclsyntax.Node, path string)
	visit = func(node hclsyntax.Node, path string) {
		_ = hclsyntax.VisitAll(node, func(node hclsyntax.Node) hcl.Diagnostics { // it returns none
			used, ok := node.(*hclsyntax.ScopeTraversalExpr)
			if !ok || len(used.Traversal) < 2 {
				return nil
			}
			step, _ := used.Traversal[1].(hcl.TraverseAttr)
			switch root, local := used.Traversal.RootName(), locals[step.Name]; {
			case root == "var" && step.Name == "iam_roles":
				t.Errorf("%s depends on iam_roles", path)
			case root == "local" && local != nil:
				delete(locals, step.Name)
				visit(local, path+" > "+step.Name)
			}
			return nil
		})
	}
	visit(m.named("output")["container_map"], "container_map")
}
