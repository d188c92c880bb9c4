package acceptance

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/lictor/lictor/internal/lib/shellquote"
)

const (
	serverContainer = "consul"
	recoveryKey     = "lictor/control-plane/recovery"
	// apiGet is a command for a path of the API, inside lictor connect.
	apiGet = `curl -fsS -H "X-Consul-Token: $CONSUL_HTTP_TOKEN" "$CONSUL_HTTP_ADDR"`
)

func (t *trial) servers() *service { return &service{t: t, name: t.Name} }

func (t *trial) serverLog() string { return "/ecs/" + t.Name }

// awaitOutput repeats a script inside lictor connect until it succeeds with a text in its output.
func (t *trial) awaitOutput(script, want string, options ...string) {
	t.await(fmt.Sprintf("%s prints %q", script, want), func() error {
		out, err := t.connect(t.ctx, script, options...)
		if err != nil {
			return err
		}
		return expect(strings.Contains(out, want), "it prints %q", out)
	})
}

func (t *trial) awaitLogged(group, text string) {
	t.await(group+" has "+text, func() error { return expect(len(t.logLines(group, "", text)) > 0, "it has not") })
}

func (t *trial) awaitVoters() {
	want := fmt.Sprintf("(%d voters)", t.servers().describe().DesiredCount)
	t.awaitOutput(`echo "($(consul operator raft list-peers | grep -c true) voters)"`, want)
}

func (t *trial) putKey() { t.awaitOutput("consul kv put acceptance/"+t.check.name+" kept", "Success") }

// awaitIntactCluster waits for all servers. They have to have the key of putKey, and no record of a recovery.
func (t *trial) awaitIntactCluster() {
	t.awaitClusterWithKey()
	if record := t.connected("consul kv export " + recoveryKey); record != "[]" {
		t.fatalf("the cluster has recovered from a loss of its quorum: %s", record)
	}
}

func (t *trial) awaitClusterWithKey() {
	t.servers().awaitSteady()
	t.awaitVoters()
	if value := t.connected("consul kv get acceptance/" + t.check.name); value != "kept" {
		t.fatalf("the key that was written before has the value %q", value)
	}
}

func noSecretValues(t *trial) {
	addresses, err := t.terraform(t.ctx, "state", "list")
	t.must(err)
	const secret = "module.control_plane.aws_secretsmanager_secret"
	if !strings.Contains(addresses, secret+".") || strings.Contains(addresses, secret+"_version.") {
		t.fatalf("want secrets without versions in the state, got:\n%s", addresses)
	}
}

// webUI follows the link as a browser does. Without its cookie the response is the login page, with the status 401.
func webUI(t *trial) {
	page := t.connected(`curl -fsSL --cookie '' -w '%{url_effective}' "$LICTOR_UI_URL"`)
	if !strings.Contains(page, "<title>") || !strings.HasSuffix(page, "/ui/") {
		t.fatalf("the link does not lead to the overview, but ends with %q", page[max(0, len(page)-200):])
	}
}

// adminCallName is the name that the example gives its admin in call_as.
const adminCallName = "developers"

func firstCall(t *trial) {
	t.connected(shellquote.Command("consul", "intention", "create", "-replace", "-allow", t.Demo.Web.Mesh, t.Demo.API.Mesh))
	t.connected(shellquote.Command("consul", "intention", "create", "-replace", "-allow", adminCallName, t.Demo.Web.Mesh))

	port, err := freePort()
	t.must(err)
	call := shellquote.Command("lictor", "run", "-service", adminCallName, "-upstream", t.Demo.Web.Mesh+":"+port,
		"curl", "-fsS", "http://127.0.0.1:"+port+"/api")
	t.awaitOutput(call, "api says: Hello")
}

func securityReview(t *trial) { t.connected("lictor doctor -security >&2") }

func auditLog(t *trial) {
	t.putKey()
	t.awaitLogged(t.serverLog()+"/audit", "HTTPEvent")
}

func (t *trial) callerARN() string {
	out, err := sts.NewFromConfig(t.aws).GetCallerIdentity(t.ctx, &sts.GetCallerIdentityInput{})
	t.must(err)
	return *out.Arn
}

func applierIsAdmin(t *trial) {
	t.putKey()
	t.awaitLogged(t.serverLog()+"/audit", path.Base(t.callerARN())+" (") // the name of the session or the user
}

func (s *session) s3() *s3.Client {
	return s3.NewFromConfig(s.aws, func(o *s3.Options) { o.UsePathStyle = o.BaseEndpoint != nil })
}

