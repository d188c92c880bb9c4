package view

import (
	"time"

	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/model/finding"
)

// Resolved returns up to limit findings of a list that have ended, the newest first. current is the result of Current for that list.
func (v *View) Resolved(list tracker.List, partition string, current []finding.Finding, limit int) (resolved []finding.Finding) {
	starts := map[finding.ID]time.Time{}
	for _, f := range current {
		starts[f.ID()] = f.CauseStart()
	}
	for _, r := range v.State.Records[list] {
		since, isCurrent := starts[r.Item.ID()]
		goesOn := r.Item.Resolved.IsZero() || r.AwaitsReports() || isCurrent && since.Equal(r.Item.CauseStart())
		elsewhere := list == tracker.Calls && !r.Item.InPartition(partition)
		if goesOn || elsewhere || len(resolved) == limit || !v.showsResolved(&r) {
			continue
		}

		f := v.recorded(&r)
		f.Remedy = ""
		f.Command = ""
		if r.EndedByElection && f.About == finding.AboutLogin { // Only the memory of a leader has failed logins.
			f.What += ". It is not known whether this has ended, because the leader has changed since that login"
		}
		resolved = append(resolved, v.WithChanges(f))
	}
	return resolved
}

// showsResolved reports whether the reader may see a resolved record, and does not see its cause instead.
func (v *View) showsResolved(r *tracker.Record) bool {
	if len(r.Needs) == 0 && r.Item.Code.Definition().Permission != finding.Public {
		return false
	}
	if r.EndedAsEffect() && v.Allowed(r.CauseNeeds...) {
		return false
	}
	return v.Allowed(r.Needs...)
}
