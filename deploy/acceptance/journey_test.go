package acceptance

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/lictor/lictor/internal/lib/shellquote"
)

const (
	// journeyCluster ends the name of the journey's ECS cluster. In that of the servers, lictor leave would take out the demo too.
	journeyCluster = "-journey"

	// These are names in ECS, in Service Connect and in the mesh.
	journeyWeb   = checkPrefix + "journey-web"
	journeyStock = checkPrefix + "journey-stock"

	applyMesh  = "lictor apply -yes mesh"
	applyNames = "lictor apply -yes names"
)

// journey follows the manual, as a team does that deploys with a pipeline. All the while a customer calls web through a load balancer, and
// web calls stock. Both listen at the same port.
type journey struct {
	*trial
	meshSession          *session // has the ECS cluster of the servers
	web, stock, customer *service
	dir                  string // the working directory of commands
	url                  string // that the customer calls
	counted              int    // the number of the customer's calls before this stage
}

// stage is a part of the journey.
type stage struct {
	name string
	run  func(*journey)
	// failure is the response that some calls have to get. No call may fail in another way.
	failure string
}

var stages = []stage{
	{name: "start on Service Connect", run: (*journey).startServices},
	{name: "import, and add the sidecars", run: (*journey).addSidecars},
	{name: "call through the mesh", run: (*journey).switchCalls},
	{name: "enforce, and close the old path", run: (*journey).closeOldPath},
	{name: "turn on the load balancer's port", run: (*journey).useBalancerPort},
	{name: "roll back a bad revision", run: (*journey).deployBadRevision, failure: brokenResponse},
	{name: "take the calls out of the mesh", run: (*journey).emptyNames},
	{name: "leave, with an interrupt", run: (*journey).leave},
}

func wholeJourney(t *trial) {
	t.progress("the first call of the demo")
	firstCall(t)
	runStages(t, stages)
}

func runStages(t *trial, stages []stage) {
	j := &journey{trial: t, meshSession: t.session, dir: t.workDir, url: t.target().URL + "stock"}
	infra := *t.infrastructure
	infra.Cluster += journeyCluster
	infra.ExecutionRole = t.JourneyRole
	t.session = newSession(t.ctx, &infra, nil)

	for _, s := range stages {
		t.progress(s.name)
		s.run(j)
		j.countCalls(s)
	}
}

func stockResponse() string { return "stock says: " + hello("stock") }

// countCalls judges the calls of a stage. It waits for 20 s of further calls, since the log is some seconds behind.
func (j *journey) countCalls(s stage) {
	const further = 60
	logged := len(j.customer.responses(j.url)) - j.counted
	responses := j.customer.awaitCalls(j.url, j.counted, logged+further)
	j.counted += len(responses)

	failures := slices.DeleteFunc(slices.Clone(responses), func(r string) bool { return r == stockResponse() })
	count := fmt.Sprintf("%s: %d of %d calls failed", s.name, len(failures), len(responses))
	for _, response := range failures {
		if s.failure == "" || response != s.failure {
			j.fatalf("%s, one with %q", count, response)
		}
	}
	if s.failure != "" && len(failures) == 0 {
		j.fatalf("%s, want some with %q", count, s.failure)
	}
	j.notef("%s", count)
}

// script returns a command for the journey's directory, with the variables of the manual. It prints both streams together, and after a
// failure to standard error, which the error then has.
func (j *journey) script(command string) string {
	return strings.Join([]string{
		shellquote.Command("cd", j.dir),
		shellquote.Command("export", "AWS_DEFAULT_REGION="+j.aws.Region, "CLUSTER="+j.Cluster, "GROUP="+j.MeshGroup),
		shellquote.Command("sh", "-ec", command) + " >output.txt 2>&1 || { cat output.txt >&2; exit 1; }",
		"cat output.txt",
	}, "\n")
}

// run runs a command without the servers, and returns its output.
func (j *journey) run(command string) string {
	out, err := j.shell(j.ctx, j.script(command))
	return j.transcribe(command, out, err)
}

// runConnected is run inside lictor connect.
func (j *journey) runConnected(command string) string {
	out, err := j.meshSession.connect(j.ctx, j.script(command))
	return j.transcribe(command, out, err)
}

func (j *journey) transcribe(command, out string, err error) string {
	if err != nil {
		j.fatalf("%s: %v", command, err)
	}
	j.details = append(j.details, strings.TrimSpace("$ "+command+"\n"+out))
	return out
}