func backup(t *trial) {
	t.await("the bucket has a snapshot", func() error {
		afterJournal := "snapshots/0." // which is in snapshots/0-journal/
		out, err := t.s3().ListObjectsV2(t.ctx, &s3.ListObjectsV2Input{Bucket: &t.Bucket, Prefix: new("snapshots/"), StartAfter: &afterJournal})
		t.must(err)
		return expect(len(out.Contents) > 0, "it has none")
	})
}

func privateBucket(t *trial) {
	out, err := t.s3().GetObject(t.ctx, &s3.GetObjectInput{Bucket: &t.Bucket, Key: new("cluster.json")})
	if err == nil {
		_ = out.Body.Close() // it is not read
	}
	if errorCode(err) != "AccessDenied" {
		t.fatalf("GetObject returns the error %v, want AccessDenied", err)
	}
}

// alarms returns the names of the servers' alarms, by their state.
func (t *trial) alarms() map[string][]string {
	var out struct {
		MetricAlarms []struct{ AlarmName, StateValue string }
	}
	t.must(t.cli(t.ctx, &out, "cloudwatch", "describe-alarms", "--alarm-name-prefix", t.Name+"-"))
	names := map[string][]string{}
	for _, alarm := range out.MetricAlarms {
		names[alarm.StateValue] = append(names[alarm.StateValue], alarm.AlarmName)
	}
	return names
}

func alarmsAreOK(t *trial) {
	t.await("all alarms are OK", func() error {
		names := t.alarms()
		return expect(len(names) == 1 && len(names["OK"]) > 0, "they are %v", names)
	})
}

// awaitAlarm waits until an alarm has fired after a time.
func (t *trial) awaitAlarm(name string, since time.Time) {
	t.await("the alarm "+name+" fires", func() error {
		var summaries []string
		t.must(t.cli(t.ctx, &summaries, "cloudwatch", "describe-alarm-history", "--alarm-name", t.Name+"-"+name,
			"--start-date", timestamp(since), "--query", "AlarmHistoryItems[].HistorySummary"))
		fired := func(summary string) bool { return strings.HasSuffix(summary, "to ALARM") }
		return expect(slices.ContainsFunc(summaries, fired), "its history is %q", summaries)
	})
}

func managementToken(t *trial) {
	if lines := t.logLines(t.serverLog(), "", "ManagementTokenUsed"); len(lines) > 0 {
		t.fatalf("the management token was used: %s", lines[0])
	}
	began := time.Now()
	t.connected("consul members", "-management-token")
	t.awaitAlarm("management-token-used", began)
}

// deploymentView is a deployment as the servers show it.
type deploymentView struct {
	ID, Status string
	Revisions  []struct{ Tasks []string }
}

func followed(t *trial) {
	s := &service{t: t, name: t.Demo.API.ECS}
	s.awaitSteady()
	release := t.protect(s.awaitTask()) // so that the deployment lasts until the servers have shown it
	id := s.redeploy()
	t.awaitView(id, "with the tasks of both revisions", func(v deploymentView) bool {
		return len(v.Revisions) == 2 && len(v.Revisions[0].Tasks) > 0 && len(v.Revisions[1].Tasks) > 0
	})
	release()
	t.awaitView(id, "as successful", func(v deploymentView) bool { return v.Status == "successful" })
}

func (t *trial) awaitView(id, what string, matches func(deploymentView) bool) {
	t.await("the servers show the deployment "+what, func() error {
		out, err := t.connect(t.ctx, apiGet+"/v1/connect/deployments/"+t.Demo.API.Mesh)
		if err != nil {
			return err
		}
		var views []deploymentView
		t.must(json.Unmarshal([]byte(out), &views))
		return expect(len(views) > 0 && views[0].ID == id && matches(views[0]), "they show %s", out)
	})
}

func stopOrder(t *trial) {
	s := &service{t: t, name: t.Demo.API.ECS}
	s.awaitSteady()
	task := s.awaitTask()
	t.stop(task)
	for _, c := range t.awaitStatus(task, "STOPPED").Containers {
		if strings.HasPrefix(*c.Name, "consul-") && (c.ExitCode == nil || *c.ExitCode != 0) {
			t.fatalf("%s has the exit code %s", *c.Name, encode(c.ExitCode))
		}
	}
}

