//go:build linux && (ci || release)

package shop

import (
	"testing"

	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

type failureRecorder struct {
	testing.TB
	failed bool
}

func (r *failureRecorder) Errorf(string, ...any) { r.failed = true }
func (r *failureRecorder) Logf(string, ...any)   {}

func TestCompare_ExtraFailures(t *testing.T) {
	tier.In(t, "ci:stories")
	for _, tc := range []struct {
		name, to                  string
		failedDuring, failedAfter int
		wantFailure               bool
	}{
		{name: "as without the mesh", to: "api", failedDuring: 853},
		{name: "as measured", to: "api", failedDuring: 1031},
		{name: "at the bound", to: "api", failedDuring: 1853},
		{name: "beyond the bound", to: "api", failedDuring: 1854, wantFailure: true},
		{name: "after the episode", to: "api", failedDuring: 853, failedAfter: 1, wantFailure: true},
		{name: "another pair", to: "cart", failedDuring: 1031, wantFailure: true},
	} {
		pair := workload.Pair{From: "web", To: tc.to}
		calls := func(failed int) workload.Calls {
			all := make(workload.Calls, 5000)
			for i := range all {
				all[i] = workload.Call{From: pair.From, To: pair.To}
				if i < failed {
					all[i].Error = "timeout"
				}
			}
			return all
		}
		mesh := &timeline{during: calls(tc.failedDuring), after: calls(tc.failedAfter)}
		direct := &timeline{during: calls(853), after: calls(0)}

		recorder := &failureRecorder{TB: t}
		episode{extraFailures: stallFailures}.compare(recorder, pair, mesh, direct)
		if recorder.failed != tc.wantFailure {
			t.Errorf("%s: compare() fails the test = %t, want %t", tc.name, recorder.failed, tc.wantFailure)
		}
	}
}
