package backup

import (
	"context"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	day = 24 * time.Hour

	keptSnapshots = 10 // however old they are
	keptBases     = 3  // the snapshots of an epoch that the journal continues
)

// pruneAfter deletes old objects after each upload of a snapshot, until ctx ends.
func (j *Journal) pruneAfter(ctx context.Context, uploaded <-chan struct{}) {
	var pruned Position
	for {
		select {
		case <-ctx.Done():
			return
		case <-uploaded:
		}

		next, err := j.prune(ctx, pruned)
		if err == nil {
			pruned = next
		} else if ctx.Err() == nil {
			j.Log.Warn("cannot delete old snapshots or the journal before them", logging.Err, err)
		}
	}
}

// prune deletes the expired snapshots, and the segments that no recent snapshot needs. It skips the journal up to pruned, where S3
// would search the deleted versions of days, and returns that position for the next call.
func (j *Journal) prune(ctx context.Context, pruned Position) (Position, error) {
	all, err := j.Bucket.Snapshots(ctx)
	if err != nil {
		return pruned, err
	}
	kept, expired := retain(all, time.Now(), j.Days)
	oldest := oldestBases(kept)
	if _, ok := oldest[j.Epoch]; !ok { // a listing without the snapshot just uploaded is no reason to delete anything
		return pruned, nil
	}
	if slices.ContainsFunc(expired, func(n SnapshotName) bool { return n.Epoch < j.Epoch }) {
		pruned = Position{}
	}

	j.mu.Lock()
	isIdle := pruned != Position{} && j.sent <= pruned.Index
	j.mu.Unlock()
	var segments []segmentName
	if !isIdle { // a listing costs as much as an upload
		if segments, err = j.Bucket.segments(ctx, pruned); err != nil {
			return pruned, err
		}
	}

	var keys []string
	for _, s := range segments {
		base, hasBase := oldest[s.Epoch]
		if hasBase && s.Index <= base.Index || !hasBase && s.Epoch < j.Epoch {
			keys = append(keys, s.key())
		}
	}
	for _, n := range expired {
		keys = append(keys, n.Key())
	}
	return oldest[j.Epoch], j.Bucket.delete(ctx, keys)
}

// oldestBases returns for each epoch the position back to which the journal is kept. snapshots has the newest first.
func oldestBases(snapshots []SnapshotName) map[uint64]Position {
	oldest, bases := map[uint64]Position{}, map[uint64]int{}
	for _, n := range snapshots {
		if n.isBase() && bases[n.Epoch] < keptBases {
			bases[n.Epoch]++
			oldest[n.Epoch] = n.Position
		}
	}
	return oldest
}

// retain divides all, which has the newest first. The newest ten stay however old they are, and the first of each hour for a day,
// and of each day for days. So do the last bases of each epoch: if a start has ended at a gap, the rest of the journal needs them.
// Those of epoch 0 go at once, so that no fallback ends at an empty cluster.
func retain(all []SnapshotName, now time.Time, days int) (kept, expired []SnapshotName) {
	longest, oldest := time.Duration(days)*day, oldestBases(all)
	for i, n := range all {
		isFirstOf := func(period, keep time.Duration) bool {
			return now.Sub(n.Time) < keep &&
				(i == len(all)-1 || all[i+1].Epoch == 0 || !all[i+1].Time.Truncate(period).Equal(n.Time.Truncate(period)))
		}
		hasJournal := n.isBase() && n.Compare(oldest[n.Epoch]) >= 0 && now.Sub(n.Time) < longest

		switch {
		case n.Epoch == 0 && all[0].Epoch > 0:
			expired = append(expired, n)
		case i < keptSnapshots, hasJournal, isFirstOf(time.Hour, day), isFirstOf(day, longest):
			kept = append(kept, n)
		default:
			expired = append(expired, n)
		}
	}
	return kept, expired
}
