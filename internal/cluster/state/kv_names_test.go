package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-memdb"
	"pgregory.net/rapid"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// namesOf returns the expected result of KVNamesBelow, computed from all keys at once.
func namesOf(t fataler, tx *Tx, q KVNames, reader KeyFilter) (names []string, more bool) {
	all, _, err := tx.KVBelow(nil, tenancy.Default, q.Prefix, reader)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		before, _, found := strings.Cut(p.Key[len(q.Prefix):], q.Separator)
		name := p.Key
		if q.Separator != "" && found {
			name = q.Prefix + before + q.Separator
		}
		if !slices.Contains(names, name) && name > q.After {
			names = append(names, name)
		}
	}
	return names[:min(q.Limit, len(names))], len(names) > q.Limit
}

func TestKVNames_Pages(t *testing.T) {
	keys := []string{"a", "a/", "a/b", "a/b/c", "a/b/d", "a/c", "a0", "b/a", "b/a/a", "b/ä", "c", "a//", "a//x"}
	rapid.Check(t, func(t *rapid.T) {
		w := newKVWorld(t)
		hidden := rapid.SliceOfNDistinct(rapid.SampledFrom(keys), 0, 4, rapid.ID).Draw(t, "hidden")
		reader := KeyFilter(func(_ tenancy.Scope, key string, tree bool) bool {
			if tree {
				return slices.ContainsFunc(keys, func(k string) bool { return strings.HasPrefix(k, key) && !slices.Contains(hidden, k) })
			}
			return !slices.Contains(hidden, key)
		})
		type seen struct {
			names string
			index uint64
			ws    memdb.WatchSet
		}
		last := map[KVNames]seen{}
		for range rapid.IntRange(1, 20).Draw(t, "changes") {
			key := rapid.SampledFrom(keys).Draw(t, "key")
			switch rapid.IntRange(0, 4).Draw(t, "verb") {
			case 0:
				w.write(deleteKey(key))
			case 1:
				w.write(deleteTree(key))
			default:
				w.write(putKey(key, fmt.Sprint(w.index)))
			}
			for _, prefix := range []string{"", "a", "a/", "b/", "none"} {
				for _, separator := range []string{"", "/"} {
					for _, after := range []string{"", "a/", "a/b", "b/a/"} {
						if !strings.HasPrefix(after, prefix) {
							continue
						}
						q, ws := KVNames{Prefix: prefix, Separator: separator, After: after, Limit: 2}, memdb.NewWatchSet()
						names, more, index, err := w.Read().KVNamesBelow(ws, tenancy.Default, q, reader)
						want, wantMore := namesOf(t, w.Read(), q, reader)
						if err != nil || !slices.Equal(names, want) || more != wantMore {
							t.Fatalf("%+v: %q %v %v, want %q %v", q, names, more, err, want, wantMore)
						}
						now, before := seen{fmt.Sprint(names, more), index, ws}, last[q]
						if index < before.index || before.ws != nil && now.names != before.names && (index == before.index || !fired(before.ws)) {
							t.Fatalf("%+v: %s at %d became %s at %d", q, before.names, before.index, now.names, index)
						}
						last[q] = now
					}
				}
			}
		}
	})
}

// The cost of a page depends on the number of names in it.
func TestKVNames_Cost(t *testing.T) {
	cost := func(keys int) float64 {
		w := newKVWorld(t)
		var steps []func(*Tx) error
		for i := range keys {
			steps = append(steps, putKey(fmt.Sprintf("a/%06d", i), "x"), putKey(fmt.Sprintf("b/%03d/%06d", i%100, i), "x"))
		}
		w.write(steps...)
		tx := w.Read()
		return testing.AllocsPerRun(3, func() {
			for _, prefix := range []string{"", "a/", "b/"} {
				if names, _, _, err := tx.KVNamesBelow(nil, tenancy.Default, KVNames{Prefix: prefix, Separator: "/", Limit: 50}, nil); err != nil || len(names) < 2 {
					t.Fatal(names, err)
				}
			}
		})
	}
	if few, many := cost(200), cost(20_000); many > 1.5*few {
		t.Errorf("%v allocations with 400 keys, %v with 40,000", few, many)
	}
}
