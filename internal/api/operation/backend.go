// Package operation is the common base of all API operations. An operation takes the caller, checks the permission,
// validates the request, and then acts. It is independent of the transport: routes decode requests, call an operation
// and encode the response.
//
// A write proposes a replicated command. The checks in an operation return good errors early. Preconditions that must
// still hold are checked again when the command is applied.
package operation

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Proposer replicates a command. Propose returns after the local store has applied the command, with the index of the
// log entry or the command's error.
type Proposer interface {
	Propose(ctx context.Context, cmd fsm.Command) (uint64, error)
}

// Reader returns consistent views of the state.
type Reader interface {
	Read() *state.Tx
	Latest() *state.Tx // see state.Store.Latest
}

// Store is a Reader whose whole content can be replaced by a snapshot.
type Store interface {
	Reader
	RestoredCh() <-chan struct{} // closed after a snapshot was restored
}

// Backend has the dependencies of all operations. Store, Raft and Resolver are required; the zero value of every other
// field works.
type Backend struct {
	Store    Store
	Raft     Proposer
	Resolver *Resolver
	Now      func() time.Time // nil is time.Now

	// WaitConsistent waits until Store is recent enough for a read (see Consistency), or returns errs.Unavailable. nil: Store is
	// always recent enough.
	WaitConsistent func(ctx context.Context, r Read) error
	// Contact reports whether a leader is known, and the time since the last contact. nil: known, just now.
	Contact func() (knownLeader bool, last time.Duration)
	// CheckState is Consistency.CheckState.
	CheckState func() error
	// CheckFormatVersion is fsm.FSM.CheckFormatVersion. nil: all servers support every version.
	CheckFormatVersion func(number uint64) error
	// IsEmergencyToken reports whether t is a management token of the configuration or of the control plane. nil: none is.
	IsEmergencyToken func(t *acl.Token) bool
	// SendPerson has the leader merge a record. nil: this server leads.
	SendPerson func(ctx context.Context, r people.Record) error

	DefaultWait time.Duration // of a blocking query without a wait time; 0 is 5 minutes
	MaxWait     time.Duration // of any blocking query; 0 is 10 minutes

	// Revoking is held from reading revocations until what depends on them is stored: the next one, or a restored snapshot.
	Revoking sync.Mutex

	blocking atomic.Int64 // blocking queries waiting now
}

// Blocking returns the number of blocking queries waiting for a change.
func (b *Backend) Blocking() int64 { return b.blocking.Load() }

// Time returns the current time.
func (b *Backend) Time() time.Time {
	if b.Now == nil {
		return time.Now()
	}
	return b.Now()
}

// Allow checks the permission for an ACL operation. It returns acl.ErrDisabled if ACLs are disabled, else the result of
// caller.Require.
func (b *Backend) Allow(caller acl.Caller, s tenancy.Scope, p acl.Permission) error {
	if !b.Resolver.Enabled {
		return acl.ErrDisabled
	}
	return caller.Require(s, p, "")
}

// writeAttempts bounds the retries of a write after concurrent changes of the same object. Of the writers that wait for one disk
// write, only one succeeds, and a loser is not ahead in the next round. So the bound lies far above the writers that users bring.
const writeAttempts = 200

// RetryOnConflict retries write while it fails with fsm.ErrChanged. write reads the object and proposes a command conditional
// on the object's ModifyIndex.
func RetryOnConflict[R any](write func() (*R, error)) (out *R, err error) {
	for range writeAttempts {
		if out, err = write(); !errors.Is(err, fsm.ErrChanged) {
			break
		}
	}
	return out, err
}

// RequireReadAll is called for IDs without a readable object. It returns a permission error unless the caller may read all
// objects of the kind, so that only such callers learn whether the ID exists.
func RequireReadAll(caller acl.Caller, s tenancy.Scope, all acl.Permission) error {
	if caller.Allowed(s, all, "") {
		return nil
	}
	return caller.Denial(s, all, "")
}
