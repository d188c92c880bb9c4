package configapi

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// entryViewer adds the status to entries and removes secrets that the caller may not read.
type entryViewer struct {
	caller  acl.Caller
	entries gateway.Entries
	index   uint64 // highest index of the entries that a status has looked up by name
}

func viewFor(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) *entryViewer {
	v := &entryViewer{caller: caller, entries: operation.ConfigEntries(tx, ws)}
	v.entries.Find = func(k configentry.Kind, s tenancy.Scope, name string) (*configentry.Entry, error) {
		e, index, err := tx.ConfigEntry(ws, k, s, name)
		v.index = max(v.index, index)
		return e, err
	}
	return v
}

// entry returns e with its status, or without its private key if the caller may not write the entry.
func (s *entryViewer) entry(e *configentry.Entry) (*configentry.Entry, error) {
	if e == nil {
		return nil, nil
	}
	if shown := e.Redacted(); shown != e && !s.caller.Allowed(e.Scope, acl.MeshWrite, "") {
		return shown, nil
	}
	if !e.Kind.HasStatus() {
		return e, nil
	}
	status, err := s.entries.Status(e)
	return e.WithStatus(status), err
}
