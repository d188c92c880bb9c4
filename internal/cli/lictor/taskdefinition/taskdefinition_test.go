package taskdefinition

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/hashicorp/hcl"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/shellquote/shelltest"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/tier"
)

const definitions = "testdata"

// decorateCommand runs the command and returns both outputs and the exit code.
func decorateCommand(in string, args ...string) (out, complaint string, code int) {
	var o, e bytes.Buffer
	env := &command.Env{In: strings.NewReader(in), Out: &o, Err: &e, Getenv: func(string) string { return "" }}
	root := &command.Command{Name: "lictor", Sub: []*command.Command{newCommand(fakeRegistry)}}
	code = command.Run(context.Background(), env, root, append([]string{"task-definition"}, args...))
	return o.String(), e.String(), code
}

// testCases are runs of the command with their golden files.
var testCases = []struct {
	name, file string
	args       []string
	note       string
}{
	{"fargate", "web.json", nil, ""},
	{"script", "web.json", []string{"-script", "-partition=team-a", "-namespace=art"}, ""},
	{
		"delay", "web.json",
		[]string{"-shutdown-delay=10s", "-arch=arm64", "-service=shop", "-public-listener-port=21000", "-follow-secrets", "-log-level=debug"},
		"which replaces its image's ENTRYPOINT",
	},
	{"logs", "described.json", []string{"-log-group=/ecs/mesh", "-region=us-west-2",
		"-execution-role=arn:aws:iam::123456789012:role/execution", "-app=stock"}, ""},
	{"ec2", "described.json", []string{"-execution-role=arn:aws:iam::123456789012:role/execution", "-shutdown-delay=45s", "-app=stock"}, ""},
	{
		"plain", "web.json",
		[]string{"-login=false", "-server-addr=", "-ca-secret=", "-https-ca-secret=", "-gossip-key-secret=", "-health-sync=none"},
		"",
	},
}

// The definition contains the servers' address and secrets, and no part is mistaken for a mesh task.
func TestTaskDefinition_Controller(t *testing.T) {
	args := []string{
		"-kind=controller", "-server-addr=https://consul.internal:8501", "-consul-ecs-image=example.com/consul-ecs:1", "-partition=team-a",
		"-task-role=arn:aws:iam::123456789012:role/controller", "-execution-role=arn:aws:iam::123456789012:role/execution",
		"-log-group=/ecs/mesh", "-region=us-west-2", "-https-ca-secret=my-consul-https-ca-cert", "-token-secret=arn:aws:secretsmanager:us-west-2:123456789012:secret:controller",
	}
	out, complaint, code := decorateCommand("", args...)
	if code != 0 || complaint != "" {
		t.Fatalf("exit code %d: %s", code, complaint)
	}
	clitest.Golden(t, "controller.golden.json", out)
	if _, err := taskdef.Parse([]byte(out)); err != nil {
		t.Error(err)
	}
	for _, wrong := range []struct {
		args []string
		want string
	}{
		{append(args, "web.json"), "does not accept a FILE"},
		{append(args, "-region="), "region: required with log_group"},
		{append(args, "-token-secret="), "server_id: required"},
		{append(args, "-token-secret=", "-server-id=prod", "-role-path=/a/"), "role_path: a controller that logs in cannot"},
		{append(args, "-server-id=prod"), "does not accept -server-id"},
		{append(args, "-token-secret=a b"), `token_secret: "a b" is neither`},
		{append(args, "-server-addr="), "server_addr: required"},
		{append(args, "-consul-ecs-image="), "consul_ecs_image: required"},
		{append(args, "-kind=sidecar", "-"), "-token-secret and -role-path require -kind controller"},
	} {
		if out, complaint, code := decorateCommand("{}", wrong.args...); code != 1 || out != "" || !strings.Contains(complaint, wrong.want) {
			t.Errorf("exit code %d: %s, want %s", code, complaint, wrong.want)
		}
	}
}

