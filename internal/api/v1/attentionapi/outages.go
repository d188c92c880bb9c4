package attentionapi

import (
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
)

// changeTime is how long the former cause of an outage may be found beside the next one: the minute of a finding, and a round.
const changeTime = 90 * time.Second

// subjectOf returns what an item is an outage of, whatever its cause. It is "" for a problem that no other one continues.
func subjectOf(kind string, i *Item) string {
	setting := i.Cause == string(callstats.Denied) || i.Cause == string(callstats.NeedsEnvoy)
	if kind == Calls && !setting || kind == Peerings || kind == Servers && i.Command != VerifyCommand || i.instance != "" {
		return fmt.Sprintf("%q", []string{i.Partition, i.Namespace, i.Name, i.instance})
	}
	return ""
}

// repaired returns the record whose failed calls an item still counts after the repair of their cause, or nil.
func repaired(records []record, i *Item, now time.Time) (latest *record) {
	if !i.unconfirmed {
		return nil
	}
	for n := range records {
		r := &records[n]
		same := r.Subject == i.subject && r.Item.Source == i.Source && r.Item.Headline == i.Headline
		if same && r.Item.Resolved.IsZero() && now.Sub(r.confirmed) < changeTime && (latest == nil || r.confirmed.After(latest.confirmed)) {
			latest = r
		}
	}
	return latest
}

// mergeOutages removes the records that have just ended and are part of another one, which gets their times.
func mergeOutages(records []record, now time.Time) []record {
	var ended []*record
	bySubject, merged := map[string][]*record{}, map[*record]bool{}
	for n := range records {
		if r := &records[n]; r.Subject != "" && !r.Pending {
			if bySubject[r.Subject] = append(bySubject[r.Subject], r); now.Sub(r.Item.Resolved) < reopenTime {
				ended = append(ended, r)
			}
		}
	}
	slices.SortStableFunc(ended, func(a, b *record) int { return a.Found.Compare(b.Found) }) // the last cause remains
	for _, r := range ended {
		for _, other := range bySubject[r.Subject] {
			if merged[other] || other.Key == r.Key || !r.Item.isPartOf(&other.Item) {
				continue
			}
			if merged[r] = true; r.Item.Since.Before(other.Item.Since) {
				other.Item.Since = r.Item.Since
			}
			if !other.Item.Resolved.IsZero() && r.Item.Resolved.After(other.Item.Resolved) {
				other.Item.Resolved = r.Item.Resolved
			}
		}
	}
	kept := records[:0]
	for n := range records {
		if !merged[&records[n]] {
			kept = append(kept, records[n])
		}
	}
	return kept
}

// isPartOf reports whether a resolved item is the same outage as another of its subject: they began together, or one began when the
// other ended. A warning does not replace an error.
func (i *Item) isPartOf(other *Item) bool {
	if i.Severity == Failure && other.Severity != Failure || i.Source.Name != "" && other.Source.Name != "" && i.Source != other.Source {
		return false
	}
	follows := func(first, next *Item) bool {
		pause := next.Since.Sub(first.Resolved)
		return -changeTime < pause && pause < reopenTime && (next.Resolved.IsZero() || !next.Resolved.Before(first.Resolved))
	}
	return i.Since.Sub(other.Since).Abs() < reopenTime || follows(i, other) || follows(other, i)
}
