//go:build linux && (ci || release)

package shop

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

const (
	// recoveryTime after its end still belongs to an episode. Cloud Map's TTL alone is 10 s.
	recoveryTime = 15 * time.Second
	// afterTime is how long the calls are compared then.
	afterTime = 10 * time.Second
	// recoveryLag is how much longer than without the mesh calls may fail after an overload.
	recoveryLag = 10 * time.Second
	// unluckyCalls of a pair can be in progress at a fault in one system and not in the other.
	unluckyCalls = 2
)

// episode is one thing that happens in a story. Only the name is required.
type episode struct {
	name        string
	releaseOnly bool
	// harmless is for what a team does on purpose, or because a tool advises it: no call may fail, even if some do without the mesh.
	harmless bool
	// deploysCart allows the one failure of withoutExitOfRedis.
	deploysCart bool
	// overload adds the claim of recoveryLag.
	overload bool
	// onlyAfter compares the calls only after the episode.
	onlyAfter bool
	// extraFailures bounds a known limit: during the episode, a pair may fail so many more calls than without the mesh.
	extraFailures map[workload.Pair]int
	// denied are the pairs that the mesh has to deny during the episode.
	denied []workload.Pair

	begin   action                  // in both systems
	lasts   time.Duration           // from noticeTime on, the tools have to show failing calls
	operate func(*testing.T, *shop) // what the operator does then, in the mesh alone
	end     action                  // in both systems; returns when the fault has ended
	cleanUp action                  // in both systems, after the comparison
}

// play runs episodes as subtests, each with the checks that every story has.
func (s *shop) play(t *testing.T, episodes ...episode) {
	for _, e := range episodes {
		if e.releaseOnly && !tier.Release.Enabled() {
			continue
		}
		aborted := false
		t.Run(e.name, func(t *testing.T) {
			aborted = true
			s.run(t, e)
			aborted = false
		})
		if aborted { // the shop may still be broken
			t.FailNow()
		}
	}
}

func (s *shop) run(t *testing.T, e episode) {
	s.awaitCalm(t)
	delay := harness.WatchScheduler(t.Context())
	s.hadFault = s.hadFault || !e.harmless

	if e.begin != nil {
		s.both(t, e.begin)
	}
	letCallsRun(time.Now().Add(e.lasts))
	s.checkTools(t, "during")
	if e.operate != nil {
		e.operate(t, s)
	}

	// Each system has its own end, since tasks with a sidecar take longer to start.
	mesh, direct := &timeline{began: s.comparedUntil}, &timeline{began: s.comparedUntil}
	timelines := map[*harness.System]*timeline{s.mesh: mesh, s.direct: direct}
	s.both(t, func(t *testing.T, system *harness.System) {
		if e.end != nil {
			e.end(t, system)
		}
		timelines[system].ended = time.Now()
	})
	s.comparedUntil = time.Now().Add(recoveryTime + afterTime)
	letCallsRun(s.comparedUntil.Add(workload.Timeout))
	s.checkTools(t, "after")
	mesh.read(s.mesh, s.comparedUntil)
	direct.read(s.direct, s.comparedUntil)
	mesh.during = mesh.during.Where(func(c workload.Call) bool { return !slices.Contains(s.stolen, c.FromAddr) })

	t.Logf("the scheduling delay is %v", delay())
	t.Logf("failed calls with the mesh: %v, then %v; without: %v, then %v",
		mesh.during.Count(), mesh.after.Count(), direct.during.Count(), direct.after.Count())
	if e.overload && direct.during.Count().Failed == 0 {
		t.Error("there was no overload: no call has failed without the mesh")
	}
	for _, pair := range s.pairs {
		e.compare(t, pair, mesh, direct)
	}
	if e.cleanUp != nil {
		s.both(t, e.cleanUp)
	}
}

// letCallsRun is the length of a measurement, and waits for no condition.
func letCallsRun(until time.Time) { <-time.After(time.Until(until)) }

// timeline is an episode in one system.
type timeline struct {
	began, ended  time.Time
	during, after workload.Calls
}

func (l *timeline) read(system *harness.System, until time.Time) {
	calls := system.Calls()
	recovered := l.ended.Add(recoveryTime)
	l.during = calls.Between(l.began, recovered)
	l.after = calls.Between(recovered, until)
}

