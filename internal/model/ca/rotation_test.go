package ca

import (
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
)

func TestRotation_CancelKeepsRootThatHasSigned(t *testing.T) {
	first, second := *meshRoot(t), *meshRoot(t)
	s := State{Roots: []Root{first}}
	for i, end := range []func(){func() { s.Advance(meshNow) }, s.Cancel} {
		if err := s.Configure(DefaultConfig(), []Root{second, first}[i], false, meshNow); err != nil {
			t.Fatal(err)
		}
		end()
		if len(s.Roots) != 2 || s.Active().ID != second.ID || s.Roots[0].PrivateKey != "" || s.Rotation != nil {
			t.Fatalf("step %d: got %+v, want the second root active and the first without its key", i, s)
		}
	}
}

func TestRotation_EndTrustWithoutEffect(t *testing.T) {
	first := meshRoot(t)
	crossSigned, err := CrossSign(t.Context(), BuiltIn{}, first, *meshRoot(t), time.Hour, meshNow)
	if err != nil {
		t.Fatal(err)
	}
	reissued := newRoot(t, settings(t, map[string]any{"PrivateKey": first.PrivateKey.Reveal()}))
	for name, active := range map[string]Root{"same root": *first, "same key": *reissued, "cross-signed by the new root": crossSigned} {
		s := State{Roots: []Root{active}}
		if err := s.Configure(DefaultConfig(), *first, true, meshNow); errs.KindOf(err) != errs.Invalid {
			t.Errorf("%s: Configure() = %v, want errs.Invalid", name, err)
		}
	}
}
