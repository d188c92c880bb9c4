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
	chance       int  // the failures that luck can add in either build
}

// unannouncedStops is the number of tasks that ECS stops while no server can tell their callers. With both builds, a call that
// arrives as such a task ends can fail.
const unannouncedStops = 5

var (
	leaderOutage     = outage{name: "the leader", begin: killLeader}
	controllerOutage = outage{name: "the controller", begin: stopController}
	ecsOutage        = outage{name: "ECS's API", begin: breakECS}
	serversOutage    = outage{name: "all servers", begin: killServers, blocksStarts: true, chance: unannouncedStops}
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

// outageCalls has the calls during an outage, by the stage that it has hit.
type outageCalls map[string]deployCalls

func (o outageCalls) all() (calls deployCalls) {
	for _, ofStage := range o {
		calls = append(calls, ofStage...)
	}
	return calls
}

func TestDeploymentFaults_NoWorseThanRelease(t *testing.T) {
	tier.In(t, "release:deployment-faults")
	harness.Need(t)
	var before, now []outageCalls // by outage
	runs := map[string]func(*testing.T){
		"release": func(t *testing.T) { before = runOutages(t, releaseCommit) },
		"current": func(t *testing.T) { now = runOutages(t, "") },
	}
	together(t, []string{"release", "current"}, func(name string) string { return name }, func(t *testing.T, name string) { runs[name](t) })
	if t.Failed() {
		return
	}
	if before == nil || now == nil {
		t.Fatal("the comparison needs both runs")
	}

	for i, o := range outages {
		compareOutage(t, o, before[i], now[i])
	}
}

// compareOutage compares the number of all failures, and tests those of each stage and of each way.
func compareOutage(t *testing.T, o outage, before, now outageCalls) {
	compare := func(name string, before, now deployCalls) string {
		text := fmt.Sprintf("%s, %s: %s calls fail, and %s with the release", o.name, name, now.count(), before.count())
		if len(now) == 0 || len(before) == 0 || now.count().WorseThan(before.count()) {
			t.Error(text)
		}
		return text
	}
	for stage := range now {
		compare(stage, before[stage], now[stage])
	}
	for _, w := range allWays {
		compare(w.String(), before.all().on(w), now.all().on(w))
	}

	text := compare("in all", before.all(), now.all())
	t.Log("REPORT:", text)
	if len(now.all().failed()) > len(before.all().failed())+o.chance {
		t.Errorf("%s; want at most %d more", text, o.chance)
	}
}
