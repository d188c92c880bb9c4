package e2e

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// Applications of tasks with a transparent proxy call services by name, without configured upstreams. The definitions are
// those of lictor task-definition.
func TestDocker_TransparentProxy(t *testing.T) {
	tier.In(t, "release:containers", "release:containers-publish")
	installed.Docker(t)
	all := images()
	all["envoy"] = taskrun.Image{Files: map[string]string{"/usr/local/bin/envoy": realenvoy.Path(t)}}
	w := newECS(t, "", taskrun.Options{HealthInterval: time.Second, Images: all})
	ctx, cancel := context.WithTimeout(t.Context(), lifeTime)
	defer cancel()
	w.setUp(t, "")
	client := w.servers[0].api()
	if _, err := client.Catalog().Register(&api.CatalogRegistration{Node: dataplaneNode, Address: "127.0.0.1", NodeMeta: map[string]string{"synthetic-node": "true"}}, nil); err != nil {
		t.Fatal(err)
	}
	w.operate(t, "intention", "create", "-allow", "web", "api")
	run := func(name, kind string) *taskrun.Task {
		t.Helper()
		d := w.decorated(t, "-kind", kind, "-launch-type", "EC2", "-transparent", "-service", name,
			"-task-role", "arn:aws:iam::"+awslocal.DemoAccount+":role/consul-ecs/"+name)
		d.Containers[0].Command = []string{"lictor", "demo-service", "-name", name, "0.0.0.0:9090"}
		d.Containers[0].HealthCheck.Command = []string{"CMD", "lictor", "demo-service", "-healthy-unless", "/tmp/sick", "127.0.0.1:9090"}
		task, err := w.runner.Run(taskrun.Spec{Definition: d, Cluster: "prod", Region: region, LaunchType: taskdef.EC2})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { explain(t, task, append([]string{"consul-ecs-sidecar"}, dataplaneContainers...)...) })
		return task
	}
	api, web, sidecar := run("api", "dataplane"), run("web", "dataplane"), run("web", "sidecar")
	for _, task := range []*taskrun.Task{api, web, sidecar} {
		if err := task.Await(ctx, "app", taskdef.ConditionHealthy); err != nil {
			t.Fatal(err)
		}
	}
	for _, task := range []*taskrun.Task{web, sidecar} {
		out, err := task.Exec(ctx, "app", "curl", "--silent", "--show-error", "--retry", "120", "--retry-all-errors", "--retry-delay", "1",
			"http://api.virtual.consul")
		if err != nil || !strings.Contains(out, "Hello from api.") {
			t.Errorf("web got %q from api: %v", out, err)
		}
	}
}
