package fsm

import (
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The log and snapshots keep times without their zone.
func TestToken_TimeZoneOfExpiration(t *testing.T) {
	const written = "2031-01-02T03:04:05+02:00"
	end, err := time.Parse(time.RFC3339, written)
	if err != nil {
		t.Fatal(err)
	}
	token := acl.Token{AccessorID: "a", SecretID: "s", Scope: tenancy.Default, ExpirationTime: &end, ExpirationOffset: 2 * 60 * 60}
	first, second := newMachine(), newMachine()
	if err := first.apply(t, TokenSet{Token: token})[0]; err != nil {
		t.Fatal(err)
	}
	if _, err := second.restore(first.snapshot(t)); err != nil {
		t.Fatal(err)
	}
	for name, m := range map[string]*machine{"the log": first, "a snapshot": second} {
		got, err := m.store.Read().Token(nil, tenancy.Default, "a")
		if err != nil || got == nil || got.ExpirationTime.Format(time.RFC3339) != written {
			t.Errorf("from %s: got %+v, %v, want the end %s", name, got, err, written)
		}
	}
}
