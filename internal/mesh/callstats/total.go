package callstats

import (
	"time"

	"github.com/lictor/lictor/internal/model/observed"
)

// Total has all calls of a pair since an agent began to count them. Unlike the sums of the last hour it only grows, so the
// difference between two readings is the number of calls between them.
type Total struct {
	Since                 time.Time         // when the agent began to count
	Allowed, Denied, Made uint64            // calls that the destination allowed or denied, and that the source made
	Checks                Checks            `json:",omitzero"` // requests that the destination checked in audit mode
	Reporter              observed.Reporter `json:",omitzero"` // who first reported the pair
}

// countsWithTotals is Counts with the Total of each pair.
func (b *History) countsWithTotals() []Counts {
	all := b.Counts()
	b.mu.Lock()
	defer b.mu.Unlock()
	kept := all[:0]
	for i := range all {
		if r := b.pairs[all[i].folded()]; r != nil { // otherwise it was dropped meanwhile
			all[i].Total = r.total
			kept = append(kept, all[i])
		}
	}
	return kept
}

func (t *Total) add(c *Counts) {
	t.Allowed, t.Denied, t.Made = t.Allowed+c.Allowed, t.Denied+c.Denied, t.Made+c.Made
	t.Checks.Add(c.Checks[:]...)
}
