//go:build linux && (ci || release)

package calls

import (
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

// outage is something that happens to a datacenter during deployments.
type outage struct {
	name  string
	begin func(*testing.T, *harness.System) (end func())

	blocksStarts bool // no task can become healthy during it
	redeploys    bool // each service gets a second deployment
	allowance    int  // how many calls may fail
}

// unannouncedStops is the number of tasks that ECS stops while no server can tell their callers. A call that arrives as such a
// task ends can fail.
const unannouncedStops = 5

var (
	leaderOutage     = outage{name: "the leader", begin: killLeader}
	controllerOutage = outage{name: "the controller", begin: stopController}
	ecsOutage        = outage{name: "ECS's API", begin: breakECS}
	serversOutage    = outage{name: "all servers", begin: killServers, blocksStarts: true, allowance: unannouncedStops}
	secondDeployment = outage{name: "a second deployment", begin: noOutage, redeploys: true}

	// The second deployment is last, since it leaves no rolling deployment unfinished for the next.
	outages = []outage{leaderOutage, controllerOutage, ecsOutage, serversOutage, secondDeployment}
)

// killLeader kills the leader's task, with its controller and its disk. ECS replaces it.
func killLeader(t *testing.T, system *harness.System) func() {
	leader, _ := system.Plane.Leader()
	leader.Kill()
	return func() { awaitHealthyServers(t, system) }
}

// killServers kills all agents, which return with their disks. ECS would replace killed tasks within seconds, and so end the outage.
func killServers(t *testing.T, system *harness.System) func() {
	resume := system.Plane.PauseControllers()
	for _, server := range system.Plane.Tasks() {
		harness.Must(t, controlplane.KillAgent(server))
	}
	return func() {
		resume()
		awaitHealthyServers(t, system)
	}
}

// awaitHealthyServers waits until three servers are healthy voters.
func awaitHealthyServers(t *testing.T, system *harness.System) {
	t.Helper()
	harness.Await(t, "the servers are healthy", func() error {
		health, err := system.API.Operator().AutopilotServerHealth(nil)
		if err == nil && (!health.Healthy || health.FailureTolerance == 0) {
			return fmt.Errorf("they are %+v", health)
		}
		return err
	})
}

func transferLeadership(t *testing.T, system *harness.System) {
	t.Helper()
	harness.Await(t, "another server leads", func() error {
		_, err := system.API.Operator().RaftLeaderTransfer("", nil)
		return err
	})
}

// stopController leaves the servers without a controller. Another leader then starts a new one, which knows nothing of the old one's work.
func stopController(t *testing.T, system *harness.System) func() {
	resume := system.Plane.PauseControllers()
	return func() {
		transferLeadership(t, system)
		resume()
	}
}

func noOutage(*testing.T, *harness.System) func() { return func() {} }

func breakECS(_ *testing.T, system *harness.System) func() {
	system.AWS.SetFault("ecs", awslocal.Fault{Status: 503, Code: "ServiceUnavailable"})
	return func() { system.AWS.SetFault("ecs", awslocal.Fault{}) }
}

func TestDeploymentFaults_OutageAtEachStage(t *testing.T) {
	tier.In(t, "release:deployment-faults")
	system, services := startStagedServices(t)
	late, early := services[0], services[1]
	for _, o := range outages {
		calls := o.run(t, system, late, early, services[len(rollingStages):])
		t.Logf("REPORT: %s: %s calls fail", o.name, calls.count())
		if len(calls.failed()) > o.allowance {
			t.Errorf("%s: %s calls fail, want at most %d", o.name, calls.count(), o.allowance)
		}
		late, early = early, late
	}
}
