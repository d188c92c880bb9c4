package taskdefinition

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/tier"
)

// Parts of task definitions in the shapes that teams keep.
const (
	roles     = `"taskRoleArn":"arn:aws:iam::123456789012:role/t","executionRoleArn":"arn:aws:iam::123456789012:role/e"`
	size      = `"cpu":"256","memory":"512"`
	onFargate = size + `,"networkMode":"awsvpc","requiresCompatibilities":["FARGATE"]`
	worker    = `{"name":"worker","image":"worker:1"}`
	datadog   = `{"name":"dd","image":"public.ecr.aws/datadog/agent:7","portMappings":[{"containerPort":8126}]}`
	xray      = `{"name":"xray","image":"tracing:1","portMappings":[{"containerPort":2000,"protocol":"udp"}]}`
)

// web returns a container with port 8080 and more fields.
func web(fields ...string) string {
	return `{"name":"web","image":"web:1",` + strings.Join(append(fields, `"portMappings":[{"containerPort":8080}]`), ",") + `}`
}

func task(fields string, containers ...string) string {
	return `{"family":"shop",` + roles + `,` + fields + `,"containerDefinitions":[` + strings.Join(containers, ",") + `]}`
}

// result is the output of a successful run.
type result struct {
	*taskdef.Definition
	text, notes string
	config      *ecsconfig.Config
}

