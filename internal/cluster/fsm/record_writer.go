package fsm

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"runtime"
)

const (
	batchRows  = 32       // in a batch
	batchBytes = 64 << 10 // encoded in advance: rows can have megabytes, and all batches are in memory at once
)

// batch has consecutive rows, which are encoded by a goroutine of their own: encoding takes most of the time of writing a
// snapshot.
type batch struct {
	rows  []rowRecord
	data  []byte // encoded records
	done  int    // number of encoded rows
	err   error
	ready chan struct{} // receives a value after the fields above are set
}

// encode replaces data by the next records, up to batchBytes and one record.
func (b *batch) encode() {
	b.data = b.data[:0]
	for ; b.done < len(b.rows) && len(b.data) < batchBytes && b.err == nil; b.done++ {
		b.data, b.err = appendRecord(b.data, &b.rows[b.done])
	}
}

// appendRecord appends a row after checking that it can be decoded again, because raft deletes the log entries before a
// snapshot. A row shorter than maxNesting bytes can be neither too large nor nested too deeply, so the check is
// skipped.
func appendRecord(out []byte, r *rowRecord) ([]byte, error) {
	kind := r.kind
	body, err := marshal(r.row)
	if err == nil && len(body) > maxNesting {
		_, err = readRow(tableOf(kind), body)
	}
	if err == nil && needsEnvelope(kind) {
		kind = envelopeKind
		body, err = marshal(envelope{Format: versionEnvelopes, RowKind: r.kind, Row: body})
	}
	if err != nil {
		return nil, fmt.Errorf("failed to write snapshot: %T: %w", r.row, err)
	}
	out = binary.AppendUvarint(binary.AppendUvarint(out, kind), uint64(len(body)))
	return append(out, body...), nil
}

// recordWriter writes records and keeps the first error.
type recordWriter struct {
	w       io.Writer
	count   uint64
	err     error
	next    *batch   // is being filled; nil without rows
	pending []*batch // are being encoded, oldest first
	free    []*batch
}

func (o *recordWriter) bytes(b []byte) {
	if o.err == nil {
		_, o.err = o.w.Write(b)
	}
}

// record adds a row to the current batch.
func (o *recordWriter) record(kind uint64, row any) {
	if o.next == nil {
		o.next = o.newBatch()
	}
	o.next.rows = append(o.next.rows, rowRecord{kind: rowKindOf(kind, row), row: row})
	o.count++
	if len(o.next.rows) == batchRows {
		o.encode()
	}
}

func (o *recordWriter) newBatch() *batch {
	n := len(o.free)
	if n == 0 {
		return &batch{ready: make(chan struct{}, 1)}
	}
	b := o.free[n-1]
	o.free = o.free[:n-1]
	return b
}

// encode begins to encode the current batch, and writes the oldest one if enough others are being encoded.
func (o *recordWriter) encode() {
	b := o.next
	go func() {
		b.encode()
		b.ready <- struct{}{}
	}()
	o.pending, o.next = append(o.pending, b), nil
	if len(o.pending) > 2*runtime.GOMAXPROCS(0) {
		o.write()
	}
}

// write writes the oldest batch, and encodes what is left of it.
func (o *recordWriter) write() {
	b := o.pending[0]
	o.pending = o.pending[1:]
	<-b.ready
	for len(b.data) > 0 && o.err == nil {
		o.bytes(b.data)
		b.encode()
	}
	o.err = cmp.Or(o.err, b.err)
	clear(b.rows)
	b.rows, b.done, b.err = b.rows[:0], 0, nil
	if cap(b.data) <= 2*batchBytes {
		o.free = append(o.free, b)
	}
}

// flush writes all batches.
func (o *recordWriter) flush() {
	if o.next != nil {
		o.encode()
	}
	for len(o.pending) > 0 {
		o.write()
	}
}
