package leave

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/testkit"
)

// site is a local AWS whose tasks run no programs, and a working directory.
type site struct {
	t       *testing.T
	aws     *awslocal.Server
	account *account
	broken  atomic.Bool // new tasks without the mesh do not become healthy

	mu      sync.Mutex
	stopped []string // the service of each old task that ECS has stopped, in that order
}

func newSite(t *testing.T) *site {
	server, err := awslocal.New(awslocal.Demo(), awslocal.Options{})
	s := &site{t: t, aws: server}
	s.must(err)
	s.must(server.Start(t.Context(), "127.0.0.1:0"))
	t.Cleanup(func() { s.must(server.Close()) })
	server.OnRunTask(s.runTask)

	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": server.URL(), "AWS_ENDPOINT_URL_ECS": server.URL(), "AWS_REGION": "us-west-2", "AWS_PROFILE": "",
		"AWS_ACCESS_KEY_ID": awslocal.DemoAccessKey, "AWS_SECRET_ACCESS_KEY": awslocal.DemoSecret, "AWS_SESSION_TOKEN": "",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_EC2_METADATA_DISABLED": "true",
	} {
		t.Setenv(name, value)
	}
	t.Chdir(t.TempDir())
	s.must(os.Mkdir("mesh", 0o700))
	config, err := awscreds.Options{}.Load(t.Context(), &command.Env{})
	if err != nil {
		t.Fatal(err)
	}
	s.account, err = openAccount(t.Context(), config)
	s.must(err)
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) runTask(r awslocal.RunRequest) (string, error) {
	old := len(r.Definition.Containers) > 1
	var id atomic.Value
	task, err := s.aws.StartTask(awslocal.TaskSpec{
		Role: r.Definition.TaskRoleARN, Cluster: r.Cluster, Region: r.Region, Zone: r.Zone, Family: r.Definition.Family, Revision: r.Revision,
		Group: r.Group, StartedBy: r.StartedBy, Containers: []string{"app"}, Pending: true,
		Stop: func(string) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if old {
				s.stopped = append(s.stopped, r.Definition.Family)
			}
			s.aws.StopTask(id.Load().(string))
		},
	})
	if err != nil {
		return "", err
	}
	id.Store(task.ID)
	health := awslocal.Healthy
	hangs := slices.ContainsFunc(r.Definition.Containers, func(c taskdef.Container) bool { return c.Image == "hangs" })
	if hangs || !old && s.broken.Load() && r.Definition.Containers[0].Image != "fixed" {
		health = awslocal.Unknown
	}
	return task.ID, s.aws.SetContainer(task.ID, awslocal.Container{Name: "app", Known: awslocal.Running, Health: health})
}

// define registers a definition in the mesh, at port 8080. app has further fields of its container.
func (s *site) define(name string, app object, flags ...string) (arn string) {
	s.t.Helper()
	if app != nil && !slices.Contains(flags, "-named-port=http:8080") {
		flags = append(flags, "-port=8080")
	}
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	read := taskdefinition.SettingsFlags(fs)
	s.must(fs.Parse(append(flags, "-kind=sidecar", "-server-addr=https://server.internal:8501", "-consul-ecs-image=consul-ecs:1")))
	mesh, err := read()
	s.must(err)
	container := object{
		"name": "app", "image": "app", "portMappings": []object{{"containerPort": 8080}},
		"healthCheck": object{"command": []string{"CMD", "true"}},
	}
	maps.Copy(container, app)
	text, err := json.Marshal(container)
	s.must(err)
	definition, _, err := taskdefinition.Decorate(fmt.Appendf(nil, `{"family": %q, "cpu": "256", "memory": "512",
		"taskRoleArn": "arn:aws:iam::123456789012:role/consul-ecs/web", "executionRoleArn": "arn:aws:iam::123456789012:role/execution",
		"containerDefinitions": [%s]}`, name, text), *mesh)
	s.must(err)
	arn, err = s.account.register(s.t.Context(), definition)
	s.must(err)
	return arn
}

