package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/tier"
)

const lifeTime = 8 * time.Minute // timeout for a task's start and for each event

// taskTest is a test case: the start of a task, the join and the end.
type taskTest struct {
	name                 string
	partition, namespace string
	node                 func(*taskrun.Task) string
	definition           func(*testing.T) *taskdef.Definition
	setUp                func(*testing.T)
}

// The test runs tasks from start to end: with an agent started by the documented script, and with consul-ecs client, in
// the default partition and in a second partition.
func TestTasks_StartToEnd(t *testing.T) {
	tier.In(t, "ci:e2e", "release:containers")
	t.Parallel()
	w := newECS(t, "", taskrun.Options{HealthInterval: time.Second}, "curl", "jq")
	ctx, cancel := context.WithTimeout(t.Context(), lifeTime)
	defer cancel()
	var lives []*runningTask
	hostname := func(task *taskrun.Task) string { return awslocal.Hostname(task.IPv4, region) }
	taskID := func(task *taskrun.Task) string { return task.ID }
	for _, life := range []taskTest{
		{
			"documents' script", "default", "default", hostname,
			func(t *testing.T) *taskdef.Definition { return w.documentsTask(t, "default", "default") },
			func(t *testing.T) { w.documentsSetUp(t, "default", "") },
		},
		{
			"documents' script in a partition", "team-a", "team-1", hostname,
			func(t *testing.T) *taskdef.Definition { return w.documentsTask(t, "team-a", "team-1") },
			func(t *testing.T) { w.documentsSetUp(t, "team-a", "team-1") },
		},
		{
			"consul-ecs client", "default", "default", taskID,
			func(t *testing.T) *taskdef.Definition {
				return w.decorated(t, "-client-method", "clients", "-service-method", "services")
			},
			func(t *testing.T) {
				w.setUp(t, "names {\n  client_method = \"clients\"\n  service_method = \"services\"\n}\n")
			},
		},
		{
			"consul-ecs client in a partition", "team-b", "team-1", taskID,
			func(t *testing.T) *taskdef.Definition {
				return w.decorated(t, "-partition", "team-b", "-namespace", "team-1", "-shutdown-delay", "1s")
			},
			func(t *testing.T) {
				w.setUp(t, "partition = \"team-b\"\nnamespaces = true\nstrict = true\ntoken_ttl = \"1h\"\n")
				w.operate(t, "namespace", "create", "-partition", "team-b", "-name", "team-1")
			},
		},
	} {
		lives = append(lives, w.begin(t, ctx, life))
	}
	for _, stage := range []struct {
		name string
		do   func(*runningTask)
	}{
		{"the application is healthy", (*runningTask).starts},
		{"the task has both tokens", (*runningTask).tokens},
		{"the agent has joined", (*runningTask).joined},
		{"service and sidecar are registered", (*runningTask).registered},
		{"the application falls ill", (*runningTask).fallsIll},
		{"the catalog has the critical status", func(l *runningTask) { l.is(api.HealthCritical, "UNHEALTHY") }},
		{"the application recovers", (*runningTask).recovers},
		{"the catalog has the passing status", func(l *runningTask) { l.is(api.HealthPassing, "HEALTHY") }},
		{"SIGTERM", (*runningTask).stops},
		{"nothing is left", (*runningTask).ended},
	} {
		for _, l := range lives {
			t.Run(stage.name+"/"+l.name, func(t *testing.T) {
				if l.t = t; !l.failed {
					defer func() { l.failed = t.Failed() }()
					defer explain(t, l.task, taskContainers...)
					stage.do(l)
				}
			})
		}
	}
}

// begin starts a task.
func (w *ecsWorld) begin(t *testing.T, ctx context.Context, c taskTest) *runningTask {
	t.Helper()
	c.setUp(t)
	task, err := w.runner.Run(taskrun.Spec{Definition: c.definition(t), Cluster: "prod", Region: region})
	if err != nil {
		t.Fatal(err)
	}
	return &runningTask{ecsWorld: w, taskTest: c, ctx: ctx, task: task, api: w.servers[1].api(), seen: make(chan []string, 1)}
}

