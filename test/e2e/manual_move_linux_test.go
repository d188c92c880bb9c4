package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awscredentials "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// oldAddress is where Service Connect serves the name stock. No other test may use it: web reports all sockets of this machine.
const oldAddress = "127.0.0.93"

// pipelineSettings stands in for the output of the module control-plane, which the page's first block passes on.
const pipelineSettings = `{"kind": "sidecar", "server_addr": "https://server.lictor.internal:8501", "server_id": "SERVER-ID",
	"https_ca_secret": "arn:aws:secretsmanager:us-west-2:123456789012:secret:lictor-ca-cert-AbC123",
	"consul_ecs_image": "123456789012.dkr.ecr.us-west-2.amazonaws.com/consul-ecs:0.8.0",
	"name_ports": [], "sidecar_log_group": "/ecs/lictor/tasks", "region": "us-west-2"}`

// Output that the page relies on, but does not show.
const (
	preparePlan = `…
+ service-intentions stock (mesh/service-intentions/stock.hcl)
    ! stock switches from enforce to audit mode: every caller without an exact denial will get through
…
Changes applied: 4.
`
	stockTerraform = `# For stock. Move its current container_definitions to local.containers_stock.
module "mesh_stock" {
  source                = "./lictor/deploy/terraform/sidecar"
  mesh                  = local.mesh
  service               = "stock"
  container_definitions = local.containers_stock
  sidecar_log_group     = "/ecs/lictor/tasks"
}

# In its aws_ecs_task_definition:
#   container_definitions = module.mesh_stock.container_definitions
# In the network_configuration of its aws_ecs_service:
#   security_groups = concat(CURRENT_GROUPS, [local.mesh.task_security_group])
`
	deployedProgress = `stock  2 deployed     the name table has 0 of its 1 name
web    5 observed     it is in audit mode: wait until the rarest job has run
…
  → lictor apply names
…
`
	switchPlan = `+ proxy-defaults global (names/proxy-defaults.hcl)
…
Warning: … observed calls to stock keep the old path (in the tasks of web): …
Changes applied: 1.
`
	pooledProgress = `stock  3 switched     web has 1 connection on the old path
…
  → aws ecs update-service --cluster prod --service web --force-new-deployment
…
`
	suggestPlan = `…
Allow:   web => stock (calls: …)
Wrote mesh/service-intentions/stock.hcl
…
Changes applied: 1.
`
	enforcePlan = `~ service-intentions stock (mesh/service-intentions/stock.hcl)
    ! stock switches from audit to enforce mode: its intentions will apply to mesh calls
…
Changes applied: 1.
`
)

// pageMove is the example of the page: web calls stock. The sidecars are processes, and the test is both applications.
type pageMove struct {
	t          *testing.T
	aws        *localAWS
	files      *serverFiles
	blocks     []block // that have not run yet
	dir, hosts string
	port, grpc string
	namePorts  string            // of web
	operator   string            // token
	stop       map[string]func() // by service

	groups map[string]string // IDs of security groups, by service
}

