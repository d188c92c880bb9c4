package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// Scopes of tasks without a client agent.
const (
	dataplanePartition = "team-a"
	dataplaneCluster   = "prod" // ECS cluster
	dataplaneNode      = clusterARN + dataplaneCluster
	clusterARN         = "arn:aws:ecs:" + region + ":" + awslocal.DemoAccount + ":cluster/"
)

var dataplaneContainers = []string{"app", "consul-ecs-mesh-init", "consul-dataplane", "consul-ecs-health-sync"}

// dataplaneWorld runs tasks with the definitions of the published Terraform modules for consul-ecs 0.10.
type dataplaneWorld struct {
	*ecsWorld
	ctx        context.Context
	api        *api.Client
	ecsCluster string
}

// Two services register with the servers. One of them runs twice: with the published client modules between Envoy and
// the servers, and with our own dataplane. Calls through the mesh follow the intentions, and stopped tasks leave no
// data in the cluster.
func TestTasks_WithoutAgent(t *testing.T) {
	tier.In(t, "release:tasks", "release:containers")
	t.Parallel()
	all := images()
	all["demo"] = taskrun.Image{Files: map[string]string{"/usr/local/bin/lictor": filepath.Join(binaries(), "lictor")}}
	all["ours"] = taskrun.Image{Files: map[string]string{"/usr/local/bin/consul-dataplane": filepath.Join(binaries(), "consul-ecs")}}
	all["published"] = taskrun.Image{Files: map[string]string{
		"/usr/local/bin/consul-dataplane": programs.Path("test/e2e/dataplane"), "/usr/local/bin/envoy": realenvoy.Path(t),
	}}
	base := newECS(t, "", taskrun.Options{HealthInterval: time.Second, Images: all})
	ctx, cancel := context.WithTimeout(t.Context(), lifeTime)
	defer cancel()
	w := &dataplaneWorld{ecsWorld: base, ctx: ctx, api: base.servers[1].api(), ecsCluster: dataplaneCluster}
	controller := w.control(t)
	w.letAWSSign(t)
	w.play(t, w.run(t, "api", "default", "published"), w.run(t, "web", "team-1", "published"), w.run(t, "web", "team-1", "ours"))
	if n := w.aws.Total(awslocal.Counter{Service: "iam", Action: "GetRole"}).Calls; n > 0 {
		t.Errorf("servers have asked IAM %d times who logs in", n)
	}
	controller.Stop("the test is over")
	stopped(t, controller, lifeTime)
	w.stopDeregistered(t, w.run(t, "api", "default", "ours"))
}

// stopDeregistered removes the service of a task of api from the catalog, as an operator may, and then stops the task.
func (w *dataplaneWorld) stopDeregistered(t *testing.T, task *taskrun.Task) {
	t.Helper()
	w.until(t, "api is healthy", func() error { return w.healthy("api", "default", 1) })
	found, _, err := w.api.Catalog().Service("api", "", (&api.QueryOptions{Partition: dataplanePartition}).WithContext(w.ctx))
	if err != nil || len(found) != 1 {
		t.Fatalf("instances of api = %v, %v", found, err)
	}
	service := &api.CatalogDeregistration{Node: found[0].Node, ServiceID: found[0].ServiceID, Partition: dataplanePartition}
	if _, err := w.api.Catalog().Deregister(service, (&api.WriteOptions{}).WithContext(w.ctx)); err != nil {
		t.Fatal(err)
	}
	w.end(t, task)
}

// letAWSSign configures the controller's auth method to accept tokens signed by AWS.
func (w *dataplaneWorld) letAWSSign(t *testing.T) {
	t.Helper()
	issuer, err := w.aws.issue(w.ctx)
	if err != nil {
		t.Fatal(err)
	}
	w.until(t, "there is an auth method", func() error {
		method, _, err := w.api.ACL().AuthMethodRead(aclsetup.DefaultServiceMethod, (&api.QueryOptions{Partition: dataplanePartition}).WithContext(w.ctx))
		if err != nil || method == nil || !strings.Contains(fmt.Sprint(method.Config), awslocal.DemoAccount) { // the controller's last change of the method
			return errors.Join(errors.New("there is none yet"), err)
		}
		method.Config["WebIdentityIssuers"] = []string{issuer}
		_, _, err = w.api.ACL().AuthMethodUpdate(method, (&api.WriteOptions{Partition: dataplanePartition}).WithContext(w.ctx))
		return err
	})
}

