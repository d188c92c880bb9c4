//go:build ci || release

package terraform

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"
	"github.com/zclconf/go-cty/cty"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/relay"
)

// localAccount runs the modules' containers in the local ECS. Directories stand for EFS, relays for Cloud Map,
// and deploy for the scheduler of a service with a minimum of 100 %.
type localAccount struct {
	*permissionsTest
	ctx     context.Context
	runner  *taskrun.Runner
	secrets *secretsmanager.Client
	arns    map[string]string
	efs     string
	module  *module
	roleARN string
	lost    time.Time // when servers were last lost

	mu      sync.Mutex
	servers [3]*taskrun.Task
	started []*taskrun.Task
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newLocalAccount(t *testing.T, image string) *localAccount {
	engine := must(taskrun.OpenEngine(t.Context(), installed.Docker(t)))
	local := must(awslocal.New(awslocal.Fixture{Accounts: []awslocal.Account{{ID: account, Users: []awslocal.User{{
		Name: "administrator", ID: "AIDA0000000000001",
		AccessKeys:  []awslocal.AccessKey{{ID: "AKIA0000000000001", Secret: awslocal.DemoSecret}},
		Permissions: []awslocal.Permission{{Action: []string{"*"}, Resource: []string{"*"}}},
	}}}}}, awslocal.Options{}))
	if err := local.Start(context.Background(), ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = local.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	endpoint := aws.String(local.URL())
	a := &localAccount{ctx: ctx, arns: map[string]string{}, efs: t.TempDir(), module: read(t, "servers")}
	a.permissionsTest = &permissionsTest{T: t, aws: local}
	a.roles = iam.New(iam.Options{Region: ecsRegion, BaseEndpoint: endpoint, Credentials: administrator})
	a.secrets = secretsmanager.New(secretsmanager.Options{Region: ecsRegion, BaseEndpoint: endpoint, Credentials: administrator})
	generated := map[string]cty.Value{}
	for _, name := range []string{"ca_cert", "ca_key", "gossip_key", "management_token"} {
		a.arns[name] = *must(a.secrets.CreateSecret(ctx, &secretsmanager.CreateSecretInput{Name: &name})).ARN
		generated[name] = object("arn", cty.StringVal(a.arns[name]))
	}
	a.module.state = map[string]cty.Value{"aws_secretsmanager_secret": object("generated", cty.ObjectVal(generated))}
	a.roleARN = a.role("server", "/", "", a.module.policies("{"+place+`"consul_image": "", "clients": []}`, "")...)

	local.CreateBucket(awslocal.Bucket{Name: "backups", Account: account})
	network := must(taskrun.NewNetwork())
	t.Cleanup(func() { _ = network.Close() })
	for _, host := range []string{"127.0.0.1", network.Addr()} {
		for _, port := range []string{":8501", ":8503"} {
			must(relay.Start(host+port, func() string { return a.healthyServer() + port }))
		}
	}
	hosts := filepath.Join(a.efs, "hosts")
	lines := "127.0.0.1 localhost\n" + network.Addr() + " server.consul.internal\n"
	if err := os.WriteFile(hosts, []byte(lines), 0o644); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{"/etc/hosts": hosts}
	a.runner = must(taskrun.New(local, taskrun.Options{
		Dir: t.TempDir(), Network: network, Engine: engine, HealthInterval: 2 * time.Second, HealthBackoff: true,
		Images: map[string]taskrun.Image{
			"consul:1": {Name: image}, "consul:2": {Name: image},
			"consul-ecs": {Name: image, Files: files, EntryPoint: []string{"consul-ecs"}},
		},
	}))
	t.Cleanup(func() {
		for _, task := range a.started {
			if log := task.Log("consul") + task.Log("consul-ecs-mesh-init"); t.Failed() {
				t.Logf("%s %s:\n%s", task.IPv4, task.Reason(), log[max(0, len(log)-2500):])
			}
		}
		_ = a.runner.Close()
	})
	return a
}

// hasBackup reports whether the bucket has a snapshot from after a time.
func (a *localAccount) hasBackup(after time.Time) bool {
	objects, _ := a.aws.Objects("backups")
	for key, object := range objects {
		if strings.HasPrefix(key, "consul-snapshot/") && object.Modified.After(after) {
			return true
		}
	}
	return false
}

// healthyServer returns the address of a server that accepts connections, as a client finds one among the DNS records.
func (a *localAccount) healthyServer() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := len(a.started) - 1; i >= 0; i-- {
		task := a.started[i]
		if c := task.Container("consul"); c.Health == awslocal.Healthy && c.Known == awslocal.Running && task.Reason() == "" &&
			!strings.Contains(task.Log("consul"), "a new task has taken over the data") {
			return task.IPv4
		}
	}
	return "127.0.0.2" // nothing listens there
}

func (a *localAccount) run(definition map[string]any) *taskrun.Task {
	definition["networkMode"], definition["memory"] = "awsvpc", "1024"
	text := strings.ReplaceAll(string(must(json.Marshal(definition))), `\"SettleSeconds\":30`, `\"SettleSeconds\":3`) // no DNS cache
	task := must(a.runner.Run(taskrun.Spec{
		Definition: must(taskdef.Parse([]byte(text))), Cluster: "prod", Region: ecsRegion,
		Tags: map[string]string{"consul.hashicorp.com/mesh": fmt.Sprint(definition["family"] == "web" || definition["family"] == "api")},
	}))
	a.mu.Lock()
	defer a.mu.Unlock()
	a.started = append(a.started, task)
	return task
}

func (a *localAccount) volume(name, dir string) map[string]any {
	dir = filepath.Join(a.efs, dir)
	if err := os.MkdirAll(dir, 0o700); err != nil || os.Chown(dir, 65532, 65532) != nil {
		a.Fatalf("cannot create %s for the image's user: %v", dir, err)
	}
	return map[string]any{"name": name, "host": map[string]string{"sourcePath": dir}}
}

// startServers starts a new task for each server, all at once as Terraform does.
func (a *localAccount) startServers(variables string) (tasks []*taskrun.Task) {
	for i, c := range plain(a.T, a.module.locals("{" + place + `"clients": [], ` + variables + "}")["containers"]).([]any) {
		tasks = append(tasks, a.run(map[string]any{
			"family": fmt.Sprint("server-", i+1), "taskRoleArn": a.roleARN, "executionRoleArn": a.roleARN, "containerDefinitions": []any{c},
			"volumes": []any{a.volume("data", fmt.Sprint("server-", i+1)), a.volume("shared", "shared")},
		}))
	}
	return tasks
}

// deploy stops each old task once its successor is healthy.
func (a *localAccount) deploy(variables string) error {
	for i, task := range a.startServers(variables) {
		if err := task.Await(a.ctx, "consul", "HEALTHY"); err != nil {
			return err
		}
		if old := a.servers[i]; old != nil {
			old.Stop("deployment")
			<-old.Done()
		}
		a.servers[i] = task
	}
	return nil
}

// startModule starts the task of the module task or controller.
func (a *localAccount) startModule(module, family, variables string) *taskrun.Task {
	variables = fmt.Sprintf(`{%s"mesh": {"server_addr": "https://server.consul.internal", "https_ca_secret": %q,
		"consul_ecs_image": "consul-ecs"}, %s}`,
		place, a.arns["ca_cert"], variables)
	m := read(a.T, module)
	return a.run(map[string]any{
		"family": family, "containerDefinitions": plain(a.T, m.locals(variables)["containers"]),
		"taskRoleArn":      a.role(family, "/consul-ecs/", family, m.policies(variables, role+"consul-ecs/"+family)...),
		"executionRoleArn": a.execution(family+"-execution", module, variables), "volumes": []any{map[string]string{"name": "consul_data"}},
	})
}

func (a *localAccount) secret(name string) string {
	return *must(a.secrets.GetSecretValue(a.ctx, &secretsmanager.GetSecretValueInput{SecretId: aws.String(a.arns[name])})).SecretString
}

func (a *localAccount) await(what string, done func() bool) {
	a.Helper()
	for !done() {
		select {
		case <-a.ctx.Done():
			a.Fatalf("waited in vain for %s", what)
		case <-time.After(200 * time.Millisecond):
		}
	}
	a.Log(time.Now().Format(time.TimeOnly), what)
}