// awaitDoctor repeats lictor doctor -move until its output matches a regular expression, and returns the matches.
func (j *journey) awaitDoctor(pattern string) (matches []string) {
	const command = "lictor doctor -move"
	j.awaitWithin(10*time.Minute, fmt.Sprintf("%s prints %q", command, pattern), func() error {
		out, err := j.meshSession.connect(j.ctx, j.script(command+" || test $? = 2")) // 2 means that the move is unfinished
		if err != nil {
			return err
		}
		matches = regexp.MustCompile(pattern).FindAllString(out, -1)
		if matches != nil {
			j.transcribe(command, out, nil)
		}
		return expect(matches != nil, "it prints:\n%s", out)
	})
	return matches
}

// awaitStep waits until the doctor shows a step of the move for both services.
func (j *journey) awaitStep(step int) {
	j.awaitDoctor(fmt.Sprintf(`(?m)(^%s\S+ +%d .*\n){2}`, checkPrefix, step))
}

// edit replaces all matches of a regular expression in a file.
func (j *journey) edit(file, pattern, replacement string) {
	name := filepath.Join(j.dir, file)
	text, err := os.ReadFile(name)
	j.must(err)
	j.must(writeFile(name, regexp.MustCompile(pattern).ReplaceAll(text, []byte(replacement))))
}

// admit lets the members of a security group call a port of web and stock.
func (j *journey) admit(group string, port int) {
	const command = "aws ec2 authorize-security-group-ingress --group-id %s --source-group %s --protocol tcp --port %d >/dev/null"
	j.run(fmt.Sprintf(command, j.JourneyGroup, group, port))
}

func webServer(host string) object {
	return application(fmt.Sprintf("lictor demo-service -name web -upstream stock=%s.connect:%d %s:%[2]d &", journeyStock, appPort, host))
}

// registerWeb adds lines to the settings of web, and does what its pipeline does with them. It returns the ARN of the revision.
func (j *journey) registerWeb(app object, settings ...string) *string {
	const file = "services/" + journeyWeb + ".hcl"
	j.edit(file, `\z`, strings.Join(settings, "\n")+"\n")
	return new(j.web.register(definition{containers: []object{app}, role: journeyWeb, config: filepath.Join(j.dir, file)}))
}

func (j *journey) startServices() {
	j.admit(j.JourneyGroup, appPort)
	j.admit(j.CheckGroup, appPort) // the load balancer has it
	inGroup := func(in *ecs.CreateServiceInput) {
		in.NetworkConfiguration.AwsvpcConfiguration.SecurityGroups = []string{j.JourneyGroup}
	}

	// Service Connect can call a task as soon as its containers have started. This container delays that until the application listens,
	// as advised in https://github.com/aws/containers-roadmap/issues/2334.
	hold := script("hold")
	hold["dependsOn"] = []object{{"containerName": appContainer, "condition": "HEALTHY"}}
	stock := definition{containers: []object{server("stock"), hold}, role: journeyStock}
	web := definition{containers: []object{webServer("0.0.0.0")}, role: journeyWeb}

	j.stock = j.newService("-stock").start(stock, inGroup, j.connectServer)
	j.web = j.newService("-web").start(web, inGroup, j.connectServer, j.behindBalancer(appContainer, appPort))
	j.customer = j.startCaller(plain(client(j.url)))
	j.counted = j.customer.awaitResponse(j.url, stockResponse())
}

// addSidecars is the import, and steps 1 and 2 of docs/start/from-service-connect.md.
func (j *journey) addSidecars() {
	var settings []byte
	for _, flag := range j.ServerFlags {
		name, value, _ := strings.Cut(flag[1:], "=")
		settings = fmt.Appendf(settings, "%s = %q\n", strings.ReplaceAll(name, "-", "_"), value)
	}
	j.must(writeFile(filepath.Join(j.dir, "mesh.hcl"), settings))
	only := " -only " + journeyWeb + "," + journeyStock
	j.run(`lictor import ecs -cluster "$CLUSTER" -config mesh.hcl -tool pipeline -security-group "$GROUP" -o move` + only)
	j.dir = filepath.Join(j.dir, "move")

	j.run("sh shared.sh")
	j.runConnected("lictor setup -yes roles.hcl")
	j.runConnected("mkdir before && lictor export before")
	j.runConnected(applyMesh)
	j.awaitStep(1)

	j.replaceTasks(func() {
		j.run("sh services/" + journeyStock + ".sh")
		j.run("sh services/" + journeyWeb + ".sh")
	}, j.stock, j.web)
}

// switchCalls is steps 3 and 4.
func (j *journey) switchCalls() {
	j.awaitDoctor("→ lictor apply names")
	j.runConnected(applyNames)

	ports := fmt.Sprintf("name_ports = [%d]", appPort)
	j.awaitDoctor("→ deploy " + journeyWeb + " with " + regexp.QuoteMeta(ports))
	next := j.registerWeb(webServer("127.0.0.1"), ports, `listen = "loopback"`)
	j.replaceTasks(func() { j.web.update(&ecs.UpdateServiceInput{TaskDefinition: next}) }, j.web)
}