// recovery returns how long after the end of the fault the last failed call of a pair began, or 0.
func (l *timeline) recovery(pair workload.Pair) time.Duration {
	failed := slices.Concat(l.during, l.after).Of(pair).Where(workload.Call.Failed)
	if len(failed) == 0 {
		return 0
	}
	return max(0, failed[len(failed)-1].Began.Sub(l.ended).Round(time.Millisecond))
}

func (e episode) compare(t testing.TB, pair workload.Pair, mesh, direct *timeline) {
	during := mesh.during.Of(pair)
	if e.deploysCart {
		during = withoutExitOfRedis(during)
	}
	switch {
	case slices.Contains(e.denied, pair):
		if during.Count().Failed == 0 {
			t.Errorf("SAFETY: no call of %s was denied", pair)
		}
	case e.harmless:
		checkClaim(t, pair.String()+" loses no call", failures(during, direct.during.Of(pair)))
	case e.extraFailures[pair] > 0:
		checkExtraFailures(t, pair, during.Count(), direct.during.Of(pair).Count(), e.extraFailures[pair])
	case !e.onlyAfter:
		checkClaim(t, pair.String()+" is no worse during it", noWorse(during, direct.during.Of(pair), unluckyCalls))
	}
	checkClaim(t, pair.String()+" is no worse after it", noWorse(mesh.after.Of(pair), direct.after.Of(pair), 0))
	if e.overload {
		checkRecovery(t, pair, mesh, direct)
	}
}

// withoutExitOfRedis leaves out the first call that has met the end of a task of cart. Redis closes its connections when it exits, and a
// call that is sent before the client has seen that fails in any deployment. Through Service Connect, one did 13 ms after the exit.
func withoutExitOfRedis(calls workload.Calls) workload.Calls {
	i := slices.IndexFunc(calls, func(c workload.Call) bool { return c.To == "cart" && strings.Contains(c.Error, "closed by server") })
	if i < 0 {
		return calls
	}
	return slices.Concat(calls[:i], calls[i+1:])
}

// checkClaim fails the test if there is a problem.
func checkClaim(t testing.TB, claim string, problem error) {
	t.Helper()
	if problem != nil {
		t.Errorf("%s: not met: %v", claim, problem)
	}
}

func checkExtraFailures(t testing.TB, pair workload.Pair, mesh, direct workload.Count, limit int) {
	t.Logf("REPORT: known limit: %s: %v calls fail with the mesh, and %v without", pair, mesh, direct)
	if mesh.Calls == 0 || direct.Calls == 0 {
		t.Errorf("%s: there are %d calls with the mesh, and %d without", pair, mesh.Calls, direct.Calls)
	}
	if extra := mesh.Failed - direct.Failed; extra > limit {
		t.Errorf("%s: %d more calls fail with the mesh than without, want at most %d", pair, extra, limit)
	}
}

func checkRecovery(t testing.TB, pair workload.Pair, mesh, direct *timeline) {
	withMesh, without := mesh.recovery(pair), direct.recovery(pair)
	t.Logf("%s: %v calls fail with the mesh, until %v after the end; without it %v, until %v",
		pair, mesh.during.Of(pair).Count(), withMesh, direct.during.Of(pair).Count(), without)
	var late error
	if withMesh > without+recoveryLag {
		late = fmt.Errorf("it takes %v with the mesh, and %v without", withMesh, without)
	}
	checkClaim(t, pair.String()+" recovers in time", late)
}

// noWorse returns an error if more calls fail through the mesh than chance explains, or more than an allowance while none fails without.
func noWorse(meshCalls, directCalls workload.Calls, allowance int) error {
	mesh, direct := meshCalls.Count(), directCalls.Count()
	if mesh.Calls == 0 || direct.Calls == 0 {
		return fmt.Errorf("there are %d calls with the mesh, and %d without", mesh.Calls, direct.Calls)
	}
	onlyMeshFails := direct.Failed == 0 && mesh.Failed > allowance
	if !onlyMeshFails && !mesh.WorseThan(direct) {
		return nil
	}
	return failures(meshCalls, directCalls)
}

// failures returns an error if any call has failed through the mesh.
func failures(mesh, direct workload.Calls) error {
	failed := mesh.Where(workload.Call.Failed)
	if len(failed) == 0 {
		return nil
	}
	return fmt.Errorf("%v calls fail with the mesh, and %v without; the first at %s from %s, after %v: %s",
		mesh.Count(), direct.Count(), failed[0].Began.Format(time.StampMilli), failed[0].FromAddr, failed[0].Took, failed[0].Error)
}
