package proxycfg

import (
	"slices"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Rules decide which sources may call a service.
type Rules struct {
	Intentions   []intention.Intention // in order of precedence, as returned by intention.Enforced
	DefaultAllow bool                  // applies without a matching intention
	// Audit lets through what the other fields deny, except for exact denials.
	Audit bool `json:",omitempty"`
	// Audited is set only in transit. See Snapshot.Encodable.
	Audited *Rules `json:",omitempty"`
	// JWTProviders are the providers required by intentions, by name.
	JWTProviders map[string]*configentry.JWTProvider `json:",omitempty"`
}

// InForce returns the rules by which calls fail: in audit mode, only the exact denials.
func (r Rules) InForce() Rules {
	if !r.Audit {
		return r
	}
	return Rules{Intentions: intention.ExactDenials(r.Intentions), DefaultAllow: true, JWTProviders: r.JWTProviders}
}

// Encodable returns s in the form for a stream, which Decoded reverts. 0.7.0 requires it: its built-in proxy and client agent admit
// every caller if Audit is set. So rules with an exact denial are sent as InForce, with the complete ones in a field that it ignores.
func (s *Snapshot) Encodable() *Snapshot {
	if !s.Audit && len(s.Linked) == 0 {
		return s
	}
	out := *s
	out.Rules = s.Rules.encodable()
	out.Linked = slices.Clone(s.Linked)
	for i := range out.Linked {
		out.Linked[i].Rules = out.Linked[i].Rules.encodable()
	}
	return &out
}

func (r Rules) encodable() Rules {
	out := r.InForce()
	if !r.Audit || len(out.Intentions) == 0 {
		return r
	}
	r.JWTProviders = nil // out has them
	out.Audited = &r
	return out
}

// Decoded restores the rules of a snapshot that was just read from a stream, and returns s.
func (s *Snapshot) Decoded() *Snapshot {
	s.Rules.restore()
	for i := range s.Linked {
		s.Linked[i].Rules.restore()
	}
	return s
}

func (r *Rules) restore() {
	if complete := r.Audited; complete != nil {
		complete.JWTProviders = r.JWTProviders
		*r = *complete
	}
}