// documentsSetUp runs the documented commands for the operator. In a partition they include namespaces.
func (w *ecsWorld) documentsSetUp(t *testing.T, partition, namespace string) {
	t.Helper()
	rules, tags := "node_prefix \"\" {\n  policy = \"write\"\n}\nservice_prefix \"\" {\n  policy = \"read\"\n}\n", `"consul.hashicorp.com.service-name"`
	var namespaceRule []string
	if namespace != "" {
		w.operate(t, "partition", "create", "-name", partition)
		w.operate(t, "namespace", "create", "-partition", partition, "-name", namespace)
		rules = fmt.Sprintf("partition %q {\n  node_prefix \"\" {\n    policy = \"write\"\n  }\n  namespace_prefix \"\" {\n    service_prefix \"\" {\n      policy = \"read\"\n    }\n  }\n}\n", partition)
		tags += `, "consul.hashicorp.com.namespace"`
		namespaceRule = []string{
			"-namespace-rule-selector", `entity_tags["consul.hashicorp.com.namespace"] != ""`,
			"-namespace-rule-bind-namespace", "${entity_tags.consul.hashicorp.com.namespace}",
		}
	}
	trust := `"BoundIAMPrincipalArns": ["arn:aws:iam::` + awslocal.DemoAccount + `:role/consul-ecs/*"], "EnableIAMEntityDetails": true`
	for _, command := range [][]string{
		{"acl", "policy", "create", "-partition", partition, "-name", "consul-ecs-client-policy", "-rules", rules},
		{"acl", "role", "create", "-partition", partition, "-name", "consul-ecs-client-role", "-policy-name", "consul-ecs-client-policy"},
		{"acl", "auth-method", "create", "-partition", partition, "-type", "aws-iam", "-name", "iam-ecs-client-token",
			"-description=AWS IAM auth method for ECS client tokens", "-config", "{" + trust + "}"},
		{"acl", "binding-rule", "create", "-partition", partition, "-method", "iam-ecs-client-token",
			"-description", "Bind a role for Consul clients on ECS", "-bind-type", "role", "-bind-name", "consul-ecs-client-role"},
		append([]string{"acl", "auth-method", "create", "-partition", partition, "-type", "aws-iam", "-name", "iam-ecs-service-token",
			"-description=AWS IAM auth method for ECS service tokens", "-config", "{" + trust + `, "IAMEntityTags": [` + tags + "]}"}, namespaceRule...),
		{"acl", "binding-rule", "create", "-partition", partition, "-method", "iam-ecs-service-token",
			"-description", "Bind a service identity from IAM role tags for ECS service tokens",
			"-bind-type", "service", "-bind-name", "${entity_tags.consul.hashicorp.com.service-name}"},
	} {
		w.operate(t, command...)
	}
}

// documentsTask returns the documented task definition with its start script.
func (w *ecsWorld) documentsTask(t *testing.T, partition, namespace string) *taskdef.Definition {
	t.Helper()
	script := fill(readTestdata(t, "start.sh"), false,
		"<consul server address>", w.https, "${ consul_http_addr }", w.https, "<datacenter>", "dc1",
		"<Consul server location>", w.servers[0].addr(), "<partition>", partition)
	config := `{
  "consulHTTPAddr": "` + w.https + `",
  "consulCACertFile": "/consul/consul-https-ca-cert.pem",
  "consulLogin": {
    "enabled": true,
    "method": "iam-ecs-service-token",
    "extraLoginFlags": ["-partition", "` + partition + `"]
  },
  "bootstrapDir": "/consul",
  "healthSyncContainers": ["app"],
  "service": {"port": 9090, "namespace": "` + namespace + `", "partition": "` + partition + `"},
  "proxy": {}
}`
	return parseTask(t, []byte(fill(readTestdata(t, "task.json"), true, "<script>", script, "<config>", config)))
}

// runningTask is the state of a running task.
type runningTask struct {
	*ecsWorld
	taskTest
	ctx     context.Context
	task    *taskrun.Task
	api     *api.Client // client for a server
	secrets []string
	seen    chan []string // result of watchEnd

	t      *testing.T // of the current subtest
	failed bool
}

func (l *runningTask) starts() {
	l.t.Helper()
	if err := l.task.Await(l.ctx, "app", taskdef.ConditionHealthy); err != nil {
		l.t.Fatal(err)
	}
}

// tokens checks both tokens of the task, and stores their secrets.
func (l *runningTask) tokens() {
	l.t.Helper()
	for file, want := range map[string]func(*api.ACLToken) bool{
		"client-token": func(token *api.ACLToken) bool { return len(token.Roles)+len(token.NodeIdentities) == 1 },
		"service-token": func(token *api.ACLToken) bool {
			return len(token.ServiceIdentities) == 1 && token.ServiceIdentities[0].ServiceName == "web" && token.Namespace == l.namespace
		},
	} {
		secret, err := os.ReadFile(filepath.Join(l.task.VolumeDir("consul_data"), file))
		if err != nil {
			l.t.Fatal(err)
		}
		l.secrets = append(l.secrets, strings.TrimSpace(string(secret)))
		token, _, err := l.api.ACL().TokenReadSelf((&api.QueryOptions{Token: strings.TrimSpace(string(secret))}).WithContext(l.ctx))
		if err != nil {
			l.t.Fatalf("%s: %v", file, err)
		}
		if !want(token) || token.Partition != l.partition || !strings.Contains(token.Description, l.task.ID) {
			l.t.Errorf("%s is %+v", file, token)
		}
	}
	if got := l.stored(); got != 2 {
		l.t.Errorf("the task has %d tokens, want 2", got)
	}
}