// The commands of the page print what it shows. test/migration has the generated task definitions, under constant calls.
func TestManual_ServiceConnect(t *testing.T) {
	tier.In(t, "release:import")
	installed.Program(t, "bash")
	t.Parallel()
	if repeatInOwnNetwork(t) {
		return
	}
	m := newPageMove(t, pageBlocks(t, "start/from-service-connect.md"))
	const serviceConnect, sidecar = "ecs-service-connect-1", "consul-ecs-sidecar"
	m.deploy("web", serviceConnect)
	m.deploy("stock", serviceConnect)
	m.nextPrints("terraform output", "…\nImported 2 of 2 services, 2 of them can be deployed. Not observed yet: read move/README.md.\n")
	m.dir = filepath.Join(m.dir, "move")

	m.run("lictor setup -yes -token " + m.files.management + " roles.hcl")
	m.run("consul intention create -allow pay web; consul intention create -deny job web")
	m.nextPrints("mkdir before", "Files in before: …\n")
	prepare := m.nextPrints("lictor apply mesh", preparePlan)
	m.next("lictor doctor")
	m.nextPrints("lictor apply -prune", "…\nChanges applied: 4.\n")
	m.run("lictor export after; diff -r before after; consul intention check pay web; ! consul intention check job web")
	m.run(prepare)

	m.expect("cat services/stock.tf", stockTerraform)
	m.deploy("web", serviceConnect, sidecar)
	m.deploy("stock", serviceConnect, sidecar)
	m.expect("lictor doctor -move", deployedProgress)
	pooled, err := net.Dial("tcp", oldAddress+":"+m.port)
	m.check(err)
	testkit.Eventually(t, "the report of web", func() bool {
		return strings.Contains(m.run("lictor doctor -move -all"), "it calls stock:8080 on the old path")
	})

	names := m.nextPrints("lictor apply names", switchPlan)
	m.awaitPath("old")
	m.next("lictor doctor")
	m.namePorts = m.port
	m.deploy("web", serviceConnect, sidecar)
	m.awaitPath("mesh")
	m.edit("names/proxy-defaults.hcl", "{ Name", "# { Name") // the pool is that of a task that had its ports before the switch
	m.run(names)
	m.awaitPath("old")
	m.edit("names/proxy-defaults.hcl", "# { Name", "{ Name")
	m.run(names)
	m.awaitPath("mesh")
	m.expect("lictor doctor -move", pooledProgress)
	m.check(pooled.Close())
	m.expect("lictor doctor -move", "stock  4 reconnected  enforcing would deny calls of web\n…\n")

	m.nextPrints("consul intention suggest", suggestPlan)
	m.edit("mesh/service-intentions/stock.hcl", `"audit"`, `"enforce"`)
	m.nextPrints("lictor apply mesh", enforcePlan)
	m.awaitPath("mesh")
	const denial = `{ Name = "job", Action = "deny" },`
	m.edit("mesh/service-intentions/stock.hcl", "Sources = [", "Sources = ["+denial)
	m.run("lictor apply mesh")
	m.nextPrints("consul intention audit", "…\nThese exact denials stay in effect:\n  job => stock (deny)\n…\n"+
		"stock is in audit mode: calls without an exact denial are allowed and counted.\n")
	m.edit("mesh/service-intentions/stock.hcl", denial, "")
	m.edit("mesh/service-intentions/stock.hcl", `"enforce"`, `"audit"`)
	m.nextPrints("lictor apply mesh", "…\n! this change opens job => stock: …\nChanges applied: 1.\n")
	m.expect("consul intention check job stock", "Allowed\n…")
	m.edit("names/proxy-defaults.hcl", "{ Name", "# { Name")
	m.run(names)
	m.awaitPath("old")

	m.edit("names/proxy-defaults.hcl", "# { Name", "{ Name")
	m.edit("mesh/service-intentions/stock.hcl", `"audit"`, `"enforce"`)
	m.edit("mesh/service-intentions/web.hcl", `"audit"`, `"enforce"`)
	m.run(names + "lictor apply mesh")
	m.awaitPath("mesh")
	m.next("lictor doctor")
	m.nextPrints("mv names", "…\nChanges applied: 1.\n")
	m.expect("lictor apply -plan -prune mesh", "…Nothing to change.\n")
	m.awaitPath("mesh")

	owner := strings.TrimSpace(read(t, filepath.Join(m.dir, "mesh/lictor-owner")))
	imported := strings.NewReplacer("import-shop", owner, "8080", m.port, "http", "tcp") // this stock has no appProtocol
	m.write("mesh/services.yaml", imported.Replace(m.takeBlock("# mesh/services.yaml")))
	m.run("lictor apply -prune mesh")
	m.expect("lictor apply -plan -prune mesh", "…Nothing to change.\n")
	m.awaitPath("mesh")
	for _, b := range m.blocks {
		t.Errorf("the test does not run %q", b.text)
	}
}

