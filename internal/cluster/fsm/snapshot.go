package fsm

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/peering"
)

// A snapshot consists of a magic string and a format byte; records of kind, length and msgpack row; kind 0 and the
// number of records; and the SHA-256 of all preceding bytes. Kinds and lengths are uvarints. Released command lines verify
// this layout when they save, so it never changes; see envelope.
const (
	snapshotMagic  = "lictor snapshot\n"
	snapshotFormat = 1
	maxRecordBytes = 1 << 30 // far above the possible size of a row, see maxSharedRowBytes
)

// IsSnapshot reports whether r begins with the magic string of a snapshot, in any format version.
func IsSnapshot(r io.Reader) bool {
	head := make([]byte, len(snapshotMagic))
	_, err := io.ReadFull(r, head)
	return err == nil && string(head) == snapshotMagic
}

// Record kinds without a table. The kind of a row is state.Table.Number.
const (
	endKind  = 0
	metaKind = 9 // a state.Meta without a Format
)

// isMeta reports whether records of a kind are a state.Meta.
func isMeta(kind uint64) bool { return kind == metaKind || kind == versionFormatInUse }

// newRow returns an empty row of a kind, or nil if this release does not know the kind.
func newRow(kind uint64) any {
	if isMeta(kind) {
		return new(state.Meta)
	}
	if t := state.TableNumber(kind); t != nil {
		return t.NewRow()
	}
	return nil
}

// checkSupported returns an error if a record shows that this release would lose tables or fields of a later one.
func checkSupported(in *rowRecord) error {
	switch row := in.row.(type) {
	case *state.Meta:
		return checkFormat(row.Format)
	case unknownRow:
		return fmt.Errorf("unknown record kind %d: the snapshot was written by a newer version", in.kind)
	}
	return nil
}

// Snapshot implements raft.FSM and is cheap, since the captured view is immutable.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) { return snapshot{f.store.Read(), f.Metrics}, nil }

type snapshot struct {
	tx      *state.Tx
	metrics *telemetry.Metrics
}

// Release implements raft.FSMSnapshot.
func (snapshot) Release() {}

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	defer s.metrics.Since("fsm.persist", time.Now())
	if err := WriteSnapshot(sink, s.tx); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// WriteSnapshot writes everything in tx to w.
func WriteSnapshot(w io.Writer, tx *state.Tx) error {
	return writeRecords(w, func(out *recordWriter) error {
		if meta := tx.Meta(); meta.Format == 0 {
			out.record(metaKind, meta)
		} else {
			out.record(versionFormatInUse, meta)
		}
		for _, t := range state.Tables() {
			rows, err := tx.Rows(t)
			if err != nil {
				return err
			}
			for row := range rows {
				if out.record(t.Number, row); out.err != nil {
					return out.err
				}
			}
		}
		return nil
	})
}

// CopyWithoutPeerings copies the snapshot in r to w, with all peerings deleted and without their secrets. The leader of the
// restored cluster removes them and their imported services, and cannot inform the other clusters.
func CopyWithoutPeerings(w io.Writer, r io.Reader, now time.Time) error {
	return writeRecords(w, func(out *recordWriter) error {
		return eachRow(r, func(in *rowRecord) error {
			if err := checkSupported(in); err != nil {
				return fmt.Errorf("only the consul of the release that wrote this snapshot, or a later one, can remove its peerings: %w", err)
			}
			if row, ok := in.row.(*peering.Peering); ok {
				row.State, row.DeletedAt = peering.Deleting, &now
				row.Dialer, row.TokenHash, row.ConnectedHash = nil, nil, nil
			}
			out.record(in.kind, in.row)
			return out.err
		})
	})
}

// writeRecords writes a snapshot with the records that fill adds.
func writeRecords(w io.Writer, fill func(*recordWriter) error) error {
	buf := bufio.NewWriterSize(w, 64<<10)
	sum := sha256.New()
	out := &recordWriter{w: io.MultiWriter(buf, sum)}
	out.bytes(append([]byte(snapshotMagic), snapshotFormat))
	if err := fill(out); err != nil {
		out.err = err
	}
	out.flush()
	out.bytes(binary.AppendUvarint([]byte{endKind}, out.count))
	out.bytes(sum.Sum(nil))
	if out.err != nil {
		return out.err
	}
	return buf.Flush()
}