// killServers freezes the processes of the image's user, which then miss SIGTERM and are killed after stopTimeout. No API kills a task.
func (t *trial) killServers(n int) {
	const freeze = `sh -c 'for p in /proc/[0-9]*; do grep -q ^Uid:.65532 $p/status && kill -STOP ${p#/proc/}; done'`
	const killed = 137
	tasks := t.servers().tasks()[:n]
	var script strings.Builder
	for _, task := range tasks { // a session ends with its input
		fmt.Fprintf(&script, "sleep 10 | %s &\n", t.awsCommand("ecs", "execute-command", "--cluster", t.Cluster,
			"--task", *task.TaskArn, "--container", serverContainer, "--interactive", "--command", freeze))
	}
	out, err := t.shell(t.ctx, "exec 2>&1\n"+script.String()+"wait")
	t.must(err)

	for _, task := range tasks {
		t.stop(task)
	}
	for _, task := range tasks {
		for _, c := range t.awaitStatus(task, "STOPPED").Containers {
			if *c.Name == serverContainer && aws.ToInt32(c.ExitCode) != killed {
				t.fatalf("a server has the exit code %s, so it was not killed: %s", encode(c.ExitCode), out)
			}
		}
	}
}

func killedServer(t *trial) {
	t.putKey()
	t.killServers(1)
	t.awaitIntactCluster()
	t.connected("consul operator raft verify")
}

func twoLostServers(t *trial) {
	t.putKey()
	began := time.Now()
	t.killServers(2)
	t.awaitOutput("consul kv get "+recoveryKey, "")
	t.awaitAlarm("recovered", began)
	t.awaitClusterWithKey()
	if t.Demo.Web.Mesh != "" {
		firstCall(t)
	}
}

// replacement forces a deployment, since no API retires a task. AWS documents that maintenance follows minimumHealthyPercent too.
func replacement(t *trial) {
	t.putKey()
	s := t.servers()
	old := s.tasks()
	samples := s.record(s.redeploy(), sample.ended)
	t.wantStatus(samples, types.ServiceDeploymentStatusSuccessful)
	t.wantAlways(samples, "all servers run, and at most one more", func(s sample) bool {
		return int(s.service.RunningCount) >= len(old) && len(s.tasks) <= len(old)+1
	})
	if slices.ContainsFunc(s.tasks(), func(task types.Task) bool { return containsTask(old, task) }) {
		t.fatalf("an old server still runs")
	}
	t.awaitIntactCluster()
}

func serverRollback(t *trial) {
	s := t.servers()
	t.wantServersRollBack(func() {
		out, err := t.ecs.DescribeTaskDefinition(t.ctx, &ecs.DescribeTaskDefinitionInput{TaskDefinition: s.describe().TaskDefinition})
		t.must(err)
		var in ecs.RegisterTaskDefinitionInput
		t.must(json.Unmarshal([]byte(encode(out.TaskDefinition)), &in))
		in.Family = new(t.newService("").family())
		for i := range in.ContainerDefinitions {
			in.ContainerDefinitions[i].EntryPoint = []string{"/missing"}
		}
		broken, err := t.ecs.RegisterTaskDefinition(t.ctx, &in)
		t.must(err)
		arn := broken.TaskDefinition.TaskDefinitionArn
		t.cleanup(func() {
			_, err := t.ecs.DeregisterTaskDefinition(t.ctx, &ecs.DeregisterTaskDefinitionInput{TaskDefinition: arn})
			t.must(err)
		})

		deployment := s.awaitDeploymentBy(func() { s.update(&ecs.UpdateServiceInput{TaskDefinition: arn}) })
		t.wantStatus(s.record(deployment, sample.ended), types.ServiceDeploymentStatusRollbackSuccessful)
	})
}

func failedApply(t *trial) {
	const withoutLictor = "public.ecr.aws/amazonlinux/amazonlinux:2023"
	t.wantServersRollBack(func() {
		if _, err := t.terraform(t.ctx, "apply", "-auto-approve", "-input=false", "-var=consul_image="+withoutLictor); err == nil {
			t.fatalf("terraform apply succeeds with servers that do not start")
		}
	})
	_, err := t.terraform(t.ctx, "apply", "-auto-approve", "-input=false")
	t.must(err)
}

func (t *trial) wantServersRollBack(deployBroken func()) {
	t.putKey()
	good := *t.servers().describe().TaskDefinition
	deployBroken()
	t.awaitIntactCluster()
	if now := *t.servers().describe().TaskDefinition; now != good {
		t.fatalf("the servers have the task definition %s, want %s", now, good)
	}
}

func restartServers(t *trial) {
	t.putKey()
	s := t.servers()
	count := s.describe().DesiredCount
	t.cleanup(func() { s.scale(count) })
	s.scale(0)
	s.awaitNoTasks()
	s.scale(count)
	t.awaitIntactCluster()
}
