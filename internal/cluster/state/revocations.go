package state

import (
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// VersionRevocations is the format version of revocations, and the number of their table.
const VersionRevocations = 152

// generationKey is the key of the row without a subject, which keeps the highest generation after its record has expired.
const generationKey = "generation"

// Records are global: certificates outlive their namespace.
func revocationAt(r *revocation.Record) (tenancy.Scope, string) {
	switch {
	case r.Task != "":
		return tenancy.Default, "task/" + fold(r.Task)
	case r.Service.Name != "":
		return tenancy.Default, "service/" + r.Service.Scope.String() + "/" + fold(r.Service.Name)
	}
	return tenancy.Default, generationKey
}

var revocations = stored(VersionRevocations, &resource[revocation.Record]{
	at:      revocationAt,
	rows:    store.NewTable("revocations", revocationAt),
	indexes: func(r *revocation.Record) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
})

// TableRevocations is the table of revoked tasks and services.
var TableRevocations = revocations.table

// Revocations returns the records of all partitions. The leader removes those that have expired.
func (tx *Tx) Revocations(ws memdb.WatchSet) ([]*revocation.Record, error) {
	rows, err := revocations.rows.List(tx.db, ws, tenancy.Default)
	return slices.DeleteFunc(rows, func(r *revocation.Record) bool { return r.Task == "" && r.Service.Name == "" }), err
}

// TaskRevocation returns the record of a task, or nil.
func (tx *Tx) TaskRevocation(task string) (*revocation.Record, error) {
	if task == "" {
		return nil, nil
	}
	return tx.sameRevocation(&revocation.Record{Task: task})
}

// HasRevocation reports whether a service, or one of its tasks, has a record. The name may also be that of its sidecar.
func (tx *Tx) HasRevocation(scope tenancy.Scope, name string) (bool, error) {
	matches := func(s revocation.Service) bool { return s.Scope == scope && slices.Contains(s.Names(), fold(name)) }
	records, err := tx.Revocations(nil)
	return slices.ContainsFunc(records, func(r *revocation.Record) bool {
		return matches(r.Service) || slices.ContainsFunc(r.TaskServices, matches)
	}), err
}

// sameRevocation returns the stored row with the subject of r, or nil.
func (tx *Tx) sameRevocation(r *revocation.Record) (*revocation.Record, error) {
	scope, key := revocationAt(r)
	return revocations.rows.Get(tx.db, nil, scope, key)
}

// LeafGeneration returns the generation of new leaves: the highest of any record so far.
func (tx *Tx) LeafGeneration() (uint64, error) {
	highest, err := tx.sameRevocation(&revocation.Record{})
	if highest == nil {
		return 0, err
	}
	return highest.Generation, err
}

// MergeRevocation stores a record, merged with the stored one of its subject.
func (tx *Tx) MergeRevocation(r revocation.Record) error {
	for _, row := range []revocation.Record{r, {Generation: r.Generation}} {
		old, err := tx.sameRevocation(&row)
		if err != nil {
			return err
		}
		if old != nil {
			row.Merge(old)
		}
		if err := revocations.put(tx, row); err != nil {
			return err
		}
	}
	return nil
}

// DeleteRevocation removes a record.
func (tx *Tx) DeleteRevocation(r *revocation.Record) error {
	scope, key := revocationAt(r)
	return revocations.remove(tx, scope, key)
}

// TokensWhere returns the tokens of all partitions that match. It reads the whole table.
func (tx *Tx) TokensWhere(match func(*acl.Token) bool) ([]*acl.Token, error) {
	return rowsWhere(tx, tokens, match)
}

// InstancesWhere returns the instances of all partitions that match, without those of peers. It reads the whole table.
func (tx *Tx) InstancesWhere(match func(*catalog.Instance) bool) ([]*catalog.Instance, error) {
	return rowsWhere(tx, instances, match)
}

func rowsWhere[R any](tx *Tx, r *resource[R], match func(*R) bool) (found []*R, err error) {
	all, err := tx.Partitions(nil)
	for _, p := range all {
		rows, err := r.rows.List(tx.db, nil, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			if match(row) {
				found = append(found, row)
			}
		}
	}
	return found, err
}