// succeed runs the command, and checks that the local ECS accepts the output and that a second run does not change it.
func succeed(t *testing.T, in string, args ...string) result {
	t.Helper()
	args = append(slices.Clone(args), "-consul-image=c:1", "-consul-ecs-image=e:1", "-")
	out, notes, code := decorateCommand(in, args...)
	if code != 0 {
		t.Fatalf("exit code %d: %s", code, notes)
	}
	d, err := taskdef.Parse([]byte(out))
	if err != nil {
		t.Fatal(err)
	}
	if again, stderr, _ := decorateCommand(out, args...); again != out {
		t.Errorf("a second run wrote %s%s\nwant %s", stderr, again, out)
	}
	r := result{Definition: d, text: compact(t, out), notes: notes}
	if c := r.container(sidecar); c.Name != "" {
		r.config, err = ecsconfig.FromSidecarEnv(c.Getenv)
	} else {
		r.config, err = ecsconfig.Parse([]byte(r.container(meshInit).Environment[0].Value))
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func compact(t *testing.T, text string) string {
	t.Helper()
	return string(rawJSON(json.RawMessage(text)))
}

func (r result) container(name string) taskdef.Container {
	return (&decorator{original: *r.Definition}).container(name)
}

func (r result) wantNotes(t *testing.T, notes ...string) {
	t.Helper()
	for _, note := range notes {
		if !strings.Contains(r.notes, note) {
			t.Errorf("notes = %s, want %q", r.notes, note)
		}
	}
}

func realArgs(args string) []string {
	return append([]string{"-kind=sidecar", "-server-addr=https://consul.example:8501"}, strings.Fields(args)...)
}

func TestRealDefinitions_Port(t *testing.T) {
	for _, c := range []struct {
		name, in, args string
		port           int
		note           string
	}{
		{"a worker with Datadog", task(onFargate, worker, datadog), "-app=worker", 0, "has no port"},
		{"a worker with Datadog, unnamed", task(onFargate, datadog, worker), "", 0, "the application is worker, and that dd"},
		{"a tracing daemon", task(onFargate, web(), xray), "-app=web", 8080, "not 2000/udp of xray"},
		{"a tracing daemon, unnamed", task(onFargate, xray, web()), "", 8080, "not 2000/udp of xray"},
		{"only UDP", task(onFargate, xray), "", 0, "has no port"},
		{"a collector as the service", task(onFargate, datadog), "", 8126, ""},
		{"an unknown agent", task(onFargate, worker, strings.Replace(datadog, "datadog/agent", "team/dd", 1)), "", 8126,
			`8126, although container "worker" has no port mapping for it`},
		{"a front that is not the application", task(onFargate, worker, web()), "-app=worker", 0, "service's port: 8080/tcp of web"},
		{"a collector with an init container", task(onFargate, `{"name":"init","image":"i","essential":false}`,
			strings.Replace(datadog, "{", `{"dependsOn":[{"containerName":"init","condition":"SUCCESS"}],`, 1)), "", 8126, ""},
		{"an upstream at a UDP port", task(onFargate, web(), xray), "-upstream=api:2000", 8080, ""},
		{"a log router with a port", task(onFargate, web(),
			`{"name":"l","image":"l","firelensConfiguration":{"type":"fluentbit"},"portMappings":[{"containerPort":2020}]}`), "", 8080,
			"2020/tcp of l"},
		{"a range of UDP ports", task(onFargate, web(),
			`{"name":"media","image":"m","portMappings":[{"containerPortRange":"19000-22000","protocol":"udp"}]}`), "", 8080, "19000-22000/udp"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := succeed(t, c.in, realArgs(c.args)...)
			if r.config.Service.Port != c.port {
				t.Errorf("port = %d, want %d", r.config.Service.Port, c.port)
			}
			r.wantNotes(t, c.note)
		})
	}
}

func TestRealDefinitions_ContainersLeftAlone(t *testing.T) {
	for name, other := range map[string]string{
		"a known collector":    `{"name":"other","image":"amazon/aws-otel-collector:v1","command":["--config=/etc/a.yaml"]}`,
		"a private collector":  `{"name":"other","image":"example.com/collector","command":["--config=/etc/a.yaml"]}`,
		"a file as argument":   `{"name":"other","image":"example.com/collector","command":["/etc/a.yaml"]}`,
		"no command":           `{"name":"other","image":"example.com/cache"}`,
		"an empty entry point": `{"name":"other","image":"example.com/collector","entryPoint":[],"command":["-v"]}`,
	} {
		t.Run(name, func(t *testing.T) {
			r := succeed(t, task(onFargate, web(`"entryPoint":["/web"]`), other), realArgs("-shutdown-delay=10s")...)
			if c := r.container("other"); len(c.EntryPoint)+len(c.MountPoints) > 0 {
				t.Errorf("entryPoint = %q, mountPoints = %v, want none", c.EntryPoint, c.MountPoints)
			}
			if got := r.container("web").EntryPoint; !slices.Contains(got, "app-entrypoint") {
				t.Errorf("entryPoint of web = %q, want app-entrypoint", got)
			}
			r.wantNotes(t, "other")
		})
	}
}

// A migration needs upstreams and no delay. What the log router waits for must not wait for the proxy, which logs to it.
func TestRealDefinitions_InitContainers(t *testing.T) {
	r := succeed(t, task(onFargate,
		web(`"command":["/web"]`, `"logConfiguration":{"logDriver":"awsfirelens"}`,
			`"dependsOn":[{"containerName":"migrate","condition":"SUCCESS"}]`),
		`{"name":"migrate","image":"web:1","essential":false,"command":["/migrate"]}`,
		`{"name":"fetch","image":"cli","essential":false}`,
		`{"name":"logs","image":"l","firelensConfiguration":{"type":"fluentbit"},"dependsOn":[{"containerName":"fetch","condition":"COMPLETE"}]}`,
	), realArgs("-shutdown-delay=10s")...)
	if c := r.container("migrate"); len(c.DependsOn) != 1 || c.EntryPoint != nil {
		t.Errorf("migrate has dependsOn %v and entryPoint %q, want the sidecar and none", c.DependsOn, c.EntryPoint)
	}
	if got := r.container("fetch").DependsOn; got != nil {
		t.Errorf("fetch depends on %v, want nothing", got)
	}
}

func TestRealDefinitions_Changes(t *testing.T) {
	tier.In(t, "ci:long")
	const (
		envoy = `{"name":"envoy","image":"example.com/mirror:1","user":"1337",` +
			`"healthCheck":{"command":["CMD","true"]},"portMappings":[{"containerPort":9901}]}`
		appMesh  = `,"proxyConfiguration":{"type":"APPMESH","containerName":"envoy","properties":[{"name":"AppPorts","value":"8080"}]}`
		forEnvoy = `"dependsOn":[{"containerName":"envoy","condition":"HEALTHY"}]`
		ec2Only  = `"requiresCompatibilities":["EC2"]`
		lowPorts = `"systemControls":[{"namespace":"net.ipv4.ip_unprivileged_port_start","value":"0"}]`
	)
	for _, c := range []struct{ name, in, args, has, hasNot, note string }{
		{"App Mesh", task(onFargate+appMesh, web(forEnvoy), envoy), "", `"CONSUL_ECS_PORT","value":"8080"`, `"envoy"`,
			`removed App Mesh's Envoy container "envoy"`},
		{"App Mesh's redirect", task(onFargate+appMesh, web(), envoy), "", "", "proxyConfiguration", "removed the proxyConfiguration"},
		{"App Mesh's Envoy alone", task(onFargate, web(forEnvoy), strings.Replace(envoy, "mirror", "aws-appmesh-envoy", 1)), "", "",
			`"envoy"`, "App Mesh"},
		{"an empty volume", task(onFargate+`,"volumes":[{"name":"consul_data","host":{ }}]`, web()), "-kind=client -retry-join=s",
			`"volumes":[{"name":"consul_data"}]`, "", ""},
		{"an empty volume of the console",
			task(onFargate+`,"volumes":[{"name":"consul_data","host":{"sourcePath":null},"configuredAtLaunch":false}]`, web()),
			"-kind=client -retry-join=s", `"volumes":[{"name":"consul_data"}]`, "", "null"},
		{"compatibilities", task(size+`,"compatibilities":["EXTERNAL","EC2"]`, web()), "", ec2Only, `"compatibilities"`,
			"compatible only with EXTERNAL, EC2"},
		{"privileged", task(size, web(`"privileged":true`)), "", ec2Only, "", `"web": privileged`},
		{"a host volume", task(size+`,"volumes":[{"name":"v","host":{"sourcePath":"/v"}}]`, web()), "", ec2Only, "", "host.sourcePath"},
		{"a GPU", task(size, web(`"resourceRequirements":[{"type":"GPU","value":"1"}]`)), "", ec2Only, "", "resourceRequirements"},
		{"no size", task(`"volumes":[]`, web(`"memory":128`)), "", ec2Only, "", "neither cpu nor memory"},
		{"no memory at all", task(ec2Only, web()), "", `"memoryReservation":128`, "", "added a memoryReservation"},
		{"no network mode", task(size, web()), "", `"requiresCompatibilities":["FARGATE"]`, "",
			"changed networkMode from the default (bridge) to awsvpc"},
		{"EC2 beside Fargate", task(size+`,"requiresCompatibilities":["EC2","FARGATE"]`, web()), "-launch-type=EC2 -transparent", ec2Only,
			"", "changed requiresC"},
		{"a dynamic host port", task(ec2Only, `{"name":"a","image":"a","portMappings":[{"containerPort":80,"hostPort":0}]}`), "", "",
			"hostPort", "hostPort 0"},
		{"no stream prefix", task(onFargate,
			web(`"logConfiguration":{"logDriver":"awslogs","options":{"awslogs-group":"g","awslogs-region":"r"}}`)),
			"", `"awslogs-stream-prefix":"shop"`, "", "awslogs-stream-prefix"},
		{"another role", task(onFargate, web()), "-task-role=arn:aws:iam::123456789012:role/new", "role/new", "", "changed taskRoleArn"},
		{"nulls of the console", task(onFargate+`,"ipcMode":null`, web(`"links":null`)), "", "", "null", "null fields (2)"},
		{"tags of CloudFormation", task(onFargate+`,"tags":[{"key":"aws:cloudformation:stack-name","value":"s"}]`, web()), "", "",
			"aws:cloud", "removed the tag"},
		{"a number for a string", task(`"cpu":256,"memory":512`, web(`"environment":[{"name":"A","value":true}]`)), "", `"value":"true"`,
			"", "cpu in quotes"},
		{"spellings of Terraform", task(onFargate, `{"Name":"a","image":"a","port_mappings":[{"ContainerPort":80,"protocol":"TCP"}]}`),
			"", `"portMappings":[{"containerPort":80,"protocol":"tcp"}]`, "", "renamed containerDefinitions[0].Name"},
		{"a parameter of the task in a container", task(onFargate, web(`"networkMode":"host"`)), "", "", `"host"`,
			"removed containerDefinitions[0].networkMode"},
		{"a placeholder", task(onFargate, `{"name":"a","image":"<IMAGE1_NAME>"}`), "", "", "", "registering: <IMAGE1_NAME>"},
		{"a number in quotes", task(onFargate, web(`"memory":"128"`, `"privileged":"false"`)), "", `"memory":128,"privileged":false`, "",
			"removed the quotes"},
		{"an empty network mode", task(size+`,"networkMode":"","pidMode":""`, web()), "", `"networkMode":"awsvpc"`, "pidMode",
			"which is empty"},
		{"empty objects", task(onFargate, web(`"repositoryCredentials":{"credentialsParameter":""}`, `"logConfiguration":{}`)), "", "",
			"logConfiguration", "repositoryCredentials, which is empty"},
		{"empty elements", task(onFargate, web(`"environment":[null,{"name":"","value":""},{"name":"A","value":""}]`, `"mountPoints":[{}]`)),
			"", `"environment":[{"name":"A","value":""}],"mountPoints":[]`, "", "mountPoints[0], which is empty"},
		{"an empty size", task(ec2Only+`,"cpu":"","memory":""`, web()), "", `"memoryReservation":128`, `"cpu"`, "memory, which is empty"},
		{"a comment", task(onFargate, web(`"_comment":"a"`)), "", "", "_comment", "removed containerDefinitions[0]._comment"},
		{"no restarts", task(onFargate, web(`"restartPolicy":{"enabled":false}`)), "", `"restartPolicy":{"enabled":false}`, "", ""},
		{"no start timeout", task(onFargate, web(`"startTimeout":0`)), "", "", "startTimeout", "startTimeout"},
		{"a slow health check", task(onFargate, web(`"healthCheck":{"command":["CMD","a"],"interval":120,"timeout":90}`)), "",
			`"timeout":90`, "", ""},
		{"a low upstream port", task(onFargate, web()), "-upstream=api:80", lowPorts, "", "port 80"},
		{"a low public port", task(onFargate, web()), "-public-listener-port=443", lowPorts, "", "port 443"},
		{"the first high port", task(onFargate, web()), "-upstream=api:1024", "", "systemControls", ""},
		{"a low port with an agent", task(onFargate, web()), "-kind=client -retry-join=s -upstream=api:1023", lowPorts, "", "port 1023"},
		{"a long family with a name", strings.Replace(task(onFargate, web()), "shop", strings.Repeat("a", 72), 1), "-service=shop",
			`"CONSUL_ECS_SERVICE","value":"shop"`, "", ""},
		{"a DNS name as upstream", task(onFargate, web()), "-upstream=api.shop.local:1234", "", "",
			`namespace "shop" of the partition "local"`},
		{"Consul's DNS name as upstream", task(onFargate, web()), "-upstream=api.service.consul:1234",
			`"CONSUL_ECS_UPSTREAMS","value":"api:1234"`,
			"destinationNamespace", ""},
		{"two ports in an upstream", task(onFargate, web()), "-upstream=api:8081:9191", "", "", `the datacenter "9191"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := succeed(t, c.in, realArgs(c.args)...)
			if !strings.Contains(r.text, c.has) || c.hasNot != "" && strings.Contains(r.text, c.hasNot) {
				t.Errorf("output = %s, want it with %s and without %s", r.text, c.has, c.hasNot)
			}
			r.wantNotes(t, c.note)
		})
	}
}

func TestRealDefinitions_NoNotesWithoutAssumptions(t *testing.T) {
	if r := succeed(t, task(onFargate, web()), realArgs("-upstream=api:1234")...); r.notes != "" {
		t.Errorf("notes = %s, want none", r.notes)
	}
}

func TestRealDefinitions_Refused(t *testing.T) {
	family := func(name string) string { return strings.Replace(task(onFargate, web()), "shop", name, 1) }
	ranged := func(ports string) string {
		return task(onFargate, web(), fmt.Sprintf(`{"name":"ftp","image":"f","portMappings":[{"containerPortRange":%q}]}`, ports))
	}
	for _, c := range []struct{ name, in, args, want string }{
		{"links", task(size, web(`"links":["worker"]`), worker), "",
			`"web": links: remove this setting, and call the task's other containers at localhost`},
		{"all of bridge at once", task(size, web(`"hostname":"a"`, `"dnsServers":["10.0.0.2"]`)), "",
			"hostname: remove this setting\n  container \"web\": dnsServers"},
		{"host mode", task(`"networkMode":"host"`, web(`"extraHosts":[{"hostname":"a","ipAddress":"10.0.0.1"}]`)), "", "extraHosts"},
		{"one port in two containers", task(size, web(), strings.Replace(web(), `"web"`, `"second"`, 1)), "",
			`container "web" also uses port 8080`},
		{"privileged on Fargate", task(size, web(`"privileged":true`)), "-launch-type=FARGATE",
			"-launch-type EC2:\n  container \"web\": privileged"},
		{"a size that Fargate lacks", task(onFargate, web()), "-memory=8192", "with cpu 256 Fargate supports"},
		{"Windows on EC2", task(size, `{"name":"iis","image":"mcr.microsoft.com/windows/servercore/iis"}`), "", `"iis" is for Windows`},
		{"a long family", family(strings.Repeat("a", 72)), "", "at most 63: set a shorter one with -service"},
		{"a long name", family("a"), "-service=" + strings.Repeat("a", 64), "at most 63"},
		{"a family that is no name", family("shop-"), "", "set one with -service"},
		{"a family that ECS rejects", family("a.b"), "-service=a", `family "a.b" must be`},
		{"a range over the mesh's ports", ranged("19000-22000"), "",
			`"ftp": containerPortRange 19000-22000: port 22000 belongs to the sidecar`},
		{"a range over the public port", ranged("19500-20100"), "", `port 20000 belongs to the application, in container "ftp"`},
		{"a range over an upstream", ranged("1200-1300"), "-upstream=api:1234", "upstreams: port 1234 belongs"},
		{"an invalid range", ranged("1300"), "", `containerPortRange "1300" must be a range`},
		{"only a range", ranged("1200-1300"), "-app=ftp", "only the containerPortRange 1200-1300"},
		{"an upstream at an agent's port", task(onFargate, web(), datadog), "-upstream=api:8126", `container "dd"`},
		{"a text as stop timeout", task(onFargate, web(`"stopTimeout":"n/a"`)), "", `stopTimeout must be a number, not the string "n/a"`},
		{"a text as command", task(onFargate, web(`"command":"npm start"`)), "", "command must be a list"},
		{"a fast health check", task(onFargate, web(`"healthCheck":{"command":["CMD","a"],"interval":1}`)), "", "interval 1"},
		{"a missing dependency", task(onFargate, web(`"dependsOn":[{"containerName":"db","condition":"START"}]`)), "", `depends on "db"`},
		{"a missing volume", task(onFargate, web(`"mountPoints":[{"sourceVolume":"v","containerPath":"/v"}]`)), "", "is not defined in volumes"},
		{"a key in two spellings", task(onFargate, web(`"PortMappings":[]`)), "", "given twice"},
		{"a delay for arguments", task(onFargate, web(`"command":["--port=8080"]`)), "-shutdown-delay=5s", "only arguments, not a program"},
		{"a contrary kernel parameter",
			task(onFargate, web(`"systemControls":[{"namespace":"net.ipv4.ip_unprivileged_port_start","value":"443"}]`)),
			"-kind=client -retry-join=s -consul-image=c -upstream=api:80", "cannot listen on port 80"},
		{"a proxy of the user", task(onFargate, web(), `{"name":"sidecar-proxy","image":"nginx"}`), "", "rename the container"},
		{"a gateway of App Mesh", task(onFargate, `{"name":"envoy","image":"aws-appmesh-envoy"}`, datadog), "", "no application container found"},
		{"the proxy's user", task(size, web(`"user":"5995"`)), "-launch-type=EC2 -transparent", "does not redirect"},
		{"CloudFormation", `{"Resources":{"T":{"Type":"AWS::ECS::TaskDefinition"}}}`, "",
			"a CloudFormation template, not a task definition in JSON; export"},
		{"CloudFormation in YAML", "Resources:\n  T:\n    Type: AWS::ECS::TaskDefinition\n", "", "a CloudFormation template in YAML"},
		{"YAML", "# web\ntaskDefinition:\n  family: web\n", "",
			"is YAML, not a task definition in JSON; export the deployed task definition with: aws ecs describe"},
		{"Copilot", "name: web\ntype: Backend Service\n", "", "a Copilot manifest"},
		{"Compose", "services:\n  web:\n    image: a\n", "", "a Compose file"},
		{"Terraform", `resource "aws_ecs_task_definition" "a" {}`, "", "is Terraform"},
		{"containers alone", "[\n" + web() + "]", "", "a list of containers"},
		{"a service", `{"services":[{"taskDefinition":"a"}]}`, "", "ECS services"},
		{"a template", task(onFargate, web(`"cpu":${cpu}`)), "", "if ${cpu} is a template placeholder"},
	} {
		t.Run(c.name, func(t *testing.T) {
			out, stderr, code := decorateCommand(c.in, append(realArgs(c.args), "-consul-ecs-image=e", "-")...)
			if code != 1 || out != "" || !strings.Contains(stderr, c.want) {
				t.Errorf("exit code %d: %s%s, want %q", code, stderr, out, c.want)
			}
		})
	}
}

func TestRealDefinitions_PEMInValues(t *testing.T) {
	for _, separator := range []string{`\n`, `\\n`, `\r\n`, " "} {
		value := `"` + strings.Join([]string{"-----BEGIN PUBLIC KEY-----", "QUJD", "-----END PUBLIC KEY-----", `"`}, separator)
		generate(t, task(onFargate, web(`"environment":[{"name":"KEY","value":`+value+`}]`)), sidecarArgs).wantText(t, value)
	}
}
