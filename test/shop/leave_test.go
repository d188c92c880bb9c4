//go:build linux && (ci || release)

package shop

import (
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// Step 3 has the tasks and rules of step 2, since no task has name_ports yet, and step 4 has those of step 5. Step 6 is step 7 with open
// ports, which the page's first command restores.
var stages = []stage{deployed, reconnected, portsClosed, cleanedUp}

func TestLeave_WithServers(t *testing.T) {
	tier.In(t, "release:leave-with-servers")
	for _, from := range stages {
		t.Run(from.String(), func(t *testing.T) {
			e := openExit(t, from, services(shortDraining))
			e.openOldPath(t)
			if from == reconnected || from == portsClosed {
				e.emptyNameTable(t)
			}
			e.removeSidecars(t)
			e.finish(t, e.allowance())
		})
	}
}

func TestLeave_WithoutServers(t *testing.T) {
	tier.In(t, "release:leave-without-servers")
	for _, from := range stages {
		t.Run(from.String(), func(t *testing.T) {
			e := openExit(t, from, services(shortDraining))
			e.stopServers(t)
			e.openOldPath(t)
			e.removeSidecars(t)
			e.finish(t, e.allowance())
		})
	}
}

// The hardest case: no servers and no Service Connect, two services that call each other, of which one drains for a load balancer, and
// a caller whose application has to change.
func TestLeave_HardCycle(t *testing.T) {
	tier.In(t, "release:leave-hard")
	specs := threeServices()
	specs[0].Calls[0].Addr = "localhost:9191"
	specs[0].Flags = []string{"-upstream=api:9191"}
	e := openExit(t, cleanedUp, specs)
	e.mesh.Service("stock").Deploy(t, func(spec *harness.ServiceSpec) { spec.Calls = []workload.Load{{To: "api", Rate: 2}} })
	e.mesh.Start(t) // writes the intention
	e.mesh.Service("stock").AwaitSteady(t)
	e.pairs = append(e.pairs, workload.Pair{From: "stock", To: "api"})
	e.begin(t)

	e.stopServers(t)
	e.openOldPath(t)
	e.solveProblem(t, "the application calls api at localhost:9191", "worker", "localhost:9191", "api:8080")
	e.mustRun(t, e.operator.RunLocal, e.leaveScript(t))
	e.finish(t, cycleAllowance)
}

// A task that crashes without servers has no replacement, so calls to it fail as they do with an expired certificate.
func TestLeave_HardFailingCalls(t *testing.T) {
	tier.In(t, "release:leave-hard")
	e := openExit(t, portsClosed, threeServices())
	e.stopServers(t)
	for _, task := range e.mesh.Service("stock").Tasks() {
		e.mustRun(t, e.operator.RunLocal, `aws ecs stop-task --query task.lastStatus --cluster "$CLUSTER" --task `+task.ID)
		task.AwaitStopped(t)
	}
	e.openOldPath(t)
	e.mustRun(t, e.operator.RunLocal, strings.Replace(e.leaveScript(t), "leave", "leave -now", 1))

	failed := e.report(t)
	if !slices.ContainsFunc(failed, func(c workload.Call) bool { return c.To == "stock" }) {
		t.Error("no call to stock has failed, although it had no task")
	}
}

// threeServices returns the callers first.
func threeServices() []harness.ServiceSpec {
	balancer := services(shortDraining)[1].LoadBalancer
	return []harness.ServiceSpec{
		{Name: "worker", Calls: []workload.Load{{To: "api", Rate: 2}}},
		{Name: "api", Port: 8080, LoadBalancer: balancer, Calls: []workload.Load{{To: "stock", Rate: 2}}},
		{Name: "stock", Port: 8080, HealthCheck: true},
	}
}