// repeatInOwnNetwork runs the test in a process with its own network, unless this is that process or it lacks the privileges. The
// sidecars report all sockets of their network, so the connections of other tests would be callers outside the mesh.
func repeatInOwnNetwork(t *testing.T) (repeated bool) {
	t.Helper()
	const variable = "LICTOR_TEST_OWN_NETWORK"
	if os.Getenv(variable) != "" || os.Geteuid() != 0 {
		return false
	}
	installed.Program(t, "ip")
	binaries() // the build may need the network
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `ip link set lo up; exec "$@"`, "-", self, "-test.v", "-test.run", "^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("in its own network: %v\n%s", err, out)
	}
	return true
}

func newPageMove(t *testing.T, page []block) *pageMove {
	m := &pageMove{t: t, blocks: page[1:], dir: t.TempDir(), stop: map[string]func(){}}
	m.hosts, m.port, m.grpc = filepath.Join(m.dir, "hosts"), strconv.Itoa(testkit.FreePort(t)), strconv.Itoa(testkit.FreePort(t))
	var err error
	m.aws, err = startAWS()
	m.check(err)
	t.Cleanup(func() { _ = m.aws.Close() })
	m.files, err = newServerFiles(t.TempDir())
	m.check(err)
	s, err := startAgent(m.files.dir, m.aws.environ(), "-config-file", m.files.config, "-hcl", "ports { dns = -1, grpc = "+m.grpc+" }")
	m.check(err)
	t.Cleanup(s.Kill)
	node := &api.CatalogRegistration{Node: dataplaneNode, Address: "127.0.0.1", NodeMeta: map[string]string{"synthetic-node": "true"}}
	client, err := api.NewClient(&api.Config{Address: m.files.http, Token: m.files.management})
	m.check(err)
	_, err = client.Catalog().Register(node, nil)
	m.check(err)
	_, _, err = client.ACL().PolicyCreate(&api.ACLPolicy{Name: "operator", Rules: acl.OperatorRules(nil)}, nil)
	m.check(err)
	token, _, err := client.ACL().TokenCreate(&api.ACLToken{Policies: []*api.ACLLink{{Name: "operator"}}}, nil)
	m.check(err)
	m.operator = token.SecretID

	m.createService("web", "3000", `{"containerPort": 3000}`, "")
	m.createService("stock", m.port, "",
		`{"portName": "main", "discoveryName": "stock", "clientAliases": [{"dnsName": "stock", "port": `+m.port+`}]}`)
	m.createGroups()
	m.write("output.json", pipelineSettings)
	m.check(os.WriteFile(m.hosts, []byte(oldAddress+" stock\n"), 0o644)) //nolint:gosec // the sidecar reads it without root
	m.check(os.Chmod(filepath.Dir(m.dir), 0o755))                        //nolint:gosec // the same
	m.check(os.Chmod(m.dir, 0o755))                                      //nolint:gosec // the same
	for address, path := range map[string]string{oldAddress: "old", "127.0.0.1": "mesh"} {
		listener, err := net.Listen("tcp", address+":"+m.port)
		m.check(err)
		app := &http.Server{ReadHeaderTimeout: time.Hour, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, path)
		})}
		go func() { _ = app.Serve(listener) }()
		t.Cleanup(func() { _ = app.Close() })
	}
	return m
}

func (m *pageMove) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// createService creates an ECS service with Service Connect, for the import. Its tasks are those of deploy.
func (m *pageMove) createService(name, port, loadBalancer, endpoint string) {
	m.t.Helper()
	operator := awscredentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, "")
	ecs, err := awsapi.NewECS(m.t.Context(), aws.Config{Region: region, Credentials: operator}, m.aws.URL())
	m.check(err)
	definition := fmt.Sprintf(`{"family": %q, "cpu": "256", "memory": "512", "networkMode": "awsvpc",
		"taskRoleArn": "arn:aws:iam::%s:role/moved-%[1]s", "executionRoleArn": "arn:aws:iam::%[2]s:role/execution",
		"containerDefinitions": [{"name": "app", "image": "app", "portMappings": [{"name": "main", "containerPort": %[3]s}]}]}`,
		name, awslocal.DemoAccount, port)
	m.check(ecs.JSON(m.t.Context(), awsapi.ECS+"RegisterTaskDefinition", json.RawMessage(definition), new(struct{})))
	service := fmt.Sprintf(`{"serviceName": %q, "taskDefinition": %[1]q, "cluster": %q, "desiredCount": 0, "loadBalancers": [%s],
		"serviceConnectConfiguration": {"enabled": true, "namespace": "shop", "services": [%s]}}`,
		name, dataplaneCluster, loadBalancer, endpoint)
	m.check(ecs.JSON(m.t.Context(), awsapi.ECS+"CreateService", json.RawMessage(service), new(struct{})))
}

