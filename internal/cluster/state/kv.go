package state

import (
	"bytes"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var (
	pairsBySession = store.Many("session", func(p *kv.Pair, add func(tenancy.Scope, string)) {
		if p.Session != "" {
			add(p.Scope, p.Session)
		}
	})

	pairs = store.NewTable("kvs", func(p *kv.Pair) (tenancy.Scope, string) { return p.Scope, p.Key }, pairsBySession)

	// TableKV is the table of key-value pairs.
	TableKV = register(71, pairs, func(tx *Tx, p *kv.Pair) error { return tx.noteKeyChange(p.Scope, p.ModifyIndex) })
)

// keyChange is the index of the last change of any key in a namespace.
type keyChange struct {
	tenancy.Scope
	index uint64
}

// keyChanges is in no snapshot: a restore derives it from the keys and the tombstones.
var keyChanges = store.NewTable("kv-changes", func(c *keyChange) (tenancy.Scope, string) { return c.Scope, "" })

func (tx *Tx) noteKeyChange(s tenancy.Scope, index uint64) error {
	old, err := keyChanges.Get(tx.db, nil, s, "")
	if err != nil || old != nil && old.index >= index {
		return err
	}
	return keyChanges.Put(tx.db, &keyChange{Scope: s, index: index})
}

// LastKeyChange returns the index of the last change of any key in s, which may be the wildcard namespace.
func (tx *Tx) LastKeyChange(ws memdb.WatchSet, s tenancy.Scope) (uint64, error) {
	rows, err := keyChanges.List(tx.db, ws, s)
	index := uint64(1)
	for _, c := range rows {
		index = max(index, c.index)
	}
	return index, err
}

// KV returns the pair of a key of s, and the index of the response: for a missing key the index of the deletion, as
// long as the tombstone exists. Changes of different keys do not raise this index, with one exception: see
// deletionIndex.
func (tx *Tx) KV(ws memdb.WatchSet, s tenancy.Scope, key string) (*kv.Pair, uint64, error) {
	p, err := pairs.Get(tx.db, ws, s, key)
	if err != nil {
		return nil, 0, err
	}
	if p != nil {
		return p, p.ModifyIndex, nil
	}
	index, err := tx.deletionIndex(s, key)
	if err != nil {
		return nil, 0, err
	}
	first, err := tx.firstIndex(s)
	return nil, max(first, index), err
}

// KeyFilter reports whether the caller may read a key, or with tree at least one key with this prefix. A nil KeyFilter
// may read all.
type KeyFilter func(s tenancy.Scope, key string, tree bool) bool

func (r KeyFilter) reads(s tenancy.Scope, key string, tree bool) bool {
	return r == nil || r(s, key, tree)
}

// KVBelow returns the pairs of s that begin with prefix and that reader may read, by rising key, and the index of the
// response: of the last change or deletion of such a key. If reader may read no key with this prefix, the index is 1 and
// ws stays empty. s may be the wildcard namespace.
func (tx *Tx) KVBelow(ws memdb.WatchSet, s tenancy.Scope, prefix string, reader KeyFilter) ([]*kv.Pair, uint64, error) {
	if s.Namespace != tenancy.Wildcard {
		return tx.below(ws, s, prefix, reader)
	}
	names, err := tx.Namespaces(ws, s.Partition)
	if err != nil {
		return nil, 0, err
	}
	index := uint64(1)
	var all []*kv.Pair
	for _, n := range names {
		if !reader.reads(n.Scope(), prefix, true) {
			continue
		}
		index = max(index, tx.LastIndex(TableNamespaces)) // a deleted namespace may have had the last change
		found, last, err := tx.below(ws, n.Scope(), prefix, reader)
		if err != nil {
			return nil, 0, err
		}
		all, index = append(all, found...), max(index, last)
	}
	return all, index, nil
}

func (tx *Tx) below(ws memdb.WatchSet, s tenancy.Scope, prefix string, reader KeyFilter) ([]*kv.Pair, uint64, error) {
	if !reader.reads(s, prefix, true) {
		return nil, 1, nil
	}
	rows, err := pairs.Below(tx.db, ws, s, prefix)
	if err != nil {
		return nil, 0, err
	}
	index, err := tx.deletionIndexBelow(s, prefix, reader)
	if err != nil {
		return nil, 0, err
	}
	first, err := tx.firstIndex(s)
	if err != nil {
		return nil, 0, err
	}
	index = max(first, index)
	var found []*kv.Pair
	for p := range rows {
		if reader.reads(s, p.Key, false) {
			found, index = append(found, p), max(index, p.ModifyIndex)
		}
	}
	return found, index, nil
}

// firstIndex is the lowest index of a response about keys of s. The deletion of a namespace leaves no tombstones: while
// it is under way any change of any key counts, then the deletion of any namespace, and after a namespace with this
// name is created again, its creation.
func (tx *Tx) firstIndex(s tenancy.Scope) (uint64, error) {
	n, err := tx.Namespace(nil, s.Partition, s.Namespace)
	switch {
	case err != nil:
		return 0, err
	case n == nil:
		return tx.LastIndex(TableNamespaces), nil
	case n.DeletedAt != nil:
		return tx.LastIndex(TableKV, TableNamespaces), nil
	}
	return n.CreateIndex, nil
}

// PutKV creates or replaces the pair at p's scope and key and returns the stored pair. If nothing differs from the
// stored pair, nothing changes, including the indexes.
func (tx *Tx) PutKV(p kv.Pair) (*kv.Pair, error) {
	old, err := pairs.Get(tx.db, nil, p.Scope, p.Key)
	if err != nil {
		return nil, err
	}
	p.CreateIndex, p.ModifyIndex = tx.index, tx.index
	if old != nil {
		if samePair(old, &p) {
			return old, nil
		}
		p.CreateIndex = old.CreateIndex
	}
	if err := pairs.Put(tx.db, &p); err != nil {
		return nil, err
	}
	if err := tx.noteKeyChange(p.Scope, tx.index); err != nil {
		return nil, err
	}
	if old == nil {
		return &p, tx.countPairs(1)
	}
	return &p, tx.touch(TableKV)
}

func samePair(a, b *kv.Pair) bool {
	return a.LockIndex == b.LockIndex && a.Flags == b.Flags && a.Session == b.Session && bytes.Equal(a.Value, b.Value)
}

// DeleteKV removes a key, if it exists.
func (tx *Tx) DeleteKV(s tenancy.Scope, key string) error {
	old, err := pairs.Get(tx.db, nil, s, key)
	if err != nil || old == nil {
		return err
	}
	if err := tx.dropPairs(old); err != nil {
		return err
	}
	return tx.addTombstone(kv.Tombstone{Scope: s, Key: key})
}

// DeleteKVTree removes every key of s with a prefix.
func (tx *Tx) DeleteKVTree(s tenancy.Scope, prefix string) error {
	rows, err := pairs.Below(tx.db, nil, s, prefix)
	if err != nil {
		return err
	}
	all := slices.Collect(rows)
	if len(all) == 0 {
		return nil
	}
	if err := tx.dropPairs(all...); err != nil {
		return err
	}
	return tx.addTombstone(kv.Tombstone{Scope: s, Key: prefix, Tree: true})
}

func (tx *Tx) dropPairs(all ...*kv.Pair) error {
	for _, p := range all {
		if err := pairs.Delete(tx.db, p.Scope, p.Key); err != nil {
			return err
		}
		if err := tx.noteKeyChange(p.Scope, tx.index); err != nil {
			return err
		}
	}
	return tx.countPairs(-len(all))
}

// countPairs adds by to the number of keys, and records a change of the table.
func (tx *Tx) countPairs(by int) error {
	m := tx.meta()
	m.pairs += uint64(by)
	m.change(TableKV, tx.index)
	return tx.putMeta(m)
}

// Pairs returns how many keys there are in all namespaces.
func (tx *Tx) Pairs() uint64 { return tx.meta().pairs }

// removePairs removes keys of a deleted namespace, without tombstones (see firstIndex).
func (tx *Tx) removePairs(s tenancy.Scope, limit int) (int, error) {
	rows, err := firstOf(tx, pairs, s, limit)
	if err != nil || len(rows) == 0 {
		return 0, err
	}
	return len(rows), tx.dropPairs(rows...)
}
