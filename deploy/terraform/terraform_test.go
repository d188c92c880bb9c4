//go:build ci || release

// Package terraform tests the modules without the provider's schema.
package terraform

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/tier"
)

var modules = []string{
	"control-plane", "controller", "gateway", "execution", "mesh", "example", "example/services", "example-private",
	"sidecar", "services", "example/service", "example/cluster",
}

func TestFilesAreFormatted(t *testing.T) {
	tier.In(t, "ci:long")
	err := filepath.WalkDir(".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(file) != ".tf" {
			return err
		}
		text, err := os.ReadFile(file)
		if !bytes.Equal(hclwrite.Format(text), text) {
			t.Errorf("terraform fmt would change %s", file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// runCommand runs one of our commands.
func runCommand(t *testing.T, in string, root *command.Command, args ...string) string {
	t.Helper()
	var out, complaints bytes.Buffer
	env := &command.Env{In: strings.NewReader(in), Out: &out, Err: &complaints, Getenv: func(string) string { return "" }}
	if code := command.Run(t.Context(), env, root, args); code != 0 ||
		strings.Count(complaints.String(), "\n") != strings.Count(complaints.String(), "Note: ") {
		t.Fatalf("%q: exit code %d: %s", args, code, &complaints)
	}
	return out.String()
}

const (
	arn    = "arn:aws:secretsmanager:us-west-2:123456789012:secret:"
	role   = "arn:aws:iam::123456789012:role/"
	place  = `"cluster": "arn:aws:ecs:us-west-2:123456789012:cluster/prod", `
	secure = place + `"mesh": {"log_group": "/ecs/mesh", "server_addr": "https://consul.internal:8501", "https_ca_secret": "` + arn + `ca", "execution_role": "` + role + `e", "consul_ecs_image": "helper:1"}`
	open   = place + `"mesh": {"server_addr": "http://10.0.0.7", "grpc_port": 9502, "execution_role": "` + role + `e", "consul_ecs_image": "helper:1"}`
	simple = `[{"name": "web", "image": "web:1", "portMappings": [{"containerPort": 9090}]}]`
	nulls  = `[{"name": "web", "image": "web:1", "essential": null, "healthCheck": null, "firelensConfiguration": null, "logConfiguration": null, "dependsOn": null, "portMappings": [{"containerPort": 9090}]},
		{"name": "cron", "image": "c", "essential": false, "portMappings": null}]`
	agents = `[{"name": "dd", "image": "public.ecr.aws/datadog/agent:7", "portMappings": [{"containerPort": 8126}]},
		{"name": "fetch", "image": "f", "essential": false},
		{"name": "log", "image": "l", "firelensConfiguration": {"type": "fluentbit"},
			"dependsOn": [{"containerName": "fetch", "condition": "SUCCESS"}]},
		{"name": "web", "image": "web:1", "portMappings": [{"containerPort": 9090}, {"containerPort": 2000, "protocol": "udp"}]}]`
	worker = `[{"name": "web", "image": "w", "healthCheck": {"command": ["CMD", "true"]}, "portMappings": [{"containerPort": 9090}]},
		{"name": "worker", "image": "k"}]`
	crowded = `[{"name": "web", "image": "w", "portMappings": [{"containerPort": 9090}]}, {"name": "a", "image": "a"},
		{"name": "b", "image": "b"}, {"name": "c", "image": "c"}, {"name": "d", "image": "d"}, {"name": "e", "image": "e"}]`
	migration = `[{"name": "migrate", "image": "m", "essential": false},
		{"name": "web", "image": "w", "healthCheck": {"command": ["CMD", "true"]},
			"dependsOn": [{"containerName": "migrate", "condition": "SUCCESS"}]}]`
	collector = `[{"name": "init", "image": "i", "essential": false},
		{"name": "otel", "image": "otel/opentelemetry-collector:1", "portMappings": [{"containerPort": 4317}],
			"dependsOn": [{"containerName": "init", "condition": "SUCCESS"}]}]`
	multiline = `[{"name": "web", "image": "w", "portMappings": [{"containerPort": 9090}], "logConfiguration": {"logDriver": "awslogs",
		"options": {"awslogs-group": "g", "awslogs-region": "r", "awslogs-stream-prefix": "p",
			"awslogs-multiline-pattern": "^INFO", "awslogs-datetime-format": "%Y"}}}]`
	several = `[{"name": "log", "image": "l", "firelensConfiguration": {"type": "fluentbit"}, "logConfiguration": {"logDriver": "splunk"}},
		{"name": "shop", "image": "s", "essential": true, "healthCheck": {"command": ["CMD", "true"]}, "logConfiguration": {"logDriver": "awsfirelens", "options": {"Name": "x"}},
		 "dependsOn": [{"containerName": "log", "condition": "START"}], "portMappings": [{"containerPort": 80}, {"containerPort": 81}]},
		{"name": "cron", "image": "c", "essential": false, "healthCheck": {"command": ["CMD", "true"]}}]`
)

// TestController_EqualsLictorCommand compares the task definitions of the module and of the command.
func TestController_EqualsLictorCommand(t *testing.T) {
	tier.In(t, "ci:long")
	secured := []string{"-log-group=/ecs/mesh", "-region=us-west-2", "-server-addr=https://consul.internal:8501", "-https-ca-secret=" + arn + "ca"}
	for _, tc := range []struct {
		name, variables string
		args            []string
	}{
		{"with a token", secure + `, "token_secret": "` + arn + `t"`, append(secured, "-token-secret="+arn+"t")},
		{
			"with a login", strings.Replace(secure, `"log_group"`, `"server_id": "a", "cluster": "b", "log_group"`, 1),
			append(secured, "-server-id=a"),
		},
		{
			"of a partition", open + `, "token_secret": "` + arn + `t", "partition": "team-a"`,
			[]string{"-token-secret=" + arn + "t", "-partition=team-a", "-server-addr=http://10.0.0.7", "-grpc-port=9502"},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			args := []string{"-kind=controller", "-task-role=" + role + "t", "-execution-role=" + role + "e", "-consul-ecs-image=helper:1"}
			want := fromJSON[struct{ ContainerDefinitions any }](runCommand(t, "", taskdefinition.Command(), append(args, tc.args...)...))

			m, variables := read(t, "controller"), "{"+tc.variables+"}"
			locals := m.locals(variables)
			if failed := m.failedPreconditions(variables, locals); failed != "" {
				t.Errorf("the module refuses what the command accepts: %s", failed)
			}
			same(t, readConfig(t, plain(t, locals["containers"])), readConfig(t, want.ContainerDefinitions))
		})
	}
}

func TestGateways_StartTimeout(t *testing.T) {
	tier.In(t, "ci:long")
	const gateway = "{" + secure + `, "family": "edge", "kind": "api-gateway"`
	for variables, want := range map[string][]any{"}": nil, `, "start_timeout": 0}`: {"consul-ecs-mesh-init", "consul-dataplane"}} {
		var got []any
		for _, c := range plain(t, read(t, "gateway").locals(gateway + variables)["containers"]).([]any) {
			if strings.Contains(fmt.Sprint(c), "map[name:CONSUL_ECS_START_TIMEOUT value:0]") {
				got = append(got, c.(map[string]any)["name"])
			}
		}
		same(t, got, want)
	}
}

// The module's load balancer adds no X-Forwarded-For, so a trusted hop would be the client itself.
func TestGateways_TrustedHops(t *testing.T) {
	tier.In(t, "ci:long")
	const balanced = `, "load_balancer": {"vpc": "vpc-1", "subnets": ["subnet-1"], "clients": ["0.0.0.0/0"], "listeners": [{"port": 443}]}`
	const targets = `, "target_groups": [{"target_group": "arn:1", "port": 80}]`
	for variables, want := range map[string]any{
		`"api-gateway"` + balanced:                         0.,
		`"ingress-gateway"` + balanced:                     0.,
		`"api-gateway"` + balanced + `, "trusted_hops": 1`: 1.,
		`"api-gateway"` + balanced + targets:               nil,
		`"api-gateway"` + targets:                          nil,
		`"mesh-gateway"` + balanced:                        nil,
	} {
		locals := read(t, "gateway").locals("{" + secure + `, "family": "edge", "kind": ` + variables + "}")
		c, err := ecsconfig.Parse([]byte(plain(t, locals["environment"]).([]any)[0].(map[string]any)["value"].(string)))
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Gateway.Proxy.Config["envoy_gateway_trusted_hops"]; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("with %s the gateway trusts %v hops, want %v", variables, got, want)
		}
	}
}

// TestGateways_Configuration reads the configuration of a gateway as consul-ecs does.
func TestGateways_Configuration(t *testing.T) {
	tier.In(t, "ci:long")
	const balanced = `, "load_balancer": {"vpc": "vpc-1", "subnets": ["subnet-1"], "clients": ["0.0.0.0/0"], "listeners": [{"port": 443, "gateway_port": 8443}, {"port": 8080}]}`
	for _, tc := range []struct {
		kind, variables string
		wan             *ecsconfig.Address
		ports           []any
	}{
		{"mesh-gateway", `, "wan_address": {"address": "203.0.113.7"}`, &ecsconfig.Address{Address: "203.0.113.7", Port: 8443}, []any{8443.}},
		{"terminating-gateway", `, "port": 9443, "partition": "team-a"`, nil, []any{9443.}},
		{"api-gateway", balanced, &ecsconfig.Address{Address: balancerName, Port: 443}, []any{8443., 8080.}},
		{"ingress-gateway", `, "target_groups": [{"target_group": "arn:1", "port": 80}]`, nil, []any{8443., 80.}},
	} {
		t.Run(tc.kind, func(t *testing.T) {
			locals := read(t, "gateway").locals("{" + secure + `, "family": "Edge", "kind": "` + tc.kind + `"` + tc.variables + "}")
			containers := plain(t, locals["containers"]).([]any)
			variable := containers[0].(map[string]any)["environment"].([]any)[0].(map[string]any)
			c, err := ecsconfig.Parse([]byte(variable["value"].(string)))
			if err != nil {
				t.Fatal(err)
			}
			if g := c.Gateway; !c.Dataplane || g == nil || g.Kind != tc.kind || g.Name != "edge" || !reflect.DeepEqual(g.WANAddress, tc.wan) {
				t.Errorf("%+v", g)
			}
			if sync := containers[2].(map[string]any); sync["essential"] != true || sync["restartPolicy"] == nil {
				t.Errorf("health-sync = %v, want it to be essential, with a restart policy", sync)
			}
			var ports []any
			for _, mapping := range containers[1].(map[string]any)["portMappings"].([]any) {
				ports = append(ports, mapping.(map[string]any)["containerPort"])
			}
			same(t, ports, tc.ports)
			flags := containers[1].(map[string]any)["command"].([]any)
			if open, want := slices.Contains(flags, "-envoy-ready-bind-address"), len(tc.ports) > 1; open != want {
				t.Errorf("the readiness port is open to load balancers: %v, want %v", open, want)
			}
			_, allowed := containers[1].(map[string]any)["systemControls"]
			if want := slices.Contains(ports, any(80.)); allowed != want {
				t.Errorf("systemControls for the ports %v: %v, want %v", ports, allowed, want)
			}
		})
	}
}

func same(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		a, _ := json.MarshalIndent(got, "", " ")
		b, _ := json.MarshalIndent(want, "", " ")
		t.Errorf("the module has\n%s\nlictor task-definition writes\n%s", a, b)
	}
}