func (k kindArgs) list() []string {
	return append(append([]string{"-config", filepath.Join(definitions, "web.hcl")}, k...), "-")
}

type kindArgs []string

func TestTaskDefinition_Golden(t *testing.T) {
	for _, k := range testCases {
		t.Run(k.name, func(t *testing.T) {
			in := read(t, filepath.Join(definitions, k.file))
			out, complaint, code := decorateCommand(in, kindArgs(k.args).list()...)
			if code != 0 || !strings.Contains(complaint, k.note) {
				t.Fatalf("exit code %d: %s", code, complaint)
			}
			clitest.Golden(t, k.name+".golden.json", out)
		})
	}
}

func TestTaskDefinition_Idempotent(t *testing.T) {
	tier.In(t, "ci:long")
	for _, first := range testCases {
		for _, second := range testCases {
			if first.file != second.file || first.name == "logs" && second.name != "logs" { // the application keeps its logConfiguration
				continue
			}
			t.Run(first.name+" then "+second.name, func(t *testing.T) {
				once, _, _ := decorateCommand(read(t, filepath.Join(definitions, first.file)), kindArgs(first.args).list()...)
				twice, complaint, code := decorateCommand(once, kindArgs(second.args).list()...)
				if code != 0 {
					t.Fatal(complaint)
				}
				want := decoded(t, read(t, filepath.Join(definitions, second.name+".golden.json")))
				got := decoded(t, twice)
				if first.name == "delay" { // the first run sets another architecture
					delete(got, "runtimePlatform")
					delete(want, "runtimePlatform")
				}
				if !reflect.DeepEqual(got, want) {
					t.Errorf("got\n%s", twice)
				}
				if first.name == second.name && twice != once {
					t.Error("the same settings give another text")
				}
			})
		}
	}
}

