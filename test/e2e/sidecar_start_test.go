package e2e

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

// A generated task whose sidecar cannot start stops with the cause. One that can start does, without root.
func TestTasks_SidecarStart(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	d := newDeployment(t, nil)
	define := func(args ...string) (*taskdef.Definition, *taskdef.Container) {
		args = append(args, "-kind=sidecar", "-envoy-image=")
		definition := d.define(t, "api", "exec lictor demo-service -name api 127.0.0.1:9090", args...)
		return definition, &definition.Containers[1]
	}
	for _, tc := range []struct{ variable, value, cause string }{
		{ecsconfig.AddressVariable, "https://127.0.0.1:1", "no server can be reached"},
		{"CONSUL_ECS_GRPC_PORT", "1", "gRPC port 1"},
		{ecsconfig.ServiceVariable, "other", "service:write"},
	} {
		definition, sidecar := define()
		sidecar.Environment = append(sidecar.Environment, taskdef.NameValue{Name: tc.variable, Value: tc.value},
			taskdef.NameValue{Name: ecsconfig.StartTimeoutVariable, Value: "3s"})
		task := d.run(t, 1, definition)
		stopped(t, task, 2*time.Minute)
		_, last, _ := strings.Cut(task.Log(sidecar.Name), "the task has not started")
		if code := task.Container(sidecar.Name).ExitCode; code != 1 || !strings.Contains(last, tc.cause) {
			t.Errorf("with %s=%s: exit code %d after %q, want 1 and %q", tc.variable, tc.value, code, last, tc.cause)
		}
		if task.Await(d.ctx, definition.Containers[0].Name, taskdef.ConditionStart) == nil {
			t.Errorf("with %s=%s the application has started", tc.variable, tc.value)
		}
	}

	definition, sidecar := define("-upstream=web.service.consul:80")
	if installed.DockerHost() == "" { // the image has no shell
		sidecar.Secrets = []taskdef.Secret{{Name: "CA", ValueFrom: sidecar.Secrets[0].ValueFrom}}
		const script = `echo "$CA" >%[1]s; CONSUL_CACERT=%[1]s exec consul-ecs sidecar`
		sidecar.EntryPoint, sidecar.Command = []string{"sh", "-ec"}, []string{fmt.Sprintf(script, "/tmp/ca.pem")}
	}
	task := d.run(t, 2, definition)
	d.awaitHealthy(t, task)
	conn, err := task.DialContext(d.ctx, "tcp", "127.0.0.1:80")
	if err == nil {
		_ = conn.Close()
	}
	listens := err == nil || errors.Is(err, syscall.ECONNRESET) // the upstream has no instance, so the proxy resets at once
	if !listens || task.Container(sidecar.Name).Known != awslocal.Running {
		t.Fatalf("the upstream of a sidecar with the user %s: %v", sidecar.User, err)
	}
}
