package configentry

import "github.com/lictor/lictor/internal/model/tenancy"

// Mode is what proxies do with a call that the intentions deny. Without a mode, that of the entry for all services of the
// namespace applies, then that for all namespaces, and otherwise Enforce.
type Mode string

// The modes.
const (
	Enforce Mode = "enforce"
	Audit   Mode = "audit" // the call is let through, counted and logged, unless it has an exact denial
)

// Audits reports whether a service is in audit mode. entries are service-intentions in any order, also of other services.
func Audits(entries []*Entry, s Service) bool {
	var nearest *Entry
	for _, e := range entries {
		if e.ServiceIntentions.Mode == "" || !e.Destination().Covers(s) {
			continue
		}
		if nearest == nil || wildcardLevel(e.Namespace, e.Name) < wildcardLevel(nearest.Namespace, nearest.Name) {
			nearest = e
		}
	}
	return nearest != nil && nearest.ServiceIntentions.Mode == Audit
}

// IsExactDenial reports whether an intention denies one service the calls to one other. Audit mode lifts all other denials, but
// not these. They have the highest precedence, so no other intention overrides one.
func IsExactDenial(source, destination Service, a Action) bool {
	return a == Deny && precedence(source.Namespace, source.Name, destination.Namespace, destination.Name) == exactPrecedence
}

// WithMode returns a copy of the service-intentions e with another mode, nil if nothing remains. If e is
// nil, it creates an entry for the destination.
func (e *Entry) WithMode(destination Service, m Mode) *Entry {
	out := &Entry{Kind: KindServiceIntentions, Name: destination.Name, Scope: destination.Scope}
	content := ServiceIntentions{}
	if e != nil {
		*out, content = *e, *e.ServiceIntentions
	}
	content.Mode = m
	if content.isEmpty() {
		return nil
	}
	out.ServiceIntentions = &content
	return out
}

// Wider returns the destination whose mode applies to s if s has none. ok is false for all services of all namespaces.
func (s Service) Wider() (wider Service, ok bool) {
	if s.Name == tenancy.Wildcard {
		ok, s.Namespace = s.Namespace != tenancy.Wildcard, tenancy.Wildcard
		return s, ok
	}
	s.Name = tenancy.Wildcard
	return s, true
}
