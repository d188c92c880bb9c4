// Package store keeps typed rows in memory, separated by partition and namespace, with immutable reads and watch
// channels. It knows no resources.
//
// Rows are in a tree by (partition, namespace, key), so a watch on a row fires only for this row. Secondary indexes are in
// pages of a few dozen entries, with about 40 bytes an entry.
package store

import (
	"encoding/binary"
	"iter"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Table is a typed table with scopes. Rows must not be changed after Put.
type Table[R any] struct{ core }

// core is the part of a table independent of the row type. It contains most of the code, because generic code is
// compiled for each row type in every package.
type core struct {
	name    string
	at      func(row any) (tenancy.Scope, string)
	indexes []*index
}

// NewTable returns a table. at returns the scope of a row and its key, unique within the scope. Rows without a scope
// use tenancy.Default.
func NewTable[R any](name string, at func(*R) (tenancy.Scope, string), indexes ...*Index[R]) *Table[R] {
	t := &Table[R]{core{name: name, at: func(row any) (tenancy.Scope, string) { return at(row.(*R)) }}}
	for _, ix := range indexes {
		t.indexes = append(t.indexes, &ix.index)
	}
	return t
}

// Get returns the row at key in s, or nil. If ws is not nil, it gets a channel closed after the next possible change of
// the result. For an existing row the channel is specific to this row; missing rows, and missing values of an index,
// share it with their neighbours. The same applies to all reads.
func (t *Table[R]) Get(tx *Txn, ws memdb.WatchSet, s tenancy.Scope, key string) (*R, error) {
	row, _ := t.get(tx, ws, s, key).(*R)
	return row, nil
}

func (t *core) get(tx *Txn, ws memdb.WatchSet, s tenancy.Scope, key string) any {
	var short keyBuffer
	return tx.of(t).rows.get(appendKey(short[:0], s, key), ws)
}

// List returns the rows in s, sorted by key. The wildcard namespace selects all namespaces of the partition.
func (t *Table[R]) List(tx *Txn, ws memdb.WatchSet, s tenancy.Scope) ([]*R, error) {
	return collect[R](below(tx.of(t.schema()).rows, ws, scopeKey(s))), nil
}

// Below yields the rows in s with the key prefix begin, sorted by key. A watch fires for changes of these rows; without
// any rows also for changes of their neighbours.
func (t *Table[R]) Below(tx *Txn, ws memdb.WatchSet, s tenancy.Scope, begin string) (iter.Seq[*R], error) {
	tx.freeze()
	return typed[R](below(tx.of(t.schema()).rows, ws, appendKey(nil, s, begin))), nil
}

// below yields the values of a tree whose keys begin with begin. ws gets a channel for their changes.
func below(tree *node, ws memdb.WatchSet, begin []byte) iter.Seq[any] {
	top := tree.below(begin, ws)
	return func(yield func(any) bool) {
		if top != nil {
			top.each(yield)
		}
	}
}

// typed converts rows to their type.
func typed[R any](rows iter.Seq[any]) iter.Seq[*R] {
	return func(yield func(*R) bool) {
		rows(func(row any) bool { return yield(row.(*R)) })
	}
}

// collect returns rows as a typed list.
func collect[R any](rows iter.Seq[any]) []*R {
	var list []*R
	rows(func(row any) bool {
		list = append(list, row.(*R))
		return true
	})
	return list
}

// From returns the first row in s with a key of at least key, or nil.
func (t *Table[R]) From(tx *Txn, s tenancy.Scope, key string) (*R, error) {
	var row *R
	tx.of(t.schema()).rows.from(appendKey(nil, s, key), func(first any) bool {
		if at, _ := t.at(first); at == s {
			row = first.(*R)
		}
		return false
	})
	return row, nil
}

// Longest returns the row in s whose key is the longest prefix of key, or nil.
func (t *Table[R]) Longest(tx *Txn, s tenancy.Scope, key string) (*R, error) {
	row, _ := tx.of(t.schema()).rows.longest(appendKey(nil, s, key)).(*R)
	return row, nil
}

// Watch adds a channel for changes of any row to ws.
func (t *Table[R]) Watch(tx *Txn, ws memdb.WatchSet) error {
	below(tx.of(t.schema()).rows, ws, nil)
	return nil
}

// All yields every row in every scope.
func (t *Table[R]) All(tx *Txn) (iter.Seq[*R], error) { return typed[R](t.Rows(tx)), nil }

// Name returns the table's name.
func (t *core) Name() string { return t.name }

// Rows is All without types.
func (t *core) Rows(tx *Txn) iter.Seq[any] {
	tx.freeze()
	return below(tx.of(t).rows, nil, nil)
}

// Put adds row, or replaces the row with the same scope and key. The caller must not change row afterwards. It returns
// ErrDuplicateValue, without any change, if another row has the same value in a unique index.
func (t *Table[R]) Put(tx *Txn, row *R) error {
	s, key := t.core.at(row)
	return t.put(tx, s, key, t.get(tx, nil, s, key), row)
}

// Replace is Put for a caller that has read the row with the same scope and key, which is old, or nil.
func (t *Table[R]) Replace(tx *Txn, old, row *R) error {
	s, key := t.core.at(row)
	if old == nil { // a nil *R would not be a nil any
		return t.put(tx, s, key, nil, row)
	}
	return t.put(tx, s, key, old, row)
}

func (t *core) put(tx *Txn, s tenancy.Scope, key string, old, row any) error {
	if err := t.reindex(tx, old, row); err != nil {
		return err
	}
	t.store(tx, s, key, old, row)
	return nil
}

// store replaces the row at key in s, without its indexes.
func (t *core) store(tx *Txn, s tenancy.Scope, key string, old, row any) {
	var short keyBuffer
	at, tree := appendKey(short[:0], s, key), tx.of(t)
	tx.changed(t, at, old, row)
	tree.rows = tx.put(tree.rows, at, key, row)
}

// Delete removes the row at key in s, if present.
func (t *core) Delete(tx *Txn, s tenancy.Scope, key string) error {
	old := t.get(tx, nil, s, key)
	if old == nil {
		return nil
	}
	if err := t.reindex(tx, old, nil); err != nil {
		return err
	}
	at, tree := appendKey(nil, s, key), tx.of(t)
	tx.changed(t, at, old, nil)
	tree.rows = tx.remove(tree.rows, at)
	return nil
}

// scopeKey returns the common key prefix of all rows in s.
func scopeKey(s tenancy.Scope) []byte {
	k := appendPart(nil, s.Partition)
	if s.Namespace != tenancy.Wildcard {
		k = appendPart(k, s.Namespace)
	}
	return k
}

// keyBuffer is space for a key on the stack.
type keyBuffer [128]byte

// appendKey appends the key of a row in a tree. Each part has a length prefix, so that no name can reach into another
// scope.
func appendKey(k []byte, s tenancy.Scope, key string) []byte {
	return append(appendPart(appendPart(k, s.Partition), s.Namespace), key...)
}

func appendPart(k []byte, part string) []byte {
	return append(binary.AppendUvarint(k, uint64(len(part))), part...)
}
