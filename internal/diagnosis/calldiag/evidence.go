package calldiag

import (
	"slices"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// denialTime is how long a denied call can be among the errors of a pair: a minute, and the time until the reports.
const denialTime = 2 * time.Minute

// Evidence is what the proxies of a caller have reported about its calls to a service, apart from problems.
type Evidence struct {
	Upstreams []callstats.Listener // all of the caller
	Traffic   callstats.Traffic    // of the last minute
	Denied    bool                 // some of its errors may be calls that intentions have denied
}

// EvidenceOf returns the calls from source to the targets that the reader may read, without Upstreams.
func (f *Facts) EvidenceOf(source configentry.Service, targets []configentry.Service) (e Evidence) {
	for i := range f.Pairs {
		p := &f.Pairs[i]
		to := p.Destination.Folded()
		isTarget := slices.ContainsFunc(targets, func(t configentry.Service) bool { return t.Folded() == to })
		if isTarget && p.Source.Folded() == source.Folded() && f.mayReadCalls(to) {
			e.Traffic.Add(&p.Traffic)
			e.Denied = e.Denied || f.Now.Sub(p.LastDenied) < denialTime
		}
	}
	return e
}
