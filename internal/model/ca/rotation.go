package ca

import (
	"cmp"
	"encoding/pem"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
)

// Phase is a step of a staged rotation.
type Phase string

// The phases.
const (
	NoRotation Phase = "none"
	Publishing Phase = "publishing" // the new root is trusted, and the old one still signs
	Renewing   Phase = "renewing"   // the new root signs, and the old ones are removed once nothing uses their certificates
)

// Rotation is a staged change of the root that is in progress.
type Rotation struct {
	RootID      string // of the new root
	Phase       Phase
	EndTrust    bool      // Renewing follows Publishing
	Since       time.Time // the start of the phase
	Previous    *Config   // of the active root, while Publishing
	CreateIndex uint64
	ModifyIndex uint64
}

// State is all that is stored of the mesh CA. Its methods change Roots in place, and never what Rotation points to.
type State struct {
	Config   Config
	Roots    []Root
	Rotation *Rotation // nil if none is in progress
}

// Phase returns the phase of the rotation.
func (s *State) Phase() Phase {
	if s.Rotation == nil {
		return NoRotation
	}
	return s.Rotation.Phase
}

// Active returns the root that signs, nil before the first.
func (s *State) Active() *Root { return s.find(func(r Root) bool { return r.Active }) }

// Pending returns the root that is published and does not sign yet, or nil.
func (s *State) Pending() *Root {
	return s.find(func(r Root) bool { return s.Phase() == Publishing && r.ID == s.Rotation.RootID })
}

// ConfigOf returns the configuration of the active or the pending root.
func (s *State) ConfigOf(r *Root) *Config {
	if r.Active && s.Phase() == Publishing {
		return s.Rotation.Previous
	}
	return &s.Config
}

func (s *State) find(match func(Root) bool) *Root {
	if i := slices.IndexFunc(s.Roots, match); i >= 0 {
		return &s.Roots[i]
	}
	return nil
}

// Configure sets the configuration and its root. A root other than the active one is published, in place of any pending root.
// It returns errs.Conflict for a new root while Renewing, and errs.Invalid if endTrust would have no effect.
func (s *State) Configure(c Config, root Root, endTrust bool, now time.Time) error {
	since := now
	if pending := s.Pending(); pending != nil {
		if pending.ID == root.ID {
			since, endTrust = s.Rotation.Since, endTrust || s.Rotation.EndTrust
		}
		s.Cancel()
	}
	previous, active := s.Config, s.Active()
	root.Active, root.LeafTTL = active == nil || active.ID == root.ID, c.LeafCertTTL
	if known := s.find(func(r Root) bool { return r.ID == root.ID }); known != nil {
		root.Created, root.RotatedOut, root.CrossCerts = known.Created, known.RotatedOut, known.CrossCerts
		root.LeafTTL = max(root.LeafTTL, cmp.Or(known.LeafTTL, defaultLeafTTL))
		*known = root
	} else {
		s.Roots = append(s.Roots, root)
	}
	s.Config = c
	switch {
	case root.Active && endTrust && s.Phase() != Renewing:
		return errs.New(errs.Invalid, "EndTrust needs a new root, but this configuration has the active one: name another key or CA, "+
			"or end the trust in earlier roots with consul connect ca rotation -end-trust")
	case root.Active:
		return nil
	case s.Phase() == Renewing:
		return errs.New(errs.Conflict, "the last rotation has not ended the trust in the old roots yet: see consul connect ca rotation")
	}
	s.Rotation = &Rotation{RootID: root.ID, Phase: Publishing, Since: since, Previous: &previous}
	if endTrust {
		return s.EndTrust(now)
	}
	return nil
}

// EndTrust has all roots but the newest removed, once nothing uses their certificates. It returns errs.Invalid if there are none,
// or if their certificates would stay valid.
func (s *State) EndTrust(now time.Time) error {
	if len(s.Roots) < 2 {
		return errs.New(errs.Invalid, "only the active root is trusted: replace it with consul connect ca set-config -end-trust")
	}
	newest := cmp.Or(s.Pending(), s.Active())
	kept, err := newest.Certificate()
	if err != nil {
		return err
	}
	for _, r := range s.Roots {
		old, err := r.Certificate()
		if err != nil {
			return err
		}
		// After a rotation from A to B and back, A has signed B: certificates of B would stay valid with that cross-certificate.
		crossSigned := slices.ContainsFunc(r.CrossCerts, func(c CrossCert) bool {
			cross, err := parseCert(c.Cert)
			return err == nil && cross.CheckSignatureFrom(kept) == nil
		})
		if r.ID != newest.ID && (crossSigned || sameKey(old.PublicKey, kept.PublicKey) || old.CheckSignatureFrom(kept) == nil) {
			return errs.Errorf(errs.Invalid,
				"the trust in the root %s cannot end, since the new root has the same key or has signed it: rotate to a new key", r.ID)
		}
	}
	next := *cmp.Or(s.Rotation, &Rotation{RootID: newest.ID, Phase: Renewing, Since: now})
	next.EndTrust = true
	s.Rotation = &next
	return nil
}

// Advance ends the current phase.
func (s *State) Advance(now time.Time) {
	switch s.Phase() {
	case Publishing:
		next, endTrust := s.Pending(), s.Rotation.EndTrust
		s.Active().retire(now)
		next.Active, next.RotatedOut, s.Rotation = true, time.Time{}, nil
		if endTrust {
			s.Rotation = &Rotation{RootID: next.ID, Phase: Renewing, EndTrust: true, Since: now}
		}
	case Renewing:
		s.Roots, s.Rotation = []Root{s.Active().WithoutCrossCerts(func(string) bool { return true })}, nil
	case NoRotation:
	}
}

// Cancel ends the rotation. While Publishing, the previous configuration returns; while Renewing, the old roots stay trusted.
func (s *State) Cancel() {
	if pending := s.Pending(); pending != nil {
		s.Config = *s.Rotation.Previous
		pending.retire(pending.RotatedOut)
		if pending.RotatedOut.IsZero() { // it has never signed
			s.Roots = slices.DeleteFunc(s.Roots, func(r Root) bool { return r.ID == s.Rotation.RootID })
		}
	}
	s.Rotation = nil
}

// retire removes all that is needed to sign.
func (r *Root) retire(at time.Time) {
	r.Active, r.RotatedOut, r.PrivateKey, r.ProviderSettings = false, at, "", ""
}

// RootID returns the ID of the root with a certificate in PEM, "" for other text.
func RootID(cert string) string {
	block, _ := pem.Decode([]byte(cert))
	if block == nil {
		return ""
	}
	return colonHex(sha1Sum(block.Bytes))
}
