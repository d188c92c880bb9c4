package store

import (
	"bytes"
	"iter"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// ListFrom yields the rows of List in the same order, after a position in the list; "" is the beginning. Each row has
// its position, which does not change when other rows are added or removed. ws gets a channel for changes of the whole
// list.
func (t *Table[R]) ListFrom(tx *Txn, ws memdb.WatchSet, s tenancy.Scope, after string) (iter.Seq2[string, *R], error) {
	return typedPlaces[R](t.listFrom(tx, ws, scopeKey(s), after)), nil
}

func (t *core) listFrom(tx *Txn, ws memdb.WatchSet, k []byte, after string) iter.Seq2[string, any] {
	tx.freeze()
	tree := tx.of(t).rows
	below(tree, ws, k)
	return func(yield func(string, any) bool) {
		tree.from(append(bytes.Clone(k), after...), func(row any) bool {
			at, key := t.at(row)
			id := appendKey(nil, at, key)
			if !bytes.HasPrefix(id, k) {
				return false
			}
			place := string(id[len(k):])
			return place <= after || yield(place, row)
		})
	}
}

// ByFrom is ListFrom for the rows of By.
func (t *Table[R]) ByFrom(tx *Txn, ws memdb.WatchSet, ix *Index[R], s tenancy.Scope, value, after string) (iter.Seq2[string, *R], error) {
	return typedPlaces[R](t.byFrom(tx, ws, ix.position(nil, s, value, after), after)), nil
}

func (t *core) byFrom(tx *Txn, ws memdb.WatchSet, pos position, after string) iter.Seq2[string, any] {
	tx.freeze()
	tree, begin := tx.of(t).pages, pos.groupKey()
	below(tree, ws, begin)
	if first := t.find(tx, pos); first != nil {
		begin = []byte(first.id)
	}
	return func(yield func(string, any) bool) {
		tree.from(begin, func(raw any) bool {
			p := raw.(*page)
			if !strings.HasPrefix(p.id, string(pos.groupKey())) {
				return false
			}
			for _, e := range p.entries {
				if e.order > after && !yield(e.order, e.row) {
					return false
				}
			}
			return true
		})
	}
}

// typedPlaces converts rows to their type.
func typedPlaces[R any](rows iter.Seq2[string, any]) iter.Seq2[string, *R] {
	return func(yield func(string, *R) bool) {
		rows(func(place string, row any) bool { return yield(place, row.(*R)) })
	}
}
