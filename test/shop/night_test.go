//go:build linux && (ci || release)

package shop

import (
	"fmt"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// Each timeout costs a handshake, and a quarter of a core manages fewer than 200 a second, so the difference depends on the core's
// speed. It was 320 to 567 calls on a machine where 0.7.0 had 780 to 2,653. The bound is the calls of five seconds, about twice the mean.
var stallFailures = map[workload.Pair]int{{From: "web", To: "api"}: 1000}

func TestNight(t *testing.T) {
	tier.In(t, "ci:stories", "release:stories-night")
	openShop(t, nightServices()).play(t,
		episode{
			name: "rush", harmless: true, // 36 calls a second, for three tasks that manage 20 each
			begin: setRate("worker", "stock", 6), lasts: 20 * time.Second,
			operate: checkSpread,
			end:     resetRate("worker", "stock"),
		},
		episode{
			name:  "errors for customers",
			begin: failCalls("web"), lasts: noticeTime,
			end: repair("web"),
		},
		episode{
			name: "crash", releaseOnly: true,
			begin: func(t *testing.T, system *harness.System) {
				calledTask(t, system, "api").Kill()
				calledTask(t, system, "payments").Kill()
			},
			end: awaitDeployments,
		},
		episode{
			name: "lost leader", releaseOnly: true,
			begin: onlyInMesh(killLeader),
		},
		episode{
			name: "lost intention", releaseOnly: true, denied: []workload.Pair{{From: "web", To: "api"}},
			begin: onlyInMesh(deleteIntention), lasts: noticeTime,
			operate: followAdvice,
		},
		episode{
			name: "stall under load", releaseOnly: true, overload: true, extraFailures: stallFailures,
			begin:   inOrder(deploy(usePool, "web"), awaitSteady("web"), setRate("web", "api", 200)),
			lasts:   5 * time.Second,
			end:     stall("api", 5*time.Second),
			cleanUp: resetRate("web", "api"),
		},
	)
}

// nightServices has more tasks for the rush: callers that chose theirs at random would often overload one of three.
func nightServices() []harness.ServiceSpec {
	specs := measuredServices()
	for i := range specs {
		switch spec := &specs[i]; spec.Name {
		case "worker":
			spec.Tasks = 6
		case "stock":
			spec.Tasks = 3
		}
	}
	return specs
}

// checkSpread looks at the first seconds of the rush. Later, clients time out and connect to another task.
func checkSpread(t *testing.T, s *shop) {
	calledTasks := func(system *harness.System) map[string]int {
		counts := map[string]int{}
		for _, c := range system.Calls().Between(s.comparedUntil, s.comparedUntil.Add(workload.Timeout)) {
			if c.To == "stock" && !c.Failed() {
				counts[c.Hostname]++
			}
		}
		return counts
	}
	var idle error
	if mesh, direct := calledTasks(s.mesh), calledTasks(s.direct); len(mesh) < len(runningTasks(s.mesh, "stock")) {
		idle = fmt.Errorf("the calls by task are %v with the mesh, and %v without", mesh, direct)
	}
	checkClaim(t, "the callers use all tasks of stock", idle)
}

func killLeader(t *testing.T, system *harness.System) {
	leader, _ := system.Plane.Leader()
	leader.Kill()
	<-leader.Done()
	system.Plane.AwaitSteady()
}

func deleteIntention(t *testing.T, system *harness.System) {
	_, err := system.API.Connect().IntentionDeleteExact("web", "api", nil)
	harness.Must(t, err)
}

// usePool makes the calls to api cheap, until each timeout costs a new connection. Without a pool, 200 calls a second are too many for
// the caller's quarter of a core before anything stalls.
func usePool(spec *harness.ServiceSpec) {
	for i, load := range spec.Calls {
		if load.To == "api" {
			spec.Calls[i] = workload.Load{To: load.To, Rate: load.Rate, Pool: true, Timeout: time.Second}
		}
	}
}

// stall pauses all applications of a service, like a lock in their database.
func stall(service string, length time.Duration) action {
	return func(t *testing.T, system *harness.System) {
		for _, task := range runningTasks(system, service) {
			defer task.Pause(t, harness.AppContainer)()
		}
		letCallsRun(time.Now().Add(length))
	}
}
