package backup

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	segmentVersion = 1
	// segmentBytes is the size of the entries after which a segment ends.
	segmentBytes = 2 * megabyte
	// maxSegmentText is far more than the JSON of segmentBytes of the smallest entries, and one of the largest.
	maxSegmentText = 128 * megabyte
)

// ErrUnsupported means that a later release has written the data. It is no damage: skipping it would lose writes.
var ErrUnsupported = errors.New("this release cannot read the bucket's data")

// segment is the content of an object of the journal, as JSON in gzip, which has a checksum. It is a stored format: see testdata.
type segment struct {
	Version int
	Key     string // so that a copy under another key is not replayed
	// Entries are those with commands. Raft's own entries do not change the state.
	Entries []entry
}

type entry struct {
	Index uint64
	Time  time.Time // when the leader appended it; commands depend on it
	Data  []byte    // as in the raft log
}

var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

// encodeSegment returns the object for consecutive entries of the log.
func encodeSegment(epoch uint64, logs []raft.Log) (segmentName, []byte, error) {
	last := logs[len(logs)-1]
	name := segmentName{Position: Position{Epoch: epoch, Term: last.Term, Index: last.Index}, First: logs[0].Index}
	s := segment{Version: segmentVersion, Key: name.key()}
	for _, l := range logs {
		if l.Type == raft.LogCommand {
			s.Entries = append(s.Entries, entry{Index: l.Index, Time: l.AppendedAt.UTC(), Data: l.Data})
		}
	}

	var out bytes.Buffer
	z := compressors.Get().(*gzip.Writer)
	defer compressors.Put(z)
	z.Reset(&out)
	err := errors.Join(json.NewEncoder(z).Encode(s), z.Close())
	return name, out.Bytes(), err
}

// decodeSegment returns the entries of an object, errDamaged or ErrUnsupported.
func decodeSegment(name segmentName, object []byte) ([]entry, error) {
	z, err := gzip.NewReader(bytes.NewReader(object))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	text, err := io.ReadAll(io.LimitReader(z, maxSegmentText))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}

	var s segment
	err = json.Unmarshal(text, &s) // sets Version even if a later format has given another field a new type
	switch {
	case s.Version > segmentVersion:
		return nil, fmt.Errorf("%w: the journal has the version %d", ErrUnsupported, s.Version)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	case s.Key != name.key():
		return nil, fmt.Errorf("%w: it was written with another key", errDamaged)
	}
	return s.Entries, nil
}
