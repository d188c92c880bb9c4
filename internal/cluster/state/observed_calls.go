package state

import (
	"slices"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// VersionObservedCalls is the format version of observed calls, and the number of their table.
const VersionObservedCalls = 142

func observedCallAt(c *observed.Call) (tenancy.Scope, string) { return c.Destination.Scope, c.Key() }

var observedCalls = stored(VersionObservedCalls, &resource[observed.Call]{
	at:      observedCallAt,
	rows:    store.NewTable("observed-calls", observedCallAt),
	indexes: func(c *observed.Call) (*uint64, *uint64) { return &c.CreateIndex, &c.ModifyIndex },
})

// TableObservedCalls is the table of observed calls.
var TableObservedCalls = observedCalls.table

// ObservedCalls returns the calls to the services of all partitions, including expired ones.
func (tx *Tx) ObservedCalls() ([]*observed.Call, error) { return inAllPartitions(tx, observedCalls) }

func inAllPartitions[R any](tx *Tx, r *resource[R]) ([]*R, error) {
	partitions, err := tx.Partitions(nil)
	if err != nil {
		return nil, err
	}
	var all []*R
	for _, p := range partitions {
		rows, err := r.rows.List(tx.db, nil, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
	}
	return all, nil
}

// PutObservedCall creates or replaces the row of a pair.
func (tx *Tx) PutObservedCall(c observed.Call) error { return observedCalls.put(tx, c) }

// DeleteObservedCall removes the row of a pair, if it exists.
func (tx *Tx) DeleteObservedCall(c *observed.Call) error {
	return observedCalls.remove(tx, c.Destination.Scope, c.Key())
}

// VersionObservedGaps is the format version of gaps, and the number of their table.
const VersionObservedGaps = 147

func observedGapAt(g *observed.Gap) (tenancy.Scope, string) {
	return tenancy.Default, g.Destination.Partition + "/" + g.Destination.Namespace + "/" + g.Destination.Name
}

var observedGaps = stored(VersionObservedGaps, &resource[observed.Gap]{
	at:      observedGapAt,
	rows:    store.NewTable("observed-gaps", observedGapAt),
	indexes: func(g *observed.Gap) (*uint64, *uint64) { return &g.CreateIndex, &g.ModifyIndex },
})

// ObservedGaps returns the gaps in the observed calls of all partitions, including expired ones.
func (tx *Tx) ObservedGaps() (all observed.Gaps, err error) {
	rows, err := observedGaps.rows.List(tx.db, nil, tenancy.Default)
	for _, g := range rows {
		all = append(all, *g)
	}
	return all, err
}

// SetObservedGaps replaces all gaps.
func (tx *Tx) SetObservedGaps(gaps observed.Gaps) error {
	old, err := tx.ObservedGaps()
	for _, g := range old {
		if err == nil && !slices.ContainsFunc(gaps, func(kept observed.Gap) bool { return kept.Destination == g.Destination }) {
			scope, key := observedGapAt(&g)
			err = observedGaps.remove(tx, scope, key)
		}
	}
	for _, g := range gaps {
		if err == nil {
			err = observedGaps.put(tx, g)
		}
	}
	return err
}
