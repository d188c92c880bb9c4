//go:build linux && (ci || release)

package shop

import (
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// This shop has only payments, which does not handle SIGTERM, and its callers.
func TestGRPC_Story(t *testing.T) {
	tier.In(t, "release:stories-grpc")
	const usualRate = 5
	payments := harness.ServiceSpec{
		Name: "payments", Port: paymentsPort, Protocol: "grpc", Tasks: 2, HealthCheck: true,
		Environment: map[string]string{"CAPACITY": "50"},
	}
	callers := grpcCallers(t, workload.Load{To: "payments", Rate: usualRate})

	openShop(t, append(callers, payments)).play(t,
		episode{
			name: "good revision", harmless: true,
			begin:   deploy(goodRevision, "payments"),
			end:     awaitSteady("payments"),
			cleanUp: onlyInMesh(checkCalm),
		},
		episode{
			// Beyond the capacity, luck decides without the mesh who has a task to itself and loses no call.
			name: "rush", overload: true, onlyAfter: true,
			end: func(t *testing.T, system *harness.System) { // not begin, or the rush would last until the tools have responded
				setGRPCRate(50)(t, system)
				letCallsRun(time.Now().Add(7 * time.Second))
				setGRPCRate(usualRate)(t, system)
			},
		},
		episode{
			name: "stall under load", overload: true,
			begin:   setGRPCRate(10),
			end:     stall("payments", 5*time.Second),
			cleanUp: setGRPCRate(usualRate),
		},
		episode{
			name:    "bad revision",
			begin:   deploy(badRevision, "payments"),
			operate: checkProbation,
			cleanUp: onlyInMesh(checkCalm),
		},
	)
}

// checkProbation checks that the calls of every language lead to the rollback, and that they are the only ones that fail.
func checkProbation(t *testing.T, s *shop) {
	s.checkRollbacks(t, []string{"payments"}, nil)
	s.mesh.Service("payments").AwaitSteady(t)

	calls := s.mesh.Calls().Between(s.comparedUntil, time.Now())
	revision := s.mesh.Service("payments").Spec().Environment["REVISION"]
	isBad := func(c workload.Call) bool { return c.Revision == revision }
	bad := calls.Where(isBad)
	if len(bad) == 0 {
		t.Fatalf("the revision %s has got none of %d calls", revision, len(calls))
	}
	checkShare(t, calls.Between(bad[0].Began, bad[len(bad)-1].Began), isBad, 5, 20)
	checkNoFailure(t, calls.Where(func(c workload.Call) bool { return !isBad(c) }))
}

// checkCalm checks the time after a deployment. The comparison says little there, since calls without the mesh still fail.
func checkCalm(t *testing.T, system *harness.System) {
	checkNoFailure(t, system.Calls().Between(time.Now().Add(-recoveryTime-afterTime), time.Now()))
}

func checkNoFailure(t *testing.T, calls workload.Calls) {
	t.Helper()
	for _, language := range languages {
		all := callsOf(language, calls)
		if failed := all.Where(workload.Call.Failed); len(failed) > 0 {
			t.Errorf("%v calls of %s fail, want none; the first is %+v", all.Count(), language, failed[0])
		}
	}
}