// create starts a service in the mesh, with two tasks. settings are further fields of CreateService.
func (s *site) create(name string, settings object, flags ...string) {
	s.t.Helper()
	s.createWith(name, nil, settings, flags...)
}

func (s *site) createWith(name string, app, settings object, flags ...string) {
	s.t.Helper()
	arn := s.define(name, app, flags...)
	input := object{
		"cluster": "prod", "serviceName": name, "taskDefinition": arn, "desiredCount": 2,
		"networkConfiguration": object{"awsvpcConfiguration": object{"subnets": awslocal.DefaultSubnets(), "assignPublicIp": "ENABLED"}},
	}
	for key, value := range settings {
		input[key] = value
	}
	s.must(s.account.callECS(s.t.Context(), "CreateService", input, &struct{}{}))
	testkit.Eventually(s.t, name+" is steady", func() bool { return s.state(name).Steady })
	s.must(s.account.callECS(s.t.Context(), "DeregisterTaskDefinition", object{"taskDefinition": arn}, &struct{}{}))
}

func (s *site) state(name string) awslocal.ServiceState {
	return s.aws.ServiceState("arn:aws:ecs:us-west-2:123456789012:service/prod/" + name)
}

func (s *site) write(name string, entry object) {
	text, err := json.Marshal(entry)
	s.must(err)
	s.must(os.WriteFile(filepath.Join("mesh", name+".json"), text, 0o600))
}

func (s *site) allow(called string, callers ...string) {
	sources := []object{{"Name": "*", "Action": "deny"}}
	for _, caller := range callers {
		sources = append(sources, object{"Name": caller, "Action": "allow"})
	}
	s.write(called, object{"Kind": "service-intentions", "Name": called, "Sources": sources})
}

func (s *site) edit(pattern, from, to string) {
	s.t.Helper()
	files, _ := filepath.Glob(pattern)
	if len(files) != 1 {
		s.t.Fatalf("%s matches %q, want one file", pattern, files)
	}
	text, err := os.ReadFile(files[0])
	s.must(err)
	s.must(os.WriteFile(files[0], bytes.ReplaceAll(text, []byte(from), []byte(to)), 0o600))
}

func runLeave(ctx context.Context, input, args string) (exit int, output string) {
	var out bytes.Buffer
	env := &command.Env{In: strings.NewReader(input), Out: &out, Err: &out, Getenv: os.Getenv}
	root := &command.Command{Name: "lictor", Sub: []*command.Command{newCommand(10 * time.Millisecond)}}
	exit = command.Run(ctx, env, root, strings.Fields("leave -cluster prod -timeout 1m "+args))
	return exit, out.String()
}

// leave runs the command with an input, and fails unless it has an exit code and prints some texts.
func (s *site) leave(input, args string, wantExit int, want ...string) (output string) {
	s.t.Helper()
	exit, output := runLeave(s.t.Context(), input, args)
	if exit != wantExit || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(output, text) }) {
		s.t.Fatalf("lictor leave %s: exit code %d, want %d and %q:\n%s", args, exit, wantExit, want, output)
	}
	return output
}

func (s *site) stoppedOldTasks() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.stopped)
}

func (s *site) expectStopped(want string) {
	s.t.Helper()
	if got := strings.Join(s.stoppedOldTasks(), " "); got != want {
		s.t.Errorf("the old tasks have stopped in the order %q, want %q", got, want)
	}
}

var inServiceConnect = object{"serviceConnectConfiguration": object{"enabled": true, "namespace": "shop"}}

const calls = "-name-port=9090"

// chain starts web, which calls api, which calls db.
func (s *site) chain() {
	s.create("api", inServiceConnect, calls)
	s.create("db", inServiceConnect)
	s.create("web", inServiceConnect, calls)
	s.allow("web")
	s.allow("api", "web")
	s.allow("db", "api")
}