// readConfig decodes the JSON in variables, because the order of members is insignificant, as are null values.
func readConfig(t *testing.T, containers any) any {
	t.Helper()
	for _, c := range containers.([]any) {
		maps.DeleteFunc(c.(map[string]any), func(_ string, value any) bool { return value == nil })
		list, _ := c.(map[string]any)["environment"].([]any)
		for _, variable := range list {
			v := variable.(map[string]any)
			if v["name"] != ecsconfig.EnvironmentVariable {
				continue
			}
			var config any
			if err := json.Unmarshal([]byte(v["value"].(string)), &config); err != nil {
				t.Fatal(err)
			}
			v["value"] = config
		}
	}
	return containers
}

func TestExecution_ReadsEnvironmentFiles(t *testing.T) {
	tier.In(t, "ci:long")
	policy := read(t, "execution").policies(`{"name": "web", "secrets": [], "objects": ["arn:aws:s3:::settings/web.env"]}`, "")[0]
	for _, want := range []string{
		`"s3:GetObject","Effect":"Allow","Resource":["arn:aws:s3:::settings/web.env"]`,
		`"s3:GetBucketLocation","Effect":"Allow","Resource":["arn:aws:s3:::settings"]`,
	} {
		if !strings.Contains(policy, want) {
			t.Errorf("the policy %s lacks %s", policy, want)
		}
	}
}