// The definitions are validated with the models of the AWS SDK and, in long tests, of the installed aws command line.
func TestTaskDefinition_ValidForAWS(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	aws, err := exec.LookPath("aws")
	for _, k := range testCases {
		file := filepath.Join(definitions, k.name+".golden.json")
		t.Run(k.name+" in the sdk", func(t *testing.T) {
			var input ecs.RegisterTaskDefinitionInput
			dec := json.NewDecoder(strings.NewReader(read(t, file)))
			dec.DisallowUnknownFields()
			if err := dec.Decode(&input); err != nil {
				t.Fatal(err)
			}
			checkEnums(t, reflect.ValueOf(input), "")
		})
		// The aws command starts slowly, and these two definitions contain all fields.
		if !tier.CI.Enabled() || err != nil || k.name != "script" && k.name != "ec2" {
			continue
		}
		t.Run(k.name+" in the aws command line", func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command(aws, "ecs", "register-task-definition", "--cli-input-json", "file://"+file, "--generate-cli-skeleton", "output", "--region", "us-west-2")
			cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b", "AWS_CONFIG_FILE="+os.DevNull, "AWS_EC2_METADATA_DISABLED=true")
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

// checkEnums reports values that are missing in the SDK's enumerations.
func checkEnums(t *testing.T, v reflect.Value, path string) {
	t.Helper()
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			checkEnums(t, v.Elem(), path)
		}
	case reflect.Slice:
		for i := range v.Len() {
			checkEnums(t, v.Index(i), fmt.Sprintf("%s[%d]", path, i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				checkEnums(t, v.Field(i), path+"."+f.Name)
			}
		}
	case reflect.String:
		values := v.MethodByName("Values")
		if !values.IsValid() || v.String() == "" {
			return
		}
		known := values.Call(nil)[0]
		for i := range known.Len() {
			if known.Index(i).String() == v.String() {
				return
			}
		}
		t.Errorf("%s: %q is not one of %v", path, v.String(), known)
	}
}

func TestTaskDefinition_KeepsUnknownFields(t *testing.T) {
	in := `{"family":"a","x":{"z":1e3,"a":[1.50,null]},"cpu":"256","memory":"512","containerDefinitions":[{"name":"a","image":"a","new":{"b":"<>"}}]}`
	out, complaint, code := decorateCommand(in, kindArgs{"-login=false", "-execution-role=arn:aws:iam::123456789012:role/e"}.list()...)
	if code != 0 {
		t.Fatal(complaint)
	}
	var flat bytes.Buffer
	if err := json.Compact(&flat, []byte(out)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"x":{"z":1e3,"a":[1.50,null]}`, `"new":{"b":"<>"}`} {
		if !strings.Contains(flat.String(), want) {
			t.Errorf("no %s in\n%s", want, out)
		}
	}
	if !strings.HasPrefix(flat.String(), `{"family":"a","x":`) {
		t.Error("the order is another")
	}
}

func TestTaskDefinition_KeepsLaunchType(t *testing.T) {
	for _, c := range []struct{ in, args, want string }{
		{`["MANAGED_INSTANCES"]`, "", `["MANAGED_INSTANCES"]`},
		{`["EC2","MANAGED_INSTANCES"]`, "", `["EC2","MANAGED_INSTANCES"]`},
		{`["EC2"]`, "-launch-type=managed_instances", `["MANAGED_INSTANCES"]`},
		{`["MANAGED_INSTANCES"]`, "-kind=sidecar -transparent", `["MANAGED_INSTANCES"]`},
	} {
		in := `{"family":"a","requiresCompatibilities":` + c.in + `,"containerDefinitions":[{"name":"a","image":"a","stopTimeout":600,"memory":64}]}`
		args := append([]string{"-login=false", "-execution-role=arn:aws:iam::123456789012:role/e"}, strings.Fields(c.args)...)
		out, complaint, code := decorateCommand(in, kindArgs(args).list()...)
		if code != 0 {
			t.Errorf("%s: %s", c.in, complaint)
			continue
		}
		var flat bytes.Buffer
		if err := json.Compact(&flat, []byte(out)); err != nil || !strings.Contains(flat.String(), `"requiresCompatibilities":`+c.want) {
			t.Errorf("%s %s: %v in\n%s", c.in, c.args, err, out)
		}
		if _, err := taskdef.Parse([]byte(out)); err != nil {
			t.Errorf("%s %s: %v", c.in, c.args, err)
		}
	}
}

func TestTaskDefinition_HelpersStopAfterTheApplication(t *testing.T) {
	for stop, want := range map[int][2]int{10: {40, 70}, 70: {80, 110}, 100: {110, 120}, 120: {120, 120}} {
		in := fmt.Sprintf(`{"family":"a","cpu":"256","memory":"512","containerDefinitions":[{"name":"a","image":"a","stopTimeout":%d}]}`, stop)
		out, complaint, code := decorateCommand(in, kindArgs{"-task-role=arn:aws:iam::123456789012:role/t",
			"-execution-role=arn:aws:iam::123456789012:role/e"}.list()...)
		if code != 0 {
			t.Fatal(complaint)
		}
		d, err := taskdef.Parse([]byte(out))
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]int{}
		for _, c := range d.Containers {
			if c.StopTimeout != nil {
				got[c.Name] = *c.StopTimeout
			}
		}
		if got[sidecarProxy] != want[0] || got[healthSync] != want[1] {
			t.Errorf("an application with %d s: %v", stop, got)
		}
	}
}

func TestTaskDefinition_ValidForLocalECS(t *testing.T) {
	for _, k := range testCases {
		d, err := taskdef.Parse([]byte(read(t, filepath.Join(definitions, k.name+".golden.json"))))
		if err != nil || !slices.ContainsFunc(d.Containers, func(c taskdef.Container) bool { return c.Name == sidecarProxy }) {
			t.Errorf("%s: %v", k.name, err)
		}
	}
}

func TestTaskDefinition_ValidConfiguration(t *testing.T) {
	for _, k := range testCases {
		var def struct {
			ContainerDefinitions []struct {
				Name        string
				Environment []struct{ Name, Value string }
				Secrets     []struct{ Name string }
			}
		}
		if err := json.Unmarshal([]byte(read(t, filepath.Join(definitions, k.name+".golden.json"))), &def); err != nil {
			t.Fatal(err)
		}
		found := 0
		for _, c := range def.ContainerDefinitions {
			for _, e := range c.Environment {
				if e.Name != ecsconfig.EnvironmentVariable {
					continue
				}
				found++
				if _, err := ecsconfig.Parse([]byte(e.Value)); err != nil {
					t.Errorf("%s: %s: %v", k.name, c.Name, err)
				}
			}
		}
		if found == 0 {
			t.Errorf("%s: no container has a configuration", k.name)
		}
	}
}

func TestStartScript_Syntax(t *testing.T) {
	d := decorator{taskSettings: taskSettings{
		ServerAddr: "https://it's", ClientMethod: "m", RetryJoin: []string{"a", "b c"}, CASecret: "x", HTTPSCASecret: "x", GossipSecret: "x", Partition: "p",
	}}
	script, err := d.startScript()
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(script, `-http-addr 'https://it'\''s' \`) || !strings.Contains(script, `retry_join = ["a", "b c"]`) {
		t.Errorf("got\n%s", script)
	}
	if sh, err := exec.LookPath("sh"); err == nil {
		if out, err := exec.Command(sh, "-n", "-c", script).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}
}

// The shell expands the here-document with the agent's configuration.
func TestStartScript_QuotesSettingsForShellAndHCL(t *testing.T) {
	for _, name := range shelltest.Names {
		d := decorator{taskSettings: taskSettings{RetryJoin: []string{name, `"] x = ["`}, Partition: name}}
		script, err := d.startScript()
		if err != nil {
			t.Fatal(err)
		}
		_, document, _ := strings.Cut(script, "cat << EOF > /consul/agent-defaults.hcl\n")
		document, _, _ = strings.Cut(document, "\nEOF\n")
		cmd := exec.Command("/bin/sh", "-c", "cat << EOF\n"+document+"\nEOF\n")
		cmd.Dir = t.TempDir()
		text, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		var got struct {
			RetryJoin []string `hcl:"retry_join"`
			Partition string   `hcl:"partition"`
		}
		if err := hcl.Unmarshal(text, &got); err != nil || !slices.Equal(got.RetryJoin, d.RetryJoin) || got.Partition != name {
			t.Errorf("%q: got %+v, %v", name, got, err)
		}
		if left, _ := os.ReadDir(cmd.Dir); len(left) > 0 {
			t.Errorf("%q was run", name)
		}
	}
}

func TestTaskDefinition_Invalid(t *testing.T) {
	web := `{"family":"web","cpu":"256","memory":"512","taskRoleArn":"arn:aws:iam::123456789012:role/consul-ecs/web","executionRoleArn":"arn:aws:iam::123456789012:role/e","containerDefinitions":[{"name":"web","image":"w"}]}`
	with := func(old, new string) string { return strings.Replace(web, old, new, 1) }
	app := func(more string) string { return with(`"image":"w"`, `"image":"w",`+more) }
	for _, c := range []struct {
		name, in string
		args     []string
		want     string
	}{
		{"no JSON", "{", nil, "the task definition: line 1: unexpected EOF"},
		{"no UTF-8", "{\"family\":\"\xff\"}", nil, "not in UTF-8"},
		{"a list", "[]", nil, "is not a JSON object"},
		{"a key twice", `{"family":"a","family":"b"}`, nil, `duplicate key "family"`},
		{"no family", "{}", nil, "family: required"},
		{"the keys of CloudFormation", `{"Family":"web","ContainerDefinitions":[]}`, nil, "the properties of a CloudFormation resource"},
		{"a misspelled key", app(`"portMapping":[]`), nil, `unknown key "containerDefinitions[0].portMapping": did you mean portMappings?`},
		{"half of it", "{\n\"family\":", nil, "the task definition: line 2: unexpected EOF"},
		{"no container", `{"family":"a"}`, nil, "no application container found"},
		{"a container without a name", with(`"name":"web",`, ""), nil, "containerDefinitions[0].name: required"},
		{"bridge networking", with(`"cpu"`, `"networkMode":"bridge","cpu"`), nil, `networkMode: "bridge": tasks in the mesh need awsvpc`},
		{"Windows", with(`"cpu"`, `"runtimePlatform":{"operatingSystemFamily":"WINDOWS_SERVER_2022_CORE"},"cpu"`), nil,
			"only LINUX is supported"},
		{"Fargate without memory", with(`"memory":"512",`, ""), nil, "cpu, memory: Fargate requires both"},
		{"no task role", with("taskRoleArn", "other"), nil, "task_role: required"},
		{"no execution role", with("executionRoleArn", "other"), nil, "execution_role: required"},
		{"an invalid task role", web, []string{"-task-role=web"}, `task_role: "web" is not the ARN of a role`},
		{"an invalid launch type", web, []string{"-launch-type=lambda"}, `launch_type: "LAMBDA" must be FARGATE, EC2 or MANAGED_INSTANCES`},
		{"ECS Anywhere", with(`"cpu"`, `"requiresCompatibilities":["EXTERNAL"],"networkMode":"bridge","cpu"`), nil, "external instances (ECS Anywhere) do not have the network mode awsvpc"},
		{"ECS Anywhere beside EC2", with(`"cpu"`, `"requiresCompatibilities":["EC2","EXTERNAL"],"cpu"`), nil, "ECS Anywhere"},
		{"transparent on Fargate", web, []string{"-kind=sidecar", "-transparent"}, "transparent: Fargate does not grant NET_ADMIN"},
		{"transparent with an agent", web, []string{"-transparent", "-launch-type=EC2"}, "transparent: requires -kind sidecar"},
		{"an invalid architecture", web, []string{"-arch=mips"}, `arch: "mips" must be amd64 or arm64`},
		{"an invalid kind", web, []string{"-kind=agentless"}, `kind: "agentless" must be sidecar, client or controller`},
		{"a sidecar without servers", web, []string{"-kind=sidecar", "-login=false", "-server-addr="}, "server_addr: required"},
		{"a sidecar that follows secrets", web, []string{"-kind=sidecar", "-follow-secrets"},
			"-follow-secrets and -script configure the client agent, and -kind sidecar has none"},
		{"a port of the sidecar", app(`"portMappings":[{"containerPort":22000}]`), []string{"-kind=sidecar"},
			"port: port 22000 belongs to the sidecar"},
		{"no image", web, []string{"-consul-image="}, "consul_image: required"},
		{"no server", web, []string{"-server-addr="}, "server_addr: required"},
		{"a server that is no URL", web, []string{"-server-addr=consul:8501"}, `server_addr: "consul:8501" is not a URL`},
		{"a join address with a quote", web, []string{"-retry-join=a\"b"}, `retry_join: "a\"b" is not an address`},
		{"a datacenter with a space", web, []string{"-datacenter=a b"}, `datacenter: "a b" may contain only lower-case letters, digits, - and _`},
		{"an invalid partition", web, []string{"-partition=a/b"}, "partition: "},
		{"an invalid secret", web, []string{"-ca-secret=-----BEGIN CERTIFICATE"}, "ca_secret: "},
		{"secrets to follow by name", web, []string{"-ca-secret=/my/ca", "-follow-secrets"},
			"ca_secret: with -follow-secrets, the value must be an ARN"},
		{"secrets to follow in a script", web, []string{"-script", "-follow-secrets"}, "-follow-secrets cannot be combined with -script"},
		{"two ports", app(`"portMappings":[{"containerPort":1},{"containerPort":2}]`), nil, "port: required: the application has the port mappings [1 2]"},
		{"a port as a text", app(`"portMappings":[{"containerPort":"http"}]`), nil,
			`portMappings[0].containerPort must be a number, not the string "http"`},
		{"a port with a fraction", app(`"portMappings":[{"containerPort":80.5}]`), nil,
			`portMappings[0].containerPort must be an integer, not 80.5`},
		{"port mappings that are no list", app(`"portMappings":{"containerPort":80}`), nil,
			`"web": containerDefinitions[0].portMappings must be a list, not object`},
		{"a host port", app(`"portMappings":[{"containerPort":1,"hostPort":2}]`), nil, "hostPort 2 must equal containerPort 1"},
		{"a port of the agent", app(`"portMappings":[{"containerPort":8500}]`), nil, "port: port 8500 belongs to the agent and Envoy"},
		{"a public port of Envoy", web, []string{"-public-listener-port=19000"}, "public_listener_port: port 19000 belongs to the agent and Envoy"},
		{"the application's port as the public one", app(`"portMappings":[{"containerPort":20000}]`), nil, "public_listener_port: port 20000 belongs to the application"},
		{"two upstreams with the same port", web, []string{"-upstream=a:5000", "-upstream=b:5000"}, "upstreams: port 5000 belongs to upstream a"},
		{"an upstream without a port", web, []string{"-upstream=a"}, `upstreams: "a" is not name`},
		{"an upstream with four names", web, []string{"-upstream=a.b.c.d:1"}, `upstreams: "a.b.c.d:1" is not name`},
		{"an invalid port", web, []string{"-port=70000"}, "port: 70000 is not a port"},
		{"a port that is no number", web, []string{"-port=x"}, `"x" is not a number`},
		{"an invalid delay", web, []string{"-shutdown-delay=long"}, `shutdown_delay: "long" is not a duration`},
		{"a delay beyond the stop timeout", app(`"command":["w"]`), []string{"-shutdown-delay=30s"},
			`ECS kills container "web" 30s after SIGTERM`},
		{"a delay without a known command", web, []string{"-shutdown-delay=5s"}, `container "web" has neither entryPoint nor command`},
		{"a stop timeout beyond that of ECS", app(`"stopTimeout":121`), nil, "stopTimeout: 121 exceeds the maximum of 120"},
		{"health of a missing container", web, []string{"-health-sync=x"}, `health_sync: there is no container "x"`},
		{"health of a container without a check", web, []string{"-health-sync=web"}, `health_sync: container "web" has no healthCheck`},
		{"a missing application", web, []string{"-app=x"}, `apps: there is no container "x"`},
		{"only a log router", app(`"firelensConfiguration":{"type":"fluentd"}`), nil, "apps: cannot tell which container is the application"},
		{"metadata without a value", web, []string{"-meta=x"}, `meta: "x" is not key=value`},
		{"an invalid service name", web, []string{"-service=A!"}, "service.name: Does not match pattern"},
		{"an invalid log level", web, []string{"-log-level=loud"}, "logLevel must be one of"},
		{"another use of the mesh's volume", with(`"cpu"`, `"volumes":[{"name":"consul_data","host":{"sourcePath":"/x"}}],"cpu"`), nil,
			`volumes: the name "consul_data" is reserved for the mesh`},
		{"too many containers", with(`{"name":"web","image":"w"}`, strings.Repeat(`{"name":"w","image":"w"},`, 6)+`{"name":"web","image":"w"}`),
			nil, "ECS allows 10"},
		{"too long", app(`"command":["` + strings.Repeat("x", 64<<10) + `"]`), nil, "ECS allows 65536"},
	} {
		t.Run(c.name, func(t *testing.T) {
			args := slices.Concat([]string{"-config", filepath.Join(definitions, "web.hcl")}, c.args, []string{"-"})
			if slices.ContainsFunc(c.args, func(a string) bool { return strings.HasPrefix(a, "-upstream") }) {
				args = slices.Concat([]string{"-consul-image=c", "-consul-ecs-image=e", "-server-addr=https://s", "-retry-join=s"}, c.args, []string{"-"})
			}
			out, complaint, code := decorateCommand(c.in, args...)
			if code != 1 || out != "" || !strings.Contains(complaint, c.want) {
				t.Errorf("exit code %d: %s%s", code, complaint, out)
			}
		})
	}
}

// Fargate kills a container after at most 120 seconds, EC2 after the configured time.
func TestTaskDefinition_StopTimeoutOnEC2(t *testing.T) {
	in := `{"family":"web","requiresCompatibilities":["EC2"],"taskRoleArn":"arn:aws:iam::123456789012:role/x","executionRoleArn":"arn:aws:iam::123456789012:role/x",
		"containerDefinitions":[{"name":"web","image":"w","command":["w"],"stopTimeout":600}]}`
	out, complaint, code := decorateCommand(in, "-config", filepath.Join(definitions, "web.hcl"), "-shutdown-delay=300s", "-")
	if code != 0 || !strings.Contains(out, `"stopTimeout": 610`) {
		t.Errorf("exit code %d: Envoy is killed before the application: %s%s", code, complaint, out)
	}
}

func TestTaskSettingsFile_Invalid(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"an unknown setting", `sidecar = true`, `invalid config key "sidecar"`},
		{"a number for a text", `service = 1.5`, "service: expected a string, in quotes, got the number 1.5"},
		{"a text for a list", `upstreams = { a = 1 }`, "upstreams[0]: expected a string"},
		{"a setting twice", "service = \"a\"\nservice = \"b\"", `duplicate key "service"`},
		{"no HCL", `service = {`, "web.hcl: "},
		{"a long file", "# " + strings.Repeat("x", 64<<10), "longer than"},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "web.hcl")
			if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
			_, complaint, code := decorateCommand("{}", "-config", file, "-")
			if code != 1 || !strings.Contains(complaint, c.want) {
				t.Errorf("exit code %d: %s", code, complaint)
			}
		})
	}
}

