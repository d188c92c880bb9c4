package trafficapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// trim drops the pairs above the limits.
func (r *round) trim() {
	callers := map[configentry.Service][]*observed.Call{}
	for _, c := range r.calls {
		callers[c.Destination] = append(callers[c.Destination], c)
	}
	for _, calls := range callers {
		r.limit(calls, observed.MaxSources)
	}
	if len(r.calls) > observed.MaxPairs {
		r.limit(slices.Collect(maps.Values(r.calls)), observed.MaxPairs)
	}
}

// limit drops all but n of calls, from the reporters that have the most. Of each, the oldest pairs are kept.
func (r *round) limit(calls []*observed.Call, n int) {
	if len(calls) <= n {
		return
	}
	order := func(c *observed.Call) uint64 { return c.CreateIndex - 1 } // new pairs have index 0, and come last
	slices.SortFunc(calls, func(a, b *observed.Call) int { return cmp.Compare(order(a), order(b)) })
	observed.SortFairly(calls, func(c *observed.Call) observed.Share { return c.Reporter.Share(c.Source, c.Destination) })
	for _, c := range calls[n:] {
		id := idOf(c)
		r.gaps.Add(c.Destination, r.now)
		delete(r.calls, id)
		delete(r.pending, id)
		if r.stored[id] != nil { // a row without a time has expired
			r.pending[id] = &observed.Call{Source: c.Source, Destination: c.Destination}
		}
	}
}

// addGaps adds the gaps that an agent has reported.
func (r *round) addGaps(gaps observed.Gaps) {
	for _, g := range gaps {
		if g.Last.After(r.now) || g.Last.Before(r.oldest) { // the clock of a proxy may be wrong
			g.Last = r.now
		}
		r.gaps.Add(g.Destination, g.Last.UTC())
	}
}

// allGaps returns the stored gaps and the new ones.
func (r *round) allGaps() observed.Gaps {
	all := slices.Clone(r.storedGaps)
	for _, g := range r.gaps {
		all.Add(g.Destination, g.Last)
	}
	return all
}

// writeGaps stores new gaps, and a later time of a known one after writeInterval.
func (r *round) writeGaps(ctx context.Context) error {
	all := r.allGaps()
	due := slices.ContainsFunc(all, func(g observed.Gap) bool {
		var stored time.Time
		if i := slices.IndexFunc(r.storedGaps, func(s observed.Gap) bool { return s.Destination == g.Destination }); i >= 0 {
			stored = r.storedGaps[i].Last
		}
		return g.Last.Sub(stored) >= writeInterval
	})
	if !due {
		return nil
	}
	if _, err := r.Raft.Propose(ctx, fsm.CallGapsSet{Gaps: all}); err != nil {
		return err
	}
	r.storedGaps, r.gaps = all, nil
	return nil
}
