package fsm

import (
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

func observe(from, to configentry.Service, now time.Time) CallsObserve {
	call := observed.Call{Source: from, Destination: to, First: now, Last: now, Count: 1, ByDestination: 1, Decision: observed.Allowed}
	return CallsObserve{Calls: []observed.Call{call}, Oldest: now.Add(-time.Hour)}
}

func gapAt(to configentry.Service, now time.Time) CallGapsSet {
	return CallGapsSet{Gaps: observed.Gaps{{Destination: to, Last: now}, {Last: now}}}
}

func init() {
	extraSamples = append(extraSamples, func() ([]Command, []sample) {
		return nil, []sample{
			{143, IntentionModeSet{Destination: meshService("audited"), Audit: true}, false},
			{state.VersionObservedCalls, observe(meshService("web"), meshService("api"), sampleTime), false},
			{state.VersionObservedGaps, gapAt(meshService("api"), sampleTime), false},
		}
	})
}
