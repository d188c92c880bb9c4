package tracker

import (
	"time"

	"github.com/lictor/lictor/internal/model/finding"
)

// Each proxy reports its last minute at its own time. So at the edges of an outage, and after an election, a round sees only a part of
// it: a cause without some effects, or a caller's finding without its cause. The history keeps the whole.

// notePeak keeps the record as it was before its finding began to fade. f is about to replace its Item.
func (r *Record) notePeak(f *finding.Finding, now time.Time) {
	if r.Peak != nil && (now.Sub(r.Peak.Found) > changeTime || !saysLess(f, &r.Peak.Item)) {
		r.Peak = nil
	}
	if r.Peak == nil && r.List == Calls && now.Sub(r.Found) <= changeTime && saysLess(f, &r.Item) {
		r.Peak = &Record{Item: r.Item, Key: r.Key, Needs: r.Needs, Found: r.Found}
	}
}

// saysLess reports whether a finding is milder than an earlier one of its record, or has fewer effects.
func saysLess(f, earlier *finding.Finding) bool {
	order := f.Severity.Compare(earlier.Severity)
	return f.Code == earlier.Code && (order < 0 || order == 0 && len(f.Effects) < len(earlier.Effects))
}

// restorePeak gives a record that ends the finding that it had before it faded.
func (r *Record) restorePeak() {
	if r.Peak == nil {
		return
	}
	f := r.Peak.Item
	f.Since, f.CauseSince = r.Item.Since, r.Item.CauseSince
	r.Item, r.Needs, r.Peak = f, r.Peak.Needs, nil
}

// explains reports whether a record of the called proxies has the cause of a caller's record.
func (r *Record) explains(effect *Record) bool {
	cause := r.Item
	if r.Peak != nil {
		cause = r.Peak.Item
	}
	if r.List != Calls || effect.List != Calls || cause.Subject != effect.Item.Subject ||
		cause.Source.Name != "" || effect.Item.Source.Name == "" {
		return false
	}
	groups := finding.Group([]finding.Finding{cause, effect.Item})
	return len(groups) == 1 && groups[0].Cause.ID() == cause.ID()
}

// isLoneEffect reports whether a caller's record that names a cause belongs to the outage of the called proxies for now.
func (r *Record) isLoneEffect() bool { return r.Aftermath && r.Item.Cause != unknownCause }

// detachLoneEffect makes a record a cause of its own once no late report can account for it.
func (r *Record) detachLoneEffect(now time.Time) {
	if !r.isLoneEffect() || now.Sub(r.Began) <= changeTime {
		return
	}
	r.Aftermath = false
	if r.Began.Sub(r.Item.Since) > sameStart {
		r.Item.CauseSince = r.Began
	}
}
