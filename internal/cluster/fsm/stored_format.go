package fsm

import (
	"errors"
	"io"

	"github.com/lictor/lictor/internal/cluster/state"
)

// EntryFormat returns the format version to which a log entry raises the cluster, 0 for any other entry. It decodes no other
// command.
func EntryFormat(entry []byte) (format uint64) {
	eachCommand(entry, func(kind uint64, body []byte) {
		if kind != versionFormatInUse {
			return
		}
		var raise FormatRaise
		if unmarshal(body, &raise) == nil {
			format = max(format, raise.Version)
		}
	})
	return format
}

var errFirstRow = errors.New("only the first row is needed")

// SnapshotFormat returns the format version in use of a snapshot, 0 if it has none or is unreadable. It reads only the beginning.
func SnapshotFormat(r io.Reader) (format uint64) {
	_ = eachRow(r, func(in *rowRecord) error { // Restore reports a damaged snapshot
		if meta, isMeta := in.row.(*state.Meta); isMeta {
			format = meta.Format
		}
		return errFirstRow
	})
	return format
}
