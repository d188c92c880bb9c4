//go:build ci || release

package terraform

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	stackAddress = "https://server.lictor.internal:8501"
	stackImage   = "registry.example:5000/consul-ecs:1"
	namedPort    = `[{"name": "web", "image": "w", "portMappings": [{"containerPort": 9090, "name": "http"}]}]`
)

// stackCase is a task with settings of the mesh, which are named as in the module sidecar.
type stackCase struct {
	name, containers, settings string
	noMemory                   bool
}

// ownPort matches the error for a service's port among its name ports, with the three ways out.
const ownPort = `would bypass the mesh[^$]*listen[^$]*list of its own[^$]*upstream`

// refusedStacks is input that every tool refuses, with a pattern for the cause in each tool's words.
var refusedStacks = []struct{ containers, settings, cause string }{
	{simple, `{"port": 70000}`, "70000"},
	{simple, `{"port": 20000}`, "20000"},
	{simple, `{"name_ports": [0]}`, "name_?ports"},
	{simple, `{"name_ports": [22000]}`, "22000"},
	{simple, `{"name_ports": [10000, 9090, 80]}`, ownPort},
	{simple, `{"name_ports": [81], "ports": ["a:9090", "b:81"]}`, ownPort},
	{simple, `{"name_ports": [9090], "load_balancer_port": 20080}`, ownPort},
	{webWith(program, ranged), `{"name_ports": [7005], "port": 7005}`, ownPort},
	{simple, `{"name_ports": [9090], "listen": "0.0.0.0"}`, "listen"},
	{simple, `{"name_ports": [9090], "listen": "::"}`, "listen"},
	{simple, `{"name_ports": [80], "transparent": true}`, "cannot be combined"},
	{simple, `{"name_ports": [1234], "upstreams": ["api:1234"]}`, "1234"},
	{simple, `{"upstreams": ["a:1234", "b:1234"]}`, "1234"},
	{simple, `{"upstreams": ["api:9090"]}`, "9090"},
	{simple, `{"upstreams": ["api"]}`, "upstream"},
	{simple, `{"upstreams": ["api:70000"]}`, "70000"},
	{simple, `{"upstreams": ["http://api:1234"]}`, "upstream"},
	{simple, `{"upstreams": ["10.0.0.1:1234"]}`, "upstream"},
	{simple, `{"upstreams": ["api.shop.svc.cluster.local:1234"]}`, "upstream"},
	{simple, `{"upstreams": ["api:1234:dc2:dc3"]}`, "upstream"},
	{simple, `{"upstreams": ["api.east.peer:1234:dc2"]}`, "upstream"},
	{simple, `{"upstreams": ["api.east.peer:1234/grpc"]}`, "upstream"},
	{simple, `{"listen": "port:9090"}`, "9090"},
	{simple, `{"listen": "everywhere"}`, "listen"},
	{simple, `{"listen": "loopback", "port": 0}`, "listen"},
	{simple, `{"outside": "closed"}`, "outside"},
	{simple, `{"ports": ["a:80", "A:81"]}`, "twice"},
	{simple, `{"ports": ["a:80"], "port": 9090}`, "not among"},
	{simple, `{"proxy": "nginx"}`, "builtin or envoy"},
	{simple, `{"apps": ["wbe"]}`, "wbe"},
	{simple, `{"rollback": true, "drain": false}`, "keeps the old tasks"},
	{simple, withFile(`"rollback": true, "drain": false`), "keeps the old tasks"},
	{simple, withFile(`"service": "wbe"`), `services.yaml has no service "wbe"`},
	{simple, withFile(`"service": "wbe", "name_ports": [81], "rollback": false`), `services.yaml has no service "wbe"`},
	{simple, withFile(`"port": 80`), `would bypass the mesh[^$]*listen.*\n *- Or give .* another port in \S*services.yaml.*\n *- A cluster`},
	{simple, withFile(`"upstreams": ["db:5432"]`), `the ports of the services that it calls in \S*services.yaml`},
	{simple, `{"load_balancer_port": 20080, "port": 0}`, "no port to relay the calls to"},
	{simple, `{"load_balancer_port": 20080, "listen": "loopback", "outside": "closed"}`, "opens the application to callers outside"},
	{simple, `{"load_balancer_port": 9090}`, "the application itself listens at port 9090"},
	{simple, `{"load_balancer_port": -1}`, "-1 must be from 1 to 32767"},
	{simple, `{"load_balancer_port": 32768}`, "32768 must be from 1 to 32767"},
	{simple, `{"load_balancer_port": 20000}`, "20000 is already used in the task"},
	{simple, `{"load_balancer_port": 22000}`, "22000 is already used in the task"},
	{simple, `{"load_balancer_port": 81, "upstreams": ["api:81"]}`, "81 is already used in the task"},
	{simple, `{"load_balancer_port": 81, "name_ports": [81]}`, "81 is already used in the task"},
	{simple, `{"load_balancer_port": 81, "listen": "port:81"}`, "81 is already used in the task"},
	{simple, `{"load_balancer_port": 81, "ports": ["a:9090", "b:81"], "listen": "loopback"}`, "81 is already used in the task"},
	{webWith(program, ranged), `{"load_balancer_port": 7005, "port": 9090}`, "7005 is already used in the task"},
	{simple, `{"load_balancer_port_name": "lb"}`, "load.?balancer.?port.?name: .*load.?balancer.?port"},
	{simple, `{"load_balancer_port": 20080, "load_balancer_port_name": "-lb"}`, "not begin with a hyphen"},
	{simple, `{"load_balancer_port": 9090, "listen": "loopback", "load_balancer_port_name": "lb"}`, "9090 is the application's own"},
	{namedPort, `{"load_balancer_port": 20080, "load_balancer_port_name": "http"}`, "already has a port named"},
	{simple, `{"start_timeout": -1}`, "from 0 to 86400 seconds"},
	{simple, `{"start_timeout": 86401}`, "from 0 to 86400 seconds"},
	{simple, `{"start_timeout": 0.5}`, "start.?timeout"},
	{simple, `{"mesh_cpu": -1}`, "from 0 to 196608 CPU units"},
	{simple, `{"mesh_cpu": 196609}`, "from 0 to 196608 CPU units"},
	{simple, `{"mesh_cpu": 0.5}`, "mesh.?cpu"},
	{several, `{"drain": true}`, "port"},
	{several, `{"port": 80, "apps": ["shop", "log"]}`, `"log"`},
}