// closeOldPath is steps 5 to 7.
func (j *journey) closeOldPath() {
	const suggest = "consul intention suggest -o mesh/service-intentions"
	j.awaitDoctor("→ " + suggest)
	j.runConnected(suggest)
	j.runConnected(applyMesh)
	j.awaitStep(5)

	for _, name := range []string{journeyStock, journeyWeb} {
		j.edit("mesh/service-intentions/"+name+".hcl", `"audit"`, `"enforce"`)
	}
	j.runConnected(applyMesh)

	// The pattern has the group, so that no advice can change one that the account had before.
	for _, command := range j.awaitDoctor(`aws ec2 \S+ --group-id ` + j.JourneyGroup + " .*") {
		j.run(command)
	}
	j.awaitStep(7)
}

// useBalancerPort follows docs/ecs/pipeline.md. It also deploys stock, which only the mesh can reach now.
func (j *journey) useBalancerPort() {
	j.admit(j.CheckGroup, relayPort)
	in := &ecs.UpdateServiceInput{
		TaskDefinition: j.registerWeb(webServer("127.0.0.1"), fmt.Sprint("load_balancer_port = ", relayPort)),
		LoadBalancers:  j.loadBalancers(sidecarContainer, relayPort),
	}
	j.replaceTasks(func() {
		j.web.update(in)
		j.stock.redeploy()
	}, j.stock, j.web)
}

// deployBadRevision has one that fails only the calls of the load balancer, and passes all health checks.
func (j *journey) deployBadRevision() {
	good := j.web.awaitTask()
	bad := j.registerWeb(brokenServer("127.0.0.1"), "rollback = true")
	deployment := j.web.awaitDeploymentBy(func() { j.web.update(&ecs.UpdateServiceInput{TaskDefinition: bad}) })

	const wantWorse = ` || code=$?; echo "exit code ${code:-0}"; test "$code" = 3`
	j.runConnected(shellquote.Command("lictor", "deployment", "wait", "-task-definition", *bad, journeyWeb) + wantWorse)
	j.wantStatus(j.web.record(deployment, sample.ended), types.ServiceDeploymentStatusRollbackSuccessful)
	j.web.awaitSteady()
	for _, task := range j.web.tasksWith(types.DesiredStatusStopped) {
		if *task.TaskDefinitionArn == *bad {
			j.awaitStatus(task, "STOPPED")
		}
	}
	if now := *j.web.describe().TaskDefinition; now != *good.TaskDefinitionArn {
		j.fatalf("web has the task definition %s, want %s", now, *good.TaskDefinitionArn)
	}
}

// emptyNames is steps 1 and 2 of docs/operate/leave.md. The entry has nothing but names, so that needs no jq.
func (j *journey) emptyNames() {
	const rule = `-security-group-ingress --group-id "$GROUP" --source-group "$GROUP" --protocol tcp --port 0-65535 >/dev/null`
	j.run("aws ec2 authorize" + rule)
	j.cleanup(func() { j.run("aws ec2 revoke" + rule) }) // later checks test the module's own rules

	j.run(`lictor leave -plan -o plan -cluster "$CLUSTER" mesh names`)
	j.runConnected(`echo '{"Kind": "proxy-defaults", "Name": "global", "Names": []}' | consul config write -`)
}

// leave is step 3. It first returns the calls to the mesh, so that they depend on the order in which the old tasks stop.
func (j *journey) leave() {
	j.runConnected(applyNames)
	oldWeb := j.web.awaitTask()
	oldStock := j.stock.awaitTask()
	j.cleanup(func() { j.must(j.releaseTasks(j.ctx, j.Cluster, j.stock.name)) })

	// The signal is SIGTERM, since the children of a background job ignore SIGINT. The command handles neither.
	const leave = `lictor leave -yes -cluster "$CLUSTER" mesh names`
	j.run(leave + ` >leave.txt 2>&1 &
while kill -0 $! && ! grep -qs 'Waiting for healthy new tasks' leave.txt; do sleep 1; done
cat leave.txt; kill $!; ! wait $!`)

	j.awaitStatus(j.stock.awaitTask(oldStock), "RUNNING")
	j.awaitStatus(oldWeb, "STOPPED")
	if status := *j.current(oldStock).DesiredStatus; status != "RUNNING" {
		j.fatalf("after the interrupt the protected task of stock is to be %s", status)
	}

	j.run(leave)
	j.awaitStatus(oldStock, "STOPPED")
	j.stock.awaitSteady()
	j.web.awaitSteady()
	if out := j.run(leave); !strings.HasPrefix(out, "No service of") {
		j.fatalf("a service is still in the mesh:\n%s", out)
	}
}
