package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/test/support/tier"
)

// Two state machines apply the same log. The second is restarted repeatedly from the last snapshot and the following
// log entries. The tier release uses a million commands.
func TestApply_SameStateOnTwoServers(t *testing.T) {
	tier.In(t, "ci:long", "release:seeds")
	commands, every := 20_000, 500
	if tier.Release.Enabled() {
		commands, every = 1_000_000, 2000
	}
	for kind, c := range kinds {
		if generators[kind] == nil && kind != failingKind {
			t.Fatalf("nothing makes a %T: give it a generator", c)
		}
	}
	order := slices.Sorted(maps.Keys(generators))
	r := &random{Rand: rand.New(rand.NewPCG(1, uint64(commands))), now: sampleTime}
	steady, restarted := newMachine(), newMachine()
	saved, after := restarted.snapshot(t).Bytes(), []*raft.Log{}
	results := map[uint64]string{} // errors of the commands in each entry
	succeeded, restarts, last := map[uint64]int{}, 0, 0
	for done := 0; done < commands; {
		r.tx, r.now = steady.store.Read(), r.now.Add(time.Duration(r.IntN(200))*time.Millisecond)
		var of []uint64
		var cmds []Command
		for range 1 + r.IntN(6) {
			of = append(of, pickKind(r, order))
			cmds = append(cmds, generators[of[len(of)-1]](r))
		}
		entry, err := Encode(cmds...)
		if err != nil {
			t.Fatal(err)
		}
		steady.index++
		l := &raft.Log{Index: steady.index, Data: entry, AppendedAt: r.now}
		got, want := restarted.Apply(l).(Applied).Errors, steady.Apply(l).(Applied).Errors
		for i, err := range want {
			if fmt.Sprint(got[i]) != fmt.Sprint(err) {
				t.Fatalf("entry %d: %T %s: %v, and on the other machine %v", l.Index, cmds[i], plain(t, cmds[i]), err, got[i])
			}
			if err == nil {
				succeeded[of[i]]++
			} else if failure := (*TxnFailure)(nil); errs.KindOf(err) == errs.Internal && !errors.As(err, &failure) {
				t.Fatalf("entry %d: %T %s: %v", l.Index, cmds[i], plain(t, cmds[i]), err)
			}
		}
		after = append(after, l)
		results[l.Index] = fmt.Sprint(want)
		if done += len(cmds); done-last < every && done < commands {
			continue
		}
		last = done
		if restarts++; restarts%2 == 0 {
			saved, after, results = restarted.snapshot(t).Bytes(), nil, map[uint64]string{}
		}
		restarted = newMachine()
		if err := restarted.Restore(io.NopCloser(bytes.NewReader(saved))); err != nil {
			t.Fatal(err)
		}
		for rest := after; len(rest) > 0; { // a start applies many entries at once
			n := min(1+r.IntN(pick(r, 20, 1000)), len(rest))
			for i, applied := range restarted.ApplyAll(rest[:n]...) {
				if got, want := fmt.Sprint(applied.Errors), results[rest[i].Index]; got != want {
					t.Fatalf("entry %d of %d at once: %s, and alone %s", rest[i].Index, n, got, want)
				}
			}
			rest = rest[n:]
		}
		if got, want := restarted.dump(t)+restarted.counters(t), steady.dump(t)+steady.counters(t); got != want {
			t.Fatalf("SAFETY: after entry %d they differ:\n%s", l.Index, firstDifference(got, want))
		}
		if tables := restarted.hashes(t).Diff(steady.hashes(t)); len(tables) > 0 {
			t.Fatalf("SAFETY: after entry %d the hashes of %q differ", l.Index, tables)
		}
	}
	for _, kind := range order {
		if succeeded[kind] == 0 {
			t.Errorf("no %T has succeeded", kinds[kind])
		}
	}
	t.Logf("%d commands in %d entries, %d restarts; succeeded by kind: %v", commands, steady.index, restarts, succeeded)
}

// pickKind picks a command kind. Kinds that delete many objects are rare, so that the state does not stay empty.
func pickKind(r *random, order []uint64) uint64 {
	for {
		kind := pick(r, order...)
		if _, much := map[uint64]bool{50: true, 51: true}[kind]; !much || r.IntN(20) == 0 {
			return kind
		}
	}
}

func (m *machine) hashes(t testing.TB) state.Hashes {
	t.Helper()
	hashes, err := m.Read().Hash(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return hashes
}

// counters returns the state outside of snapshots, as text.
func (m *machine) counters(t *testing.T) string {
	t.Helper()
	tx := m.store.Read()
	usage, err := tx.Usage()
	if err != nil {
		t.Fatal(err)
	}
	out := fmt.Sprintln(tx.Pairs(), "keys")
	for _, u := range usage {
		out += fmt.Sprintf("%+v\n", *u)
	}
	return out
}

func firstDifference(a, b string) string {
	as, bs := bytes.Split([]byte(a), []byte("\n")), bytes.Split([]byte(b), []byte("\n"))
	for i := range min(len(as), len(bs)) {
		if !bytes.Equal(as[i], bs[i]) {
			return fmt.Sprintf("%s\n%s", as[i], bs[i])
		}
	}
	return fmt.Sprintf("%d lines and %d", len(as), len(bs))
}
