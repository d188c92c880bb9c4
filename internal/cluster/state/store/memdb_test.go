package store

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-memdb"
	"pgregory.net/rapid"

	"github.com/lictor/lictor/test/support/tier"
)

// memdbWords is words in a table of memdb, by the same keys.
var memdbWords = &memdb.DBSchema{Tables: map[string]*memdb.TableSchema{"words": {
	Name: "words", Indexes: map[string]*memdb.IndexSchema{"id": {Name: "id", Unique: true, Indexer: wordIndexer{}}},
}}}

type wordIndexer struct{}

func (wordIndexer) FromObject(row any) (bool, []byte, error) {
	return true, appendKey(nil, home, row.(*word).text), nil
}
func (wordIndexer) FromArgs(args ...any) ([]byte, error)       { return args[0].([]byte), nil }
func (wordIndexer) PrefixFromArgs(args ...any) ([]byte, error) { return args[0].([]byte), nil }

// drawKey returns any bytes, often the beginning of other keys, and sometimes many.
func drawKey(t *rapid.T) string {
	key := strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"\x00", "a", "b", "\xff"}), 0, 6).Draw(t, "key"), "")
	if rapid.IntRange(0, 9).Draw(t, "long") == 0 {
		return strings.Repeat("a", 300) + key
	}
	return key
}

// view is an open read of both databases, and what it found.
type view struct {
	at         string
	tx         *Txn
	old        *memdb.Txn
	found      []string
	ours, want []memdb.WatchSet // of each result
}

const watchedReads = 2 // the first results of a read have a watch

func readWords(tx *Txn, at string, ws []memdb.WatchSet) []string {
	floor, _ := tx.of(words.schema()).rows.floor(appendKey(nil, home, at)).(*word)
	var after []*word
	for _, w := range must(words.ListFrom(tx, nil, home, at)) {
		after = append(after, w)
	}
	return []string{
		texts(must(words.Get(tx, ws[0], home, at))), texts(slices.Collect(must(words.Below(tx, ws[1], home, at)))...),
		texts(must(words.From(tx, home, at))), texts(must(words.Longest(tx, home, at))), texts(floor), texts(after...),
	}
}

func readMemdb(tx *memdb.Txn, at string, ws []memdb.WatchSet) []string {
	key := appendKey(nil, home, at)
	collect := func(it memdb.ResultIterator, err error) (all []*word) {
		for row := must(it, err).Next(); row != nil; row = it.Next() {
			all = append(all, row.(*word))
		}
		return all
	}
	first := func(rows []*word) []*word { return rows[:min(1, len(rows))] }
	ch, row, err := tx.FirstWatch("words", "id", key)
	must(0, err)
	ws[0].Add(ch)
	one, _ := row.(*word)
	below := must(tx.Get("words", "id_prefix", key))
	ws[1].Add(below.WatchCh())
	longest, _ := must(tx.LongestPrefix("words", "id_prefix", key)).(*word)
	from := collect(tx.LowerBound("words", "id", key))
	after := slices.DeleteFunc(slices.Clone(from), func(w *word) bool { return w.text == at })
	return []string{
		texts(one), texts(collect(below, nil)...), texts(first(from)...), texts(longest),
		texts(first(collect(tx.ReverseLowerBound("words", "id", key)))...), texts(after...),
	}
}

// TestTree_SameAsMemdb compares results and watches with those of memdb, whose tables this package replaces. A watch has to fire if
// the result has changed, and may not fire if that of memdb has not.
func TestTree_SameAsMemdb(t *testing.T) {
	tier.In(t, "ci:long")
	rapid.Check(t, func(t *rapid.T) {
		db, other := Open(words), must(memdb.NewMemDB(memdbWords))
		var views []*view
		for range rapid.IntRange(1, 30).Draw(t, "commits") {
			v := &view{at: drawKey(t), tx: db.Txn(false), old: other.Txn(false)}
			for range watchedReads {
				v.ours, v.want = append(v.ours, memdb.NewWatchSet()), append(v.want, memdb.NewWatchSet())
			}
			v.found = readWords(v.tx, v.at, v.ours)
			if want := readMemdb(v.old, v.at, v.want); !slices.Equal(v.found, want) {
				t.Fatalf("reads of %q:\n got %q\nwant %q", v.at, v.found, want)
			}
			views = append(views, v)

			tx, otherTx := db.Txn(true), other.Txn(true)
			for range rapid.IntRange(1, 6).Draw(t, "changes") {
				w := &word{drawKey(t)}
				if rapid.IntRange(0, 2).Draw(t, "put") > 0 {
					must(0, words.Put(tx, w))
					must(0, otherTx.Insert("words", w))
				} else {
					must(0, words.Delete(tx, home, w.text))
					if err := otherTx.Delete("words", w); err != nil && err != memdb.ErrNotFound {
						t.Fatal(err)
					}
				}
				at, none := drawKey(t), make([]memdb.WatchSet, watchedReads)
				if got, want := readWords(tx, at, none), readMemdb(otherTx, at, none); !slices.Equal(got, want) {
					t.Fatalf("reads of %q in the transaction:\n got %q\nwant %q", at, got, want)
				}
				compareViews(t, db, views)
			}
			if rapid.IntRange(0, 4).Draw(t, "abort") == 0 {
				tx.Abort()
				otherTx.Abort()
			} else {
				tx.Commit()
				otherTx.Commit()
			}
			compareViews(t, db, views)
			views = views[max(0, len(views)-3):]
		}
	})
}

// compareViews checks that earlier reads have the same results, and the watches that have fired.
func compareViews(t *rapid.T, db *DB, views []*view) {
	none := make([]memdb.WatchSet, watchedReads)
	for _, v := range views {
		if again := readWords(v.tx, v.at, none); !slices.Equal(again, v.found) {
			t.Fatalf("an earlier view of %q has changed:\n got %q\nwant %q", v.at, again, v.found)
		}
		now := readWords(db.Txn(false), v.at, none)
		for i := range v.ours {
			switch got := fired(v.ours[i]); {
			case !got && now[i] != v.found[i]:
				t.Fatalf("read %d of %q has changed from %s to %s, and no watch fired", i, v.at, v.found[i], now[i])
			case got && !fired(v.want[i]):
				t.Fatalf("a watch of read %d of %q, with the result %s, fired without need", i, v.at, v.found[i])
			}
		}
	}
}