// stored returns the number of the task's tokens.
func (l *runningTask) stored() int {
	l.t.Helper()
	list, _, err := l.api.ACL().TokenList((&api.QueryOptions{Partition: l.partition, Namespace: "*"}).WithContext(l.ctx))
	if err != nil {
		l.t.Fatal(err)
	}
	count := 0
	for _, token := range list {
		if strings.Contains(token.Description, l.task.ID) {
			count++
		}
	}
	return count
}

// joined checks that the agent is a member, with only the CA, the gossip key and the token.
func (l *runningTask) joined() {
	l.t.Helper()
	l.awaitMember("alive")
	files, err := os.ReadDir(l.task.VolumeDir("consul_data"))
	if err != nil {
		l.t.Fatal(err)
	}
	for _, file := range files {
		if strings.HasSuffix(file.Name(), ".pem") && !strings.HasSuffix(file.Name(), "ca-cert.pem") {
			l.t.Errorf("the agent was given %s", file.Name())
		}
	}
	agent, err := api.NewClient(&api.Config{
		Address: "127.0.0.1:8500", Token: l.management, HttpClient: &http.Client{Transport: &http.Transport{DialContext: l.task.DialContext, DisableKeepAlives: true}},
	})
	if err != nil {
		l.t.Fatal(err)
	}
	self, err := agent.Agent().Self()
	if err != nil {
		l.t.Fatal(err)
	}
	serf, _ := self["Stats"]["serf_lan"].(map[string]any)
	if serf["encrypted"] != "true" {
		l.t.Errorf("gossip of the agent: %v", serf)
	}
	if log := l.task.Log("consul-client"); !strings.Contains(log, "Auto encrypt") && !strings.Contains(log, "auto_config") {
		l.t.Errorf("the agent's log says nothing of its certificate:\n%s", log)
	}
}

// awaitMember waits until the task's agent has this status in the member list of a server.
func (l *runningTask) awaitMember(status string) {
	l.t.Helper()
	if err := retry(20*time.Millisecond, func(context.Context) error {
		members, err := l.api.Agent().MembersOpts(api.MembersOpts{Segment: api.AllSegments})
		if err != nil {
			return err
		}
		for _, m := range members {
			if m.Name == l.node(l.task) && map[int]string{1: "alive", 2: "leaving", 3: "left", 4: "failed"}[m.Status] == status {
				return nil
			}
		}
		return fmt.Errorf("the agent is not %s: %+v", status, members)
	}); err != nil {
		l.t.Fatal(err)
	}
}

// registered checks the task's registrations after all are healthy.
func (l *runningTask) registered() {
	l.t.Helper()
	service, proxy := l.awaitStatus("web", api.HealthPassing), l.awaitStatus("web-sidecar-proxy", api.HealthPassing)
	if service.Service.ID != "web-"+l.task.ID || service.Service.Port != 9090 || service.Node.Address != l.task.IPv4 || service.Node.Node != l.node(l.task) || service.Service.Meta["task-id"] != l.task.ID {
		l.t.Errorf("the service is %+v on %+v", service.Service, service.Node)
	}
	if p := proxy.Service; p.Kind != api.ServiceKindConnectProxy || p.ID != "web-"+l.task.ID+"-sidecar-proxy" || p.Port != 20000 || p.Proxy.DestinationServiceID != service.Service.ID {
		l.t.Errorf("the proxy is %+v", p)
	}
	if log := l.task.Log("sidecar-proxy"); !strings.Contains(log, "envoy of web-"+l.task.ID+"-sidecar-proxy for web\n") {
		l.t.Errorf("the proxy wrote %s", log)
	}
}

func (l *runningTask) query(index uint64) *api.QueryOptions {
	return &api.QueryOptions{Partition: l.partition, Namespace: l.namespace, WaitIndex: index, WaitTime: 10 * time.Second}
}

// entry waits for a change since index and returns the task's instance of a service, nil without one.
func (l *runningTask) entry(ctx context.Context, service string, index *uint64) (*api.ServiceEntry, error) {
	list, meta, err := l.api.Health().Service(service, "", false, l.query(*index).WithContext(ctx))
	if err != nil {
		return nil, err
	}
	*index = meta.LastIndex
	for _, e := range list {
		if strings.Contains(e.Service.ID, l.task.ID) {
			return e, nil
		}
	}
	return nil, nil
}

