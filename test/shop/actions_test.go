//go:build linux && (ci || release)

package shop

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/workload"
)

// inOrder combines actions.
func inOrder(actions ...action) action {
	return func(t *testing.T, system *harness.System) {
		for _, do := range actions {
			do(t, system)
		}
	}
}

// onlyInMesh is for an action on something that only the mesh has.
func onlyInMesh(do action) action {
	return func(t *testing.T, system *harness.System) {
		if system.Plane != nil {
			do(t, system)
		}
	}
}

// runningTasks leaves out the tasks that start or stop.
func runningTasks(system *harness.System, service string) (tasks []*harness.Task) {
	for _, state := range system.Service(service).State().Tasks {
		if state.Status == awslocal.Running {
			tasks = append(tasks, &harness.Task{Task: system.VPC.Runner.Task(state.ID)})
		}
	}
	return tasks
}

// calledTask returns the task that has responded last. A fault there hits a caller with one connection in both systems.
func calledTask(t *testing.T, system *harness.System, service string) *harness.Task {
	calls := system.Calls().Where(func(c workload.Call) bool { return c.To == service && c.Hostname != "" })
	last := calls[len(calls)-1]
	for _, task := range system.Service(service).Tasks() {
		if task.Hostname() == last.Hostname {
			return task
		}
	}
	t.Fatalf("no task of %s has the host name %s", service, last.Hostname)
	return nil
}

func inEachTask(service, container, command string) action {
	return func(t *testing.T, system *harness.System) {
		for _, task := range runningTasks(system, service) {
			task.Shell(t, container, command)
		}
	}
}

// failCalls makes the present tasks of a service fail every call. They stay healthy.
func failCalls(service string) action {
	return inEachTask(service, harness.AppContainer, "touch "+workload.FailFile)
}

func repair(service string) action {
	return inEachTask(service, harness.AppContainer, "rm "+workload.FailFile)
}

// setRate sets the calls a second of each calling task.
func setRate(from, to string, rate int) action {
	return inEachTask(from, harness.ClientContainer, fmt.Sprint("echo ", rate, " >", workload.RateFile(to)))
}

func resetRate(from, to string) action {
	return inEachTask(from, harness.ClientContainer, "rm "+workload.RateFile(to))
}

// deploy begins a deployment of each service, with a good revision unless change breaks it.
func deploy(change func(*harness.ServiceSpec), services ...string) action {
	return func(t *testing.T, system *harness.System) {
		for _, name := range services {
			service := system.Service(name)
			service.Deploy(t, func(spec *harness.ServiceSpec) {
				spec.Environment["REVISION"] = strconv.Itoa(service.State().Revision + 1)
				change(spec)
			})
		}
	}
}

func goodRevision(spec *harness.ServiceSpec) {
	delete(spec.Environment, "BROKEN")
	spec.Flags = slices.DeleteFunc(spec.Flags, func(flag string) bool { return flag == "-rollback" })
}

// protectedRevision is a good revision with rollback.
func protectedRevision(spec *harness.ServiceSpec) {
	goodRevision(spec)
	spec.Flags = append(spec.Flags, "-rollback")
}

// awaitSteady waits until the old tasks of a service have stopped.
func awaitSteady(service string) action {
	return func(t *testing.T, system *harness.System) { system.Service(service).AwaitSteady(t) }
}

// awaitDeployments waits as a pipeline does: until ECS regards all services as steady. Old tasks may still drain.
func awaitDeployments(t *testing.T, system *harness.System) {
	for _, service := range system.Services() {
		harness.Await(t, "the deployment of "+service.Name+" has ended", func() error {
			if state := service.State(); !state.Steady {
				return fmt.Errorf("it is %+v with the tasks %+v", state.Summary, state.Tasks)
			}
			return nil
		})
	}
}

func stopServers(t *testing.T, system *harness.System) {
	system.Plane.Scale(0)
	for _, task := range system.Plane.Tasks() {
		(&harness.Task{Task: task}).AwaitStopped(t)
	}
}