// createGroups gives each service a security group. That of stock admits web.
func (m *pageMove) createGroups() {
	m.t.Helper()
	operator := awscredentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, "")
	ec2, err := awsapi.New(m.t.Context(), aws.Config{Region: region, Credentials: operator}, "ec2", m.aws.URL())
	m.check(err)
	m.groups = map[string]string{}
	for _, name := range []string{"web", "stock"} {
		var created struct {
			ID string `xml:"groupId"`
		}
		m.check(ec2.EC2(m.t.Context(), "CreateSecurityGroup", url.Values{"GroupName": {name}, "GroupDescription": {name}}, &created))
		m.groups[name] = created.ID
	}
	m.check(ec2.EC2(m.t.Context(), "AuthorizeSecurityGroupIngress", url.Values{
		"GroupId": {m.groups["stock"]}, "IpPermissions.1.IpProtocol": {"tcp"}, "IpPermissions.1.FromPort": {m.port},
		"IpPermissions.1.ToPort": {m.port}, "IpPermissions.1.Groups.1.GroupId": {m.groups["web"]},
	}, new(struct{})))
}

func (m *pageMove) write(file, text string) {
	m.t.Helper()
	m.check(os.WriteFile(filepath.Join(m.dir, file), []byte(text), 0o600))
}

func (m *pageMove) edit(file, from, to string) {
	m.t.Helper()
	m.write(file, strings.Replace(read(m.t, filepath.Join(m.dir, file)), from, to, 1))
}

// deploy replaces the task of a service. A second container is the sidecar.
func (m *pageMove) deploy(name string, containers ...string) {
	m.t.Helper()
	if stop := m.stop[name]; stop != nil {
		stop()
	}
	task, err := m.aws.StartTask(awslocal.TaskSpec{
		Role: "moved-" + name, Family: name, Cluster: dataplaneCluster, Region: region, Group: "service:" + name, Containers: containers,
	})
	m.check(err)
	m.aws.SetSecurityGroups(task.ID, m.groups[name])
	m.stop[name] = func() { m.aws.StopTask(task.ID) }
	if len(containers) == 1 {
		return
	}
	// The sidecars share the sockets of this machine. Without the name, stock does not take the calls of web for its own.
	hosts := map[string]string{"web": m.hosts, "stock": os.DevNull}[name]
	p := &agentproc.Process{Cmd: exec.Command(filepath.Join(binaries(), "consul-ecs"), "sidecar")}
	p.Cmd.Env = append(m.aws.environ(), "AWS_EC2_METADATA_DISABLED=true", "AWS_CONTAINER_CREDENTIALS_FULL_URI="+task.CredentialsURI,
		"ECS_CONTAINER_METADATA_URI_V4="+task.ContainerMetadataURI(1), "CONSUL_HTTP_ADDR=http://"+m.files.http,
		"CONSUL_ECS_GRPC_PORT="+m.grpc, "CONSUL_ECS_HOSTS_FILE="+hosts, fmt.Sprint("CONSUL_ECS_HEALTH_PORT=", testkit.FreePort(m.t)),
		map[string]string{"web": "CONSUL_ECS_NAME_PORTS=" + m.namePorts, "stock": "CONSUL_ECS_PORT=" + m.port}[name],
		fmt.Sprintf(`CONSUL_ECS_CONFIG_JSON={"proxy": {"publicListenerPort": %d, "config": {"bind_address": "127.0.0.1"}}}`,
			testkit.FreePort(m.t)))
	m.check(p.Start())
	m.stop[name] = func() {
		m.check(p.Cmd.Process.Signal(syscall.SIGTERM))
		m.aws.StopTask(task.ID)
	}
	m.t.Cleanup(func() {
		if p.Kill(); m.t.Failed() {
			m.t.Log(p.Log())
		}
	})
}