func TestLeave_CallersFirst(t *testing.T) {
	s := newSite(t)
	s.chain()
	s.leave("", "-plan mesh", 0, "1. web\n  2. api\n  3. db\n", "before its application listens")
	s.leave("", "-plan", 0, "1. api, web\n  2. db\n")
	s.leave("no\n", "mesh", 1, "nothing was changed")
	if got := s.state("web").Revision; got != 1 {
		t.Fatalf("web has revision %d before a confirmation, want 1", got)
	}

	output := s.leave("yes\n", "mesh", 0, "Out of the mesh: 3 services")
	if got := strings.Count(output, "not checked: whether scaling"); got != 1 {
		t.Errorf("a note of all services is printed %d times, want once:\n%s", got, output)
	}
	s.expectStopped("web web api api db db")
	s.leave("", "mesh", 0, "No service of prod")
}

func TestLeave_ResumesAfterBrokenDeployment(t *testing.T) {
	s := newSite(t)
	s.chain()
	s.broken.Store(true)
	s.leave("", "-yes -timeout 50ms mesh", 1, "waiting for healthy new tasks of api, db, web", "Run the command again")
	s.leave("", "-plan mesh", 0, "= api", "2 old tasks left")

	// The callees become healthy, and have to keep their old tasks for those of web.
	s.edit("leave/prod/api/api.2.json", `"image": "app"`, `"image": "fixed"`)
	s.edit("leave/prod/db/db.2.json", `"image": "app"`, `"image": "fixed"`)
	s.leave("", "-yes -timeout 500ms mesh", 1, "Deploying api with api:3", "timeout")
	s.expectStopped("")

	s.edit("leave/prod/web/web.2.json", `"image": "app"`, "\"image\": \"fix\xE9d\"")
	s.leave("", "-yes mesh", 1, "is not in UTF-8")
	s.edit("leave/prod/web/web.2.json", "\xE9", "e")
	s.leave("", "-yes mesh", 0)
	s.expectStopped("web web api api db db")
}

// The first run has ended after the old tasks of web have stopped, so the second finds no caller of api.
func TestLeave_ResumesDuringRelease(t *testing.T) {
	s := newSite(t)
	s.chain()
	s.broken.Store(true)
	s.leave("", "-yes -timeout 50ms mesh", 1)
	s.must(s.account.callECS(t.Context(), "UpdateService", object{"cluster": "prod", "service": "web", "desiredCount": 0}, &struct{}{}))
	testkit.Eventually(t, "the old tasks of web have stopped", func() bool { return len(s.stoppedOldTasks()) == 2 })

	s.leave("", "-plan mesh", 0, "1. api")
	s.edit("leave/prod/api/api.2.json", `"image": "app"`, `"image": "fixed"`)
	s.edit("leave/prod/db/db.2.json", `"image": "app"`, `"image": "fixed"`)
	s.leave("", "-yes -timeout 20s mesh", 0)
	s.expectStopped("web web api api db db")
}

func TestIsHealthy_WithoutHealthCheck(t *testing.T) {
	a := &account{definitions: map[string]*definition{"api:2": {}}}
	now := float64(time.Now().Unix())
	for startedAt, want := range map[float64]bool{0: false, now: false, now - 60: true} {
		task := &awsapi.Task{TaskDefinitionARN: "api:2", LastStatus: running, DesiredStatus: running, StartedAt: startedAt}
		if got := a.isHealthy(&service{}, task); got != want {
			t.Errorf("isHealthy() = %t at %.0f for startedAt %.0f, want %t", got, now, startedAt, want)
		}
	}
}

func TestLeave_MisspelledCluster(t *testing.T) {
	s := newSite(t)
	s.chain()
	s.leave("", "-cluster prdo -yes mesh", 1, "prdo", "no services")
	s.expectStopped("")
}

