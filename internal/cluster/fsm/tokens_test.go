package fsm

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// Older servers check a new token in this order: its accessor, its secret, its links. All servers must return the same
// error, and an error must change nothing.
func TestTokenSet_FirstError(t *testing.T) {
	tier.In(t, "ci:long")
	r := &random{Rand: rand.New(rand.NewPCG(5, 6))}
	m, seen := setUp(t), map[error]int{}
	for range 150 {
		ids := []string{"1", "2", "3", "4", "5", "6", "7", "8"}
		c := TokenSet{Token: token(tenancy.Default, pick(r, ids...), pick(r, ids...)), Create: true}
		if r.IntN(3) == 0 {
			c.Token.Policies = []acl.Link{{ID: "missing"}}
		}
		tx := m.store.Read()
		want := checkUnused(tx, &c.Token)
		if want == nil {
			want = checkLinks(tx, &c.Token)
		}
		before := m.dump(t)
		got := m.apply(t, c)[0]
		if (got == nil) != (want == nil) || (got != nil && got.Error() != want.Error()) {
			t.Fatalf("%s %s: got %v, want %v", c.Token.AccessorID, c.Token.SecretID.Reveal(), got, want)
		}
		if after := m.dump(t); got != nil && after != before {
			t.Fatalf("%v changed the state", got)
		}
		if errors.Is(got, ErrAccessorInUse) || errors.Is(got, errSecretInUse) {
			seen[got]++
		}
		if r.IntN(3) == 0 {
			m.apply(t, TokenDelete{Scope: tenancy.Default, AccessorID: pick(r, ids...)})
		}
	}
	if len(seen) != 2 {
		t.Errorf("errors were not tested: %v", seen)
	}
}

// The accessor of one token can be requested as the secret of another. Lookups return the same as a search through all tokens,
// after any commands and after a restore.
func TestTokens_LookupsBySharedIDs(t *testing.T) {
	r := &random{Rand: rand.New(rand.NewPCG(4, 1)), now: sampleTime}
	m := newMachine()
	ids := []string{}
	for _, kind := range []string{"a", "s"} {
		for i := range 12 {
			ids = append(ids, fmt.Sprintf("%s%07d-0000-4000-8000-000000000000", kind, i))
		}
	}
	found := 0
	for i := range 3000 {
		r.tx, r.now = m.store.Read(), r.now.Add(100*time.Millisecond)
		kind := pick(r, uint64(1), 1, 2, 3, 4, 11, 15, 16, 40, 40, 42, 43, 52)
		if r.IntN(100) == 0 {
			kind = 50
		}
		m.apply(t, generators[kind](r))
		if i%100 == 0 {
			saved := m.snapshot(t)
			if err := m.Restore(io.NopCloser(saved)); err != nil {
				t.Fatal(err)
			}
		}
		tx, byAccessor, bySecret := m.store.Read(), map[string]*acl.Token{}, map[string]*acl.Token{}
		rows, err := tx.Rows(state.TableTokens)
		if err != nil {
			t.Fatal(err)
		}
		for row := range rows {
			token := row.(*acl.Token)
			byAccessor[token.AccessorID], bySecret[token.SecretID.Reveal()] = token, token
			found++
		}
		for _, id := range ids {
			a, err1 := tx.TokenByAccessor(nil, id)
			s, err2 := tx.TokenBySecret(nil, logging.Secret(id))
			if err := errors.Join(err1, err2); err != nil || a != byAccessor[id] || s != bySecret[id] {
				t.Fatalf("after command %d: %s is the accessor of %v and the secret of %v: %v", i, id, a, s, err)
			}
			if a, s := byAccessor[id], bySecret[id]; a != nil && s != nil && a != s {
				t.Fatalf("after command %d: %s belongs to two tokens", i, id)
			}
		}
	}
	if found < 3000 {
		t.Errorf("only %d tokens were compared", found)
	}
}
