package fsm

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"sync"

	archive "github.com/lictor/lictor/internal/lib/snapshot"
)

// rowRecord is a row of a snapshot.
type rowRecord struct {
	kind       uint64
	begin, end int // of the encoded row, in chunk.raw
	row        any
}

// unknownRow is an encoded row of a table of a later release.
type unknownRow []byte

// decode sets the row from the body of its record.
func (r *rowRecord) decode(body []byte) (err error) {
	if r.kind == envelopeKind {
		var e envelope
		if err := unmarshal(body, &e); err != nil {
			return fmt.Errorf("record of kind %d: %w", r.kind, err)
		}
		if e.RowKind != 0 {
			r.kind, body = tableOf(e.RowKind), e.Row
		}
	}
	r.row, err = readRow(r.kind, body)
	return err
}

func (r *rowRecord) size() int64 { return int64(r.end - r.begin) }

// chunk has consecutive records, which are decoded by a goroutine of their own: decoding takes most of the time of reading
// a snapshot.
type chunk struct {
	raw     bytes.Buffer
	records []rowRecord
	decoded chan struct{} // closed after records and err are set
	err     error         // why the row after the last of records cannot be decoded
}

const chunkSize = 64 << 10

func (c *chunk) decode() {
	defer close(c.decoded)
	for i := range c.records {
		r := &c.records[i]
		if c.err = r.decode(c.raw.Bytes()[r.begin:r.end]); c.err != nil {
			c.records = c.records[:i]
			return
		}
	}
}

// eachRow calls do with each row of a snapshot and then verifies the number of rows and the checksum. A row can be an unknownRow.
func eachRow(r io.Reader, do func(in *rowRecord) error) error {
	chunks, stop := make(chan *chunk, 2), make(chan struct{})
	used := sync.Pool{New: func() any { return &chunk{} }}
	var readErr error // set before chunks is closed
	go func() {
		defer close(chunks)
		in := &recordReader{r: bufio.NewReaderSize(r, chunkSize), sum: sha256.New()}
		readErr = in.read(&used, func(c *chunk) bool {
			go c.decode()
			select {
			case chunks <- c:
				return true
			case <-stop:
				return false
			}
		})
	}()
	defer func() {
		close(stop)
		for range chunks { // until r is no longer used
		}
	}()
	for c := range chunks {
		<-c.decoded
		for i := range c.records {
			if err := do(&c.records[i]); err != nil {
				return err
			}
		}
		if c.err != nil {
			return c.err
		}
		used.Put(c)
	}
	return readErr
}

// recordReader reads a snapshot and computes its checksum.
type recordReader struct {
	r   *bufio.Reader
	sum hash.Hash
	to  *chunk // gets all bytes that are read
}

// read passes all records to use, until it returns false, and verifies their number and the checksum.
func (in *recordReader) read(free *sync.Pool, use func(*chunk) bool) error {
	in.begin(free)
	if err := in.header(); err != nil {
		return err
	}
	for count := uint64(0); ; count++ {
		more, err := in.record()
		if err != nil || !more || in.to.raw.Len() >= chunkSize {
			in.sum.Write(in.to.raw.Bytes())
			if !use(in.to) {
				return nil
			}
			in.begin(free)
		}
		if err != nil {
			return err
		}
		if !more {
			return in.trailer(count)
		}
	}
}

// begin begins a chunk.
func (in *recordReader) begin(free *sync.Pool) {
	c := free.Get().(*chunk)
	c.raw.Reset()
	clear(c.records)
	*c = chunk{raw: c.raw, records: c.records[:0], decoded: make(chan struct{})}
	in.to = c
}

// ReadByte implements io.ByteReader.
func (in *recordReader) ReadByte() (byte, error) {
	b, err := in.r.ReadByte()
	if err == nil {
		in.to.raw.WriteByte(b)
	}
	return b, err
}

// next reads n bytes and returns their position in the chunk. Memory grows with the bytes that were read, so a forged
// length allocates nothing.
func (in *recordReader) next(n int) (begin, end int, err error) {
	begin = in.to.raw.Len()
	if n <= chunkSize {
		var data []byte
		if data, err = in.r.Peek(n); err == nil {
			in.to.raw.Write(data)
			_, err = in.r.Discard(n)
		}
	} else {
		_, err = io.CopyN(&in.to.raw, in.r, int64(n))
	}
	return begin, begin + n, asTruncated(err)
}

var (
	errTruncatedSnapshot = errors.New("truncated")
	errChecksum          = errors.New("checksum mismatch")
)

func asTruncated(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errTruncatedSnapshot
	}
	return err
}

func (in *recordReader) header() error {
	begin, end, err := in.next(len(snapshotMagic) + 1)
	if err != nil {
		return err
	}
	head := in.to.raw.Bytes()[begin:end]
	if archive.IsConsul(head) {
		return archive.ErrConsul
	}
	if string(head[:len(snapshotMagic)]) != snapshotMagic {
		return errors.New("the data is not a snapshot of a Lictor cluster")
	}
	if format := head[len(snapshotMagic)]; format != snapshotFormat {
		return fmt.Errorf("the snapshot was written by a newer Lictor release (encoding %d): use that release to read it", format)
	}
	return nil
}

// record adds the next record to the chunk. The result is false at the end of the records.
func (in *recordReader) record() (bool, error) {
	kind, err := binary.ReadUvarint(in)
	if err != nil {
		return false, asTruncated(err)
	}
	if kind == endKind {
		return false, nil
	}
	size, err := binary.ReadUvarint(in)
	if err != nil {
		return false, asTruncated(err)
	}
	if size > maxRecordBytes {
		return false, fmt.Errorf("the snapshot cannot be read: a record has %d bytes, the limit is %d", size, maxRecordBytes)
	}
	begin, end, err := in.next(int(size))
	if err != nil {
		return false, err
	}
	in.to.records = append(in.to.records, rowRecord{kind: kind, begin: begin, end: end})
	return true, nil
}

func readRow(kind uint64, body []byte) (any, error) {
	row := newRow(kind)
	if row == nil {
		return unknownRow(bytes.Clone(body)), nil
	}
	if len(body) > maxRecordBytes {
		return nil, fmt.Errorf("a stored record of type %T is too large for a snapshot: it has %d bytes, the limit is %d",
			row, len(body), maxRecordBytes)
	}
	if err := unmarshal(body, row); err != nil {
		return nil, fmt.Errorf("%T: %w", row, err)
	}
	return row, nil
}

// trailer checks the number of records and the checksum.
func (in *recordReader) trailer(count uint64) error {
	want, err := binary.ReadUvarint(in)
	if err != nil {
		return asTruncated(err)
	}
	if want != count {
		return fmt.Errorf("the snapshot is damaged: found %d records, expected %d", count, want)
	}
	in.sum.Write(in.to.raw.Bytes())
	sum := in.sum.Sum(nil)
	begin, end, err := in.next(len(sum))
	if err != nil {
		return err
	}
	if !bytes.Equal(in.to.raw.Bytes()[begin:end], sum) {
		return errChecksum
	}
	if _, err := in.r.ReadByte(); !errors.Is(err, io.EOF) {
		return errors.New("the snapshot is damaged: unexpected data after the last record")
	}
	return nil
}
