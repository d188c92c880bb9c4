package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
)

// Errors of Load.
var (
	ErrEmpty      = errors.New("the bucket has neither a snapshot nor a journal")
	ErrNoSnapshot = errors.New("the bucket has no intact snapshot")
)

// Data is the latest state that a bucket has. The caller closes Archive.
type Data struct {
	Archive  *Archive
	Snapshot SnapshotName // from which Archive was made
	Segments int          // of the journal that were replayed after it
	// Time is a time before which Archive has all acknowledged writes.
	Time time.Time
	// Newest is the latest position of any object in the bucket, also of a damaged one.
	Newest Position
	// Complete is true if Archive has every acknowledged write: it reaches Newest, and the last leader has kept the journal.
	Complete bool
	// Gap describes the entries that the journal lacks before it continues; "" for none.
	Gap string
}

// Load returns the newest snapshot with the journal after it, or the log of a survivor if that is later. It skips damaged objects,
// and ends before a gap.
func (b *Bucket) Load(ctx context.Context, log *slog.Logger) (*Data, error) {
	snapshots, err := b.Snapshots(ctx)
	if err != nil {
		return nil, err
	}

	damaged := map[string]bool{}
	for {
		data, err := b.loadWithout(ctx, snapshots, damaged)
		if err == nil && data.Gap != "" {
			log.Error("the journal has a gap; starting from what precedes it", "gap", data.Gap)
		}
		if !errors.Is(err, errDamaged) {
			return data, err
		}
		log.Error("skipping a damaged object of the bucket", logging.Err, err)
	}
}

// loadWithout is an attempt of Load. With errDamaged it has added a key to damaged.
func (b *Bucket) loadWithout(ctx context.Context, snapshots []SnapshotName, damaged map[string]bool) (*Data, error) {
	intact := slices.DeleteFunc(slices.Clone(snapshots), func(n SnapshotName) bool { return damaged[n.Key()] })
	base := newestBase(intact)
	segments, err := b.segments(ctx, base.Position)
	if err != nil {
		return nil, err
	}
	if len(snapshots)+len(segments) == 0 {
		return nil, ErrEmpty
	}

	data := &Data{Newest: newest(snapshots, segments)}
	if len(intact) == 0 || intact[0].Epoch == 0 && data.Newest.Epoch > 0 { // the empty beginning of a cluster that has had data since
		return nil, ErrNoSnapshot
	}
	lastBase := newestBase(snapshots)
	keptJournal := lastBase.Kind == ofLeader || newest(nil, segments).Compare(lastBase.Position) > 0

	segments = slices.DeleteFunc(segments, func(n segmentName) bool { return damaged[n.key()] })
	chain, end := continuation(base, segments)
	data.Snapshot = base
	if intact[0].Compare(end) >= 0 {
		data.Snapshot, chain, end = intact[0], nil, intact[0].Position
	}
	data.Segments, data.Gap = len(chain), describeGap(end, segments)
	data.Complete = keptJournal && end == data.Newest
	for _, older := range snapshots { // a survivor may not know when it last had a leader
		if older.Compare(end) <= 0 && older.Time.After(data.Time) {
			data.Time = older.Time
		}
	}

	data.Archive, err = b.Download(ctx, b.Name, data.Snapshot.Key())
	if errors.Is(err, errDamaged) {
		damaged[data.Snapshot.Key()] = true
	}
	if err == nil && len(chain) > 0 {
		err = b.replay(ctx, data, chain, damaged)
	}
	if err != nil {
		return nil, err
	}
	return data, nil
}

func describeGap(end Position, segments []segmentName) string {
	i := slices.IndexFunc(segments, func(n segmentName) bool { return n.Compare(end) > 0 })
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("after the index %d and before %s", end.Index, segments[i].key())
}

// Newest returns the latest position of any object in the bucket.
func (b *Bucket) Newest(ctx context.Context) (Position, error) {
	snapshots, segments, err := b.listEnd(ctx)
	return newest(snapshots, segments), err
}

// listEnd returns all snapshots, and the segments after the newest one that the journal can continue.
func (b *Bucket) listEnd(ctx context.Context) ([]SnapshotName, []segmentName, error) {
	snapshots, err := b.Snapshots(ctx)
	if err != nil {
		return nil, nil, err
	}
	segments, err := b.segments(ctx, newestBase(snapshots).Position)
	return snapshots, segments, err
}

// newestBase returns the first of the snapshots that the journal can continue, or the zero value.
func newestBase(snapshots []SnapshotName) SnapshotName {
	if i := slices.IndexFunc(snapshots, SnapshotName.isBase); i >= 0 {
		return snapshots[i]
	}
	return SnapshotName{}
}

// newest returns the latest position in two listings.
func newest(snapshots []SnapshotName, segments []segmentName) (p Position) {
	if len(snapshots) > 0 {
		p = snapshots[0].Position
	}
	if len(segments) > 0 && segments[len(segments)-1].Compare(p) > 0 {
		p = segments[len(segments)-1].Position
	}
	return p
}
