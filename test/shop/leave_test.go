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

// The exits run one after the other, beside TestMoveIn. TestWholeWay in test/advice leaves from the earlier steps of the move too.
func TestLeave(t *testing.T) {
	tier.In(t, "release:move")
	harness.Need(t, "/usr/bin/gunicorn", "redis-server", "haproxy", "socat", "nft", "aws", "jq")
	t.Parallel()
	t.Run("with servers", leaveWithServers)
	t.Run("without servers", leaveWithoutServers)
	t.Run("cycle", leaveWithCycle)
	t.Run("failing calls", leaveWithFailingCalls)
}

// Only this exit takes the page's optional step, which needs the servers and the old path's names. Only its shop has a services file.
func leaveWithServers(t *testing.T) {
	e := openExit(t, portsClosed, services(shortDraining))
	e.adoptServicesFile(t, services(shortDraining))
	e.openOldPath(t)
	e.emptyNameTable(t)
	e.removeSidecars(t)
	e.finish(t, 0)
}

// After the clean-up web has no name, so only its load balancer calls it, and its application has to listen on all addresses again.
func leaveWithoutServers(t *testing.T) {
	e := openExit(t, cleanedUp, services(shortDraining))
	e.stopServers(t)
	e.openOldPath(t)
	e.solveProblem(t, "the application listens on 127.0.0.1", "web", "127.0.0.1", "0.0.0.0")
	e.removeSidecars(t)
	e.finish(t, 0)
}

// The hardest case: no servers and no Service Connect, two services that call each other, of which one drains for a load balancer, and
// a caller whose application has to change.
func leaveWithCycle(t *testing.T) {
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
	e.removeSidecars(t)
	e.finish(t, cycleAllowance)
}

// A task that crashes without servers has no replacement, so calls to it fail as they do with an expired certificate.
func leaveWithFailingCalls(t *testing.T) {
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
