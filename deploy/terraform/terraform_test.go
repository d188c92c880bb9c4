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
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/lictor/lictor/internal/cli/consul"
	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/tier"
)

var modules = []string{
	"control-plane", "servers", "controller", "task", "gateway", "execution", "mesh", "example", "example/services", "example-private",
	"sidecar", "example/service", "example/cluster",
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
	slow   = `[{"name": "web", "image": "web:1", "stopTimeout": 300, "portMappings": [{"containerPort": 9090}]}]`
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

// TestTaskDefinitions_EqualLictorCommand compares the task definitions of the modules and of the command.
func TestTaskDefinitions_EqualLictorCommand(t *testing.T) {
	tier.In(t, "ci:long")
	secured := []string{"-log-group=/ecs/mesh", "-region=us-west-2", "-server-addr=https://consul.internal:8501", "-https-ca-secret=" + arn + "ca"}
	type comparison struct {
		name, module, variables, family, containers string
		args                                        []string
	}
	comparisons := []comparison{
		{"a service", "task", secure + `, "family": "web"`, "web", simple, append(secured, "-kind=dataplane")},
		{
			"everything", "task",
			secure + `, "family": "Shop", "service": "store", "port": 80, "upstreams": ["stock:1234", "paint.art.team-a:1235:dc2"], "service_tags": ["v1"],
				"service_meta": {"team": "shop"}, "partition": "team-a", "namespace": "art", "envoy_image": "envoy:1"`,
			"Shop", several,
			append(secured, "-kind=dataplane", "-service=store", "-port=80", "-upstream=stock:1234", "-upstream=paint.art.team-a:1235:dc2", "-tag=v1",
				"-meta=team=shop", "-partition=team-a", "-namespace=art", "-envoy-image=envoy:1"),
		},
		{
			"peers, a low port and agents", "task",
			secure + `, "family": "web", "upstreams": ["z.service.consul:1299", "a.east.peer:80", "b.art.east.peer:1235", "c.svc.east.peer:1236",` +
				` "d.svc.art.ns.peer.ap:1237"]`,
			"web", agents,
			append(secured, "-kind=dataplane", "-upstream=z.service.consul:1299", "-upstream=a.east.peer:80", "-upstream=b.art.east.peer:1235",
				"-upstream=c.svc.east.peer:1236", "-upstream=d.svc.art.ns.peer.ap:1237"),
		},
		{"without TLS, in a namespace", "task", open + `, "family": "Web", "namespace": "art"`, "Web", simple, []string{"-kind=dataplane", "-server-addr=http://10.0.0.7", "-grpc-port=9502", "-namespace=art"}},
		{"a collector with an init container", "task", secure + `, "family": "web"`, "web", collector, append(secured, "-kind=dataplane")},
		{"on EC2", "task", secure + `, "family": "web", "launch_type": "EC2"`, "web", slow, append(secured, "-kind=dataplane", "-launch-type=EC2")},
		{"what typed variables leave null", "task", secure + `, "family": "web"`, "web", nulls, append(secured, "-kind=dataplane")},
		{"multiline logs", "task", secure + `, "family": "web"`, "web", multiline, append(secured, "-kind=dataplane")},
		{"beside a worker", "task", secure + `, "family": "web"`, "web", worker, append(secured, "-kind=dataplane")},
		{"after a migration", "task", secure + `, "family": "web", "port": 80`, "web", migration, append(secured, "-kind=dataplane", "-port=80")},
		{
			"an image of 0.1.0", "task", strings.Replace(secure, "helper:1", "helper:0.1.0", 1) + `, "family": "web"`, "web", simple,
			append(secured, "-kind=dataplane", "-consul-ecs-image=helper:0.1.0"),
		},
		{
			"a server ID", "task", strings.Replace(secure, `"log_group"`, `"server_id": "prod", "log_group"`, 1) + `, "family": "web"`,
			"web", simple, append(secured, "-kind=dataplane", "-server-id=prod"),
		},
		{
			"no start timeout", "task", secure + `, "family": "web", "start_timeout": 0`, "web", simple,
			append(secured, "-kind=dataplane", "-start-timeout=0"),
		},
		{
			"cpu for the mesh", "task", secure + `, "family": "web", "mesh_cpu": 127`, "web", webWith(`"cpu": 129`),
			append(secured, "-kind=dataplane", "-mesh-cpu=127"),
		},
		{"ten containers", "task", secure + `, "family": "web"`, "web", crowded, append(secured, "-kind=dataplane")},
		{"the controller", "controller", secure + `, "token_secret": "` + arn + `t"`, "", "", append(secured, "-kind=controller", "-token-secret="+arn+"t")},
		{
			"a controller that logs in", "controller", strings.Replace(secure, `"log_group"`, `"server_id": "a", "cluster": "b", "log_group"`, 1),
			"", "", append(secured, "-kind=controller", "-server-id=a"),
		},
		{"the controller of a partition", "controller", open + `, "token_secret": "` + arn + `t", "partition": "team-a"`, "", "", []string{"-kind=controller", "-token-secret=" + arn + "t", "-partition=team-a", "-server-addr=http://10.0.0.7", "-grpc-port=9502"}},
	}
	for _, tc := range acceptedNames {
		comparisons = append(comparisons, comparison{
			tc.settings, "task", secure + `, "family": "web", ` + tc.settings, "web", tc.containers,
			append(secured, "-kind=dataplane", "-config="+settingsFile(t, tc.settings)),
		})
	}
	for _, tc := range comparisons {
		t.Run(tc.name, func(t *testing.T) {
			args := append([]string{"-task-role=" + role + "t", "-execution-role=" + role + "e", "-consul-ecs-image=helper:1"}, tc.args...)
			variables := "{" + tc.variables
			if tc.containers != "" {
				args, variables = append(args, "-"), variables+`, "containers": `+tc.containers
			}
			in := fmt.Sprintf(`{"family": %q, "cpu": "256", "memory": "512", "containerDefinitions": %s}`, tc.family, tc.containers)
			var want struct {
				ContainerDefinitions any
				Tags                 []struct{ Key, Value string }
			}
			if err := json.Unmarshal([]byte(runCommand(t, in, taskdefinition.Command(), args...)), &want); err != nil {
				t.Fatal(err)
			}
			m := read(t, tc.module)
			locals := m.locals(variables + "}")
			if failed := m.failedPreconditions(variables+"}", locals); failed != "" {
				t.Errorf("the module refuses what the command accepts: %s", failed)
			}
			same(t, readConfig(t, plain(t, locals["containers"])), readConfig(t, want.ContainerDefinitions))
			if tc.containers != "" {
				tags := map[string]any{}
				for _, tag := range want.Tags {
					tags[tag.Key] = tag.Value
				}
				same(t, plain(t, locals["tags"]), tags)
			}
		})
	}
}

func TestTask_MeshCPUWithinTask(t *testing.T) {
	tier.In(t, "ci:long")
	m := read(t, "task")
	for settings, wantError := range map[string]bool{`"mesh_cpu": 32`: false, `"mesh_cpu": 33`: true, `"mesh_cpu": 33, "cpu": 512`: false} {
		variables := "{" + secure + `, "family": "web", "containers": ` + webWith(`"cpu": 224`) + ", " + settings + "}"
		failed := m.failedPreconditions(variables, m.locals(variables))
		if strings.Contains(failed, "more than the task's cpu") != wantError {
			t.Errorf("with %s the errors are %q, want one about the sum: %t", settings, failed, wantError)
		}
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

func TestTask_ExecutionRoleReads(t *testing.T) {
	tier.In(t, "ci:long")
	locals := read(t, "task").locals("{" + open + `, "family": "web", "containers": [{"name": "web", "image": "w",
		"secrets": [{"name": "A", "valueFrom": "secret"}], "repositoryCredentials": {"credentialsParameter": "registry"},
		"logConfiguration": {"logDriver": "splunk", "secretOptions": [{"name": "splunk-token", "valueFrom": "log"}]},
		"environmentFiles": [{"type": "s3", "value": "arn:aws:s3:::settings/web.env"}]}]}`)
	same(t, plain(t, locals["secrets"]), []any{"secret", "log", "registry"})
	same(t, plain(t, locals["environment_files"]), []any{"arn:aws:s3:::settings/web.env"})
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

const serverVariables = `"consul_image": "consul:1", "clients": ["10.0.0.0/16"],
	"secrets": {"ca_cert": "a", "server_cert": "b", "server_key": "c", "gossip_key": "d", "management_token": "e"}`

// TestServers_Configuration runs consul validate on the servers' configuration.
func TestServers_Configuration(t *testing.T) {
	tier.In(t, "ci:long")
	locals := read(t, "servers").locals("{" + place + serverVariables + "}")
	containers := plain(t, locals["containers"]).([]any)
	if len(containers) != 3 {
		t.Fatalf("%d servers", len(containers))
	}
	variable := containers[0].(map[string]any)["environment"].([]any)[0].(map[string]any)
	dir := t.TempDir()
	authority, err := ca.NewAgentCA(time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	files := agentproc.Files{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	if err := files.WriteCertificate(authority, ca.ServerNames{Node: "server-1"}, time.Hour); err != nil {
		t.Fatal(err)
	}
	server, secrets := filepath.Join(dir, "server.json"), filepath.Join(dir, "secrets.json")
	for file, text := range map[string]string{
		files.CA: string(authority.Cert),
		server:   strings.ReplaceAll(variable["value"].(string), plain(t, locals["files"]).(string), dir),
		secrets:  `{"node_name": "server-1", "advertise_addr": "127.0.0.1", "encrypt": "qDOPBEr+/oUVeOFQOnVypxwDaHzLrD+lvjo5vCEBbZ0=", "acl": {"tokens": {"initial_management": "e"}}}`,
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out := runCommand(t, "", consul.Root(), "validate", server, secrets); out != "Configuration is valid!\n" {
		t.Error(out)
	}
}

// A change of the servers' task definitions replaces all servers at once, so no upgrade of the module may cause one.
func TestServers_Logs(t *testing.T) {
	tier.In(t, "ci:long")
	created := cty.MapVal(map[string]cty.Value{"lictor:logs": cty.StringVal("optional")})
	for _, tc := range []struct {
		name, variable string
		groupTags      cty.Value
		want           bool
	}{
		{"a new cluster, or one from before the log group", "", created, false},
		{"a cluster from when servers always used awslogs", "", cty.NullVal(cty.Map(cty.String)), true},
		{"the same after a refresh", "", cty.MapValEmpty(cty.String), true},
		{"switched on", `"cloudwatch_logs": true, `, created, true},
		{"switched off", `"cloudwatch_logs": false, `, cty.MapValEmpty(cty.String), false},
	} {
		m := read(t, "servers")
		group := cty.ObjectVal(map[string]cty.Value{"name": cty.StringVal("/ecs/consul-server"), "tags": tc.groupTags})
		m.state = map[string]cty.Value{"aws_cloudwatch_log_group": object("consul", group)}
		variables := "{" + place + tc.variable + serverVariables + "}"
		locals := m.locals(variables)
		for _, container := range plain(t, locals["containers"]).([]any) {
			if _, got := container.(map[string]any)["logConfiguration"]; got != tc.want {
				t.Errorf("%s: a server has a logConfiguration: %v, want %v", tc.name, got, tc.want)
			}
		}
		mesh, problems := m.named("output")["mesh"].Attributes["value"].Expr.Value(m.evaluation(m.variables(variables), locals))
		if problems.HasErrors() || mesh.GetAttr("log_group").IsNull() == tc.want {
			t.Errorf("%s: mesh = %#v, %v; want a log_group: %v", tc.name, mesh, problems, tc.want)
		}
	}
}

// TestVariables_Validation has an invalid value for each validation.
func TestVariables_Validation(t *testing.T) {
	tier.In(t, "ci:long")
	wrong := map[string]string{
		"mesh":       `{"server_addr": "consul.internal", "execution_role": "", "consul_ecs_image": "", "sidecar_log_group": "arn:aws:logs"}`,
		"family":     `"a b"`,
		"containers": `[]`,
		"upstreams":  `["api:1234", "api"]`,
		"servers":    `2`,
		"secrets":    `{"ca_cert": "ca.pem", "gossip_key": "", "management_token": "", "x": ""}`,
		"partition":  `"Team A"`,
		"namespace":  `"art-"`,
		"role_path":  `"consul-ecs"`,
		"subnets":    `[]`,
		"clients":    `["10.0.0.0/16", "2001:db8::/32"]`,

		"kind":          `"gateway"`,
		"load_balancer": `{"vpc": "vpc-1", "subnets": [], "clients": [], "listeners": []}`,

		"extra_config": `"log_level = 1"`, "backup_minutes": `0.5`, "generation": `0`,

		"ports": `["grpc"]`, "name_ports": `[0]`, "listen": `"port:0"`, "outside": `"shut"`,

		"controller_clusters": `[{"arn": "prod", "partition": "1", "x": ""}]`, "token_secret": `""`, "role_name": `""`, "cluster": `"shop"`,
		"name": `"Lictor"`, "agent_clients": `["sg-1"]`, "backup_days": `0`,

		"service": `"Web"`, "container_definitions": `{"web": {}}`, "container_map": `[{}]`, "iam_roles": `{"task": "web"}`, "proxy": `"nginx"`,
		"roles": `{"` + strings.Repeat("x", 52000) + `": []}`,

		"image_registry": `"https://ghcr.io/a"`, "image_tag": `"consul:1"`, "execution_roles": `["` + applier + `"]`,
		"service_load_balancers": `{"a": "arn:a", "b": "arn:a"}`,

		"mesh_ca_arns": `["alias/mesh"]`, "vault_address": `"vault:8200"`, "rollback": `true`, "load_balancer_port": `20080`,

		"published_consul_ecs": `["web"]`, "namespace_operators": `{"a": []}`,
		"controllers": `[{"cluster": "b"}, {"cluster": "b"}, {"partition": "1", "x": ""}]`,

		"sidecar_log_group": `"arn:aws:logs"`, "alarm_emails": `["oncall"]`, "start_timeout": `-1`, "mesh_cpu": `-1`,

		"load_balancer_port_name": `"-lb"`,

		"architecture": `"amd64"`,
		"launch_type":  `"EXTERNAL"`,
		"volumes":      `[{"name": "data", "host_path": "/data", "efs": {"file_system": "fs-1"}}]`,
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

// TestPorts_Preconditions tries the preconditions of a task definition.
func TestPorts_Preconditions(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct {
		name, containers, variables string
		holds                       bool
	}{
		{"one port", simple, `"upstreams": ["api:1234"]`, true},
		{"two ports", several, `"port": 80`, true},
		{"two ports, neither the service's", several, `"upstreams": []`, false},
		{"an upstream where the application is", simple, `"upstreams": ["api:9090"]`, false},
		{"two upstreams", simple, `"upstreams": ["api:1234", "stock:1234"]`, false},
		{"the mesh's own", simple, `"port": 20000`, false},
	} {
		m, given := read(t, "task"), "{"+secure+`, "family": "web", "containers": `+tc.containers+", "+tc.variables+"}"
		if holds := m.failedPreconditions(given, m.locals(given)) == ""; holds != tc.holds {
			t.Errorf("%s: %v", tc.name, holds)
		}
	}
}

func TestServers_SecretsPreconditions(t *testing.T) {
	tier.In(t, "ci:long")
	const caKey, cert, key = `"ca_key": "` + arn + `k"`, `"server_cert": "` + arn + `c"`, `"server_key": "` + arn + `s"`
	for _, tc := range []struct {
		secrets, managed string
		holds            bool
	}{
		{cert + "," + key, "", true},
		{cert + "," + key + "," + caKey, "", true},
		{caKey, `"managed": true,`, true},
		{caKey, "", false},
		{caKey, `"managed": false,`, false},
		{caKey + "," + cert, "", false},
	} {
		given := fmt.Sprintf(`{%s"consul_image": "consul:1", "clients": [], "subnets": ["a"], %s
			"secrets": {"ca_cert": %[3]q, "gossip_key": %[3]q, "management_token": %[3]q, %[4]s}}`, place, tc.managed, arn+"a", tc.secrets)
		m := read(t, "servers")
		m.state = map[string]cty.Value{"aws_efs_mount_target": object("data", cty.ListVal([]cty.Value{object("subnet_id", cty.StringVal("a"))}))}
		if holds := m.failedPreconditions(given, m.locals(given)) == ""; holds != tc.holds {
			t.Errorf("secrets %s, %s accepted = %t, want %t", tc.secrets, tc.managed, holds, tc.holds)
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

// The mount targets keep the subnets of the state, in the order of the first apply.
func TestServers_SubnetsPrecondition(t *testing.T) {
	tier.In(t, "ci:long")
	for subnets, holds := range map[string]bool{`"b", "a"`: true, `"a", "b"`: true, `"b", "c"`: false} {
		m, given := read(t, "servers"), "{"+place+`"consul_image": "consul:1", "clients": [], "subnets": [`+subnets+"]}"
		targets := []cty.Value{object("subnet_id", cty.StringVal("b")), object("subnet_id", cty.StringVal("a"))}
		m.state = map[string]cty.Value{"aws_efs_mount_target": object("data", cty.ListVal(targets))}
		if failed := m.failedPreconditions(given, m.locals(given)); (failed == "") != holds {
			t.Errorf("subnets %s with mount targets in b and a: %q, want accepted: %t", subnets, failed, holds)
		}
	}
}
