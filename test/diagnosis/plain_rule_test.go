//go:build ci || release

package diagnosis

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// ruleStory is a time in which some calls to a service get something else than a quick 200, under a service-alarm.
type ruleStory struct {
	from   string
	perMin int // calls
	habit
	length, pause time.Duration // with a pause, the habit returns for the same length

	expected, failed int // statuses
	expectsAbandoned bool
	slowAfter        time.Duration
	limitPercent     int
	limitCalls       int
	after            time.Duration
}

const (
	storyTime  = 25 * time.Minute
	defaultFor = 210 * time.Second
)

func (s *ruleStory) fields() string {
	fields := []string{`"LearnedFindings": "warning"`}
	add := func(isSet bool, format string, value any) {
		if isSet {
			fields = append(fields, fmt.Sprintf(format, value))
		}
	}
	add(s.expected > 0, `"ExpectedStatuses": ["%d"]`, s.expected)
	add(s.failed > 0, `"FailedStatuses": ["%d"]`, s.failed)
	add(s.expectsAbandoned, `"AbandonedCalls": %q`, "expected")
	add(s.slowAfter > 0, `"SlowAfter": "%v"`, s.slowAfter)
	add(s.limitPercent > 0, `"FailedPercent": %d`, s.limitPercent)
	add(s.limitCalls > 0, `"FailedCalls": %d`, s.limitCalls)
	add(s.after > 0, `"For": "%v"`, s.after)
	return strings.Join(fields, ", ")
}

func (s *ruleStory) String() string {
	what := fmt.Sprint("get status ", s.status)
	if s.abandons {
		what = "are given up by the caller"
	} else if s.took > 0 {
		what = fmt.Sprint("get status 200 after ", s.took)
	}
	text := fmt.Sprintf("{%s}. The %s makes %d calls a minute. For %v, %d %% of them %s",
		s.fields(), cmp.Or(s.from, "load balancer"), s.perMin, s.length, s.percent, what)
	if s.pause > 0 {
		text += fmt.Sprintf("; after a pause of %v that happens again, for as long", s.pause)
	}
	return text + "."
}

func (s *ruleStory) isAffected(at time.Duration) bool {
	return at >= 0 && at < s.length || s.pause > 0 && at >= s.length+s.pause && at < 2*s.length+s.pause
}

// predict is the plain rule, as docs/operate/monitoring.md words it. It returns when the errors have lasted, or 0 if they never do.
// An error lingers for up to a minute, and share scales the affected calls; a story is clear if neither changes the result.
func (s *ruleStory) predict(lingers time.Duration, share float64) time.Duration {
	fails := s.status >= 500 && s.status != s.expected || s.status > 0 && s.status == s.failed ||
		s.abandons && (!s.expectsAbandoned || s.percent == 100) || !s.abandons && s.slowAfter > 0 && s.took > s.slowAfter
	if !fails {
		return 0
	}

	var first, last, affectedAt time.Duration
	for now := time.Second; now < storyTime; now += time.Second {
		var affected time.Duration
		for at := now - time.Minute; at < now; at += time.Second {
			if s.isAffected(at) {
				affected += time.Second
				affectedAt = at
			}
		}
		if s.abandons && s.expectsAbandoned && affected < time.Minute {
			continue
		}
		failed := share * affected.Minutes() * float64(s.perMin*s.percent) / 100
		percent := 100 * failed / float64(s.perMin)
		enough := failed >= float64(s.limitCalls) && (s.limitCalls > 0 || failed >= 3 || percent >= 25)
		if !enough || percent < float64(cmp.Or(s.limitPercent, 5)) || now-affectedAt > lingers {
			continue
		}
		if first == 0 || now-last > 90*time.Second {
			first = now
		}
		last = now
		if now-first >= cmp.Or(s.after, defaultFor) {
			return now
		}
	}
	return 0
}

// isClear reports whether the result does not depend on the last minute of an error, the phase of the rounds, or a few calls.
// Between two rounds the leader can miss the last seconds of an error, so the time must not end in a pause.
func (s *ruleStory) isClear() bool {
	later := *s
	later.after = cmp.Or(s.after, defaultFor) + callsInterval
	earliest, latest := s.predict(90*time.Second, 1.3), later.predict(time.Second, 0.75)
	return earliest == 0 || s.isAffected(earliest) && latest > 0 && latest-earliest <= 2*callsInterval
}

func generateStory(random *rand.Rand) *ruleStory {
	sometimes := func(values ...int) int { return pick(random, append(values, make([]int, len(values))...)) }
	for {
		s := &ruleStory{
			from: pick(random, []string{loadBalancer, "worker"}), perMin: pick(random, []int{12, 60, 120, 240}),
			habit:  pick(random, []habit{{status: 500}, {status: 503}, {status: 404}, {status: 401}, {abandons: true}, {took: 2 * time.Second}}),
			length: time.Duration(pick(random, []int{1, 2, 3, 6, 12})) * time.Minute,
			pause:  time.Duration(sometimes(1, 5)) * time.Minute,

			expected: sometimes(503), failed: sometimes(404, 401), expectsAbandoned: random.IntN(3) == 0,
			slowAfter:    time.Duration(sometimes(1, 1, 5)) * time.Second,
			limitPercent: sometimes(1, 20, 50), limitCalls: sometimes(1, 10, 40),
			after: time.Duration(sometimes(1, 5, 10)) * time.Minute,
		}
		s.percent = pick(random, []int{2, 10, 30, 80, 100})
		if s.isClear() && 2*s.length+s.pause < storyTime && s.perMin*s.percent >= 200 {
			return s
		}
	}
}

// Half of the stories raise an alarm.
func TestPlainRule_PredictsTheAlarm(t *testing.T) {
	tier.In(t, "ci:long", "release:simulation")
	random := rand.New(rand.NewPCG(tier.Seed(t), 2))
	for n := range tier.Rounds(20, 200) {
		s, alarms := generateStory(random), random.IntN(2) == 0
		for (s.predict(time.Minute, 1) > 0) != alarms {
			s = generateStory(random)
		}
		calls := flow{from: s.from, to: "orders", calls: max(1, s.perMin/60), interval: max(time.Second, time.Minute/time.Duration(s.perMin))}

		t.Run(fmt.Sprint("story ", n+1), func(t *testing.T) {
			simulate(t, tier.Seed(t), []flow{calls}, func(w *world) {
				w.oracle = nil
				w.skipCopies = true
				w.declare("orders", s.fields())
				begin := time.Now()
				update := func() {
					w.flows[0].habit = nil
					if s.isAffected(time.Since(begin)) {
						w.flows[0].habit = &s.habit
					}
				}
				update()
				w.every(time.Second, update)

				want := s.predict(time.Minute, 1)
				got, _ := w.untilAlarm(min(storyTime, 2*s.length+s.pause+2*time.Minute))
				t.Logf("%s The rule gives %v, and the alarm fires after %v.", s, want, got)
				if (got > 0) != (want > 0) || got < want-callsInterval || got > want+time.Minute {
					t.Errorf("the alarm fires after %v, want within a minute after %v; 0s is never", got, want)
				}
			})
		})
	}
}