var cdkNames = strings.NewReplacer(
	"name_ports", "namePorts", "load_balancer_port_name", "loadBalancerPortName", "load_balancer_port", "loadBalancerPort",
	"agents_wait", "agentsWait", "start_timeout", "startTimeout", "mesh_cpu", "meshCpu", "sidecar_log_group", "sidecarLogGroup",
	"services_file", "servicesFile", `"service":`, `"name":`,
)

// withFile returns settings with shopFile. Each is a member of a JSON object.
func withFile(settings ...string) string {
	return "{" + strings.Join(append(settings, `"services_file": "`+shopFile+`"`), ", ") + "}"
}

// The command is the reference. The tests of deploy/cdk compare with its results in a file, so that these need only Go.
func TestStacks_SameContainers(t *testing.T) {
	tier.In(t, "ci:long")
	const (
		file     = "../cdk/test/definitions.jsonl"
		limited  = `[{"name": "web", "image": "w", "memory": 64, "portMappings": [{"containerPort": 9090}]}]`
		twoPorts = `[{"name": "web", "image": "w", "entryPoint": ["run"], "portMappings": [{"containerPort": 80}, {"containerPort": 9090}]}]`

		exporter = `{"name": "exporter", "image": "e", "essential": false, "portMappings": [{"containerPort": 9100}]}`
		scraped  = `{"name": "otel", "image": "amazon/aws-otel-collector:1", "portMappings": [{"containerPort": 8889}]}`

		firelens = `{"name": "web", "image": "w", "logConfiguration": {"logDriver": "awsfirelens"}, "portMappings": [{"containerPort": 9090}]},
			{"name": "otel", "image": "amazon/aws-otel-collector:1", "logConfiguration": {"logDriver": "awsfirelens"}}`
		router   = `{"name": "log", "image": "l", "firelensConfiguration": {"type": "fluentbit"}`
		logged   = `[` + firelens + `, ` + router + `, "logConfiguration": {"logDriver": "splunk"}}]`
		unlogged = `[` + firelens + `, ` + router + `}]`
		inGroup  = `[` + firelens + `, ` + router + `, "logConfiguration": {"logDriver": "awslogs",
			"options": {"awslogs-group": "g", "awslogs-region": "r", "awslogs-stream-prefix": "p"}}}]`
	)
	checked := func(settings string) string {
		return webWith(`"healthCheck": {"command": ["CMD", "true"], ` + settings + `}`)
	}
	const (
		busyRouter = `{"name": "log", "image": "l", "cpu": 64, "firelensConfiguration": {"type": "fluentbit"}}`
		busyWorker = `{"name": "worker", "image": "w", "cpu": 512}`
		migrates   = `"dependsOn": [{"containerName": "migrate", "condition": "SUCCESS"}]`

		busyMigration = `{"name": "migrate", "image": "m", "essential": false, "cpu": 256}`
		check         = `"healthCheck": {"command": ["CMD", "true"]}`
		checkedAgent  = `{"name": "dd", "image": "public.ecr.aws/datadog/agent:7", ` + check + `}`
	)
	var results bytes.Buffer
	for _, c := range []stackCase{
		{"defaults", simple, `{}`, false},
		{"its own port in the name ports", simple, `{"name_ports": [10000, 9090, 80], "listen": "loopback"}`, false},
		{"a name port that the task maps for UDP", agents, `{"name_ports": [2000]}`, false},
		{"Envoy without drain", simple, `{"proxy": "envoy", "drain": false}`, false},
		{"upstreams", simple, `{"upstreams": ["db:5432", "api.shop:81"]}`, false},
		{"a namespace", simple, `{"namespace": "shop"}`, false},
		{"a partition", simple, `{"partition": "team"}`, false},
		{"a moved port", simple, `{"listen": "port:9091", "name_ports": [9090]}`, false},
		{"no task memory", limited, `{}`, true},
		{"transparent", limited, `{"transparent": true, "proxy": "envoy"}`, true},
		{"agents and a log router", agents, `{}`, false},
		{"a collector", collector, `{}`, false},
		{"an optional exporter", webWith(program, exporter), `{}`, false},
		{"an optional exporter with a name", webWith(program, exporter), `{"ports": ["http:9090", "metrics:9100"]}`, false},
		{"an optional exporter as the default", webWith(program, exporter), `{"ports": ["metrics:9100", "http:9090"]}`, false},
		{"an optional exporter behind a load balancer", webWith(program, exporter), `{"port": 9100, "load_balancer_port": 20080}`, false},
		{"an optional exporter of a worker", `[` + exporter + `, {"name": "jobs", "image": "j"}]`, `{}`, false},
		{"an optional application", `[` + exporter + `, ` + scraped + `]`, `{}`, false},
		{"an agent's port with a name", webWith(program, scraped), `{"ports": ["http:9090", "otel:8889"]}`, false},
		{"an agent's port as the default", webWith(program, scraped), `{"port": 8889}`, false},
		{"a worker", worker, `{}`, false},
		{"chosen applications", worker, `{"apps": ["worker"], "port": 81}`, false},
		{"no port", migration, `{}`, false},
		{"a migration", migration, `{"port": 80}`, false},
		{"FireLens and named ports", several, `{"ports": ["admin:81", "http:80"], "port": 80}`, false},
		{"loopback at a low port", twoPorts, `{"port": 80, "listen": "loopback", "outside": "closed"}`, false},
		{"trace", twoPorts, `{"ports": ["http:80", "grpc:9090"], "listen": "trace", "outside": "closed", "name_ports": [80]}`, false},
		{"trace with an unnamed port", twoPorts, `{"port": 80, "listen": "trace", "name_ports": [80, 9090]}`, false},
		{"agents with names", agents, `{"name_ports": [4317]}`, false},
		{"agents with names and a chosen application", agents, `{"name_ports": [4317], "apps": ["web"]}`, false},
		{"a log router with a log, and names", logged, `{"name_ports": [4317]}`, false},
		{"a log router without a log, and names", unlogged, `{"name_ports": [4317]}`, false},
		{"a log router with a log group", inGroup, `{}`, false},
		{"a log router with a log group that is not wanted", inGroup, `{"sidecar_log_group": "none"}`, false},
		{"a log router with a log group that does not wait", inGroup, `{"agents_wait": false}`, false},
		{"a log router that is already awaited", several, `{"port": 80, "name_ports": [4317]}`, false},
		{"a transparent task with a log router", logged, `{"transparent": true}`, false},
		{"a moved low port", simple, `{"listen": "port:81"}`, false},
		{"low ports that are reserved for root", webWith(portStart), `{"upstreams": ["api:80"]}`, false},
		{"an upstream with two ports", simple, `{"upstreams": ["api:8080:9191"]}`, false},
		{"a protocol as an upstream's datacenter", simple, `{"upstreams": ["api:9191:tcp"]}`, false},
		{"a protocol as an upstream's port name", simple, `{"upstreams": ["api:9191/tcp"]}`, false},
		{"a host name as upstream", simple, `{"upstreams": ["api.shop.local:9191"]}`, false},
		{"upstreams of all kinds", simple, `{"upstreams": ["a.b.c:1234:dc2/grpc", "d.east.peer:1235", "e.f.east.peer:1236"]}`, false},
		{"multiline logs", multiline, `{}`, false},
		{"rollback", simple, `{"rollback": true}`, false},
		{"rollback for a job", migration, `{"rollback": true}`, false},
		{"rollback for a job without drain", migration, `{"rollback": true, "drain": false}`, false},
		{"rollback with a port that is not served", simple, `{"rollback": true, "port": 0}`, false},
		{"rollback with a load balancer's port", simple, `{"rollback": true, "load_balancer_port": 20080}`, false},
		{"rollback with the default health check", several, `{"rollback": true, "port": 80}`, false},
		{"rollback with a slow start", checked(`"startPeriod": 300, "interval": 60, "retries": 10`), `{"rollback": true}`, false},
		{"rollback with the slowest start", checked(`"startPeriod": 300, "interval": 300, "retries": 10`), `{"rollback": true}`, false},
		{"a services file", simple, withFile(), false},
		{"a services file for gRPC without calls", simple, withFile(`"service": "api"`), false},
		{"a services file for TCP", simple, withFile(`"service": "db"`), false},
		{"a services file for TCP with rollback", simple, withFile(`"service": "db", "rollback": true`), false},
		{"a services file for a job", migration, withFile(`"service": "job"`), false},
		{"a services file for a service's task without a port", migration, withFile(), false},
		{"a services file that is overridden", simple, withFile(`"name_ports": [81], "rollback": false`), false},
		{"a services file without drain", simple, withFile(`"drain": false`), false},
		{"a services file for a transparent task", limited, withFile(`"transparent": true`), true},
		{"a services file with the service's own port", simple, withFile(`"port": 80, "listen": "loopback"`), false},
		{"a services file and a slow start", checked(`"startPeriod": 300, "interval": 60, "retries": 10`), withFile(), false},
		{"a load balancer's port", simple, `{"load_balancer_port": 20080}`, false},
		{"a load balancer's low port", simple, `{"load_balancer_port": 80}`, false},
		{"a load balancer at the service's port", simple, `{"load_balancer_port": 9090, "listen": "loopback"}`, false},
		{"a load balancer's port and a moved one", simple, `{"load_balancer_port": 20080, "listen": "port:9091"}`, false},
		{"a load balancer's port and a health check", checked(`"retries": 3`), `{"load_balancer_port": 20080, "rollback": true}`, false},
		{"a load balancer at a high port", simple, `{"load_balancer_port": 50051, "port": 50051, "listen": "loopback"}`, false},
		{"a load balancer's port with a name", namedPort, `{"load_balancer_port": 20080, "load_balancer_port_name": "_lb-1"}`, false},
		{"not hardened", simple, `{"harden": false}`, false},
		{"not hardened, with a low port", simple, `{"harden": false, "upstreams": ["api:80"]}`, false},
		{"not hardened, with a load balancer's low port", simple, `{"harden": false, "load_balancer_port": 80}`, false},
		{"not hardened, with names", logged, `{"harden": false, "name_ports": [4317]}`, false},
		{"agents that do not wait", logged, `{"agents_wait": false, "name_ports": [4317]}`, false},
		{"a log router without a log that does not wait", unlogged, `{"agents_wait": false, "transparent": true}`, false},
		{"no start timeout", simple, `{"start_timeout": 0}`, false},
		{"the longest start timeout", simple, `{"start_timeout": 86400, "harden": true, "agents_wait": true}`, false},
		{"cpu for the application", webWith(`"cpu": 256`), `{}`, false},
		{"cpu of 0", webWith(`"cpu": 0`), `{}`, false},
		{"little cpu", webWith(`"cpu": 16`), `{}`, false},
		{"an odd cpu", webWith(`"cpu": 17`), `{}`, false},
		{"cpu for several", webWith(`"cpu": 1023`, `{"name": "b", "image": "b", "cpu": 1023}, {"name": "c", "image": "c"}`), `{}`, false},
		{"cpu for a log router too", webWith(`"cpu": 512`, busyRouter), `{}`, false},
		{"cpu only for a log router", webWith(program, busyRouter), `{}`, false},
		{"cpu only for a migration", webWith(migrates, busyMigration), `{}`, false},
		{"cpu for a collector", `[{"name": "otel", "image": "otel/opentelemetry-collector:1", "cpu": 256}]`, `{}`, false},
		{"more cpu for a log router", webWith(`"cpu": 32`, busyRouter), `{}`, false},
		{"more cpu for a migration", webWith(migrates+`, "cpu": 128`, busyMigration), `{}`, false},
		{"an agent with a health check", webWith(program, checkedAgent), `{}`, false},
		{"an agent with a health check that waits", webWith(check, checkedAgent), `{"name_ports": [80], "rollback": true}`, false},
		{"an agent among the applications", webWith(check, checkedAgent), `{"apps": ["web", "dd"]}`, false},
		{"a checked front that does not wait", webWith(check, busyWorker), `{"apps": ["worker"], "port": 9090}`, false},
		{"a checked container beside the application", webWith(check, busyWorker), `{"apps": ["worker"]}`, false},
		{"cpu for the mesh too", webWith(`"cpu": 128`), `{"mesh_cpu": 127}`, false},
		{"cpu for the mesh without drain", webWith(`"cpu": 128`), `{"mesh_cpu": 128, "drain": false}`, false},
		{"cpu only for a worker", webWith(program, busyWorker), `{}`, false},
		{"cpu for the mesh and a worker", webWith(program, busyWorker), `{"mesh_cpu": 128}`, false},
		{"cpu only for the mesh", simple, `{"mesh_cpu": 3}`, false},
		{"cpu for the mesh and a log router", webWith(program, busyRouter), `{"mesh_cpu": 128}`, false},
	} {
		want, notes := c.generate(t)
		module := c.plan(t)
		warnings := map[string]bool{
			"upstreams": strings.Contains(notes, "interpreted the upstream"), "log_router": strings.Contains(notes, "bypass the mesh"),
			"readiness": strings.Contains(notes, taskdefinition.ReadinessNote),
		}
		for check, warns := range warnings {
			module.want(!warns, "check."+check, "assert", "condition")
		}
		sameContainers(t, "Terraform with "+c.name, decoded(module.value("output.container_definitions", "value").(string)), want)
		results.Write(must(json.Marshal(map[string]any{
			"case": c.name, "containers": decoded(c.containers), "hasMemory": !c.noMemory, "warnings": warnings,
			"options":  decoded(cdkNames.Replace(c.settings)),
			"roleTags": module.value("output.role_tags", "value"), "taskTags": module.value("output.task_tags", "value"),
			"want": map[string]any{"containerDefinitions": want["containerDefinitions"], "volumes": want["volumes"]},
		})))
		results.WriteByte('\n')
	}
	for _, r := range refusedStacks {
		c := stackCase{name: "refuses " + r.settings, containers: r.containers, settings: r.settings}
		cause := regexp.MustCompile("(?i)" + r.cause)
		if _, stderr, code := c.run(t); code == 0 || !cause.MatchString(stderr) {
			t.Errorf("the command with %s: exit code %d: %s, want an error with %s", c.settings, code, stderr, cause)
		}
		if _, failed := sidecarPlan(t, `"container_definitions": `+c.containers, strings.Trim(c.settings, "{}")); !cause.MatchString(failed) {
			t.Errorf("Terraform with %s: %q, want an error with %s", c.settings, failed, cause)
		}
		results.Write(must(json.Marshal(map[string]any{
			"case": c.name, "containers": decoded(c.containers), "hasMemory": true, "refused": r.cause,
			"options": decoded(cdkNames.Replace(c.settings)),
		})))
		results.WriteByte('\n')
	}
	if *update {
		if err := os.WriteFile(file, results.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(results.Bytes(), must(os.ReadFile(file))) {
		t.Errorf("%s is out of date: run go test -tags ci ./deploy/terraform -run %s -update, and then .ci/cdk", file, t.Name())
	}
}

func TestStacks_CloudFormationSnippet(t *testing.T) {
	tier.In(t, "ci:long")
	servers := readTemplate(t, "control-plane.yaml", map[string]any{"CaCert": arn + "ca", "ConsulEcsImage": stackImage, "Cluster": ecsCluster})
	values := map[string]any{"Image": "web:1", "Cluster": "prod", "Subnets": "a-1", "SecurityGroup": "sg-1"}
	for _, node := range servers.Outputs {
		output := servers.evaluate(&node).(map[string]any)
		if export, ok := output["Export"].(map[string]any); ok {
			values[export["Name"].(string)] = output["Value"]
		}
	}
	if got, want := values["lictor-server-id"], controlPlane(t).value("output.mesh", "value").(map[string]any)["server_id"]; got != want {
		t.Errorf("the exported server ID is %v, want %v", got, want)
	}
	values["lictor-server-id"] = "lictor" // as in stackCase
	service := readTemplate(t, "service.yaml", values)
	if image := servers.properties("SidecarImage"); service.values["LictorImage"] == image["Name"] {
		service.values["LictorImage"] = image["Value"]
	}
	for id := range service.Resources {
		service.properties(id) // fails for an import that the servers do not export
	}

	c := stackCase{settings: `{"name_ports": [6379, 9090]}`, containers: `[{"name": "app", "image": "web:1",
		"portMappings": [{"containerPort": 8080}], "logConfiguration": {"logDriver": "awslogs",
		"options": {"awslogs-group": "Logs", "awslogs-region": "us-west-2", "awslogs-stream-prefix": "web"}}}]`}
	definition, _ := c.generate(t)
	sameContainers(t, "CloudFormation", service.properties("TaskDefinition")["ContainerDefinitions"], definition)
	got, want := settingCounts{}, settingCounts{}
	got.add("role", "", service.properties("TaskRole")["Tags"])
	if want.add("role", "", c.plan(t).value("output.role_tags", "value")); !maps.Equal(got, want) {
		t.Errorf("the role's tags are %v, want %v", got, want)
	}

	service.values["Rollback"] = "true"
	c.settings = `{"name_ports": [6379, 9090], "rollback": true}`
	definition, _ = c.generate(t)
	sameContainers(t, "CloudFormation with Rollback", service.properties("TaskDefinition")["ContainerDefinitions"], definition)

	service.values["TargetGroup"] = "arn:group"
	for port, container := range map[string]string{"0": "app", "20080": "consul-ecs-sidecar"} {
		service.values["LoadBalancerPort"] = port
		c.settings = `{"name_ports": [6379, 9090], "rollback": true, "load_balancer_port": ` + port + `}`
		definition, _ = c.generate(t)
		got := service.properties("TaskDefinition")["ContainerDefinitions"]
		sameContainers(t, "CloudFormation with LoadBalancerPort "+port, got, definition)

		module := c.plan(t).value("output.load_balancer", "value").(map[string]any)
		want := fmt.Sprintf("[map[ContainerName:%s ContainerPort:%v TargetGroupArn:arn:group]]", container, module["container_port"])
		if got := fmt.Sprint(service.properties("Service")["LoadBalancers"]); got != want {
			t.Errorf("LoadBalancerPort %s: the service's load balancers are %s, want %s", port, got, want)
		}
		if got, want := service.holds(service.Resources["SidecarIngress"].Condition), port != "0"; got != want {
			t.Errorf("LoadBalancerPort %s: the stack has the rule for that port: %t, want %t", port, got, want)
		}
	}

	service.values["LoadBalancerPort"] = "20080"
	service.values["LoadBalancerPortName"] = "sidecar"
	c.settings = `{"name_ports": [6379, 9090], "rollback": true, "load_balancer_port": 20080, "load_balancer_port_name": "sidecar"}`
	definition, _ = c.generate(t)
	sameContainers(t, "CloudFormation with LoadBalancerPortName", service.properties("TaskDefinition")["ContainerDefinitions"], definition)
}

func TestStacks_SnippetInManual(t *testing.T) {
	tier.In(t, "ci:long")
	var snippet, loadBalancer, manual []string
	for line := range strings.Lines(string(must(os.ReadFile("../cloudformation/service.yaml")))) {
		if added, ok := strings.CutSuffix(line, " # mesh\n"); ok {
			snippet = append(snippet, added)
		}
		if added, ok := strings.CutSuffix(line, " # load balancer\n"); ok {
			loadBalancer = append(loadBalancer, added)
		}
	}
	page := string(must(os.ReadFile("../../docs/ecs/cloudformation.md")))
	for line := range strings.SplitSeq(page, "\n") {
		if added, ok := strings.CutPrefix(line, "+"); ok {
			manual = append(manual, added)
		}
	}
	if len(snippet) == 0 || len(snippet) > 30 {
		t.Errorf("the sidecar needs %d lines, want 1 to 30", len(snippet))
	}
	if want := slices.Concat(snippet, loadBalancer); !slices.Equal(manual, want) {
		t.Errorf("the manual adds\n%s\nwant\n%s", strings.Join(manual, "\n"), strings.Join(want, "\n"))
	}
}

// generate returns the task definition that lictor task-definition writes.
func (c stackCase) generate(t *testing.T) (definition map[string]any, notes string) {
	t.Helper()
	stdout, stderr, code := c.run(t)
	if code != 0 {
		t.Fatalf("%s: exit code %d: %s", c.settings, code, stderr)
	}
	return decoded(stdout).(map[string]any), stderr
}

// run runs lictor task-definition.
func (c stackCase) run(t *testing.T) (string, string, int) {
	t.Helper()
	args := []string{
		"-kind=sidecar", "-server-addr=" + stackAddress, "-server-id=lictor", "-https-ca-secret=" + arn + "ca",
		"-consul-ecs-image=" + stackImage, "-launch-type=EC2",
	}
	flags := strings.NewReplacer("name_ports", "name-port", "upstreams", "upstream", "apps", "app", "ports", "named-port", "_", "-")
	for name, value := range decoded(c.settings).(map[string]any) {
		list, ok := value.([]any)
		if !ok {
			list = []any{value}
		}
		for _, element := range list {
			args = append(args, fmt.Sprintf("-%s=%v", flags.Replace(name), element))
		}
	}
	input := map[string]any{
		"family": "web", "networkMode": "awsvpc", "taskRoleArn": role + "web", "executionRoleArn": role + "execution",
		"containerDefinitions": decoded(c.containers),
	}
	if !c.noMemory {
		input["memory"] = "512"
	}
	var stdout, stderr bytes.Buffer
	env := &command.Env{In: bytes.NewReader(must(json.Marshal(input))), Out: &stdout, Err: &stderr, Getenv: func(string) string { return "" }}
	code := command.Run(t.Context(), env, taskdefinition.Command(), append(args, "-"))
	return stdout.String(), stderr.String(), code
}

func (c stackCase) plan(t *testing.T) plan {
	variables := map[string]any{
		"service": "web", "container_definitions": c.containers, "reserve_memory": c.noMemory,
		"mesh": map[string]string{
			"server_addr": stackAddress, "server_id": "lictor", "cluster": "lictor", "https_ca_secret": arn + "ca", "consul_ecs_image": stackImage,
		},
	}
	maps.Copy(variables, decoded(c.settings).(map[string]any))
	return read(t, "sidecar").plan(string(must(json.Marshal(variables))))
}

func sameContainers(t *testing.T, tool string, containers any, definition map[string]any) {
	t.Helper()
	got, want := must(json.Marshal(normalized(containers))), must(json.Marshal(normalized(definition["containerDefinitions"])))
	if !bytes.Equal(got, want) {
		t.Errorf("%s has the containers\n%s\nwant\n%s", tool, got, want)
	}
}

// normalized returns a copy with keys in lower case, with sorted variables, and without the default of essential.
func normalized(value any) any {
	switch value := value.(type) {
	case []any:
		list := make([]any, len(value))
		for i := range value {
			list[i] = normalized(value[i])
		}
		return slices.DeleteFunc(list, func(element any) bool { return element == nil }) // AWS::NoValue
	case map[string]any:
		members := map[string]any{}
		for key, member := range value {
			if key == "ContainerPort" { // a parameter is text, which CloudFormation converts
				member = json.Number(fmt.Sprint(member))
			}
			if key != "essential" || member != true {
				members[strings.ToLower(key)] = normalized(member)
			}
		}
		variables, _ := members["environment"].([]any)
		slices.SortFunc(variables, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		return members
	}
	return value
}
