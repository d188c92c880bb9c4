package backup

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-memdb"
	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/model/revocation"
)

const (
	// failureTime is the time without progress after which uploads count as failing.
	failureTime = 5 * time.Second
	// slowUpload is more than twice what AWS documents for a small object.
	slowUpload = 500 * time.Millisecond
	// minWait is how long a write waits while uploads fail: long enough for one that succeeds again.
	minWait = 300 * time.Millisecond
	// maxWait is the limit while a large snapshot or backlog is uploaded. Agents wait a minute for a forwarded request.
	maxWait = 45 * time.Second
)

// ErrNotSaved is the error of Await.
var ErrNotSaved = reason.With(reason.NotSaved, errs.New(errs.Unavailable, apiclient.UnsavedText+": the servers have "+
	"not been able to save it in their bucket, and keep trying. Do not send it again; lictor doctor shows the cause"))

// Raft is the replicated log (package raftnode).
type Raft interface {
	Committed() uint64
	CommittedEntries(after uint64, maxBytes int) ([]raft.Log, error)
	SaveCommittedSnapshot(ctx context.Context) (*raft.SnapshotMeta, io.ReadCloser, error)
}

// Journal uploads what a server has committed. Run must run as long as the server, and Lead while it leads.
type Journal struct {
	Bucket *Bucket
	Raft   Raft
	Log    *slog.Logger
	Epoch  uint64

	Days             int           // for which one snapshot a day is kept
	SnapshotInterval time.Duration // the shortest
	// OnSnapshot is called with the start of each snapshot that the bucket has received; may be nil.
	OnSnapshot func(began time.Time)

	changed notify.Signal // after each update
	// work also wakes Run for each call of Await. Through changed, each write would wake all others that wait.
	work notify.Signal

	mu sync.Mutex // guards all below
	// saved is the index up to which the bucket has the state, 0 while that is unknown.
	saved uint64
	// journaled is the index after which the next segment begins. It stays behind saved after a snapshot, so that the journal also
	// continues the snapshots before that one.
	journaled uint64
	// sent is the highest index of any segment that may have arrived.
	sent uint64
	// due is the index up to which entries must be uploaded without delay.
	due uint64
	// progressAt is when saved last increased, or when due last rose above it.
	progressAt time.Time
	// needsSnapshot is true while the log lacks entries after saved, as after a restore.
	needsSnapshot bool
	// failure is the error of the last upload, or nil.
	failure     error
	snapshotAt  time.Time // when the newest snapshot was taken
	leads       bool
	hasUploaded bool // since Lead began
	waiting     int  // calls of Await
}

// Await returns once the bucket has every write that this server has applied, or ErrNotSaved. It continues after a loss of
// leadership, since any server may upload committed entries.
func (j *Journal) Await(ctx context.Context) error {
	began, index := time.Now(), j.Raft.Committed()
	j.mu.Lock()
	j.waiting++
	j.request(index)
	j.mu.Unlock()
	j.work.Notify()
	defer func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.waiting--
	}()

	for {
		j.mu.Lock()
		changed, saved, failsAt := j.changed.Next(), j.saved, j.failsAt()
		j.mu.Unlock()
		if saved >= index {
			return nil
		}

		left := min(max(failsAt.Sub(began), minWait), maxWait) - time.Since(began)
		if left <= 0 || !await(ctx, changed, left) {
			return ErrNotSaved
		}
	}
}

// await waits for a signal, but not longer than limit. It returns false if ctx has ended.
func await(ctx context.Context, signal <-chan struct{}, limit time.Duration) bool {
	select {
	case <-signal:
	case <-time.After(limit):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (j *Journal) update(change func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change()
	j.changed.Notify()
	j.work.Notify()
}

// request has the entries up to index uploaded. j.mu is held.
func (j *Journal) request(index uint64) {
	if j.due <= j.saved {
		j.progressAt = time.Now()
	}
	j.due = max(j.due, index)
}

// confirm records that the bucket has the state at index. j.mu is held.
func (j *Journal) confirm(index uint64) {
	if index <= j.saved {
		return
	}
	if j.isFailing() {
		j.Log.Info("the bucket accepts uploads again")
	}
	j.saved, j.progressAt = index, time.Now()
	j.needsSnapshot, j.failure = false, nil
}

// failsAt returns from when uploads count as failing, if none succeeds. j.mu is held.
func (j *Journal) failsAt() time.Time {
	if j.needsSnapshot && j.failure == nil {
		return j.progressAt.Add(maxWait)
	}
	return j.progressAt.Add(failureTime)
}

// isFailing reports whether writes are in force that the bucket should have by now. j.mu is held.
func (j *Journal) isFailing() bool { return j.due > j.saved && time.Now().After(j.failsAt()) }

// AcceptsUploads reports whether the next upload can be expected to succeed. If one has failed or is slow, or this leader has had
// none yet, it waits for the result.
func (j *Journal) AcceptsUploads(ctx context.Context) bool {
	j.mu.Lock()
	isSlow := j.due > j.saved && time.Since(j.progressAt) > slowUpload
	isFailing, isInDoubt := j.isFailing(), isSlow || j.failure != nil || !j.leads || !j.hasUploaded
	j.mu.Unlock()
	return !isFailing && (!isInDoubt || j.Await(ctx) == nil)
}

// Status returns the state of the uploads.
func (j *Journal) Status() recovery.Backup {
	j.mu.Lock()
	defer j.mu.Unlock()
	status := recovery.Backup{Enabled: true, DueIndex: j.due, SavedIndex: j.saved, SnapshotTime: j.snapshotAt.UTC().Truncate(time.Second)}
	switch {
	case j.isFailing() && j.failure != nil:
		status.Error = j.failure.Error()
	case j.isFailing():
		status.Error = "S3 does not respond"
	}
	return status
}

// Observe is a state.Observer. It starts an upload after those of the servers' own writes that a recovery would not repeat.
func (j *Journal) Observe(index uint64, _ time.Time, rows memdb.Changes) {
	if !slices.ContainsFunc(rows, isIrreplaceable) {
		return
	}
	j.update(func() {
		if j.leads {
			j.request(index)
		}
	})
}

// isIrreplaceable reports whether a row has new keys or secrets, who has received one, or a denial by IAM, which may be unreachable
// after a recovery.
func isIrreplaceable(row memdb.Change) bool {
	switch old := cmp.Or(row.Before, row.After).(type) {
	case *authmethod.IAMEntity:
		next, ok := row.After.(*authmethod.IAMEntity)
		return ok && !old.SameResponse(next)
	case *ca.Root, *ca.Config, *ca.Rotation, *peering.Peering, *people.Record, *revocation.Record:
		return true
	}
	return false
}