// TestVariables_Validation has an invalid value for each validation.
func TestVariables_Validation(t *testing.T) {
	tier.In(t, "ci:long")
	wrong := map[string]string{
		"mesh":      `{"server_addr": "consul.internal", "execution_role": "", "consul_ecs_image": "", "sidecar_log_group": "arn:aws:logs"}`,
		"family":    `"a b"`,
		"upstreams": `["api:1234", "api"]`,
		"servers":   `2`,
		"secrets":   `{"ca_cert": "ca.pem", "gossip_key": "", "management_token": "", "x": ""}`,
		"partition": `"Team A"`,
		"namespace": `"art-"`,
		"role_path": `"consul-ecs"`,
		"subnets":   `[]`,
		"clients":   `["10.0.0.0/16", "2001:db8::/32"]`,

		"kind":          `"gateway"`,
		"load_balancer": `{"vpc": "vpc-1", "subnets": [], "clients": [], "listeners": []}`,
		"trusted_hops":  `-1`,

		"extra_config": `"log_level = 1"`,

		"ports": `["grpc"]`, "name_ports": `[0]`, "listen": `"port:0"`, "outside": `"shut"`,

		"controller_clusters": `[{"arn": "prod", "partition": "1", "x": ""}]`, "token_secret": `""`, "role_name": `""`, "cluster": `"shop"`,
		"name": `"Lictor"`, "agent_clients": `["sg-1"]`, "backup_days": `0`,

		"service": `"Web"`, "container_definitions": `{"web": {}}`, "container_map": `[{}]`, "iam_roles": `{"task": "web"}`, "proxy": `"nginx"`,
		"roles": `{"` + strings.Repeat("x", 52000) + `": []}`,

		"image_registry": `"https://ghcr.io/a"`, "image_tag": `"consul:1"`, "execution_roles": `["` + applier + `"]`,
		"service_load_balancers": `{"a": "arn:a", "b": "arn:a"}`,

		"mesh_ca_arns": `["alias/mesh"]`, "vault_address": `"vault:8200"`, "rollback": `true`, "load_balancer_port": `20080`,

		"published_consul_ecs": `["web"]`, "namespace_operators": `{"a": []}`,
		"call_as":     `{"a": [], "b": ["` + strings.Repeat("c", 100) + `-sidecar-proxy"]}`,
		"controllers": `[{"cluster": "b"}, {"cluster": "b"}, {"partition": "1", "x": ""}]`,

		"sidecar_log_group": `"arn:aws:logs"`, "alarm_emails": `["oncall"]`, "start_timeout": `-1`, "mesh_cpu": `-1`,

		"load_balancer_port_name": `"-lb"`, "services": `{"web": {"roles": {}}}`,

		"architecture": `"amd64"`,
		"launch_type":  `"EXTERNAL"`,
	}
	for _, name := range modules {
		m := read(t, name)
		for variable, body := range m.named("variable") {
			if body.Attributes["description"] == nil {
				t.Errorf("%s: variable %s has no description", name, variable)
			}
			for _, b := range body.Blocks {
				values := m.variables(fmt.Sprintf("{%q: %s}", variable, wrong[variable]))
				holds, problems := b.Body.Attributes["condition"].Expr.Value(&hcl.EvalContext{Functions: functions, Variables: map[string]cty.Value{"var": values}})
				if problems.HasErrors() || holds.True() {
					t.Errorf("%s: variable %s may be %s: %v", name, variable, wrong[variable], problems)
				}
			}
		}
	}
}

