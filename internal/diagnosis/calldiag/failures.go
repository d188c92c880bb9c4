package calldiag

import (
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
)

// proxyFailure is a failure that a proxy reports. The proxy is nil for the counters of a pair.
type proxyFailure struct {
	callstats.Failure
	proxy   *Proxy
	lasting bool // the history has seen enough slow calls, so a few in this minute count
}

// failures are those of one cause.
type failures []proxyFailure

// failuresByCause has the failures of inbound calls to a service, or of the calls of one source.
type failuresByCause map[callstats.Cause]failures

func (all failuresByCause) add(f callstats.Failure, p *Proxy) {
	all[f.Cause] = append(all[f.Cause], proxyFailure{Failure: f, proxy: p})
}

func (all failures) sum() (failed, calls uint64) {
	for _, f := range all {
		failed, calls = failed+f.Failed, calls+f.Calls
	}
	return failed, calls
}

func (all failures) failed() uint64 {
	n, _ := all.sum()
	return n
}

// health applies the rule to the failures. total includes the calls of the proxies without any.
func (all failures) health(total uint64) callstats.Health {
	failed, calls := all.sum()
	if failed == 0 {
		return callstats.Healthy
	}
	switch all[0].Cause {
	case callstats.Stalled:
		if !slices.ContainsFunc(all, func(f proxyFailure) bool { return f.All }) { // they may be long polls
			return callstats.Degraded
		}
		return callstats.Failing
	case callstats.Silent:
		return callstats.Failing
	case callstats.OneWay:
		return callstats.Degraded
	case callstats.Slow:
		if failed < judge.MinSlow && !slices.ContainsFunc(all, func(f proxyFailure) bool { return f.lasting }) {
			return callstats.Healthy
		}
		return callstats.Degraded
	}
	health := judge.HealthOf(failed, max(calls, total))
	if slices.ContainsFunc(all, func(f proxyFailure) bool { return f.All }) { // one broken task among hundreds
		return health.Worse(callstats.Degraded)
	}
	return health
}

// worst returns the failures without those of proxies that have a much smaller share than others.
func (all failures) worst() failures {
	share := func(f proxyFailure) float64 { return float64(f.Failed) / float64(max(f.Calls, 1)) }
	var highest float64
	for _, f := range all {
		highest = max(highest, share(f))
	}
	return slices.DeleteFunc(slices.Clone(all), func(f proxyFailure) bool { return share(f) < highest/4 })
}

// complete reports whether every call fails at each of a number of proxies.
func (all failures) complete(proxies int) bool {
	return len(all) >= proxies && !slices.ContainsFunc(all, func(f proxyFailure) bool { return !f.All && f.Failed < f.Calls })
}

func (all failures) proxies() (found []*Proxy) {
	for _, f := range all {
		found = append(found, f.proxy)
	}
	return found
}

// figures returns the numbers for the text of a finding. total is as for health.
func (all failures) figures(total uint64) finding.Figures {
	failed, calls := all.sum()
	figures := describeShare(failed, max(calls, total, 1))
	switch all[0].Cause {
	case callstats.Stalled:
		return finding.Figures{Failed: failed, Text: fmt.Sprintf("%d still waiting", failed)}
	case callstats.Slow, callstats.OneWay:
		return finding.Figures{Text: figures.Text}
	}
	return figures
}

func describeShare(failed, calls uint64) finding.Figures {
	text := fmt.Sprintf("%d of %d (%d%%) in the last minute", failed, calls, 100*failed/calls)
	return finding.Figures{Failed: failed, Counted: calls, Text: text}
}
