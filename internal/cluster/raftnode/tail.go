package raftnode

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// prepareTail makes the last segment in dir writable for raft-wal, which refuses a segment containing the index of a
// full one. A crash can leave such an index: before the next segment is recorded, or in an incomplete write. c is the content
// of this segment, or nil if there is nothing to write to.
func prepareTail(dir string, c *segmentContent) error {
	if c == nil {
		return nil
	}
	var db metadb.BoltMetaDB
	state, err := db.Load(dir)
	if n := len(state.Segments); err == nil && n > 0 {
		tail := &state.Segments[n-1]
		if c.indexStart > 0 {
			tail.SealTime, tail.MaxIndex, tail.IndexStart = time.Now(), tail.BaseIndex+c.entries-1, c.indexStart
			next := types.SegmentInfo{
				ID: state.NextSegmentID, BaseIndex: tail.MaxIndex + 1, MinIndex: tail.MaxIndex + 1,
				Codec: tail.Codec, SizeLimit: tail.SizeLimit, CreateTime: time.Now(),
			}
			state.NextSegmentID++
			state.Segments = append(state.Segments, next)
			err = db.CommitState(state)
		} else {
			err = zeroTornWrite(filepath.Join(dir, segment.FileName(*tail)), c.end)
		}
	}
	return errors.Join(err, db.Close())
}

// zeroTornWrite overwrites everything after the last complete write of a segment with zeros. It skips allocated space that was
// never written, which is most of a segment.
func zeroTornWrite(path string, end int64) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	buf, zeros := make([]byte, 1<<20), make([]byte, 1<<20)
	for n := 0; err == nil; end += int64(n) {
		if end, err = nextData(f, end); err != nil {
			break
		}
		n, err = f.ReadAt(buf, end)
		if !bytes.Equal(buf[:n], zeros[:n]) {
			_, failed := f.WriteAt(zeros[:n], end)
			err = errors.Join(err, failed)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return errors.Join(err, f.Sync(), f.Close())
}
