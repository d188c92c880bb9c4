package store

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-memdb"
	"pgregory.net/rapid"

	"github.com/lictor/lictor/internal/model/tenancy"
)

type word struct{ text string }

var words = NewTable("words", func(w *word) (tenancy.Scope, string) { return home, w.text },
	Many("first", func(w *word, add func(tenancy.Scope, string)) { add(home, w.text[:min(1, len(w.text))]) }))

// drawWord returns a text that is often the beginning of others.
func drawWord(t *rapid.T) string { return rapid.StringMatching(`[ab]{0,5}`).Draw(t, "word") }

// texts returns rows as text. A nil row is not there.
func texts(rows ...*word) string {
	var all []string
	for _, w := range rows {
		if w != nil {
			all = append(all, fmt.Sprintf("%q", w.text))
		}
	}
	return strings.Join(all, " ")
}

// TestTree_SameAsASortedList compares all reads with those of a sorted list, while keys that begin with others come and
// go. A watch has to fire if the result has changed.
func TestTree_SameAsASortedList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		db, model := Open(words), map[string]bool{}
		for range rapid.IntRange(1, 60).Draw(t, "commits") {
			before, at := db.Txn(false), drawWord(t)
			reads := map[string]func(tx *Txn, ws memdb.WatchSet) string{
				"get": func(tx *Txn, ws memdb.WatchSet) string { return texts(must(words.Get(tx, ws, home, at))) },
				"below": func(tx *Txn, ws memdb.WatchSet) string {
					return texts(slices.Collect(must(words.Below(tx, ws, home, at)))...)
				},
				"by": func(tx *Txn, ws memdb.WatchSet) string {
					return texts(must(words.By(tx, ws, words.firstIndex(), home, at[:min(1, len(at))]))...)
				},
			}
			results, sets := map[string]string{}, map[string]memdb.WatchSet{}
			for name, read := range reads {
				sets[name] = memdb.NewWatchSet()
				results[name] = read(before, sets[name])
			}
			tx := db.Txn(true)
			for range rapid.IntRange(1, 4).Draw(t, "changes") {
				if w := drawWord(t); rapid.Bool().Draw(t, "put") {
					must(0, words.Put(tx, &word{w}))
					model[w] = true
				} else {
					must(0, words.Delete(tx, home, w))
					delete(model, w)
				}
			}
			if rapid.IntRange(0, 4).Draw(t, "abort") == 0 {
				tx.Abort()
				clear(model)
				for w := range must(words.All(before)) {
					model[w.text] = true
				}
			}
			tx.Commit()
			for name, read := range reads {
				if again := read(before, nil); again != results[name] {
					t.Fatalf("%s of %q has changed in an earlier view from %s to %s", name, at, results[name], again)
				}
				if now := read(db.Txn(false), nil); now != results[name] && !fired(sets[name]) {
					t.Fatalf("%s of %q has changed from %s to %s, and no watch fired", name, at, results[name], now)
				}
			}
			compareWords(t, db.Txn(false), model, drawWord(t))
		}
	})
}

// firstIndex returns the only index, with its type.
func (t *Table[R]) firstIndex() *Index[R] { return &Index[R]{*t.indexes[0]} }

func compareWords(t *rapid.T, tx *Txn, model map[string]bool, at string) {
	var all, below []*word
	var from, longest, floor *word
	for text := range model {
		all = append(all, &word{text})
	}
	slices.SortFunc(all, func(a, b *word) int { return strings.Compare(a.text, b.text) })
	for _, w := range all {
		if strings.HasPrefix(w.text, at) {
			below = append(below, w)
		}
		if strings.HasPrefix(at, w.text) {
			longest = w
		}
		if w.text >= at && from == nil {
			from = w
		}
		if w.text <= at {
			floor = w
		}
	}
	lowest, _ := tx.of(words.schema()).rows.floor(appendKey(nil, home, at)).(*word)
	got := []string{
		texts(slices.Collect(must(words.All(tx)))...), texts(slices.Collect(must(words.Below(tx, nil, home, at)))...),
		texts(must(words.From(tx, home, at))), texts(must(words.Longest(tx, home, at))), texts(lowest),
	}
	want := []string{texts(all...), texts(below...), texts(from), texts(longest), texts(floor)}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("all, below, from, longest and floor of %q\n got %q\nwant %q", at, got, want)
	}
}

func TestTxn_ChangesDuringARead(t *testing.T) {
	db := Open(words)
	tx := db.Txn(true)
	for i := range 100 {
		must(0, words.Put(tx, &word{fmt.Sprint(i)}))
	}
	count := 0
	for w := range must(words.Below(tx, nil, home, "")) {
		must(0, words.Delete(tx, home, w.text))
		must(0, words.Put(tx, &word{w.text + "x"}))
		count++
	}
	tx.Commit()
	if left := slices.Collect(must(words.All(db.Txn(false)))); count != 100 || len(left) != 100 || left[0].text != "0x" {
		t.Errorf("read %d rows, then there are %d", count, len(left))
	}
}

func TestDB_Copy(t *testing.T) {
	db, ws := Open(words), memdb.NewWatchSet()
	must(words.Get(db.Txn(false), ws, home, "a"))
	other := db.Copy()
	tx := other.Txn(true)
	must(0, words.Put(tx, &word{"a"}))
	tx.Commit()
	if got := must(words.Get(db.Txn(false), nil, home, "a")); got != nil || fired(ws) {
		t.Errorf("a change of the copy shows %v in the original, watch fired: %v", got, fired(ws))
	}
	if must(words.Get(other.Txn(false), nil, home, "a")) == nil {
		t.Error("the copy has no change")
	}
}

func TestTakeChanges_LastOfEachRow(t *testing.T) {
	db := Open(words)
	tx := db.Txn(true)
	must(0, words.Put(tx, &word{"old"}))
	tx.Commit()
	tx = db.Txn(true)
	tx.TrackChanges()
	for _, text := range []string{"new", "old", "short", "new"} {
		must(0, words.Put(tx, &word{text}))
	}
	must(0, words.Delete(tx, home, "old"))
	must(0, words.Delete(tx, home, "short"))
	changes := tx.TakeChanges()
	tx.Abort()
	if len(changes) != 2 || !changes[0].Created() || changes[0].After.(*word).text != "new" || !changes[1].Deleted() {
		t.Errorf("got %+v", changes)
	}
}