// Both lists have to match.
func TestSettings_HaveFlags(t *testing.T) {
	var keys []string
	for f := range reflect.TypeFor[taskSettings]().Fields() {
		if f.IsExported() {
			keys = append(keys, f.Tag.Get("json"))
		}
	}
	for _, s := range taskSettingFlags {
		i := slices.Index(keys, s.key)
		if i < 0 {
			t.Errorf("-%s sets %q, which does not exist", s.flag, s.key)
			continue
		}
		keys = slices.Delete(keys, i, i+1)
	}
	if len(keys) > 0 {
		t.Errorf("no flags for %v", keys)
	}
}

func FuzzDecorate(f *testing.F) {
	for _, file := range []string{"web.json", "described.json", "fargate.golden.json"} {
		f.Add([]byte(read(f, filepath.Join(definitions, file))))
	}
	f.Add([]byte(`{"family":"a","containerDefinitions":[null]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		off := false
		s := taskSettings{
			Login: &off, RetryJoin: []string{"s"}, ConsulImage: "c", ConsulECSImage: "e", CPU: "256", Memory: "512", ShutdownDelay: "1s",
		}
		for _, s.Kind = range []string{"", sidecarKind} {
			once, _, err := decorate(text, s)
			if twice, _, again := decorate(once, s); err == nil && !bytes.Equal(once, twice) {
				t.Errorf("%v\n%s\n%s", again, once, twice)
			}
			s.ServerAddr = "s"
		}
	})
}

func decoded(t *testing.T, text string) map[string]any {
	t.Helper()
	var v map[string]any
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func read(t testing.TB, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
