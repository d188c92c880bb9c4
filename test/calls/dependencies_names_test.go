//go:build linux && (ci || release)

package calls

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// restartedCaller is a service that calls api by name, and whose proxy gets a signal.
type restartedCaller struct {
	shape   string // of taskShapes
	program string
	signal  syscall.Signal
}

var restartedCallers = map[string]restartedCaller{
	"killed":                {shape: "sidecar", program: "consul-ecs", signal: syscall.SIGKILL},
	"terminated":            {shape: "sidecar", program: "consul-ecs", signal: syscall.SIGTERM},
	"killed-with-envoy":     {shape: "sidecar-envoy", program: "consul-ecs", signal: syscall.SIGKILL},
	"lost-envoy":            {shape: "sidecar-envoy", program: "envoy", signal: syscall.SIGKILL},
	"killed-dataplane":      {shape: "dataplane", program: "consul-ecs", signal: syscall.SIGKILL},
	"dataplane-lacks-envoy": {shape: "dataplane-envoy", program: "envoy", signal: syscall.SIGKILL},
}

func (c restartedCaller) container() string {
	if strings.HasPrefix(c.shape, "dataplane") {
		return "consul-dataplane"
	}
	return harness.SidecarContainer
}

func (c restartedCaller) allowRestart(in *ecs.RegisterTaskDefinitionInput) {
	i := slices.IndexFunc(in.ContainerDefinitions, func(d types.ContainerDefinition) bool { return *d.Name == c.container() })
	in.ContainerDefinitions[i].RestartPolicy = &types.ContainerRestartPolicy{
		Enabled: new(true), RestartAttemptPeriod: new(int32(restartPeriod.Seconds())),
	}
}

func (c restartedCaller) sendSignal(t *testing.T, task *harness.Task) {
	pids, err := task.PIDs(t.Context(), c.container())
	harness.Must(t, err)
	for _, pid := range pids {
		if name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); strings.TrimSpace(string(name)) == c.program {
			_ = syscall.Kill(pid, c.signal) // a health check may have ended
		}
	}
}

// The name api also resolves in DNS, to a port that is open. A caller that lost the name would succeed without the mesh.
func TestDependencies_NamesAfterRestart(t *testing.T) {
	tier.In(t, "release:dependencies")
	t.Parallel()
	d := dependents{System: newSystem(t, harness.Config{})}
	specs := []harness.ServiceSpec{{Name: "api", Port: appPort}}
	for name, c := range restartedCallers {
		specs = append(specs, harness.ServiceSpec{
			Name: name, Flags: taskShapes[c.shape], EditDefinition: c.allowRestart,
			Calls: []workload.Load{{To: "api", Rate: 2, NewConnections: true}},
		})
	}
	d.Start(t, specs...)
	began := time.Now()
	awaitCall := func(caller string, after time.Time, mustSucceed bool) {
		t.Helper()
		harness.Await(t, "a call of "+caller, func() error {
			for _, c := range d.Calls() {
				if c.From == caller && c.Began.After(after) && (!mustSucceed || !c.Failed()) {
					return nil
				}
			}
			return fmt.Errorf("none since %v", after)
		})
	}

	tasks := map[string]*harness.Task{}
	for name := range restartedCallers {
		tasks[name] = d.Service(name).Tasks()[0]
		awaitCall(name, began.Add(restartPeriod), true)
	}
	heal := d.cutOffServers(t)
	for name, c := range restartedCallers {
		c.sendSignal(t, tasks[name])
	}
	for name, c := range restartedCallers {
		harness.Await(t, "the restart of "+name, func() error {
			if container := tasks[name].Container(c.container()); container.Restarts == 0 {
				return fmt.Errorf("the container is %+v", container)
			}
			return nil
		})
	}
	const outage = 10 * time.Second // covers the time for which Go caches the hosts file
	end := time.Now().Add(outage)
	for name := range restartedCallers {
		awaitCall(name, end, false)
	}

	harness.Must(t, heal())
	for name, task := range tasks {
		awaitCall(name, time.Now(), true)
		if task.Reason() != "" {
			t.Errorf("the task of %s stops (%s), want it to recover", name, task.Reason())
		}
		outside := d.Calls().Where(func(c workload.Call) bool { return c.From == name && !c.Failed() && !c.InMesh() })
		if len(outside) > 0 {
			t.Errorf("SAFETY: %d calls of %s have left the mesh, the first is %+v", len(outside), name, outside[0])
		}
	}
}
