package setup

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/controller"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

func controllersFile(partition string, list ...aclsetup.Controller) object {
	return object{
		"accounts": []string{awslocal.DemoAccount}, "server_id": "prod", "partition": partition,
		"controllers": append([]aclsetup.Controller{}, list...),
	}
}

func (s *site) eventually(what string, done func() bool) {
	s.t.Helper()
	for timeout, tick := time.After(time.Minute), time.Tick(50*time.Millisecond); !done(); {
		select {
		case <-tick:
		case <-timeout:
			s.t.Fatalf("timeout while waiting for %s", what)
		}
	}
}

func (s *site) controllerTokens(partition, clusterARN string) []*api.ACLTokenListEntry {
	filter := api.ACLTokenFilterOptions{AuthMethod: aclsetup.ControllerMethod(clusterARN)}
	tokens, _, err := s.client.ACL().TokenListFiltered(filter, &api.QueryOptions{Partition: partition})
	s.must(err)
	return tokens
}

// controllerLogin signs a login as the controller of ecsARN, and returns a function that sends it.
func (s *site) controllerLogin(role, serverID string) func() error {
	s.become(role)
	bearer, err := awsiam.NewBearerToken(s.t.Context(), awsiam.BearerInput{ServerIDHeaderValue: serverID})
	s.must(err)
	return func() error {
		_, _, err := s.client.ACL().Login(&api.ACLLoginParams{AuthMethod: aclsetup.ControllerMethod(ecsARN), BearerToken: bearer.Reveal()}, nil)
		return err
	}
}

func TestControllers_InvalidFile(t *testing.T) {
	const entry = `{ role = "` + demoRoles + `c", cluster = "` + ecsARN + `" }`
	const valid = `accounts = ["` + awslocal.DemoAccount + `"]` + "\nserver_id = \"prod\"\ncontrollers = [" + entry + "]"
	if f, err := parseSetup([]byte(valid)); err != nil || len(f.controllers().List) != 1 {
		t.Fatalf("parseSetup() = %v, want one controller", err)
	}
	for _, tc := range [][3]string{
		{`"prod"`, `""`, "server_id: required"},
		{"role/c", "role/*", "controllers[0].role"},
		{"iam::1", "iam::9", "is not in the account of"},
		{ecsARN, "shop", "controllers[0].cluster"},
		{`["1`, `["9`, "admits no task of account"},
		{" }", `, partition = "p" }`, "use a file for each partition"},
		{" }", `, namespace = "p" }`, "namespace"},
		{entry, entry + "," + entry, "listed twice"},
	} {
		if _, err := parseSetup([]byte(strings.Replace(valid, tc[0], tc[1], 1))); err == nil || !strings.Contains(err.Error(), tc[2]) {
			t.Errorf("parseSetup() with %s = %v, want %q", tc[1], err, tc[2])
		}
	}
}

