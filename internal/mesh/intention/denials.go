package intention

import (
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
)

// IsExactDenial reports whether i holds also in audit mode. See configentry.IsExactDenial.
func (i *Intention) IsExactDenial() bool {
	return configentry.IsExactDenial(i.Source(), i.Destination(), i.Action)
}

// ExactDenials returns the intentions that hold also in audit mode.
func ExactDenials(all []Intention) (exact []Intention) {
	for _, i := range all {
		if i.IsExactDenial() {
			exact = append(exact, i)
		}
	}
	return exact
}

// Denials are the rules that audit mode for a destination would suspend, and those that stay.
type Denials struct {
	Intentions  []Intention           // deny intentions with a wildcard, and those with permissions or a JWT
	Exact       []Intention           `json:",omitempty"` // deny intentions without a wildcard, which stay in effect
	DefaultDeny bool                  // callers without an intention are denied now
	Enforced    []configentry.Service // destinations with the mode enforce, which stay enforced
	Hidden      bool                  // there are more intentions, which the caller may not read
}

// Lines describes each denial that is suspended.
func (d *Denials) Lines() (lines []string) {
	for _, i := range d.Intentions {
		lines = append(lines, i.Summary())
	}
	if d.Hidden {
		lines = append(lines, "intentions that this token may not read")
	}
	if d.DefaultDeny {
		lines = append(lines, "the default deny for all callers without an intention")
	}
	return lines
}

// Suspended returns the denials that end if a destination, possibly a wildcard, gets audit mode. entries are all service-intentions
// of its partition.
func Suspended(entries []*configentry.Entry, to configentry.Service, defaultAllow bool) Denials {
	var out Denials
	var before []*configentry.Entry // those with a mode
	after := []*configentry.Entry{(*configentry.Entry)(nil).WithMode(to, configentry.Audit)}
	for _, e := range entries {
		if e.ServiceIntentions.Mode == "" {
			continue
		}
		before = append(before, e)
		if d := e.Destination(); !d.Covers(to) || !to.Covers(d) {
			after = append(after, e)
			if to.Covers(d) && e.ServiceIntentions.Mode == configentry.Enforce {
				out.Enforced = append(out.Enforced, d)
			}
		}
	}
	opens := func(s configentry.Service) bool {
		return !configentry.Audits(before, s) && configentry.Audits(after, s)
	}
	var opened, audited []*configentry.Entry
	for _, e := range entries {
		if s, ok := overlap(e.Destination(), to); ok && opens(s) {
			opened = append(opened, e)
		}
		if d := e.Destination(); to.Covers(d) && configentry.Audits(after, d) {
			audited = append(audited, e)
		}
	}
	out.Intentions = slices.DeleteFunc(All(opened...), func(i Intention) bool {
		return i.Action == configentry.Allow && !i.ByRequest() || i.IsExactDenial()
	})
	out.Exact = ExactDenials(All(audited...))
	out.DefaultDeny = !defaultAllow && opens(to)
	return out
}
