package reviewapi

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
)

const (
	day = 24 * time.Hour
	// shortLife is the lifetime below which uses are not recorded. A token that is renewed passes it long before unusedAfter.
	shortLife = 30 * day
	maxBatch  = 2000 // uses in a command
)

// Recorder collects the uses of tokens at one server, and has the leader store at most one a day for each.
type Recorder struct {
	*operation.Backend
	// Send calls Record at the leader.
	Send func(ctx context.Context, uses []state.TokenUse) error

	mu   sync.Mutex           // guards seen
	seen map[string]time.Time // by accessor
}

// Note records a use in memory. It is operation.Resolver.Used.
func (r *Recorder) Note(t *acl.Token) {
	if t.AccessorID == acl.AnonymousAccessor || t.ExpirationTime != nil && t.ExpirationTime.Sub(t.CreateTime) < shortLife {
		return
	}
	now := r.Time()
	mayBeManagement := t.AuthMethod == "" && hasPolicy(t, acl.GlobalManagementID)
	if now.Sub(t.CreateTime) < day && !mayBeManagement { // the creation counts as a use
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen == nil {
		r.seen = map[string]time.Time{}
	}
	r.seen[t.AccessorID] = now
}

// recent returns the uses that may not be stored yet.
func (r *Recorder) recent() map[string]time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.seen)
}

// Flush sends the uses that are due, and starts the recording. A use stays in memory until this server has applied it, so a
// later call repeats what has failed.
func (r *Recorder) Flush(ctx context.Context) error {
	tx := r.Store.Read()
	var due []state.TokenUse
	for accessor, used := range r.recent() {
		t, err := tx.TokenByAccessor(nil, accessor)
		if err != nil {
			return err
		}
		stored, err := tx.LastUse(accessor)
		switch {
		case err != nil:
			return err
		case t == nil || !used.Truncate(day).After(stored): // days in UTC, so that all busy tokens share a write
			r.forget(accessor, used)
		case len(due) < maxBatch:
			due = append(due, state.TokenUse{AccessorID: accessor, Time: used.UTC()})
		}
	}
	start, err := tx.LastUse(state.RecordingStart)
	if err != nil || !r.Resolver.Enabled || len(due) == 0 && !start.IsZero() {
		return err
	}
	return r.Send(ctx, due)
}

func (r *Recorder) forget(accessor string, used time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen[accessor].Equal(used) {
		delete(r.seen, accessor)
	}
}

// Record stores uses. This server has to lead.
func (r *Recorder) Record(ctx context.Context, uses []state.TokenUse) error {
	_, err := r.Raft.Propose(ctx, fsm.TokenUsesRecord{Uses: uses, Now: r.Time().UTC()})
	return err
}