func TestControllers_ListDecides(t *testing.T) {
	s, id := newPlaneSite(t, awslocal.Demo()), aclsetup.ControllerServerID("prod")
	wantTokens := func(when string, want int) {
		t.Helper()
		if got := s.controllerTokens("", ecsARN); len(got) != want || want > 0 && got[0].ExpirationTime == nil {
			t.Errorf("%s: %d tokens, want %d that expire", when, len(got), want)
		}
	}
	entry := aclsetup.Controller{Role: demoRoles + "controller", ClusterARN: ecsARN}
	s.setup(controllersFile("", entry), "-yes")
	s.setup(controllersFile("", entry), "-plan")
	login := s.controllerLogin("controller", id)
	s.must(login())
	for name, send := range map[string]func() error{
		"a replay": login, "another role": s.controllerLogin("api", id), "the ID of tasks": s.controllerLogin("controller", "prod"),
		"another cluster": s.controllerLogin("controller", aclsetup.ControllerServerID("test")),
	} {
		if send() == nil {
			t.Errorf("a login with %s succeeded", name)
		}
	}

	plane := aclsetup.Controllers{Owner: "control-plane", ServerID: "prod"}
	if plan, err := plane.Plan(t.Context(), s.client); len(plan) > 0 || err != nil {
		t.Errorf("Plan() of another owner = %v, %v, want no change", plan, err)
	}
	s.setup(controllersFile("other"), "-yes")
	s.setup(object{"accounts": []string{awslocal.DemoAccount}}, "-yes")
	wantTokens("after unrelated files", 1)

	entry.Role = demoRoles + "other/outsider"
	plane.List = []aclsetup.Controller{entry}
	if _, err := plane.Plan(t.Context(), s.client); err == nil || !strings.Contains(err.Error(), "lictor setup lists") {
		t.Errorf("Plan() of another owner with another role = %v, want a conflict", err)
	}
	s.setup(controllersFile("", entry), "-yes")
	wantTokens("after a change of the role", 0)
	s.must(s.controllerLogin("outsider", id)())
	s.setup(controllersFile(""), "-yes")
	wantTokens("after the removal", 0)
	s.setup(controllersFile("", entry), "-yes")
	s.setup(controllersFile("", entry), "-yes", "-destroy")
	if s.controllerLogin("outsider", id)() == nil {
		t.Error("a login succeeded after -destroy")
	}
}

