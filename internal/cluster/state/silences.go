package state

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// VersionSilences is the format version of silences, and the number of their table.
const VersionSilences = 164

func silenceAt(s *silence.Silence) (tenancy.Scope, string) { return s.Scope, s.Service }

var silences = stored(VersionSilences, &resource[silence.Silence]{
	at:      silenceAt,
	rows:    store.NewTable("silences", silenceAt),
	indexes: func(s *silence.Silence) (*uint64, *uint64) { return &s.CreateIndex, &s.ModifyIndex },
})

// TableSilences is the table of silences.
var TableSilences = silences.table

// Silence returns the silence of a service, which may have expired, or nil.
func (tx *Tx) Silence(s tenancy.Scope, service string) (*silence.Silence, error) {
	return silences.rows.Get(tx.db, nil, s, fold(service))
}

// Silences returns the silences of a scope, which may have the wildcard namespace. Some may have expired.
func (tx *Tx) Silences(ws memdb.WatchSet, s tenancy.Scope) ([]*silence.Silence, error) {
	return silences.rows.List(tx.db, ws, s)
}

// PutSilence stores a silence.
func (tx *Tx) PutSilence(s silence.Silence) error { return silences.put(tx, s) }

// DeleteSilence removes a silence, if it exists.
func (tx *Tx) DeleteSilence(s tenancy.Scope, service string) error {
	return silences.remove(tx, s, fold(service))
}