// play makes callers call callee, and stops all tasks.
func (w *dataplaneWorld) play(t *testing.T, callee *taskrun.Task, callers ...*taskrun.Task) {
	t.Helper()
	tasks := append(callers, callee)
	for _, task := range tasks {
		if err := task.Await(w.ctx, "app", taskdef.ConditionHealthy); err != nil {
			t.Fatal(err)
		}
	}
	w.until(t, "both services are healthy", func() error {
		return errors.Join(w.healthy("api", "default", 1), w.healthy("web", "team-1", len(callers)))
	})

	all := func(hold func(status int, text string, err error) error) func() error {
		return func() (err error) {
			for _, caller := range callers {
				err = errors.Join(err, hold(call(w.ctx, caller)))
			}
			return err
		}
	}
	w.until(t, "nobody may call before an intention says so", all(refused))
	intention := &api.ServiceIntentionsConfigEntry{
		Kind: api.ServiceIntentions, Name: "api", Partition: dataplanePartition, Namespace: "default",
		Sources: []*api.SourceIntention{{Name: "web", Partition: dataplanePartition, Namespace: "team-1", Action: api.IntentionActionAllow}},
	}
	w.write(t, intention)
	w.until(t, "web calls api", all(reached))
	intention.Sources[0].Action = api.IntentionActionDeny
	w.write(t, intention)
	w.until(t, "the intention refuses web", all(refused))
	w.end(t, tasks...)
}

// end stops tasks and checks that no data remains in the cluster.
func (w *dataplaneWorld) end(t *testing.T, tasks ...*taskrun.Task) {
	t.Helper()
	w.stop(t, tasks...)
	w.nothingIsLeft(t, dataplanePartition, "*")
}

// stop stops tasks and checks that their containers succeed.
func (w *dataplaneWorld) stop(t *testing.T, tasks ...*taskrun.Task) {
	t.Helper()
	for _, task := range tasks {
		task.Stop("the service is scaled in")
	}
	for _, task := range tasks {
		stopped(t, task, lifeTime)
		for _, name := range dataplaneContainers {
			if c := task.Container(name); c.ExitCode != 0 || c.Reason != "" {
				t.Errorf("%s ended with %+v", name, c)
			}
		}
	}
}

// control runs consul-ecs controller.
func (w *dataplaneWorld) control(t *testing.T) *taskrun.Task {
	t.Helper()
	return w.controlWith(t, "dc1", fmt.Sprintf(`{"iamRolePath":"/consul-ecs/","partition":%q,"partitionsEnabled":true}`, dataplanePartition))
}

// controlWith runs consul-ecs controller with settings of its own.
func (w *dataplaneWorld) controlWith(t *testing.T, datacenter, settings string) *taskrun.Task {
	t.Helper()
	if _, err := w.aws.PutSecret(awslocal.DemoAccount, region, "my-consul-bootstrap-token", w.management); err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf(`{"bootstrapDir":"/consul","controller":%s,
"consulServers":{"defaults":{"tls":true,"tlsServerName":"server.%s.consul"},"grpc":{"port":8503},"hosts":%q,"http":{"https":true,"port":8501},"skipServerWatch":false}}`,
		settings, datacenter, w.hosts())
	return w.task(t, parseTask(t, []byte(fill(readTestdata(t, "dataplane-controller.json"), true, "<config>", config))), "consul-ecs-controller")
}

// run runs the task of a service with a dataplane image.
func (w *dataplaneWorld) run(t *testing.T, name, namespace, dataplane string) *taskrun.Task {
	t.Helper()
	return w.task(t, parseTask(t, []byte(w.definitionJSON(t, name, namespace, dataplane))), dataplaneContainers...)
}

