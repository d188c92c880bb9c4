package judge

import (
	"slices"

	"github.com/lictor/lictor/internal/mesh/callstats"
)

// Failure returns a failure of a status, and whether it counts. Stalled requests do not if the called service has long polls, and
// otherwise have All only if they hang.
func Failure(f callstats.Failure, status *callstats.Status, longPolls bool) (judged callstats.Failure, counts bool) {
	if f.Cause != callstats.Stalled {
		return f, true
	}
	f.All = isHang(f, status.Failures)
	return f, !longPolls
}

// isHang reports whether stalled requests are more than slow: they wait for long, and responses were quick before, or callers give up.
func isHang(stalled callstats.Failure, ofProxy []callstats.Failure) bool {
	wasQuick := stalled.UsualMs > 0 && stalled.UsualMs < callstats.LatencyBounds[len(callstats.LatencyBounds)-1]
	ends := func(f callstats.Failure) bool {
		return f.Upstream == stalled.Upstream && (f.Cause == callstats.Abandoned || f.Cause == callstats.Timeout)
	}
	return stalled.All && (wasQuick || slices.ContainsFunc(ofProxy, ends))
}

// HasLongPolls reports whether a service has responded after more than 10 s in the last minute. A new proxy does not know that yet.
func HasLongPolls(proxies map[ProxyKey]*callstats.KnownStatus) bool {
	for _, s := range proxies {
		if HasLateResponse(&s.Inbound) {
			return true
		}
	}
	return false
}

// HasLateResponse is HasLongPolls for the calls of one caller.
func HasLateResponse(t *callstats.Traffic) bool { return t.Latency[len(callstats.LatencyBounds)] > 0 }

// HasManyLongPolls reports whether a fifth of the responses take longer than proxies wait before they report a hang.
// A verdict needs that, since a single late response of the old revision must not excuse a new one that hangs.
func HasManyLongPolls(t *callstats.Traffic) bool {
	slow := uint64(t.Latency[len(callstats.LatencyBounds)])
	return slow > 0 && 5*slow >= t.Requests
}

// WithUnanswered adds the failed calls that t lacks: those that hang, and those above a limit of connections. Calls that intentions, a
// JWT or a rate limit have denied are no failures of the task.
func WithUnanswered(t callstats.Traffic, failures []callstats.Failure) callstats.Traffic {
	t.Waiting = 0
	for _, f := range failures {
		switch f.Cause {
		case callstats.Stalled:
			t.Waiting += f.Failed
		case callstats.Overload: // requests above a limit are in t.Errors already
			rejected := f.Calls - min(f.Calls, t.Requests+t.Connections)
			t.Waiting += min(f.Failed, rejected)
		}
	}
	return t
}
