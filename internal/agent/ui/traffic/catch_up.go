package traffic

import (
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
)

// Calls is the traffic that a page shows for a pair. Without a source it is that of all callers.
type Calls struct {
	callstats.Pair
	Traffic *callstats.Traffic
	Health  *callstats.Health
}

// CatchUp raises the errors of some calls to the number that each finding about them names. The minute of a finding ends up to 20 seconds
// later than theirs, so a page would otherwise show a service as healthy beside its new outage.
func (all Findings) CatchUp(shown []Calls) {
	for _, f := range all {
		if f.Failed == 0 || f.LoadBalancer || f.About != finding.AboutService {
			continue
		}
		var affected []Calls
		var sum callstats.Traffic
		for _, c := range shown {
			fromSource := f.Source.Name == "" || c.Source.Name == "" || KeyOf(c.Source) == KeyOf(f.Source)
			if fromSource && KeyOf(c.Destination) == KeyOf(f.Service) {
				affected = append(affected, c)
				sum.Add(c.Traffic)
			}
		}
		failed := f.Failed
		if calls := sum.Requests + sum.Connections; f.Counted > calls { // the minute of a proxy can be some seconds longer
			failed = (f.Failed*calls + f.Counted/2) / f.Counted
		}
		successes := successesOf(&sum)
		missing := min(failed-min(failed, sum.Errors+sum.Waiting), successes)
		for _, c := range affected { // each gets its share of what remains
			if own := successesOf(c.Traffic); own > 0 {
				share := (missing*own + successes - 1) / successes
				c.Traffic.Errors += share
				*c.Health = c.Health.Worse(judge.Health(c.Traffic))
				missing, successes = missing-share, successes-own
			}
		}
	}
}

func successesOf(t *callstats.Traffic) uint64 {
	calls := t.Requests + t.Connections
	return calls - min(calls, t.Errors)
}

// CatchUpServices is CatchUp for the sums of services.
func (all Findings) CatchUpServices(services []callstats.ServiceTraffic) {
	shown := make([]Calls, len(services))
	for i := range services {
		s := &services[i]
		shown[i] = Calls{Pair: callstats.Pair{Destination: s.Service}, Traffic: &s.Traffic, Health: &s.Health}
	}
	all.CatchUp(shown)
}
