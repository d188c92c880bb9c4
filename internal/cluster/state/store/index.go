package store

import (
	"bytes"
	"slices"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ErrDuplicateValue is returned by Put if another row has the same value in a unique index.
var ErrDuplicateValue = errs.New(errs.Conflict, "another object already has the same name, ID or other value that must be unique")

// Global is the scope of values that must be unique across all partitions.
var Global = tenancy.Scope{}

// Index finds rows by other values than their key.
type Index[R any] struct{ index }

type index struct {
	name   string
	unique bool
	values func(row any, add func(s tenancy.Scope, value string))
}

func newIndex[R any](name string, unique bool, values func(r *R, add func(s tenancy.Scope, value string))) *Index[R] {
	return &Index[R]{index{name, unique, func(row any, add func(tenancy.Scope, string)) { values(row.(*R), add) }}}
}

// Unique returns an index with unique values. values calls add for each value of a row, with its scope or Global. Rows
// are ordered by value.
func Unique[R any](name string, values func(r *R, add func(s tenancy.Scope, value string))) *Index[R] {
	return newIndex(name, true, values)
}

// Many returns an index in which rows can share values. A row can have several values.
func Many[R any](name string, values func(r *R, add func(s tenancy.Scope, value string))) *Index[R] {
	return newIndex(name, false, values)
}

// position is the position of an entry: its group of pages, and its order within the group.
type position struct {
	at    []byte // group and order
	group int    // length of the group
	order string
}

func (p position) groupKey() []byte { return p.at[:p.group:p.group] }

func (p position) is(other position) bool {
	return p.group == other.group && bytes.Equal(p.at, other.at)
}

func containsPosition(p position, all []position) bool {
	for _, other := range all {
		if p.is(other) {
			return true
		}
	}
	return false
}

// positions collects positions of rows. It uses its memory again after reset.
type positions struct {
	list []position
	keys []byte // memory of position.at

	// The row of the current call of of, for add.
	t   *core
	ix  *index
	row any
	add func(s tenancy.Scope, value string) // addValue, as one function for all rows: each one costs an allocation
}

func (p *positions) reset() { p.list, p.keys = p.list[:0], p.keys[:0] }

// of returns the positions of row in ix, without duplicates. They are valid until reset.
func (p *positions) of(t *core, ix *index, row any) []position {
	if row == nil {
		return nil
	}
	if p.add == nil {
		p.add = p.addValue
	}
	first := len(p.list)
	p.t, p.ix, p.row = t, ix, row
	ix.values(row, p.add)
	unique := p.list[:first]
	for _, pos := range p.list[first:] {
		if !containsPosition(pos, unique[first:]) {
			unique = append(unique, pos)
		}
	}
	p.list = unique
	return unique[first:]
}

func (p *positions) addValue(s tenancy.Scope, value string) {
	order := value
	if !p.ix.unique {
		order = p.t.order(s, p.row)
	}
	begin := len(p.keys)
	pos := p.ix.position(p.keys, s, value, order)
	p.keys, pos.at, pos.group = pos.at, pos.at[begin:], pos.group-begin
	p.list = append(p.list, pos)
}

// position returns the position of an entry, in memory after k.
func (ix *index) position(k []byte, s tenancy.Scope, value, order string) position {
	if k == nil {
		k = make([]byte, 0, len(ix.name)+len(s.Partition)+len(s.Namespace)+len(value)+len(order)+8) // with their lengths
	}
	k = ix.appendGroup(k, s, value)
	return position{at: append(k, order...), group: len(k), order: order}
}

// appendGroup appends the prefix of the IDs of an entry's pages. A unique index has a group for each scope, other indexes for
// each value.
func (ix *index) appendGroup(k []byte, s tenancy.Scope, value string) []byte {
	k = appendPart(appendPart(appendPart(k, ix.name), s.Partition), s.Namespace)
	if !ix.unique {
		k = appendPart(k, value)
	}
	return k
}

// order returns the position of row among all rows with the same value in s. For rows in s it is the key itself, which
// needs no additional memory.
func (t *core) order(s tenancy.Scope, row any) string {
	at, key := t.at(row)
	if at == s {
		return key
	}
	return "\x00" + string(appendKey(nil, at, key))
}

// One returns the row with a value in a unique index, or nil.
func (t *Table[R]) One(tx *Txn, ws memdb.WatchSet, ix *Index[R], s tenancy.Scope, value string) (*R, error) {
	row, _ := t.one(tx, ws, &ix.index, s, value).(*R)
	return row, nil
}

func (t *core) one(tx *Txn, ws memdb.WatchSet, ix *index, s tenancy.Scope, value string) any {
	var short keyBuffer
	pos := ix.position(short[:0], s, value, value)
	p := t.find(tx, pos)
	if p != nil {
		if i, ok := p.search(value); ok {
			row := p.entries[i].row
			if ws != nil {
				at, key := t.at(row)
				t.get(tx, ws, at, key)
			}
			return row
		}
	}
	if ws != nil {
		id := pos.groupKey() // ID of the page for the missing value
		if p != nil {
			id = []byte(p.id)
		}
		tx.of(t).pages.get(id, ws)
	}
	return nil
}

// By returns the rows with a value in s.
func (t *Table[R]) By(tx *Txn, ws memdb.WatchSet, ix *Index[R], s tenancy.Scope, value string) ([]*R, error) {
	top := t.pagesOf(tx, ws, &ix.index, s, value)
	if top == nil {
		return nil, nil
	}
	var list []*R
	top.each(func(p any) bool {
		list = slices.Grow(list, len(p.(*page).entries))
		for _, e := range p.(*page).entries {
			list = append(list, e.row.(*R))
		}
		return true
	})
	return list, nil
}

// pagesOf returns the tree of the pages for a value, nil if no row has it.
func (t *core) pagesOf(tx *Txn, ws memdb.WatchSet, ix *index, s tenancy.Scope, value string) *node {
	var short [256]byte // a check's owner has the ARN of a cluster and the ID of a task
	return tx.of(t).pages.below(ix.appendGroup(short[:0], s, value), ws)
}

// Has reports whether a row has the value in s.
func (t *Table[R]) Has(tx *Txn, ix *Index[R], s tenancy.Scope, value string) (bool, error) {
	return t.pagesOf(tx, nil, &ix.index, s, value) != nil, nil
}

// Through returns at most limit rows of a unique index in ascending order, up to and including all values with the
// prefix last.
func (t *Table[R]) Through(tx *Txn, ix *Index[R], s tenancy.Scope, last string, limit int) ([]*R, error) {
	return collect[R](slices.Values(t.through(tx, ix.appendGroup(nil, s, ""), last, limit))), nil
}

func (t *core) through(tx *Txn, group []byte, last string, limit int) (rows []any) {
	for p := range below(tx.of(t).pages, nil, group) {
		for _, e := range p.(*page).entries {
			beyond := e.order > last && !strings.HasPrefix(e.order, last)
			if beyond || len(rows) >= limit {
				return rows
			}
			rows = append(rows, e.row)
		}
	}
	return rows
}

// find returns the page for pos, or nil if it does not exist.
func (t *core) find(tx *Txn, pos position) *page {
	p, _ := tx.of(t).pages.floor(pos.at).(*page)
	if p == nil || !strings.HasPrefix(p.id, string(pos.groupKey())) {
		return nil
	}
	return p
}
