package state

import (
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ServiceIndex is the index of the last change of all rows for queries about a name, so that the queries watch only
// this row. A mark is deleted with the name. The table's index is the index of the last deletion of a mark.
type ServiceIndex struct {
	tenancy.Scope
	Key   string // kind of the name, and the name in lower case
	Index uint64
}

// Kinds of marks.
const (
	markNode    = "node/"    // a node, with its instances and checks in all namespaces
	markService = "service/" // instances with a name, with their checks and nodes
	markConnect = "connect/" // instances that accept mesh traffic for a name, with checks and nodes
)

// ServiceName returns the name of the service in lower case, and "" for the mark of something else.
func (m *ServiceIndex) ServiceName() string {
	name, found := strings.CutPrefix(m.Key, markService)
	if !found {
		return ""
	}
	return name
}

// ConnectName is ServiceName for the mark of the instances that accept mesh traffic for a service.
func (m *ServiceIndex) ConnectName() string {
	name, found := strings.CutPrefix(m.Key, markConnect)
	if !found {
		return ""
	}
	return name
}

func markAt(m *ServiceIndex) (tenancy.Scope, string) { return m.Scope, m.Key }

var marks = stored(64, &resource[ServiceIndex]{
	at:   markAt,
	rows: store.NewTable("marks", markAt),
})

// TableServiceIndexes is the table of marks.
var TableServiceIndexes = marks.table

// mark sets the mark of a name to tx's index. what is the kind of the mark.
func (tx *Tx) mark(s tenancy.Scope, what, name string) error {
	key := what + fold(name)
	old, err := marks.rows.Get(tx.db, nil, s, key)
	if err != nil || (old != nil && old.Index == tx.index) {
		return err
	}
	tx.writes++
	return marks.rows.Put(tx.db, &ServiceIndex{Scope: s, Key: key, Index: tx.index})
}

// unmark removes the mark of a deleted name.
func (tx *Tx) unmark(s tenancy.Scope, what, name string) error {
	return marks.remove(tx, s, what+fold(name))
}

// markServices updates the marks of the instance's service and, for a proxy, of its destination service.
func (tx *Tx) markServices(i *catalog.Instance) error {
	if err := tx.mark(i.Scope, markService, i.Service.Service); err != nil {
		return err
	}
	if name := i.ConnectName(); name != "" {
		return tx.mark(i.Scope, markConnect, name)
	}
	return nil
}

// WatchService returns the index of the last change of the instances with a service name in a namespace, their checks,
// nodes and node checks. ws fires for these changes only, so the queries for the response need no watch set. For a name
// without instances the index is that of the last deletion of any name, and ws may fire for other names.
func (tx *Tx) WatchService(ws memdb.WatchSet, s tenancy.Scope, name string) (uint64, error) {
	index, found, err := tx.watchMark(ws, s, markService, name)
	if err != nil || found {
		return index, err
	}
	_, err = serviceNames.rows.Get(tx.db, ws, s, fold(name))
	return index, err
}

// WatchConnect is WatchService for ConnectInstances.
func (tx *Tx) WatchConnect(ws memdb.WatchSet, s tenancy.Scope, name string) (uint64, error) {
	index, found, err := tx.watchMark(ws, s, markConnect, name)
	if err != nil || found {
		return index, err
	}
	_, err = instances.rows.By(tx.db, ws, instancesByConnect, s, fold(name))
	return index, err
}

// WatchNode is WatchService for a node with all instances and checks, in every namespace.
func (tx *Tx) WatchNode(ws memdb.WatchSet, partition, name string) (uint64, error) {
	index, found, err := tx.watchMark(ws, partitionRoot(partition), markNode, name)
	if err != nil || found {
		return index, err
	}
	_, err = tx.Node(ws, partition, name)
	return index, err
}

// watchMark watches a mark and returns its index, if the mark exists.
func (tx *Tx) watchMark(ws memdb.WatchSet, s tenancy.Scope, what, name string) (index uint64, found bool, err error) {
	key := what + fold(name)
	m, err := marks.rows.Get(tx.db, nil, s, key)
	if err != nil || m == nil {
		return tx.LastIndex(TableServiceIndexes), false, err
	}
	if ws != nil {
		_, err = marks.rows.Get(tx.db, ws, s, key)
	}
	return m.Index, true, err
}
