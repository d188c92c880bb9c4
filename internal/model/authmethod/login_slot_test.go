package authmethod

import (
	"context"
	"errors"
	"testing"
)

func TestAcquireSlot_Verify(t *testing.T) {
	var told []error
	turn := AcquireSlot(func(_ context.Context, identity string) (func(error), error) {
		if identity == "late" {
			return nil, errors.New("too many")
		}
		return func(err error) { told = append(told, err) }, nil
	})
	refusal := errors.New("refused")
	verify := func(err error) func() (Identity, error) {
		return func() (Identity, error) { return Identity{Principal: "web"}, err }
	}
	for _, a := range []AcquireSlot{nil, turn} {
		if id, err := a.Verify(t.Context(), "", verify(nil)); err != nil || id.Principal != "web" {
			t.Errorf("got %v, %v", id, err)
		}
	}
	if _, err := turn.Verify(t.Context(), "", verify(refusal)); !errors.Is(err, refusal) {
		t.Error(err)
	}
	if _, err := turn.Verify(t.Context(), "late", verify(nil)); err == nil {
		t.Error("verified without a turn")
	}
	func() {
		defer func() { _ = recover() }()
		_, _ = turn.Verify(t.Context(), "", func() (Identity, error) { panic("broken") })
	}()
	if len(told) != 3 || told[0] != nil || !errors.Is(told[1], refusal) || !errors.Is(told[2], errUnfinished) {
		t.Errorf("turns ended with %v", told)
	}
}
