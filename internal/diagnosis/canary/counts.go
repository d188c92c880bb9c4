package canary

import (
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/deployment"
)

const (
	minFailed      = 5
	minFailedShare = 0.05
	suspectFactor  = 2 // times the old revision's share of failed calls, above which chance does not excuse the new one

	// A difference beyond chance still does not count below these.
	minNotedShare  = 0.001
	minNotedFactor = 1.25
)

// ShowsFailure reports whether the target has failed calls that are neither isolated nor known to be usual for the service.
// A verdict that is not judged and shows no failure only lacks evidence.
func ShowsFailure(v deployment.Verdict) bool {
	switch {
	case v.Result == deployment.NoWorse:
		return false
	case failing(v.Target), failsMore(v.Target, v.Source), v.ReasonCode == ReasonLate:
		return true
	}
	degraded := v.Target.Failed >= minFailed && judge.HealthOf(v.Target.Failed, v.Target.Calls) == callstats.Degraded
	return degraded && v.Source.Calls < judge.EnoughCalls
}

// failing is false for a single failure beside a success.
func failing(c deployment.Counts) bool {
	if c.Failed == 1 {
		return c.Calls == 1
	}
	return judge.HealthOf(c.Failed, c.Calls) == callstats.Failing
}

// outweighs reports whether later calls have had so many successes that earlier failures were isolated.
func outweighs(later, earlier deployment.Counts) bool {
	succeeded := later.Calls - later.Failed
	return 2*succeeded >= earlier.Calls && !failing(deployment.Counts{Calls: earlier.Calls + succeeded, Failed: earlier.Failed})
}

func failedShare(c deployment.Counts) float64 { return float64(c.Failed) / float64(max(c.Calls, 1)) }

func manyFail(c deployment.Counts) bool {
	return c.Failed >= minFailed && failedShare(c) >= minFailedShare
}

func mostFail(c deployment.Counts) bool { return 2*c.Failed > c.Calls }

func nearlyAllFail(c deployment.Counts) bool { return c.Failed >= minFailed && failedShare(c) >= 0.9 }

// suspect reports whether a candidate fails too often to be called no worse, even if that may be chance.
func suspect(candidate, baseline deployment.Counts) bool {
	return manyFail(candidate) && failedShare(candidate) > suspectFactor*failedShare(baseline)
}

// failsMore reports whether a candidate fails more often than a baseline beyond chance, though perhaps seldom.
func failsMore(candidate, baseline deployment.Counts) bool {
	noted := candidate.Failed >= minFailed && failedShare(candidate) >= max(minNotedShare, minNotedFactor*failedShare(baseline))
	return noted && judge.FailsMore(sampleOf(candidate), sampleOf(baseline))
}

// sampleOf omits the latency, which is not judged: a task is often slow until its caches are warm.
func sampleOf(c deployment.Counts) judge.Sample {
	return judge.Sample{Calls: c.Calls, Failed: c.Failed}
}

func countsOf(t *callstats.Traffic) deployment.Counts {
	return deployment.Counts{Calls: judge.SampleOf(t).Calls + t.Waiting, Failed: t.Errors + t.Waiting}
}