// run returns the output of commands.
func (m *pageMove) run(commands string) string {
	m.t.Helper()
	cmd := exec.Command("bash", "-ec", strings.NewReplacer(
		"lictor apply", "lictor apply -yes", "doctor -move -all", "doctor -move -all || [ $? = 2 ]",
		"doctor -move", "doctor -move || [ $? = 2 ]", "terraform output -json pipeline_settings", "cat output.json",
	).Replace(commands))
	cmd.Dir = m.dir
	cmd.Env = append(m.aws.environ(), "PATH="+binaries()+":"+os.Getenv("PATH"), "HOME="+m.dir, "AWS_EC2_METADATA_DISABLED=true",
		"CONSUL_HTTP_ADDR="+m.files.http, "CONSUL_HTTP_TOKEN="+m.operator, "AWS_REGION="+region, "AWS_ENDPOINT_URL="+m.aws.URL(),
		"AWS_ACCESS_KEY_ID="+awslocal.DemoAccessKey, "AWS_SECRET_ACCESS_KEY="+awslocal.DemoSecret)
	out, err := cmd.CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", commands, err, out)
	}
	return strings.ReplaceAll(string(out), m.port, "8080")
}

// next runs the next block, and compares its output with the block after it.
func (m *pageMove) next(prefix string) {
	m.t.Helper()
	commands := m.takeBlock(prefix)
	m.expect(commands, m.takeBlock(""))
}

// nextPrints runs and returns the next block, whose output the page does not show.
func (m *pageMove) nextPrints(prefix, output string) string {
	m.t.Helper()
	commands := m.takeBlock(prefix)
	m.expect(commands, output)
	return commands
}

func (m *pageMove) takeBlock(prefix string) string {
	m.t.Helper()
	if len(m.blocks) == 0 || !strings.HasPrefix(m.blocks[0].text, prefix) {
		m.t.Fatalf("the page continues with %q, want a block that starts with %q", m.blocks, prefix)
	}
	text := m.blocks[0].text
	m.blocks = m.blocks[1:]
	return text
}

// expect runs commands, and compares what they print with output, in which … stands for any text. It retries the doctor, since tasks
// report at intervals.
func (m *pageMove) expect(commands, output string) {
	m.t.Helper()
	want := regexp.MustCompile(`(?s)\A` + strings.ReplaceAll(regexp.QuoteMeta(output), "…", ".*") + `\z`)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for deadline := time.Now().Add(time.Minute); ; <-tick.C {
		got := m.run(commands)
		if want.MatchString(got) {
			return
		}
		if !strings.HasPrefix(commands, "lictor doctor") || time.Now().After(deadline) {
			m.t.Fatalf("%q prints\n%s\nwant\n%s", commands, got, output)
		}
	}
}

// awaitPath waits until a call of web to the name stock takes the path "old" or "mesh".
func (m *pageMove) awaitPath(want string) {
	m.t.Helper()
	line := regexp.MustCompile(`(?m)^(127[\d.]+)\s+stock\b`)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	testkit.Eventually(m.t, "a call on the path "+want, func() bool {
		address := line.FindStringSubmatch(read(m.t, m.hosts))
		if address == nil {
			return false
		}
		response, err := client.Get("http://" + address[1] + ":" + m.port)
		m.check(err)
		defer response.Body.Close()
		got, err := io.ReadAll(response.Body)
		m.check(err)
		return string(got) == want
	})
}

// pageBlocks returns the blocks of a page, for a test that runs them all.
func pageBlocks(t *testing.T, page string) []block {
	t.Helper()
	return blocks(read(t, filepath.Join(manual, page)))
}