// The leader trusts an account by path, tags and list for as long as one of its controllers is listed.
func TestControllers_TrustEndsWithLastEntry(t *testing.T) {
	fixture, tagged := awslocal.Demo(), awslocal.DemoServiceRole("tagged", "web")
	tagged.Path, tagged.Tags[taskrole.TagCluster], tagged.Permissions[0].Resource = "/", "prod", []string{"*"}
	fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, tagged)
	s := newPlaneSite(t, fixture)
	s.setup(object{"accounts": []string{"999999999999"}}, "-yes")
	admitted := func(role string) bool { _, err := s.login(aclsetup.DefaultServiceMethod, role, ""); return err == nil }
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var leader sync.WaitGroup
	leader.Go(func() {
		trust := taskrole.Trust{Cluster: "prod", Roles: roleList{demoRoles + "outsider": {"web"}}}
		e := controller.Embedded{
			ClusterARN: ecsARN, OnlySetUp: true, Trust: controller.WithCluster(trust, ecsARN, ""),
			NodeAddress: "127.0.0.1", Client: s.client, Log: slog.New(slog.DiscardHandler),
		}
		if err := e.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	s.eventually("the trust by tags", func() bool { return admitted("tagged") })
	cancel()
	leader.Wait()
	list := []aclsetup.Controller{{Role: demoRoles + "a", ClusterARN: ecsARN}, {Role: demoRoles + "b", ClusterARN: ecsARN + "2"}}
	for n := len(list); n >= 0; n-- {
		c := aclsetup.Controllers{Owner: "control-plane", ServerID: "prod", RolePath: aclsetup.DefaultRolePath, List: list[:n]}
		plan, err := c.Plan(t.Context(), s.client)
		s.must(err)
		s.must(aclsetup.Apply(t.Context(), plan, nil))
		for _, role := range []string{"api", "tagged", "outsider"} {
			if got := admitted(role); got != (n > 0) {
				t.Errorf("with %d controllers: admitted(%s) = %t, want %t", n, role, got, n > 0)
			}
		}
	}
}

// Two ECS clusters have the same name in two regions. One controller replaces one with a management token.
func TestControllers_RealTasks(t *testing.T) {
	tier.In(t, "release:tasks")
	program := filepath.Join(t.TempDir(), "consul-ecs")
	s := newSite(t, awslocal.Demo())
	s.must(programs.Build(program, "cmd/consul-ecs"))
	runner, err := taskrun.New(s.aws, taskrun.Options{Dir: t.TempDir()})
	s.must(err)
	defer runner.Close()
	address, err := url.Parse(os.Getenv("CONSUL_HTTP_ADDR"))
	s.must(err)
	const east, west, partition = ecsARN, "arn:aws:ecs:us-west-2:" + awslocal.DemoAccount + ":cluster/shop", "p"
	run := func(arn, role, command, sections string, environment ...string) *taskrun.Task {
		config := fmt.Sprintf(`{"bootstrapDir": %q, "transparentProxy": {"enabled": false}, %s,
			"consulLogin": {"enabled": true, "serverIdHeaderValue": "prod"},
			"consulServers": {"hosts": "127.0.0.1", "http": {"port": %s}, "defaults": {"caCertFile": %q}}}`,
			t.TempDir(), sections, address.Port(), os.Getenv("CONSUL_CACERT"))
		task, err := runner.Run(taskrun.Spec{
			Cluster: "shop", Region: strings.Split(arn, ":")[3],
			Tags:        map[string]string{ecsconfig.TagPartition: partition, ecsconfig.TagNamespace: "team-1"},
			Environment: append(environment, "AWS_EC2_METADATA_DISABLED=true", "CONSUL_ECS_CONFIG_JSON="+config),
			Definition: &taskdef.Definition{Family: "web", TaskRoleARN: demoRoles + role, Containers: []taskdef.Container{
				{Name: "app", Command: []string{"sleep", "infinity"}}, {Name: "mesh", Essential: new(false), Command: []string{program, command}},
			}},
		})
		s.must(err)
		return task
	}
	control := func(arn string, environment ...string) *taskrun.Task {
		return run(arn, "controller", "controller", `"controller": {"partitionsEnabled": true, "partition": "p"}`, environment...)
	}
	awaitLog := func(task *taskrun.Task, text string) {
		defer func() { t.Log(task.Log("mesh")) }()
		s.eventually(text, func() bool { return strings.Contains(task.Log("mesh"), text) })
	}
	web := func(arn string) *taskrun.Task {
		task := run(arn, "consul-ecs/web", "mesh-init", `"service": {"port": 8080, "partition": "p", "namespace": "team-1"}`)
		awaitLog(task, "registered")
		s.must(task.Await(t.Context(), "mesh", taskdef.ConditionSuccess))
		return task
	}
	// stored returns the tokens and instances as the general API lists them.
	stored := func() string {
		opts := &api.QueryOptions{Partition: partition, Namespace: "team-1"}
		tokens, _, err := s.client.ACL().TokenList(opts)
		s.must(err)
		instances, _, err := s.client.Catalog().Connect("web", "", opts)
		s.must(err)
		text, err := json.Marshal([]any{tokens, instances})
		s.must(err)
		return string(text)
	}
	stop := func(task *taskrun.Task) { task.Stop("test"); <-task.Done() }

	awaitLog(control(east, "LICTOR_CLUSTER=prod"), "LICTOR_CLUSTER: a controller that logs in cannot decide")
	first := control(east)
	awaitLog(first, "lists this task's role")
	role := demoRoles + "controller"
	file := controllersFile(partition, aclsetup.Controller{Role: role, ClusterARN: east}, aclsetup.Controller{Role: role, ClusterARN: west})
	s.setup(file, "-yes")
	awaitLog(first, "namespace created")
	running, killed := web(east), web(east)

	withToken := control(west, "CONSUL_HTTP_TOKEN="+localserver.Management)
	s.eventually("the node", func() bool {
		var inventory ecsstatus.Inventory
		_, err := s.client.Raw().Query("/v1/controller/tasks/"+west, &inventory, &api.QueryOptions{Partition: partition})
		return err == nil && inventory.HasNode
	})
	stop(withToken)
	s.setup(file, "-plan")
	other := web(west)
	stop(other)
	_, err = s.client.ACL().TokenDelete(s.controllerTokens(partition, east)[0].AccessorID, &api.WriteOptions{Partition: partition})
	s.must(err)
	stop(killed)
	awaitLog(first, "removed a stopped task")
	if got := stored(); strings.Contains(got, killed.ID) || !strings.Contains(got, running.ID) || !strings.Contains(got, other.ID) {
		t.Errorf("the servers have %s, want all tasks but %s", got, killed.ID)
	}
	second := control(west)
	s.eventually("the cleanup of the second cluster", func() bool { return !strings.Contains(stored(), other.ID) })
	for arn, task := range map[string]*taskrun.Task{east: first, west: second} {
		stop(task)
		log, tokens := task.Log("mesh"), s.controllerTokens(partition, arn)
		if len(tokens) > 0 || task.Container("mesh").ExitCode != 0 || strings.Contains(log, "failed to") {
			t.Errorf("the controller of %s left %d tokens, want none and no failure:\n%s", arn, len(tokens), log)
		}
	}
}

func TestControllers_OnlyTasksReadOtherNamespaces(t *testing.T) {
	fixture, untagged := awslocal.Demo(), awslocal.DemoServiceRole("nameless", "")
	untagged.Tags = nil
	fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, untagged)
	s := newSite(t, fixture)
	file := controllersFile("", aclsetup.Controller{Role: demoRoles + "controller", ClusterARN: ecsARN, Partition: "default"})
	file["roles"] = roleList{demoRoles + "other/outsider": {"listed"}}
	s.setup(file, "-yes")
	s.setup(file, "-plan")
	_, _, err := s.client.Namespaces().Create(&api.Namespace{Name: "shop"}, nil)
	s.must(err)
	db := &api.AgentService{Service: "db", Namespace: "shop", Port: 1, Connect: &api.AgentServiceConnect{Native: true}}
	_, err = s.client.Catalog().Register(&api.CatalogRegistration{Node: "n", Address: "127.0.0.1", Service: db}, nil)
	s.must(err)
	finds := func(token string) bool {
		instances, _, err := s.client.Health().Connect("db", "", false, &api.QueryOptions{Namespace: "shop", Token: token})
		s.must(err)
		return len(instances) > 0
	}
	if finds("anonymous") {
		t.Error("the anonymous token reads the catalog")
	}
	for _, role := range []string{"api", "outsider"} {
		if s.become(role); !finds(s.send(services, s.sign(s.serverID()), "").SecretID) {
			t.Errorf("a task with the role %s does not find the service of another namespace", role)
		}
	}
	s.become("nameless")
	s.send(services, s.sign(""), "Unexpected response code")
}

