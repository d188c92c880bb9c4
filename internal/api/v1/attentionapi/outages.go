package attentionapi

import (
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
)

// changeTime is how long the former cause of an outage may be found beside the next one: the minute of a finding, and a round.
const changeTime = 90 * time.Second

// outageOf returns what a finding is an outage of, whatever its cause. It is "" for a problem that no other one continues.
func outageOf(kind string, f *finding.Finding) string {
	switch {
	case kind == Calls && f.Cause != string(callstats.Denied) && f.Cause != string(callstats.NeedsEnvoy):
	case kind == Servers && f.Code != finding.ServerDataDiffers && f.Code != finding.ServerDataRepaired:
	case kind == Peerings:
	case kind == Proxies && f.Registration.ID != "":
	default:
		return ""
	}
	return fmt.Sprintf("%q", []string{f.Partition, f.Namespace, f.Name, ""}) // servers of earlier releases compare it with theirs
}

// noInstanceCauses are the causes of the findings that explain finding.ProxyHasNoInstance.
var noInstanceCauses = []callstats.Cause{callstats.NoInstance, callstats.NoService, callstats.NoSidecar}

// repaired returns the record whose failed calls a finding still counts after the repair of their cause, or nil.
func repaired(records []record, f *finding.Finding, now time.Time) (latest *record) {
	if f.Code != finding.ProxyHasNoInstance {
		return nil
	}
	for n := range records {
		r := &records[n]
		same := r.Item.Subject == f.Subject && r.Item.Source == f.Source && slices.Contains(noInstanceCauses, callstats.Cause(r.Item.Cause))
		if same && r.Item.Resolved.IsZero() && now.Sub(r.Confirmed) < changeTime && (latest == nil || r.Confirmed.After(latest.Confirmed)) {
			latest = r
		}
	}
	return latest
}

// afterRepair returns the finding of a record whose cause has been removed. The next call may arrive.
func (r *record) afterRepair() finding.Finding {
	f := r.Item
	f.Remedy = "this cause has just been removed: wait a minute for the next reports of the caller's proxies"
	f.Blocks = false
	return f
}

// KeepRepairedCauses replaces each finding about calls that only outlasts a repair with the one that Attention lists for it. It works on
// any server.
func (a *API) KeepRepairedCauses(found []finding.Finding) {
	calls := kind{name: Calls}
	now := a.Time()
	a.History.mu.Lock()
	defer a.History.mu.Unlock()
	for n := range found {
		if former := repaired(a.History.records[calls.list(found[n].Partition)], &found[n], now); former != nil {
			found[n] = former.afterRepair()
		}
	}
}

// mergeOutages removes the records that have just ended and are part of another one, which gets their times.
func mergeOutages(records []record, now time.Time) []record {
	var ended []*record
	byOutage, merged := map[string][]*record{}, map[*record]bool{}
	for n := range records {
		if r := &records[n]; r.Outage != "" && !r.Pending {
			if byOutage[r.Outage] = append(byOutage[r.Outage], r); now.Sub(r.Item.Resolved) < reopenTime {
				ended = append(ended, r)
			}
		}
	}
	slices.SortStableFunc(ended, func(a, b *record) int { return a.Found.Compare(b.Found) }) // the last cause remains
	for _, r := range ended {
		for _, other := range byOutage[r.Outage] {
			if merged[other] || other.Key == r.Key || !isPartOf(&r.Item, &other.Item) {
				continue
			}
			merged[r] = true
			if !r.endedAsEffect() {
				other.Explained = time.Time{} // it now stands for a problem of its own
			}
			if r.Item.Since.Before(other.Item.Since) {
				extend(&other.Item, &r.Item)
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

// extend lets a finding begin with an earlier one of its outage, and keeps the start of its own cause.
func extend(f, earlier *finding.Finding) {
	causeWasUnknown := earlier.Cause == string(callstats.Errors)
	sameCause := earlier.Code == f.Code || earlier.Cause != "" && earlier.Cause == f.Cause
	switch {
	case !f.CauseSince.IsZero():
	case sameCause || causeWasUnknown || continuesWithoutCause(f, earlier):
		f.CauseSince = earlier.CauseSince
	default:
		f.CauseSince = f.Since
	}
	f.Since = earlier.Since
}

// continuesWithoutCause reports whether a finding of unknown cause follows an equally grave one without a pause. That is no new cause:
// callers report failed calls for a minute after the failing tasks have stopped.
func continuesWithoutCause(f, earlier *finding.Finding) bool {
	return f.Cause == string(callstats.Errors) && f.Severity == earlier.Severity && !f.Since.After(earlier.Resolved)
}

// isPartOf reports whether a resolved item is the same outage as another of its subject: they began together, or one began when the
// other ended. A warning does not replace an error.
func isPartOf(i, other *finding.Finding) bool {
	otherCaller := i.Source.Name != "" && other.Source.Name != "" && i.Source != other.Source
	if i.Severity.Compare(other.Severity) > 0 || otherCaller {
		return false
	}
	follows := func(first, next *finding.Finding) bool {
		pause := next.Since.Sub(first.Resolved)
		return -changeTime < pause && pause < reopenTime && (next.Resolved.IsZero() || !next.Resolved.Before(first.Resolved))
	}
	return i.Since.Sub(other.Since).Abs() < reopenTime || follows(i, other) || follows(other, i)
}
