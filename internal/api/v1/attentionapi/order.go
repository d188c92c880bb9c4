package attentionapi

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/model/finding"
)

// foldEffects leaves one finding for each problem, in the kind of its cause, and sorts the findings and the kinds by urgency. Equally
// urgent ones keep their order.
func foldEffects(all []*Concern) {
	var found []finding.Finding
	for _, c := range all {
		found = append(found, c.Items...)
	}
	summaries := map[finding.ID][]finding.Finding{}
	for _, f := range finding.Summaries(finding.Group(found)) {
		summaries[f.ID()] = append(summaries[f.ID()], f)
	}

	for _, c := range all {
		causes := []finding.Finding{}
		for n := range c.Items {
			causes = append(causes, summaries[c.Items[n].ID()]...)
			delete(summaries, c.Items[n].ID())
		}
		slices.SortStableFunc(causes, finding.CompareUrgency)
		c.Items = causes
	}
	slices.SortStableFunc(all, func(a, b *Concern) int {
		if len(a.Items) == 0 || len(b.Items) == 0 {
			return cmp.Compare(len(b.Items), len(a.Items))
		}
		return finding.CompareUrgency(a.Items[0], b.Items[0])
	})
}
