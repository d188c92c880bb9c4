//go:build linux && (ci || release)

package calls

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/workload"
)

// episode is one event under constant calls.
type episode struct {
	*service
	event               event
	victim, replacement *harness.Task
	loads               []*clientLoad
	began               time.Time
	delay               time.Duration // see harness.WatchScheduler
	problems            []string

	// Calls through the mesh that begin in the period succeed must do so, whatever happens to direct ones. Those on an opaque connection
	// to the victim have their own period, and one of them may fail if the victim closes the connection.
	succeed, succeedOpaque period
	victimCloses           bool
	drained                period // in which only opaque connections may lead to the victim
}

// period is a time span. The zero value is empty.
type period struct{ from, to time.Time }

func since(from time.Time) period { return period{from, from.Add(24 * time.Hour)} }

func (p period) contains(at time.Time) bool { return at.After(p.from) && at.Before(p.to) }

func (e *episode) String() string {
	return fmt.Sprintf("%s (%s) at %s", e.event.name, e.victim, e.began.Format("15:04:05.000"))
}

func (e *episode) problemf(format string, args ...any) {
	e.problems = append(e.problems, fmt.Sprintf(format, args...))
}

// run lets the event happen, waits until the replacement has taken the victim's place, and checks the calls.
func (e *episode) run(t *testing.T) (total tally) {
	stopWatching := harness.WatchScheduler(t.Context())
	<-time.After(instances * pace) // each session makes a call
	e.began = time.Now()
	e.event.run(t, e)
	e.awaitPassing(t, e.victim, false)
	e.delay = stopWatching() // failing calls prolong the rest, which would make a repeat more likely
	awaitResponse(t, e.loads, e.replacement)
	for _, w := range e.loads {
		w.stop()
	}
	for _, w := range e.loads {
		result := tally{countFailures(w.meshCalls), countFailures(w.directCalls)}
		if t.Logf("%s, %s: %s", e, w.client, result); result.worse() {
			e.problemf("%s: the mesh is worse than chance explains", w.client)
		}
		e.checkSuccess(t, w)
		total = total.plus(result)
	}
	return total
}

func countFailures(outcomes []outcome) workload.Count {
	c := workload.Count{Calls: len(outcomes)}
	for _, o := range outcomes {
		if o.err != nil {
			c.Failed++
		}
	}
	return c
}

// opaque reports whether the proxy cannot see where a client's requests end, and so cannot move its open connections to another task.
func (e *episode) opaque(c client) bool {
	return c.keepAlive && !slices.Contains(e.proxy.parses, e.protocol)
}

// checkSuccess checks the calls that must succeed.
func (e *episode) checkSuccess(t *testing.T, w *clientLoad) {
	pinned, closed := map[int]bool{}, map[int]bool{} // sessions with an opaque connection to the victim
	for _, o := range w.meshCalls {
		pinned[o.session] = pinned[o.session] || e.opaque(w.client) && o.instance == e.victim.Hostname()
	}
	var failures []string
	previous := map[int]time.Time{} // call of each session
	for _, o := range slices.SortedFunc(slices.Values(w.meshCalls), func(a, b outcome) int { return a.began.Compare(b.began) }) {
		idle := e.closesIdle > 0 && o.began.Sub(previous[o.session]) >= e.closesIdle
		previous[o.session] = o.began
		if o.instance == e.victim.Hostname() && e.drained.contains(o.began) && !pinned[o.session] {
			e.problemf("%s: a call goes to the stopping task %v after the catalog has it as critical",
				w.client, (o.began.Sub(e.drained.from) + drainedWithin).Round(time.Millisecond))
		}
		required := e.succeed
		if pinned[o.session] {
			required = e.succeedOpaque
		}
		if o.err == nil || !required.contains(o.began) {
			continue
		}
		const unit = time.Millisecond
		failure := fmt.Sprintf("after %v, in %v: %s %v", o.began.Sub(e.began).Round(unit), o.duration.Round(unit), o.id, o.err)
		// Only a retry could save a request that crosses the application's close, and it might be executed twice. GOAWAY prevents that.
		stopped := e.victimCloses && pinned[o.session] && !closed[o.session] && e.protocol != "grpc"
		if (stopped || idle && e.opaque(w.client)) && o.duration < callTimeout {
			closed[o.session] = closed[o.session] || !idle
			t.Logf("%s, %s: a call crosses the close of its connection %s", e, w.client, failure)
			continue
		}
		failures = append(failures, failure)
	}
	if n := len(failures); n > 0 {
		e.problemf("%s: %d calls fail that must succeed, first:\n%s", w.client, n, strings.Join(failures[:min(n, 3)], "\n"))
	}
}
