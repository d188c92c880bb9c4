package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

const healthSyncContainer = "consul-ecs-health-sync"

// deployment runs tasks as lictor task-definition writes them, of applications without a health check.
type deployment struct {
	*dataplaneWorld
	args []string // of lictor task-definition
}

// Under constant calls, a revision that takes 10 s to listen replaces another one. Then its helpers are killed,
// and an application takes the port of an upstream.
func TestTasks_RollingDeployment(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	for _, tc := range []struct {
		name, proxy, essential string
		args                   []string
	}{
		{"Envoy", "consul-dataplane", "consul-dataplane", []string{"-kind=dataplane"}},
		{"built-in proxy", "consul-dataplane", "consul-dataplane", []string{"-kind=dataplane", "-envoy-image="}},
		{"client agent", "sidecar-proxy", "consul-client", nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, tc.args)
			old := d.run(t, 1, d.define(t, "api", "exec lictor demo-service -name old 127.0.0.1:9090"))
			d.until(t, "the old revision passes", func() error { return d.revisionPasses(1) }) // else the first calls fail
			const web = "exec lictor demo-service -name web -upstream api=127.0.0.1:1234 127.0.0.1:9090"
			client := d.run(t, 1, d.define(t, "web", web, "-upstream=api:1234"))
			calls := d.countCalls(t, tc.name, client)
			calls.until(t, "old", 10)

			problems := d.watchOverview(t)
			next := d.run(t, 2, d.define(t, "api", "sleep 10; exec lictor demo-service -name new 127.0.0.1:9090"))
			d.awaitHealthy(t, next)
			d.until(t, "the new revision passes", func() error { return d.revisionPasses(2) })
			old.Stop("the deployment replaces it")
			stopped(t, old, lifeTime)
			counted := calls.until(t, "new", 50)
			if t.Log(counted); counted.failed > 0 {
				t.Errorf("during the deployment %s", counted)
			}
			if found := problems(); len(found) > 0 {
				t.Errorf("during the deployment the overview reports %q", found)
			}

			next.KillContainer(healthSyncContainer)
			d.until(t, "health-sync is restarted", func() error {
				if c := next.Container(healthSyncContainer); c.Restarts != 1 || c.Health != awslocal.Healthy {
					return fmt.Errorf("%+v", c)
				}
				return d.revisionPasses(2)
			})
			if counted := calls.next(t, 10); counted.failed > 0 {
				t.Errorf("during the restart of health-sync %s", counted)
			}
			next.KillContainer(tc.essential)
			stopped(t, next, lifeTime)

			d.takenUpstreamPort(t, tc.proxy)
		})
	}
}

// Under constant calls a service changes from the kind dataplane to a sidecar whose application starts late, and then to a sidecar
// with the other proxy.
func TestTasks_ChangeToSidecar(t *testing.T) {
	tier.In(t, "release:tasks", "release:containers-faults")
	t.Parallel()
	d := newDeployment(t, nil)
	const serve = "exec lictor demo-service -name %s 127.0.0.1:9090"
	old := d.run(t, 1, d.define(t, "api", fmt.Sprintf(serve, "old"), "-kind=dataplane", "-envoy-image="))
	d.until(t, "the old revision passes", func() error { return d.revisionPasses(1) })
	web := d.define(t, "web", fmt.Sprintf(serve, "web -upstream api=127.0.0.1:1234"), "-upstream=api:1234", "-kind=sidecar")
	calls := d.countCalls(t, "Envoy", d.run(t, 1, web))
	calls.until(t, "old", 10)
	problems := d.watchOverview(t)
	for i, proxy := range []string{"builtin", "envoy"} {
		next := d.run(t, 2+i, d.define(t, "api", "sleep 3; "+fmt.Sprintf(serve, proxy), "-kind=sidecar", "-envoy-image=", "-proxy="+proxy))
		d.awaitHealthy(t, next)
		d.until(t, "the new revision passes", func() error { return d.revisionPasses(2 + i) })
		old.Stop("the deployment replaces it")
		stopped(t, old, lifeTime)
		counted := calls.until(t, proxy, 50)
		if t.Log(counted); counted.failed > 0 {
			t.Errorf("during the change to %s %s", proxy, counted)
		}
		old = next
	}
	if found := problems(); len(found) > 0 {
		t.Errorf("during the deployments the overview reports %q", found)
	}
}

// sidecarWithEnvoy returns an image with the programs of consul-ecs-envoy.
func sidecarWithEnvoy(t *testing.T) taskrun.Image {
	image := images()["consul-ecs"]
	image.Files["/usr/local/bin/envoy"] = realenvoy.Path(t)
	return image
}

// serviceProblems returns the overview's problems with calls and tasks.
func (d *deployment) serviceProblems() (found []string) {
	var all []attentionapi.Concern
	if _, err := d.api.Raw().Query("/v1/operator/attention", &all, nil); err != nil {
		return []string{err.Error()}
	}
	for _, c := range all {
		for _, i := range c.Items {
			if i.About == "service" {
				found = append(found, i.What)
			}
		}
	}
	return found
}

