package state

import (
	"encoding/binary"
	"slices"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// At most maxTombstones tombstones are kept; above this limit the oldest are removed, several at a time.
const (
	maxTombstones = 4096
	clearBatch    = 256
)

// A tombstone's key is the kind and the deleted key, so a search by kind returns only this kind.
const (
	keyTombstone  = "k"
	treeTombstone = "t"
)

func tombstoneKey(key string, tree bool) string {
	if tree {
		return treeTombstone + key
	}
	return keyTombstone + key
}

func tombstoneAt(t *kv.Tombstone) (tenancy.Scope, string) {
	return t.Scope, tombstoneKey(t.Key, t.Tree)
}

var (
	tombstonesByAge = store.Unique("age", func(t *kv.Tombstone, add func(tenancy.Scope, string)) {
		age := string(binary.BigEndian.AppendUint64(nil, t.ModifyIndex))
		add(store.Global, age+t.Scope.String()+"/"+tombstoneKey(t.Key, t.Tree))
	})

	tombstones = store.NewTable("kv-tombstones", tombstoneAt, tombstonesByAge)

	// TableTombstones is the table of tombstones.
	TableTombstones = register(72, tombstones, func(tx *Tx, t *kv.Tombstone) error { return tx.noteKeyChange(t.Scope, t.ModifyIndex) })
)

// addTombstone stores a tombstone for a key or tree deleted at tx's index. The tombstone of a tree replaces the older
// tombstones below it.
func (tx *Tx) addTombstone(t kv.Tombstone) error {
	t.ModifyIndex = tx.index
	if t.Tree {
		if err := tx.clearBelow(t.Scope, t.Key); err != nil {
			return err
		}
	}
	old, err := tombstones.Get(tx.db, nil, t.Scope, tombstoneKey(t.Key, t.Tree))
	if err != nil {
		return err
	}
	if err := tombstones.Put(tx.db, &t); err != nil {
		return err
	}
	if err := tx.touch(TableTombstones); err != nil || old != nil {
		return err
	}
	m := tx.meta()
	m.tombstones++
	if err := tx.putMeta(m); err != nil || m.tombstones <= maxTombstones {
		return err
	}
	return tx.pruneTombstones()
}

func (tx *Tx) clearBelow(s tenancy.Scope, prefix string) error {
	for _, kind := range []string{keyTombstone, treeTombstone} {
		rows, err := tombstones.Below(tx.db, nil, s, kind+prefix)
		if err != nil {
			return err
		}
		for _, t := range slices.Collect(rows) {
			if err := tx.dropTombstone(t); err != nil {
				return err
			}
		}
	}
	return nil
}

// pruneTombstones removes the oldest tombstones and stores the index of the last removed tombstone.
func (tx *Tx) pruneTombstones() error {
	oldest, err := tombstones.Through(tx.db, tombstonesByAge, store.Global, "\xff", clearBatch)
	if err != nil {
		return err
	}
	for _, t := range oldest {
		if err := tx.dropTombstone(t); err != nil {
			return err
		}
	}
	m := tx.meta()
	m.lastPruned = oldest[len(oldest)-1].ModifyIndex
	return tx.putMeta(m)
}

func (tx *Tx) dropTombstone(t *kv.Tombstone) error {
	s, key := tombstoneAt(t)
	if err := tombstones.Delete(tx.db, s, key); err != nil {
		return err
	}
	m := tx.meta()
	m.tombstones--
	return tx.putMeta(m)
}

// deletionIndex returns the index of the last deletion of a key, at least 1. After tombstones were removed the index is at
// least that of the last removed tombstone: an index may not decrease, and an earlier response may have had this index.
func (tx *Tx) deletionIndex(s tenancy.Scope, key string) (uint64, error) {
	index, err := tx.treeDeletionIndex(s, key)
	if err != nil {
		return 0, err
	}
	t, err := tombstones.Get(tx.db, nil, s, keyTombstone+key)
	if err != nil || t == nil {
		return index, err
	}
	return max(index, t.ModifyIndex), nil
}

// deletionIndexBelow returns the index of the last deletion of a key with a prefix that reader may read.
func (tx *Tx) deletionIndexBelow(s tenancy.Scope, prefix string, reader KeyFilter) (uint64, error) {
	index := max(1, tx.meta().lastPruned)
	if reader.reads(s, prefix, true) {
		around, err := tx.treeDeletionIndex(s, prefix)
		if err != nil {
			return 0, err
		}
		index = around
	}
	for _, kind := range []string{keyTombstone, treeTombstone} {
		rows, err := tombstones.Below(tx.db, nil, s, kind+prefix)
		if err != nil {
			return 0, err
		}
		for t := range rows {
			if t.ModifyIndex > index && reader.reads(s, t.Key, t.Tree) {
				index = t.ModifyIndex
			}
		}
	}
	return index, nil
}

// treeDeletionIndex returns the index of the last deletion of a tree that contained key.
func (tx *Tx) treeDeletionIndex(s tenancy.Scope, key string) (uint64, error) {
	index := max(1, tx.meta().lastPruned)
	above, err := tombstones.Longest(tx.db, s, treeTombstone+key) // the innermost tree has the newest tombstone
	if err == nil && above != nil && above.Tree {
		index = max(index, above.ModifyIndex)
	}
	return index, err
}

func (tx *Tx) removeTombstones(s tenancy.Scope, limit int) (int, error) {
	rows, err := firstOf(tx, tombstones, s, limit)
	for _, t := range rows {
		if err := tx.dropTombstone(t); err != nil {
			return 0, err
		}
	}
	return len(rows), err
}
