package check

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// resultAfter is a probe that fails until a time.
type resultAfter time.Time

func (p resultAfter) probe(context.Context) Status {
	if time.Now().Before(time.Time(p)) {
		return Status{Critical, ""}
	}
	return Status{Passing, ""}
}

// After a restart of the agent a failed application is critical as soon as it was before results were kept: the first
// result counts, independent of interval and thresholds. A healthy application that starts together with the agent is
// passing soon, like after any critical start.
func TestScheduled_FirstResultAfterARestart(t *testing.T) {
	for _, tt := range []struct {
		name     string
		def      Definition
		works    time.Duration // after the start
		critical time.Duration // from then on, at most
		passing  time.Duration // from then on, at most; 0 is never critical
	}{
		{name: "failed", def: Definition{HTTP: "x", FailuresBeforeCritical: 3, FailuresBeforeWarning: 2}, works: time.Hour, critical: time.Second},
		{name: "failed, with a script", def: Definition{Args: []string{"x"}, FailuresBeforeCritical: 3}, works: time.Hour, critical: 10 * time.Second},
		{name: "starts too", def: Definition{HTTP: "x"}, works: 3 * time.Second, critical: time.Second, passing: 5 * time.Second},
		{name: "healthy", def: Definition{HTTP: "x", SuccessBeforePassing: 3}, critical: -1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tt.def.Interval, tt.def.Status = 30*time.Minute, Passing
				began := time.Now()
				since := map[string]time.Duration{}
				o := Options{Restored: true, Log: quietSlog(), MinInterval: time.Second, Notify: func(s Status) { since[s.Status] = time.Since(began) }}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				go newScheduled(&tt.def, &o, newReport(&tt.def, &o), resultAfter(began.Add(tt.works))).Run(ctx)
				time.Sleep(20 * time.Second)
				synctest.Wait()
				if at, ok := since[Critical]; ok != (tt.critical > 0) || at > tt.critical && ok {
					t.Errorf("critical after %v (%v)", at, ok)
				}
				if at, ok := since[Passing]; ok != (tt.passing > 0) || at > tt.passing {
					t.Errorf("passing after %v (%v)", at, ok)
				}
			})
		})
	}
}