// watchOverview waits until the first tasks have started, and then collects serviceProblems until the returned function is called.
func (d *deployment) watchOverview(t *testing.T) (problems func() []string) {
	d.until(t, "the overview has no problems", func() error {
		if found := d.serviceProblems(); len(found) > 0 {
			return fmt.Errorf("%q", found)
		}
		return nil
	})
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan []string, 1)
	go func() {
		var found []string
		for tick := time.Tick(250 * time.Millisecond); ctx.Err() == nil; <-tick {
			found = slices.Compact(append(found, d.serviceProblems()...))
		}
		result <- found
	}()
	return func() []string {
		cancel()
		return <-result
	}
}

func newDeployment(t *testing.T, args []string) *deployment {
	t.Helper()
	all := images()
	all["app"] = taskrun.Image{Files: map[string]string{"/usr/local/bin/lictor": filepath.Join(binaries(), "lictor")}}
	all["envoy"] = taskrun.Image{Files: map[string]string{"/usr/local/bin/envoy": realenvoy.Path(t)}}
	all["consul-ecs-envoy"] = sidecarWithEnvoy(t)
	base := newDatacenter(t, "dc1", 1, "", taskrun.Options{HealthInterval: time.Second, RestartPeriod: time.Second, Images: all})
	ctx, cancel := context.WithTimeout(t.Context(), lifeTime)
	t.Cleanup(cancel)
	w := &dataplaneWorld{ecsWorld: base, ctx: ctx, api: base.servers[0].api(), ecsCluster: dataplaneCluster}
	w.setUp(t, "")
	node := &api.CatalogRegistration{Node: dataplaneNode, Address: "127.0.0.1", NodeMeta: map[string]string{"synthetic-node": "true"}}
	if _, err := w.api.Catalog().Register(node, nil); err != nil {
		t.Fatal(err)
	}
	w.operate(t, "intention", "create", "-allow", "web", "api")
	return &deployment{w, args}
}

// define returns the definition of a service whose application is a shell command.
func (d *deployment) define(t *testing.T, service, command string, args ...string) *taskdef.Definition {
	t.Helper()
	args = append(args, "-service", service, "-task-role", "arn:aws:iam::"+awslocal.DemoAccount+":role/consul-ecs/"+service)
	definition := d.decoratedFile(t, "unchecked.json", append(args, d.args...)...)
	definition.Containers[0].Command = []string{"sh", "-c", command}
	for i, c := range definition.Containers {
		if slices.Contains(c.Command, "-envoy-executable-path") {
			definition.Containers[i].Command = append(c.Command, "--", "--concurrency", "1")
		}
	}
	return definition
}

// takenUpstreamPort checks that a proxy ends with the reason if the application has the port of an upstream.
func (d *deployment) takenUpstreamPort(t *testing.T, proxy string) {
	t.Helper()
	definition := d.define(t, "web", "exec lictor demo-service -name web 0.0.0.0:1234", "-upstream=api:1234", "-port=0")
	app, meshInit := &definition.Containers[0], &definition.Containers[1]
	app.HealthCheck = &taskdef.HealthCheck{Command: []string{"CMD", "lictor", "demo-service", "-healthy-unless", "/sick", "127.0.0.1:1234"}}
	app.DependsOn, meshInit.DependsOn = nil, []taskdef.Dependency{{Container: app.Name, Condition: taskdef.ConditionHealthy}}
	task := d.run(t, 1, definition)
	stopped(t, task, time.Minute)
	log := strings.ToLower(task.Log(proxy))
	if c := task.Container(proxy); c.ExitCode != 1 || !strings.Contains(log, ":1234") || !strings.Contains(log, "address already in use") {
		t.Errorf("%s = %+v, want the exit code 1, and the port in its log", proxy, c)
	}
}

func (d *deployment) run(t *testing.T, revision int, definition *taskdef.Definition) *taskrun.Task {
	t.Helper()
	task, err := d.runner.Run(taskrun.Spec{Definition: definition, Revision: revision, Cluster: d.ecsCluster, Region: region})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, c := range definition.Containers {
			explain(t, task, c.Name)
		}
	})
	return task
}

// awaitHealthy waits until ECS would stop the old tasks of a deployment. By then the application has to listen.
func (d *deployment) awaitHealthy(t *testing.T, task *taskrun.Task) {
	t.Helper()
	if err := task.Await(d.ctx, cmp.Or(task.Container(healthSyncContainer).Name, ecsconfig.DrainContainer),
		taskdef.ConditionHealthy); err != nil {
		t.Fatal(err)
	}
	conn, err := task.DialContext(d.ctx, "tcp", "127.0.0.1:9090")
	if err != nil {
		t.Fatalf("the task is healthy before its application listens: %v", err)
	}
	_ = conn.Close()
}

// revisionPasses returns an error unless the mesh has one passing instance of a revision of api.
func (d *deployment) revisionPasses(revision int) error {
	filter := fmt.Sprintf(`Service.Meta["task-family"] == "web" and Service.Meta["task-revision"] == "%d"`, revision)
	list, _, err := d.api.Health().Connect("api", "", true, (&api.QueryOptions{Filter: filter}).WithContext(d.ctx))
	switch {
	case err != nil:
		return err
	case len(list) != 1:
		return fmt.Errorf("%d passing instances", len(list))
	case list[0].Service.Meta["availability-zone-id"] == "":
		return errors.New("the instance has no zone ID")
	}
	return nil
}
