package proxycfg

import (
	"context"
	"sync/atomic"

	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// AcksParameter is the query parameter with the random ID of an HTTP stream whose client sends an Ack for each
// Snapshot.ConfigIndex.
const AcksParameter = "acks"

// OldLeaf is set in the Snapshot.ConfigIndex for a proxy that may still use a leaf of an inactive root. Its acknowledgement then
// confirms the revocations, but equals no index, so that the servers keep that root.
const OldLeaf uint64 = 1 << 63

// Ack is the acknowledgement of a snapshot.
type Ack struct {
	Stream  string `json:",omitempty"` // the value of the stream's query parameter acks
	Service string `json:",omitempty"` // the service that the proxy represents
	tenancy.Scope
	ConfigIndex uint64 // of the configuration that the proxy has applied
	Revocations bool   `json:",omitempty"` // the proxy enforces the revocations in that configuration

	Rejection *string `json:",omitempty"` // why the proxy has rejected a part of its configuration; "" once it accepts all
}

// Acks has the Snapshot.ConfigIndex that the proxy of a stream has last acknowledged. The zero value has none.
type Acks struct {
	index   atomic.Uint64
	changed notify.Signal

	revocations atomic.Bool

	rejection atomic.Pointer[string]
	// ReadEnvoy returns an envoystate.State as JSON. It is set before the stream is followed, and nil unless the state can be read.
	ReadEnvoy func(context.Context) ([]byte, error)
}

// Set records an acknowledgement. It ignores 0.
func (a *Acks) Set(index uint64) {
	if index != 0 && a.index.Swap(index) != index {
		a.changed.Notify()
	}
}

// Index returns the last acknowledged index, 0 before the first.
func (a *Acks) Index() uint64 { return a.index.Load() }

// Forward calls send with the current index and after each change, also of Revocations, until ctx is done. It retries after an error.
func (a *Acks) Forward(ctx context.Context, send func(index uint64) error) {
	current := func() Ack { return Ack{ConfigIndex: a.Index(), Revocations: a.Index() != 0 && a.Revocations()} }
	forward(ctx, a, current, func(ack Ack) error { return send(ack.ConfigIndex) })
}

// SyncState is whether a proxy has its current configuration.
type SyncState string

// The states.
const (
	Synced       SyncState = "synced"       // it has acknowledged its current configuration
	Stale        SyncState = "stale"        // it has not, or has rejected a part
	Disconnected SyncState = "disconnected" // it is registered and not critical, but no server has a stream of it
	Unknown      SyncState = "unknown"      // the proxy sends no acknowledgements
)

// SyncStatus is the SyncState of a proxy.
type SyncStatus struct {
	Service string `json:",omitempty"` // the service that the proxy represents; empty, like the other names, without service:read
	tenancy.Scope
	ID    string    `json:",omitempty"` // of the proxy's registration, if it has one
	Node  string    `json:",omitempty"` // of the registration; empty without node:read
	State SyncState // stale, disconnected or unknown

	Revocations bool `json:",omitempty"` // the proxy can refuse revoked certificates
	OldLeaf     bool `json:",omitempty"` // it has its configuration, and is stale only because its certificate may be of an old root

	// ExactDenials is true if its server makes exact denials hold in audit mode, which those of 0.7.0 do not.
	ExactDenials bool `json:",omitempty"`

	Rejection string `json:",omitempty"` // Envoy's error about the part of its configuration that it runs without
}