func TestController_LoginPreconditions(t *testing.T) {
	tier.In(t, "ci:long")
	bound := strings.Replace(secure, `"log_group"`, `"server_id": "prod", "log_group"`, 1)
	for variables, holds := range map[string]bool{
		bound: true, secure: false, secure + `, "token_secret": "t", "role_path": "/a/"`: true,
		bound + `, "role_path": "/a/"`: false, bound + `, "roles": {"` + role + `web": ["web"]}`: false,
	} {
		m, given := read(t, "controller"), "{"+variables+"}"
		if failed := m.failedPreconditions(given, m.locals(given)); (failed == "") != holds {
			t.Errorf("failed preconditions of %s = %q, want success = %t", given, failed, holds)
		}
	}
}

// TestReferences_Exist looks up each referenced variable, local value and resource, and the arguments of modules.
func TestReferences_Exist(t *testing.T) {
	tier.In(t, "ci:long")
	for _, name := range modules {
		m := read(t, name)
		declared := map[string]bool{}
		for _, b := range m.blocks {
			switch b.Type {
			case "locals":
				for local := range b.Body.Attributes {
					declared["local."+local] = true
				}
			case "variable":
				declared["var."+b.Labels[0]] = true
			case "module":
				declared["module."+b.Labels[0]] = true
				m.checkCall(b)
			default:
				declared[strings.Join(b.Labels, ".")] = true
			}
		}
		for _, b := range m.blocks {
			for _, used := range uses(b.Body) {
				if !declared[used] && b.Type != "moved" {
					t.Errorf("%s: %s %q uses %s, which is not there", name, b.Type, b.Labels, used)
				}
			}
		}
	}
}

// uses returns the references in the expressions of a block.
func uses(body *hclsyntax.Body) (found []string) {
	for _, a := range body.Attributes {
		for _, used := range a.Expr.Variables() {
			if root := used.RootName(); len(used) > 1 && (root == "var" || root == "local" || root == "module" || strings.HasPrefix(root, "aws_")) {
				found = append(found, root+"."+used[1].(hcl.TraverseAttr).Name)
			}
		}
	}
	for _, b := range body.Blocks {
		found = append(found, uses(b.Body)...)
	}
	return found
}

// checkCall compares the arguments of a module call with the module's variables.
func (m *module) checkCall(call *hclsyntax.Block) {
	source, _ := call.Body.Attributes["source"].Expr.Value(nil)
	variables := read(m.t, filepath.Join(m.name, source.AsString())).named("variable")
	for argument := range call.Body.Attributes {
		if !slices.Contains([]string{"source", "for_each", "count"}, argument) && variables[argument] == nil {
			m.t.Errorf("module %s has no variable %s", call.Labels[0], argument)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		if variables[name].Attributes["default"] == nil && call.Body.Attributes[name] == nil {
			m.t.Errorf("module %s needs the variable %s", call.Labels[0], name)
		}
	}
}
