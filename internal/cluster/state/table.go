package state

import (
	"cmp"
	"fmt"
	"iter"
	"reflect"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Table is a table of rows of any type. Each table is registered in the file of its resource.
type Table struct {
	Number uint64     // identifies the rows in snapshots: never changed and never reused
	Name   string     // in snapshots
	NewRow func() any // an empty row, as a pointer

	rows       anyTable
	restored   func(tx *Tx, row any) error
	endSession func(tx *Tx, s tenancy.Scope, id string) error // removes the rows of a session; nil for tables without such rows
	slot       int                                            // in meta.changed of this process
}

type anyTable interface {
	store.Schema
	Rows(tx *store.Txn) iter.Seq[any]
	Load() *store.Loader
	Watch(tx *store.Txn, ws memdb.WatchSet) error
}

var (
	tables  []*Table // by number
	tableOf = map[reflect.Type]*Table{}
)

// register adds a table. In a snapshot, tables are sorted by number, so linked rows need a lower number than rows with
// links.
func register[R any](number uint64, rows *store.Table[R], restored func(*Tx, *R) error) *Table {
	t := &Table{
		Number: number, Name: rows.Name(), NewRow: func() any { return new(R) }, rows: rows, slot: len(tables),
		restored: func(tx *Tx, row any) error {
			if restored == nil {
				return nil
			}
			return restored(tx, row.(*R))
		},
	}
	at, taken := searchTable(number)
	if taken {
		panic(fmt.Sprintf("bug: the state tables %s and %s share the table number %d, which must be unique",
			tables[at].Name, t.Name, number))
	}
	tables = slices.Insert(tables, at, t)
	tableOf[reflect.TypeFor[*R]()] = t
	return t
}

// Tables returns all tables in the order of a snapshot. It may not be changed.
func Tables() []*Table { return tables }

// TableNumber returns the table with a number, or nil.
func TableNumber(number uint64) *Table {
	if at, found := searchTable(number); found {
		return tables[at]
	}
	return nil
}

func searchTable(number uint64) (int, bool) {
	return slices.BinarySearchFunc(tables, number, func(t *Table, n uint64) int { return cmp.Compare(t.Number, n) })
}

// Rows yields the rows of a table, each a pointer.
func (tx *Tx) Rows(t *Table) (iter.Seq[any], error) { return t.rows.Rows(tx.db), nil }

// WatchTables watches every row of the tables, and returns their LastIndex. It is for a response that depends on rows which it does not
// watch itself. Tasks write to the catalog and to the tokens all the time, so a route with many clients needs narrower watches there.
func (tx *Tx) WatchTables(ws memdb.WatchSet, of ...*Table) (uint64, error) {
	for _, t := range of {
		if err := t.rows.Watch(tx.db, ws); err != nil {
			return 0, err
		}
	}
	return tx.LastIndex(of...), nil
}