// awaitStatus waits until the aggregated status of the task's instance of a service equals status.
func (l *runningTask) awaitStatus(service, status string) *api.ServiceEntry {
	l.t.Helper()
	var e *api.ServiceEntry
	for index := uint64(0); ; {
		next, err := l.entry(l.ctx, service, &index)
		if err != nil {
			checks, _ := json.Marshal(e)
			l.t.Fatalf("%s is not %s: %v: %s", service, status, err, checks)
		}
		if e = next; e != nil && e.Checks.AggregatedStatus() == status {
			return e
		}
	}
}

func (l *runningTask) fallsIll() { l.inApp("touch", "/tmp/sick") }

func (l *runningTask) recovers() { l.inApp("rm", "/tmp/sick") }

func (l *runningTask) inApp(args ...string) {
	l.t.Helper()
	if out, err := l.task.Exec(l.ctx, "app", args...); err != nil {
		l.t.Fatal(err, out)
	}
}

// is waits until the task's service and sidecar have this status in Consul, and the task has this health in ECS.
func (l *runningTask) is(status, health string) {
	l.t.Helper()
	service, id := l.awaitStatus("web", status), "web-"+l.task.ID+"-app-consul-ecs"
	if !slices.ContainsFunc(service.Checks, func(c *api.HealthCheck) bool {
		return c.CheckID == id && c.Name == "consul ecs synced" && c.Output == fmt.Sprintf("ECS health status is %q for task %q", health, id)
	}) {
		l.t.Errorf("checks %+v", service.Checks)
	}
	l.awaitStatus("web-sidecar-proxy", status)
}

// stops sends SIGTERM and starts watchEnd.
func (l *runningTask) stops() {
	watching := make(chan struct{})
	go func() { l.seen <- l.watchEnd(watching) }()
	<-watching
	l.task.Stop("the service is scaled in")
}

// ended checks that the task has exited normally, without data in the cluster.
func (l *runningTask) ended() {
	l.t.Helper()
	stopped(l.t, l.task, lifeTime)
	for _, name := range taskContainers {
		if c := l.task.Container(name); c.ExitCode != 0 || c.Reason != "" {
			l.t.Errorf("%s ended with %+v", name, c)
		}
	}
	if log := l.task.Log("consul-ecs-health-sync"); !strings.Contains(log, "set Consul health status to critical") {
		l.t.Errorf("health-sync did not set the check critical:\n%s", log)
	}
	seen := <-l.seen
	l.t.Logf("seen in the catalog after SIGTERM: %v", seen)
	if first := slices.IndexFunc(seen, func(s string) bool { return s != api.HealthPassing }); slices.Contains(seen[first:], api.HealthPassing) {
		l.t.Errorf("the instance became healthy again: %v", seen)
	}
	for _, secret := range l.secrets {
		_, _, err := l.api.ACL().TokenReadSelf((&api.QueryOptions{Token: secret}).WithContext(l.ctx))
		if err == nil || !strings.Contains(err.Error(), "ACL not found") {
			l.t.Errorf("a token after the end: %v", err)
		}
	}
	if got := l.stored(); got != 0 {
		l.t.Errorf("the task still has %d tokens", got)
	}
	l.gone()
	l.awaitMember("left")
}

// watchEnd watches the task's instance in the catalog until the deregistration, and returns all statuses.
func (l *runningTask) watchEnd(started chan<- struct{}) (seen []string) {
	index := uint64(0)
	for {
		e, err := l.entry(l.ctx, "web", &index)
		if started != nil {
			close(started)
			started = nil
		}
		switch {
		case err != nil:
			return append(seen, err.Error())
		case e == nil:
			return append(seen, "gone")
		}
		if status := e.Checks.AggregatedStatus(); len(seen) == 0 || seen[len(seen)-1] != status {
			seen = append(seen, status)
		}
	}
}

// gone waits until the task's node is removed from the catalog with all services and checks.
func (l *runningTask) gone() {
	l.t.Helper()
	for index := uint64(0); ; {
		nodes, meta, err := l.api.Catalog().Nodes(l.query(index).WithContext(l.ctx))
		if err != nil {
			l.t.Fatalf("the node is still in the catalog: %v", err)
		}
		if !slices.ContainsFunc(nodes, func(n *api.Node) bool { return n.Node == l.node(l.task) }) {
			break
		}
		index = meta.LastIndex
	}
	for _, service := range []string{"web", "web-sidecar-proxy"} {
		var index uint64
		if e, err := l.entry(l.ctx, service, &index); err != nil || e != nil {
			l.t.Errorf("%s is still in the catalog: %+v, %v", service, e, err)
		}
	}
}
