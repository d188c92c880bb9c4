package store

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// loadSize is the number of entries in a page after loading, with space for some more before a split.
const loadSize = pageSize * 3 / 4

// Loader fills an empty table with many rows. It writes each page of an index only once.
type Loader struct {
	Rows    uint64 // number of rows added
	table   *core
	indexes []*indexLoader
	row     any // the row of the current call of Add
}

// Load returns a loader. Before Finish, rows can be found only by scope and key.
func (t *core) Load() *Loader {
	l := &Loader{table: t}
	for _, ix := range t.indexes {
		il := &indexLoader{index: ix, groups: map[groupID]*[]loadedEntry{}}
		il.add = func(s tenancy.Scope, value string) { il.addValue(l, s, value) }
		l.indexes = append(l.indexes, il)
	}
	return l
}

// Add adds a row. Adding in the order of scope and key is fastest.
func (l *Loader) Add(tx *Txn, row any) error {
	l.row = row
	for _, ix := range l.indexes {
		ix.values(row, ix.add)
	}
	l.Rows++
	s, key := l.table.at(row)
	l.table.store(tx, s, key, nil, row)
	return nil
}

// Finish builds the indexes. It returns ErrDuplicateValue for duplicate values in a unique index; the caller must then abort the
// transaction.
func (l *Loader) Finish(tx *Txn) error {
	for _, ix := range l.indexes {
		for at, entries := range ix.groups {
			if !sortEntries(entries) {
				return errs.Errorf(errs.Conflict, "duplicate %s in %s: %w", ix.name, l.table.name, ErrDuplicateValue)
			}
			id := string(ix.appendGroup(nil, at.scope, at.value))
			for some := range slices.Chunk(*entries, loadSize) {
				p := &page{id: id, made: tx.id, entries: make([]entry, len(some))}
				for i := range some {
					p.entries[i] = some[i].entry
				}
				if &some[0] != &(*entries)[0] {
					p.id += some[0].order
				}
				l.table.putPage(tx, p)
			}
		}
	}
	return nil
}

// indexLoader collects the entries of an index.
type indexLoader struct {
	*index
	groups map[groupID]*[]loadedEntry
	lastID groupID // of last, since most rows are in the group of the row before
	last   *[]loadedEntry
	add    func(s tenancy.Scope, value string)
}

// groupID identifies a group of pages.
type groupID struct {
	scope tenancy.Scope
	value string // empty for a unique index
}

func (ix *indexLoader) addValue(l *Loader, s tenancy.Scope, value string) {
	id, order := groupID{scope: s}, value
	if !ix.unique {
		id.value, order = value, l.table.order(s, l.row)
	}
	if ix.last == nil || ix.lastID != id {
		if ix.groups[id] == nil {
			ix.groups[id] = new([]loadedEntry)
		}
		ix.lastID, ix.last = id, ix.groups[id]
	}
	if len(*ix.last) == cap(*ix.last) {
		*ix.last = slices.Grow(*ix.last, len(*ix.last)+1) // a large slice would grow by a quarter, with more to copy
	}
	*ix.last = append(*ix.last, loadedEntry{head(order), entry{order: order, row: l.row}})
}

// loadedEntry is an entry with the first bytes of its order: most comparisons need no more, and read no other memory.
type loadedEntry struct {
	head uint64
	entry
}

// head returns the first bytes of order as a number that sorts like them.
func head(order string) uint64 {
	var first [8]byte
	copy(first[:], order)
	return binary.BigEndian.Uint64(first[:])
}

// sortEntries sorts the entries of a group and removes repetitions. It returns false if rows share an order.
func sortEntries(entries *[]loadedEntry) bool {
	slices.SortFunc(*entries, func(a, b loadedEntry) int {
		if a.head != b.head {
			return cmp.Compare(a.head, b.head)
		}
		return strings.Compare(a.order, b.order)
	})
	unique := true
	*entries = slices.CompactFunc(*entries, func(a, b loadedEntry) bool {
		same := a.head == b.head && a.order == b.order
		unique = unique && (!same || a.row == b.row)
		return same
	})
	return unique
}
