//go:build linux && (ci || release)

package calls

import (
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/test/support/harness"
)

const (
	judgedRate       = 40 // calls a second
	withdrawalTime   = 45 * time.Second
	probationPercent = 10
)

// rollbackCase is a deployment of a revision with rollback.
type rollbackCase struct {
	ecsSpec
	fault      string
	noDeadline bool
}

var rollbackCases = []rollbackCase{
	{ecsSpec: ecsSpec{name: "good", headless: true}},
	{ecsSpec: ecsSpec{name: "bad-canary", strategy: canaryStrategy(probationPercent), envoy: true}, fault: returns500},
	{ecsSpec: ecsSpec{name: "hangs", headless: true, envoy: true}, fault: neverEnds},
	{ecsSpec: ecsSpec{name: "hangs-forever", headless: true}, fault: neverEnds, noDeadline: true},
}

func (c rollbackCase) run(t *testing.T, system *harness.System) {
	s := createService(t, system, c.ecsSpec)
	load := startLoad(t, system, s, loadSpec{ways: allWays, rate: judgedRate, noDeadline: c.noDeadline})
	if c.strategy != nil {
		s.Hold(ecsdeploy.ProductionShift) // stands for the canary's bake time
	}
	next := greenRevision
	next.fault = c.fault
	next.rollback = true
	deployRevision(t, s, next)
	if c.fault == "" {
		expectPromoted(t, s, load)
	} else {
		expectRolledBack(t, s, load)
	}
}

func expectPromoted(t *testing.T, s *harness.Service, load *deployLoad) {
	ended := s.AwaitStatus(t, ecsdeploy.Successful)
	verdict := s.AwaitView(t, deployment.Successful).Verdict
	if verdict.Result != deployment.NoWorse {
		t.Errorf("the verdict is %+v, want %q", verdict, deployment.NoWorse)
	}
	calls := load.finish()
	calls.expectNoFailure(t)

	first := calls.to(greenRevision)[0].began
	probation := load.between(first, first.Add(deployment.Probation-followTime))
	load.expectShare(t, probation, greenRevision, probationPercent)
	t.Logf("REPORT: %s: green gets %.1f %% of %d calls on probation, and the deployment ends %.0f s after its first; %d of %d calls fail",
		s.Name, probation.to(greenRevision).percentOf(probation), len(probation), ended.Sub(first).Seconds(),
		len(calls.failed()), len(calls))
}

// expectRolledBack counts each failure for the new revision: a caller cannot see where a call hangs.
func expectRolledBack(t *testing.T, s *harness.Service, load *deployLoad) {
	stopped := s.AwaitDeployment(t, "stopped", func(m ecsdeploy.Moment) bool { return m.Status != ecsdeploy.InProgress })
	s.Hold()
	s.AwaitStatus(t, ecsdeploy.RollbackSuccessful)
	verdict := s.AwaitView(t, deployment.RolledBack).Verdict
	if state := s.State(); verdict.Result != deployment.Worse || state.Revision != 1 || !state.Steady {
		t.Errorf("the verdict is %+v and ECS has %+v, want %q and a steady first revision", verdict, state.Summary, deployment.Worse)
	}
	failed := load.finish().failed()
	if len(failed) == 0 {
		t.Fatal("no call has failed")
	}

	first, last := failed[0].began, failed[len(failed)-1].began
	if took := max(last.Sub(first), verdict.At.Sub(first)); took > withdrawalTime {
		t.Errorf("the revision is withdrawn %v after its first call, want at most %v", took, withdrawalTime)
	}
	exposed := load.between(first, last.Add(time.Nanosecond))
	for name, calls := range load.byWay(exposed) {
		if tooMany(calls.failed(), calls, probationPercent) { // fewer fail where a proxy ejects the tasks
			t.Errorf("%d of %d calls fail %s, want at most %d %%", len(calls.failed()), len(calls), name, probationPercent)
		}
	}
	t.Logf("REPORT: %s: %d calls fail, %.1f %% during %.0f s; the verdict comes after %.0f s, and ECS's rollback after %.0f s", s.Name,
		len(failed), failed.percentOf(exposed), last.Sub(first).Seconds(), verdict.At.Sub(first).Seconds(), stopped.Sub(first).Seconds())
}
