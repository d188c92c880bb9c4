package state

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// VersionPeople is the format version of the records of people, and the number of their table.
const VersionPeople = 157

func personAt(r *people.Record) (tenancy.Scope, string) { return tenancy.Default, r.Name }

var peopleRecords = stored(VersionPeople, &resource[people.Record]{
	at:      personAt,
	rows:    store.NewTable("people", personAt),
	indexes: func(r *people.Record) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
})

// TablePeople is the table of those who were revoked, or have received secrets.
var TablePeople = peopleRecords.table

// People returns all records, sorted by name.
func (tx *Tx) People(ws memdb.WatchSet) ([]*people.Record, error) {
	return peopleRecords.rows.List(tx.db, ws, tenancy.Default)
}

// Person returns the record for a result of people.NameOf, or nil.
func (tx *Tx) Person(name string) (*people.Record, error) {
	if name == "" {
		return nil, nil
	}
	return peopleRecords.rows.Get(tx.db, nil, tenancy.Default, name)
}

// MergePerson merges r into the stored record, and returns the result. Deleted tokens stay in it, since a restore can bring them back.
func (tx *Tx) MergePerson(r *people.Record) (*people.Record, error) {
	old, err := tx.Person(r.Name)
	if err != nil {
		return nil, err
	}
	merged := people.Record{Name: r.Name}
	if old != nil {
		merged = *old
	}
	merged.Merge(r)
	return &merged, peopleRecords.put(tx, merged)
}

// IsCallName reports whether people call under the name of s, by the setting call_as. Such a name needs no instances.
func (tx *Tx) IsCallName(s configentry.Service) (bool, error) {
	if s.Peer != "" {
		return false, nil
	}
	role, err := tx.RoleByName(nil, tenancy.Default, people.CallName{Scope: s.Scope, Name: tenancy.Fold(s.Name)}.Role())
	return role != nil, err
}
