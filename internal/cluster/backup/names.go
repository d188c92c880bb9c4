// Package backup keeps the data of managed servers in their S3 bucket: snapshots, and a journal of the raft log between them. The
// leader acknowledges a write once the bucket has it (decision 155).
package backup

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

const (
	// Prefix begins the keys of all snapshots and of the journal.
	Prefix = "snapshots/"
	// journalPrefix sorts before all snapshots, so that the last key is that of the newest snapshot.
	journalPrefix = Prefix + "0-journal/"
	// afterJournal lies between the journal and the snapshots. A listing that starts there is not slowed by the journal's deleted versions.
	afterJournal = Prefix + "0."

	snapshotTime = "20060102T150405Z"
)

// The kinds of snapshots. 0.7.0's leaders, which keep no journal, upload the kinds periodic and urgent.
const (
	ofLeader = "leader"   // the committed state of a leader that keeps the journal
	Survivor = "survivor" // the whole log of a server without a leader
	Final    = "final"    // of the last server of an epoch, which has lost nothing; in epoch 0 what a new cluster starts with
)

// Position is the end of a raft log. Positions are ordered as raft orders logs, so an upload that arrives late never hides a newer one.
type Position struct{ Epoch, Term, Index uint64 }

// Compare returns a positive number if p is later than other, and 0 if they are equal.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Epoch, other.Epoch), cmp.Compare(p.Term, other.Term), cmp.Compare(p.Index, other.Index))
}

// SnapshotName is the key of a snapshot.
type SnapshotName struct {
	Position
	Time time.Time // it has all writes that were acknowledged before
	Kind string
}

// Key returns the key in the bucket.
func (n SnapshotName) Key() string {
	return fmt.Sprintf("%s%06d-%010d-%020d-%s-%s.snap", Prefix, n.Epoch, n.Term, n.Index, n.Time.UTC().Format(snapshotTime), n.Kind)
}

// isBase reports whether the journal can continue the snapshot. The other kinds have entries that their cluster has not committed.
func (n SnapshotName) isBase() bool { return n.Kind != Survivor && n.Kind != Final }

func parseSnapshotName(key string) (n SnapshotName, ok bool) {
	var at string
	fields := strings.ReplaceAll(strings.TrimSuffix(strings.TrimPrefix(key, Prefix), ".snap"), "-", " ")
	if _, err := fmt.Sscanf(fields, "%d %d %d %s %s", &n.Epoch, &n.Term, &n.Index, &at, &n.Kind); err != nil {
		return n, false
	}
	n.Time, _ = time.Parse(snapshotTime, at) // an invalid time gives another key
	return n, n.Key() == key
}

// segmentName is the key of an object of the journal, which has the committed entries from First to Index. Segments may overlap.
type segmentName struct {
	Position
	First uint64
}

// segmentKey has the epoch, and the last index, its term and the first index. So a listing can begin after any index.
const segmentKey = journalPrefix + "%06d-%020d-%010d-%020d.json.gz"

func (n segmentName) key() string { return fmt.Sprintf(segmentKey, n.Epoch, n.Index, n.Term, n.First) }

// keyAfter returns a key after those of all segments that end at p or before, and before all others.
func keyAfter(p Position) string {
	return fmt.Sprintf("%s%06d-%020d.", journalPrefix, p.Epoch, p.Index)
}

func parseSegmentName(key string) (n segmentName, ok bool) {
	_, err := fmt.Sscanf(key, journalPrefix+"%d-%d-%d-%d.json.gz", &n.Epoch, &n.Index, &n.Term, &n.First)
	return n, err == nil && n.key() == key && 0 < n.First && n.First <= n.Index
}

// continuation returns the fewest of the segments that continue a snapshot up to the first gap, and where they end. segments are in
// the order of their keys.
func continuation(base SnapshotName, segments []segmentName) (chain []segmentName, end Position) {
	end = base.Position
	if !base.isBase() {
		return nil, end
	}

	for _, s := range segments {
		if s.Epoch != base.Epoch || s.Index <= end.Index || s.First > end.Index+1 {
			continue
		}
		for len(chain) > 0 && s.First <= max(chain[len(chain)-1].First, base.Index+1) {
			chain = chain[:len(chain)-1]
		}
		chain, end = append(chain, s), s.Position
	}
	return chain, end
}
