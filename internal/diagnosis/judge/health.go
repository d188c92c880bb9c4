// Package judge decides what counts as a failed call, and what is usual for a service. Verdicts, findings and figures all use it, for
// the calls of the mesh and of a load balancer. It has no I/O and no clock.
//
// Declarations.Apply makes the proxies' reports count as the team has declared. Where it has not, that removes the abandoned calls that are
// Usual, and adds the responses that have replaced the usual Successes.
//
// AddStatuses adds the failures that a caller's counters lack. Health or a Declaration rates the result, and Compare sets it against other
// tasks, or against the Record of an earlier revision.
package judge

import "github.com/lictor/lictor/internal/mesh/callstats"

// Shares of failed calls. Fewer than minFailed failures are isolated, unless they are a large share of few calls.
// deploy/monitoring/alerts.yaml has failingShare too.
const (
	degradedShare = 0.01
	failingShare  = 0.05
	isolatedShare = 0.25
	minFailed     = 3
)

// HealthOf returns the health of calls whose results are known.
func HealthOf(failed, calls uint64) callstats.Health {
	switch share := float64(failed) / float64(max(calls, 1)); {
	case share < degradedShare, failed < minFailed && share < isolatedShare:
		return callstats.Healthy
	case share < failingShare:
		return callstats.Degraded
	}
	return callstats.Failing
}

// Health returns the health of the calls. Connections can fail, but are never known to succeed.
func Health(t *callstats.Traffic) callstats.Health {
	switch health := HealthOf(t.Errors, t.Requests+t.Connections); {
	case t.Waiting > 0:
		return callstats.Failing
	case t.Slow > 0:
		return health.Worse(callstats.Degraded)
	case health == callstats.Healthy && t.Requests == 0:
		return callstats.NotMeasured
	default:
		return health
	}
}

// Succeeded returns the number of requests whose response is no error, not even one of the client such as 404.
func Succeeded(t *callstats.Traffic) uint64 {
	return less(t.Requests, t.Errors+less(t.Rejected(), t.Replaced))
}

// Success returns the share of the requests that succeeded. ok is false without requests, or if all connections have failed: a
// connection can stand for any number of calls.
func Success(t *callstats.Traffic) (share float64, ok bool) {
	if t.Requests == 0 || t.Connections > 0 && uint64(t.Codes[callstats.CodeNoConnection]) >= t.Connections {
		return 0, false
	}
	calls := t.Requests + t.Waiting + min(t.Connections, uint64(t.Codes[callstats.CodeNoConnection]))
	return float64(calls-min(calls, t.Errors+t.Waiting)) / float64(calls), true
}

// Works reports whether some call has not failed. Unlike Succeeded it accepts connections and client errors.
func Works(t *callstats.Traffic) bool { return t.Requests+t.Connections > t.Errors+t.Waiting }