func TestLeave_NowReleasesEarlierProtection(t *testing.T) {
	s := newSite(t)
	s.chain()
	s.broken.Store(true)
	s.leave("", "-yes -timeout 50ms mesh", 1, "timeout")
	s.leave("", "-plan mesh", 0)
	s.edit("leave/prod/db/db.2.json", `"image": "app"`, `"image": "fixed"`)
	s.leave("", "-yes -now -timeout 50ms mesh", 1, "timeout")
	testkit.Eventually(t, "db has not waited for its callers", func() bool { return slices.Equal(s.stoppedOldTasks(), []string{"db", "db"}) })
}

func TestLeave_NoRoomForNewTasks(t *testing.T) {
	s := newSite(t)
	s.create("api", inServiceConnect, calls)
	s.create("db", object{
		"serviceConnectConfiguration": inServiceConnect["serviceConnectConfiguration"],
		"deploymentConfiguration":     object{"minimumHealthyPercent": 0, "maximumPercent": 100},
	})
	s.leave("", "-yes", 0, "lets only 0 of 2 new tasks start")
	s.expectStopped("api api db db")
}

func TestLeave_DeniedProtectionDeploysNothing(t *testing.T) {
	s := newSite(t)
	s.chain()
	s.aws.SetFault("ecs:UpdateTaskProtection", awslocal.Fault{Status: 400, Code: "AccessDenied"})
	s.leave("", "-yes mesh", 1, "cannot protect the old tasks of api")
	if got := s.state("web").Revision; got != 1 {
		t.Errorf("web has revision %d, want 1", got)
	}
	s.leave("", "-yes -now mesh", 0)
}

func TestLeave_WaitsForCodeDeploy(t *testing.T) {
	s := newSite(t)
	s.aws.SetDeploymentBehavior("", ecsdeploy.Behavior{Minute: 10 * time.Millisecond})
	const group = "arn:aws:elasticloadbalancing:us-west-2:123456789012:targetgroup/web/0123456789abcdef"
	s.create("db", inServiceConnect)
	s.create("web", object{
		"deploymentController": object{"type": "CODE_DEPLOY"},
		"loadBalancers":        []object{{"targetGroupArn": group, "containerName": "app", "containerPort": 8080}},
	}, calls)
	s.leave("", "-yes", 1, "! web cannot find it without Service Connect")
	s.leave("", "-yes -force -timeout 500ms", 1, "task-definition/web:2 now.", "timeout")
	s.expectStopped("")

	config, err := awscreds.Options{}.Load(t.Context(), &command.Env{})
	s.must(err)
	codeDeploy, err := awsapi.New(t.Context(), config, "codedeploy", "")
	s.must(err)
	call := func(action, key string, value any) {
		input := object{"applicationName": "shop", "deploymentGroupName": "web", key: value}
		s.must(codeDeploy.JSON(t.Context(), "CodeDeploy_20141006."+action, input, &struct{}{}))
	}
	call("CreateDeploymentGroup", "ecsServices", []object{{"clusterName": "prod", "serviceName": "web"}})
	const appSpec = `{"Resources": [{"TargetService": {"Properties": {"TaskDefinition": "web:2"}}}]}`
	call("CreateDeployment", "revision", object{"revisionType": "AppSpecContent", "appSpecContent": object{"content": appSpec}})
	s.leave("", "-yes -force", 0)
	s.expectStopped("web web db db")
}

// lictor import ecs writes HCL, and audit mode without sources.
func TestLeave_AuditModeHidesCallers(t *testing.T) {
	s := newSite(t)
	s.chain()
	s.must(os.Remove("mesh/web.json"))
	for mode, want := range map[string]string{"audit": "1. api, web\n  2. db\n", "enforce": "1. web\n  2. api\n"} {
		s.must(os.WriteFile("mesh/web.hcl", fmt.Appendf(nil, "Kind = \"service-intentions\"\nName = \"web\"\nMode = %q\n", mode), 0o600))
		s.leave("", "-plan mesh", 0, want)
	}
}