func (w *dataplaneWorld) definitionJSON(t *testing.T, name, namespace, dataplane string) string {
	t.Helper()
	named := []string{"<name>", name, "<partition>", dataplanePartition, "<namespace>", namespace}
	config := fill(readTestdata(t, "dataplane-config.json"), true, append(named, "<servers>", w.hosts())...)
	return fill(readTestdata(t, "dataplane.json"), true, append(named, "<dataplane>", dataplane, "<config>", config)...)
}

func (w *dataplaneWorld) task(t *testing.T, d *taskdef.Definition, containers ...string) *taskrun.Task {
	t.Helper()
	task, err := w.runner.Run(taskrun.Spec{Definition: d, Cluster: w.ecsCluster, Region: region})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { explain(t, task, containers...) })
	return task
}

// hosts returns a command that prints the servers' addresses.
func (w *dataplaneWorld) hosts() string {
	command := "exec=echo"
	for _, h := range w.servers {
		command += " " + h.addr()
	}
	return command
}

// until retries until holds returns no error.
func (w *dataplaneWorld) until(t *testing.T, what string, holds func() error) {
	t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		err := holds()
		if err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-w.ctx.Done():
			t.Fatalf("not so: %s: %v", what, err)
		}
	}
}

// healthy returns an error unless a service and its proxy have this number of passing instances.
func (w *dataplaneWorld) healthy(name, namespace string, instances int) error {
	return errors.Join(w.passing(name, namespace, instances), w.passing(name+"-sidecar-proxy", namespace, instances))
}

func (w *dataplaneWorld) passing(service, namespace string, instances int) error {
	list, _, err := w.api.Health().Service(service, "", true, (&api.QueryOptions{Partition: dataplanePartition, Namespace: namespace}).WithContext(w.ctx))
	if err == nil && len(list) != instances {
		err = fmt.Errorf("%s has %d healthy instances", service, len(list))
	}
	return err
}

func (w *dataplaneWorld) write(t *testing.T, e api.ConfigEntry) {
	t.Helper()
	if ok, _, err := w.api.ConfigEntries().Set(e, (&api.WriteOptions{}).WithContext(w.ctx)); err != nil || !ok {
		t.Fatal(ok, err)
	}
}

// call returns the response of the upstream api, requested by the application of a task.
func call(ctx context.Context, task *taskrun.Task) (status int, text string, err error) {
	client := http.Client{Transport: &http.Transport{DialContext: task.DialContext, DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:9090/api", nil)
	if err != nil {
		return 0, "", err
	}
	res, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return res.StatusCode, string(body), err
}

func reached(status int, text string, err error) error {
	if err == nil && (status != http.StatusOK || text != "api says: Hello from api.\n") {
		err = fmt.Errorf("%d: %s", status, text)
	}
	return err
}

func refused(status int, text string, err error) error {
	if err == nil && (status != http.StatusBadGateway || !strings.Contains(text, "web cannot call api")) {
		err = fmt.Errorf("%d: %s", status, text)
	}
	return err
}

// nothingIsLeft checks that the node of the ECS cluster has no services, and that no token of a task's login exists.
func (w *dataplaneWorld) nothingIsLeft(t *testing.T, partition, namespace string) {
	t.Helper()
	everywhere := (&api.QueryOptions{Partition: partition, Namespace: namespace}).WithContext(w.ctx)
	node, _, err := w.api.Catalog().NodeServiceList(clusterARN+w.ecsCluster, everywhere)
	if err != nil || node.Node == nil || len(node.Services) > 0 {
		t.Errorf("on the cluster's node: %+v, %v", node, err)
	}
	tokens, _, err := w.api.ACL().TokenList(everywhere)
	if err != nil {
		t.Fatal(err)
	}
	for _, token := range tokens {
		if strings.Contains(token.Description, "created via login") {
			t.Errorf("left: %+v", token)
		}
	}
}