// A binding rule for a service would let the controller log in, but without its permissions.
func TestControllers_AdviceAfterDeletion(t *testing.T) {
	s := newPlaneSite(t, awslocal.Demo())
	acl := s.client.ACL()
	name := aclsetup.ControllerMethod(ecsARN)
	id := aclsetup.ControllerServerID("prod")
	file := controllersFile("", aclsetup.Controller{Role: demoRoles + "controller", ClusterARN: ecsARN})
	s.setup(file, "-yes")

	for deleted, remove := range map[string]func(){
		"binding rule": func() {
			rules, _, err := acl.BindingRuleList(name, nil)
			s.must(err)
			_, err = acl.BindingRuleDelete(rules[0].ID, nil)
			s.must(err)
		},
		"policy": func() {
			policy, _, err := acl.PolicyReadByName(name, nil)
			s.must(err)
			_, err = acl.PolicyDelete(policy.ID, nil)
			s.must(err)
		},
	} {
		remove()
		if s.controllerLogin("controller", id)() == nil {
			t.Fatalf("a login succeeded without the %s", deleted)
		}
		bearer, err := awsiam.NewBearerToken(t.Context(), awsiam.BearerInput{ServerIDHeaderValue: id})
		s.must(err)
		var advice struct{ Change, Command string }
		_, err = s.client.Raw().Write("/v1/acl/login/explain", object{"AuthMethod": name, "BearerToken": bearer.Reveal()}, &advice, nil)
		s.must(err)
		if !strings.Contains(advice.Change, "run lictor setup") || advice.Command != "" {
			t.Errorf("without the %s the advice is %q, want only lictor setup", deleted, advice)
		}

		s.setup(file, "-yes")
		s.must(s.controllerLogin("controller", id)())
	}
}