func TestLeave_Problems(t *testing.T) {
	s := newSite(t)
	s.create("api", nil, "-name-port=8080", "-listen=loopback")
	s.create("db", nil, "-name-port=8080", "-listen=port:8081")
	s.create("web", nil, "-upstream=api:9191")
	s.leave("", "-yes", 1, "! the application listens on 127.0.0.1", "! the application listens on port 8081",
		"! the application calls api at localhost:9191", "! it has no name in Service Connect or Cloud Map", "nothing was changed")
	s.leave("", "-service-connect shop", 1, "needs a DIR with the name table")
	s.leave("", "missing", 1, "missing")
	s.expectStopped("")
	s.leave("", "-yes -force", 0, "Out of the mesh: 3 services")
}

func TestLeave_RestoresServiceConnect(t *testing.T) {
	s := newSite(t)
	s.create("api", inServiceConnect, "-name-port=8080", "-listen=loopback")
	s.create("db", nil)
	s.allow("db", "api")
	s.write("names", object{"Kind": "proxy-defaults", "Name": "global", "Names": []object{
		{"Name": "api", "Port": 80, "Service": "api"}, {"Name": "db.shop", "Port": 9090, "Service": "db"},
	}})
	s.leave("", "-yes -service-connect other mesh", 0, "it gets Service Connect, as db.shop:9090")

	all, _, err := s.account.ecs.DescribeServices(t.Context(), "prod", []string{"api", "db"})
	s.must(err)
	got := map[string]awsapi.ECSService{"api": all[0], "db": all[1]}
	for name, want := range map[string]string{
		"api": `{"enabled":true,"namespace":"shop","services":[{"clientAliases":[{"dnsName":"api","port":80}],` +
			`"discoveryName":"api","portName":"port-8080"}]}`,
		"db": `{"enabled":true,"namespace":"other","services":[{"clientAliases":[{"dnsName":"db.shop","port":9090}],` +
			`"discoveryName":"db","portName":"port-8080"}]}`,
	} {
		if text, _ := json.Marshal(got[name].Primary().ServiceConnectConfiguration.Document); string(text) != want {
			t.Errorf("%s has the configuration %s, want %s", name, text, want)
		}
	}
}

// A new task of api could not call db until db has a new task too, whereas a new task of db can call the old ones of api.
func TestLeave_NewNamesFirstInCycle(t *testing.T) {
	s := newSite(t)
	s.createWith("api", application(), alias("api"), calls)
	s.create("db", nil, calls)
	s.allow("db", "api")
	s.allow("api", "db")
	s.writeNames(entry("api", 9090, "api"), entry("db", 9090, "db"))
	output := s.leave("", "-yes -service-connect shop mesh", 0, "1. api, db", "Deploying api", "Deploying db")
	if strings.Index(output, "Deploying api") < strings.Index(output, "Deploying db") {
		t.Errorf("api is deployed before db has its name:\n%s", output)
	}
}

// The oracle is the transitive closure of the calls, by Warshall's algorithm.
func TestInWaves_RandomCalls(t *testing.T) {
	const size = 12
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var services [size]*service
		for i := range services {
			services[i] = &service{name: fmt.Sprint(i)}
		}
		var reaches [size][size]bool
		for range random.IntN(2 * size) {
			from, to := random.IntN(size), random.IntN(size)
			reaches[from][to] = true
			services[to].callers = append(services[to].callers, services[from])
		}
		for via := range size {
			for from := range size {
				for to := range size {
					reaches[from][to] = reaches[from][to] || reaches[from][via] && reaches[via][to]
				}
			}
		}

		waves := inWaves(services[:])
		waveOf := func(i int) int {
			return slices.IndexFunc(waves, func(wave []*service) bool { return slices.Contains(wave, services[i]) })
		}
		for from := range size {
			for to := range size {
				inOrder := waveOf(from) < waveOf(to)
				if reaches[to][from] {
					inOrder = waveOf(from) == waveOf(to)
				}
				if waveOf(from) < 0 || reaches[from][to] && !inOrder {
					t.Fatalf("seed %d: %d is in wave %d, and calls %d in wave %d", seed, from, waveOf(from), to, waveOf(to))
				}
			}
		}
	}
}
