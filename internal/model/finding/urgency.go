package finding

import (
	"cmp"
	"slices"
)

// CompareUrgency orders findings so that the first one should be solved first: by severity, causes before their symptoms, and those with
// known effects before others.
func CompareUrgency(a, b Finding) int {
	return cmp.Or(b.Severity.Compare(a.Severity), a.rank()-b.rank(), b.hasEffects()-a.hasEffects())
}

func (f *Finding) hasEffects() int { return min(len(f.Effects)+f.MoreEffects, 1) }

func (f *Finding) rank() int {
	switch d := f.Code.Definition(); {
	case f.IsPaused(), f.Code == RevisionWithdrawn && f.hasEffects() == 0: // these may be repaired
		return 4
	case d.Precedes:
		return -1
	case f.About == AboutLogin: // it may be an hour old
		return 5
	case f.Origin.Name != "":
		return 3
	case d.Symptom:
		return 2
	case f.Blocks && d.Group == "proxies":
		return 0
	}
	return 1
}

// IsPaused reports whether a finding about a service stays listed although the rules no longer find it. Only then do findings of these
// groups have Last, so clients can tell it from JSON.
func (f *Finding) IsPaused() bool {
	return !f.Last.IsZero() && slices.Contains([]string{"calls", "checks", "proxies", "tasks"}, f.Code.Definition().Group)
}
