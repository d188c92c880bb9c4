package state

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// However many steps fail after a change, no step runs more than three times.
func TestApply_ManyFailingSteps(t *testing.T) {
	s, refused, runs := New(), errors.New("refused"), 0
	steps := []func(*Tx) error{func(tx *Tx) error { runs++; return putKey("large", "x")(tx) }}
	for i := range 100 {
		steps = append(steps, func(tx *Tx) error {
			if _, _, err := tx.KV(nil, tenancy.Default, fmt.Sprint("bad", i-1)); err != nil {
				return err
			}
			return errors.Join(putKey(fmt.Sprint("bad", i), "x")(tx), refused)
		}, putKey(fmt.Sprint("good", i), "x"))
	}
	for i, err := range s.Apply(Entry{Index: 7, Steps: steps})[0] {
		if failed := i%2 == 1; errors.Is(err, refused) != failed {
			t.Fatalf("step %d: %v", i, err)
		}
	}
	if runs > 3 {
		t.Errorf("the first step ran %d times", runs)
	}
	if n := s.Read().Pairs(); n != 101 {
		t.Errorf("%d keys, want 101", n)
	}
}

func TestApply_StepPanics(t *testing.T) {
	s := New()
	results := s.Apply(Entry{Index: 7, Steps: []func(*Tx) error{
		putKey("a", "x"),
		func(tx *Tx) error { _ = putKey("b", "x")(tx); panic("no") },
		putKey("c", "x"),
	}})[0]
	if results[0] != nil || errs.KindOf(results[1]) != errs.Internal || results[2] != nil {
		t.Error(results)
	}
	if tx := s.Read(); pair(t, tx, "a") != 7 || pair(t, tx, "b") != 0 || pair(t, tx, "c") != 7 {
		t.Error("it is not the others alone that have changed something")
	}
}

// Entries that are applied together have the results that they have one by one, and the observer gets the changes of each.
func TestApply_SeveralEntries(t *testing.T) {
	refused := errors.New("refused")
	for _, tc := range []struct {
		name string
		step func(tx *Tx) error
	}{
		{"a step fails before a change", func(*Tx) error { return refused }},
		{"a step fails after a change", func(tx *Tx) error { return errors.Join(putKey("a", "y")(tx), refused) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := New()
			var observed []string
			s.Observe(func(index uint64, at time.Time, rows memdb.Changes) {
				for _, row := range rows {
					if now, ok := row.After.(*kv.Pair); ok {
						observed = append(observed, fmt.Sprint(index, at.Unix(), " ", now.Key, "=", string(now.Value)))
					}
				}
			})
			results := s.Apply(
				Entry{Index: 7, Time: time.Unix(70, 0), Steps: []func(*Tx) error{putKey("a", "x")}},
				Entry{Index: 8, Time: time.Unix(80, 0), Steps: []func(*Tx) error{tc.step, putKey("b", "x")}},
				Entry{Index: 9, Time: time.Unix(90, 0), Steps: []func(*Tx) error{putKey("a", "z")}},
			)
			if results[0][0] != nil || !errors.Is(results[1][0], refused) || results[1][1] != nil || results[2][0] != nil {
				t.Error(results)
			}
			if tx := s.Read(); pair(t, tx, "a") != 9 || pair(t, tx, "b") != 8 {
				t.Error("the keys have other indexes")
			}
			if want := []string{"7 70 a=x", "8 80 b=x", "9 90 a=z"}; !slices.Equal(observed, want) {
				t.Errorf("observed %q, want %q", observed, want)
			}
		})
	}
}

// A start applies thousands of entries together. One that fails does not make it apply each of them alone.
func TestApply_FailingStepInManyEntries(t *testing.T) {
	s, refused, runs := New(), errors.New("refused"), 0
	var entries []Entry
	for i := range uint64(10 * fewEntries) {
		step := func(tx *Tx) error { runs++; return putKey(fmt.Sprint(i), "x")(tx) }
		if i == 5*fewEntries {
			step = func(tx *Tx) error { return errors.Join(putKey("bad", "x")(tx), refused) }
		}
		entries = append(entries, Entry{Index: i + 2, Steps: []func(*Tx) error{step}})
	}
	for i, results := range s.Apply(entries...) {
		if failed := i == 5*fewEntries; errors.Is(results[0], refused) != failed {
			t.Fatalf("entry %d: %v", i, results[0])
		}
	}
	if runs > 3*len(entries) {
		t.Errorf("%d steps ran for %d entries", runs, len(entries))
	}
	if tx := s.Read(); tx.Pairs() != uint64(len(entries)-1) || pair(t, tx, "7") != 9 {
		t.Errorf("%d keys, and key 7 has index %d", tx.Pairs(), pair(t, tx, "7"))
	}
}
