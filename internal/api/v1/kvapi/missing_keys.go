package kvapi

import (
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// missingKeys computes the index of a query without matching keys: the last change of any key in the namespace, as in
// Consul. Clients that query several prefixes in turn depend on this. Frequent writes would wake all such queries each
// time, so a query first waits for pause and watches only its own keys meanwhile.
type missingKeys struct {
	tenancy.Scope
	operation.Read
	pause time.Duration
	ended chan struct{} // closed after pause; nil before the first answer without keys
}

// At most so many answers without keys are sent per second while keys change all the time, up to maxPause for each query.
const (
	pausePerQuery = time.Millisecond
	maxPause      = time.Second
)

func (e *KVs) missing(req KVRead) missingKeys {
	pause := min(time.Duration(e.Blocking())*pausePerQuery, maxPause)
	return missingKeys{Scope: req.Scope, Read: req.Read, pause: pause}
}

// index returns the index of a response. own is the index of the last change of the queried keys.
func (m *missingKeys) index(tx *state.Tx, ws memdb.WatchSet, own uint64) (uint64, error) {
	if ws == nil || own > m.MinIndex || m.paused() {
		last, err := tx.LastKeyChange(ws, m.Scope)
		return max(own, last), err
	}
	ws.Add(m.ended)
	last, err := tx.LastKeyChange(nil, m.Scope)
	return min(max(own, last), m.MinIndex), err
}

// paused starts the pause on the first call, and reports whether the pause is over.
func (m *missingKeys) paused() bool {
	if m.ended == nil {
		m.ended = make(chan struct{})
		time.AfterFunc(m.pause, func() { close(m.ended) })
	}
	select {
	case <-m.ended:
		return true
	default:
		return false
	}
}
