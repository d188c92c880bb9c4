package backup

import (
	"context"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	maxSnapshotInterval = 15 * time.Minute

	// locateTimeout is short, since a snapshot is the other way to begin.
	locateTimeout = 2 * time.Second
)

// snapshotInterval limits the uploads to about 15 GB a day, and the time for snapshots to a tenth.
func snapshotInterval(shortest time.Duration, size int64, took time.Duration) time.Duration {
	return max(shortest, min(maxSnapshotInterval, max(time.Duration(size)*6/megabyte*time.Second, 10*took)))
}

// Lead uploads snapshots and deletes old objects until ctx ends. It also has the journal upload what the previous leader could not.
func (j *Journal) Lead(ctx context.Context) {
	committed := j.Raft.Committed()
	j.update(func() {
		j.leads, j.hasUploaded, j.failure = true, false, nil
		j.due, j.progressAt = max(j.due, committed), time.Now()
		j.sent = max(j.sent, committed) // by earlier leaders
		j.needsSnapshot = j.saved == 0
		j.snapshotAt = time.Now() // until the bucket has been listed
	})
	defer j.update(func() { j.leads = false })

	uploaded := make(chan struct{}, 1)
	var pruning sync.WaitGroup
	defer pruning.Wait()
	pruning.Go(func() { j.pruneAfter(ctx, uploaded) })
	j.saveSnapshots(ctx, uploaded)
}

// saveSnapshots uploads a snapshot at once, at each interval, and when the journal needs one.
func (j *Journal) saveSnapshots(ctx context.Context, uploaded chan<- struct{}) {
	retry := backoff.Backoff{First: firstRetry, Last: 10 * time.Second}
	var recent []uint64 // indexes of the last keptBases snapshots
	var loggedAt time.Time
	for located := false; ctx.Err() == nil; {
		located = located || j.locate(ctx)
		began := time.Now()
		index, interval, err := j.saveSnapshot(ctx)
		if ctx.Err() != nil {
			return
		}

		if err != nil {
			if time.Since(loggedAt) > logInterval {
				loggedAt = time.Now()
				j.Log.Error("cannot save a snapshot in S3; retrying", logging.Err, err)
			}
			committed := j.Raft.Committed()
			j.update(func() { // the journal takes over, and finds out whether S3 fails for it too
				j.failure = err
				j.request(committed)
			})
			retry.Wait(ctx)
			j.awaitSnapshot(ctx, began.Add(interval/3))
			continue
		}

		located = true
		retry.Reset()
		recent = append(recent[max(0, len(recent)+1-keptBases):], index)
		j.update(func() {
			if j.journaled == 0 || len(recent) == keptBases {
				j.journaled = max(j.journaled, recent[0])
			}
			j.confirm(index)
			j.snapshotAt, j.hasUploaded = began, true
		})
		select {
		case uploaded <- struct{}{}:
		default:
		}
		j.awaitSnapshot(ctx, began.Add(interval))
	}
}

// awaitSnapshot returns at a time, or once the journal needs a snapshot.
func (j *Journal) awaitSnapshot(ctx context.Context, at time.Time) {
	for {
		j.mu.Lock()
		changed, needed := j.changed.Next(), j.needsSnapshot
		j.mu.Unlock()
		if needed || !time.Now().Before(at) || !await(ctx, changed, time.Until(at)) {
			return
		}
	}
}

// locate finds the end of the previous leader's journal, so that writes need not wait for a large snapshot. It reports whether the
// bucket could be listed.
func (j *Journal) locate(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	snapshots, segments, err := j.Bucket.listEnd(ctx)
	if err != nil { // the snapshot reports a lasting failure
		return false
	}

	base := newestBase(snapshots)
	_, end := continuation(base, segments)
	canContinue := base.Kind == ofLeader && base.Epoch == j.Epoch && end.Index <= j.Raft.Committed()
	j.update(func() {
		if len(snapshots) > 0 {
			j.snapshotAt = snapshots[0].Time
		}
		if canContinue {
			j.journaled = max(j.journaled, end.Index)
			j.confirm(end.Index)
		}
	})
	return true
}

// saveSnapshot returns the index of the snapshot, and the time from its start until the next one is due.
func (j *Journal) saveSnapshot(ctx context.Context) (index uint64, interval time.Duration, err error) {
	began, shortest := time.Now(), j.SnapshotInterval
	meta, content, err := j.Raft.SaveCommittedSnapshot(ctx)
	if err != nil {
		return 0, shortest, err
	}
	defer content.Close()
	a, err := writeArchive(j.Bucket.TempDir, meta, content)
	if err != nil {
		return 0, shortest, err
	}
	defer a.Close()

	interval = snapshotInterval(shortest, a.size, time.Since(began))
	name := SnapshotName{Position: Position{Epoch: j.Epoch, Term: meta.Term, Index: meta.Index}, Time: began, Kind: ofLeader}
	if err := j.Bucket.put(ctx, name.Key(), a.reader(), a.size, withoutRetries); err != nil {
		return 0, interval, err
	}
	j.Log.Info("saved a snapshot", "key", name.Key(), "bytes", a.size)
	if j.OnSnapshot != nil {
		j.OnSnapshot(began)
	}
	return meta.Index, interval, nil
}
