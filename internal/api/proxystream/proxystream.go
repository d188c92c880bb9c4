// Package proxystream encodes the snapshots of a configuration stream as differences.
package proxystream

import (
	"encoding/json"
	"reflect"

	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
)

// DifferencesParameter is the query parameter with which a client agent requests differences.
const DifferencesParameter = "differences"

// Encoders shares encoded differences between streams. The zero value is ready to use, and safe for concurrent use.
type Encoders struct {
	differences refcache.Cache[revisions, json.RawMessage] // a nil message means the whole snapshot
}

type revisions struct{ from, to proxycfg.Revision }

// Encoder encodes the snapshots of one stream. It holds its last difference, for the streams that have yet to send it.
type Encoder struct {
	shared *Encoders // nil without differences
	last   *proxycfg.Snapshot
	refs   refcache.Refs
}

// Open returns the encoder of a stream, which the caller has to close.
func (e *Encoders) Open(differences bool) *Encoder {
	if !differences {
		return &Encoder{}
	}
	return &Encoder{shared: e}
}

// Close releases the encoder's last difference. Later messages are whole snapshots.
func (e *Encoder) Close() {
	e.refs.Release()
	*e = Encoder{}
}

// Encode has to be called with each snapshot in order. It returns the value whose JSON is the next proxycfg.Update. Without
// differences that is always the snapshot.
func (e *Encoder) Encode(next *proxycfg.Snapshot) any {
	if e.shared == nil {
		return next.Encodable()
	}
	e.refs.Release()
	message := e.difference(e.last, next)
	if e.last = next; message == nil {
		return next.Encodable()
	}
	return message
}

func (e *Encoder) difference(last, next *proxycfg.Snapshot) json.RawMessage {
	switch {
	case last == nil:
		return nil
	case last.Common == nil || next.Common == nil:
		return encode(last, next)
	case last.Leaf != next.Leaf || !reflect.DeepEqual(instance(last), instance(next)):
		return nil
	}
	key := revisions{last.Common.Revision, next.Common.Revision}
	message, _ := e.shared.differences.Get(&e.refs, key, func(*refcache.Refs) (json.RawMessage, error) {
		return encode(last.Common.Snapshot, next.Common.Snapshot), nil
	})
	return message
}

// instance returns the part of a sidecar's registration that is not in Common.
func instance(s *proxycfg.Snapshot) *catalog.Service {
	own := s.Proxy
	own.Proxy = catalog.Proxy{DestinationServiceID: own.Proxy.DestinationServiceID}
	return &own
}

// encode returns nil if the whole snapshot has to be sent.
func encode(last, next *proxycfg.Snapshot) json.RawMessage {
	changes := proxycfg.Changes(last, next)
	if changes == nil {
		return nil
	}
	message, err := json.Marshal(proxycfg.Update{Changes: changes})
	if err != nil {
		return nil // the snapshot has the same endpoints, and its encoding reports the error
	}
	return message
}
