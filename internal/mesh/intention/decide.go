package intention

import (
	"github.com/lictor/lictor/internal/model/configentry"
)

// Decision is the decision of intentions about a connection.
type Decision struct {
	Allowed bool
	By      *Intention // deciding intention; nil is the default

	Audit     bool // audit mode applies to the call: the destination is in it, and no exact denial decides
	WouldDeny bool // allowed only because of that
}

// InMode returns the decision for a destination that may be in audit mode.
func (d Decision) InMode(audit bool) Decision {
	if audit && (d.By == nil || !d.By.IsExactDenial()) {
		d.Audit, d.WouldDeny, d.Allowed = true, !d.Allowed, true
	}
	return d
}

// ByRequest reports whether the deciding intention is about requests.
func (d Decision) ByRequest() bool { return d.By != nil && d.By.ByRequest() }

// WouldDenyPrefix starts the reason for a call that only audit mode allows.
const WouldDenyPrefix = "Audit mode, would be denied: "

// Evaluate returns whether source may connect to destination, by the matching intention with the highest precedence, or
// defaultAllow if none matches. An intention with Permissions or a JWT decides about requests and does not allow the
// whole connection. At equal precedence, deny wins. intentions may be in any order and include other services.
func Evaluate(source, destination configentry.Service, intentions []Intention, defaultAllow bool) Decision {
	out := Decision{Allowed: defaultAllow}
	for n := range intentions {
		i := &intentions[n]
		if !i.Source().Covers(source) || !i.Destination().Covers(destination) {
			continue
		}
		allows := i.Action == configentry.Allow && !i.ByRequest()
		if out.By == nil || i.Precedence > out.By.Precedence || i.Precedence == out.By.Precedence && !allows {
			out = Decision{Allowed: allows, By: i}
		}
	}
	return out
}

// Reason describes the decision in Consul's words.
func (d Decision) Reason() string {
	switch {
	case d.WouldDeny:
		return WouldDenyPrefix + Decision{By: d.By}.Reason()
	case d.By == nil:
		return "Default behavior configured by ACLs"
	case d.By.ByRequest():
		return "Matched L7 intention: " + d.By.String()
	}
	return "Matched L4 intention: " + d.By.String()
}

// Describe is Reason for people: it names the services and the default if no intention matches.
func (d Decision) Describe(source, destination configentry.Service) string {
	if d.By != nil {
		return d.Reason()
	}
	call := Origin{Peer: source.Peer}.Label(source.String()) + " => " + destination.String()
	if d.Allowed && !d.WouldDeny {
		return "no intention matches " + call + ", and the default is allow"
	}
	text := "no intention allows " + call + ", and the default is deny"
	if d.WouldDeny {
		return WouldDenyPrefix + text
	}
	return text
}

// By is the end of an intention for a match.
type By string

// The ends.
const (
	BySource      By = "source"
	ByDestination By = "destination"
)

// Match returns the intentions with s as source or destination, in order of precedence.
func Match(intentions []Intention, by By, s configentry.Service) []Intention {
	var found []Intention
	for n := range intentions {
		end := intentions[n].Source()
		if by == ByDestination {
			end = intentions[n].Destination()
		}
		if end.Covers(s) {
			found = append(found, intentions[n])
		}
	}
	return Sorted(found)
}
