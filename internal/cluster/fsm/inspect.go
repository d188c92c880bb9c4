package fsm

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/kv"
)

// Verify reads a whole snapshot and returns the error of a restore. number is the format version (see FormatVersion) that every
// server needs before the snapshot is restored, 0 if there is nothing to check.
func Verify(r io.Reader) (number uint64, err error) { return Load(state.New(), r) }

// Load is Verify, and replaces the content of store by the snapshot.
func Load(store *state.Store, r io.Reader) (number uint64, err error) {
	return New(store).restore(r)
}

// VerifyChecksum reads a whole snapshot and returns an error unless it is complete and unchanged. It decodes nothing, so it accepts
// the snapshots of later releases.
func VerifyChecksum(r io.Reader) error {
	in := bufio.NewReaderSize(r, chunkSize)
	sum := sha256.New()
	for {
		data, err := in.Peek(chunkSize)
		atEnd := errors.Is(err, io.EOF)
		if err != nil && !atEnd {
			return err
		}
		content := len(data) - sha256.Size // the rest may be the checksum
		if content < 0 {
			return errTruncatedSnapshot
		}
		sum.Write(data[:content])
		if atEnd {
			if !bytes.Equal(data[content:], sum.Sum(nil)) {
				return errChecksum
			}
			return nil
		}
		if _, err := in.Discard(content); err != nil {
			return err
		}
	}
}

// Content is the size of a table in a snapshot.
type Content struct {
	Table string
	Rows  int
	Bytes int64
}

// Inspect returns the size of each non-empty table in a snapshot. It reads and verifies the whole snapshot but keeps no
// rows. What peers export counts separately, as "imported nodes" and so on. If pair is not nil, Inspect calls it with
// each key of the key-value store and its size in bytes.
func Inspect(r io.Reader, pair func(key string, bytes int64)) ([]Content, error) {
	type part struct {
		kind     uint64
		imported bool
	}
	parts := map[part]*Content{}
	tables := map[uint64]bool{} // by kind
	err := eachRow(r, func(in *rowRecord) error {
		if !isMeta(in.kind) {
			tables[in.kind] = true
		}
		size := in.size()
		if p, ok := in.row.(*kv.Pair); ok && pair != nil {
			pair(p.Key, size)
		}
		scoped, ok := in.row.(interface{ IsImported() bool })
		of := part{in.kind, ok && in.kind != state.TableImports.Number && scoped.IsImported()}
		c := parts[of]
		if c == nil {
			c = &Content{}
			parts[of] = c
		}
		c.Rows++
		c.Bytes += size
		return nil
	})
	if err != nil {
		return nil, err
	}
	out := []Content{}
	for _, kind := range append(slices.Sorted(maps.Keys(tables)), metaKind, versionFormatInUse) {
		table := tableName(kind)
		if c := parts[part{kind, false}]; c != nil {
			c.Table = table
			out = append(out, *c)
		}
		if c := parts[part{kind, true}]; c != nil {
			c.Table = "imported " + table
			out = append(out, *c)
		}
	}
	return out, nil
}

// tableName returns the name of the table of a record kind.
func tableName(kind uint64) string {
	if isMeta(kind) {
		return "meta"
	}
	if t := state.TableNumber(kind); t != nil {
		return t.Name
	}
	return fmt.Sprint("unknown-", kind)
}

// Rows calls do with each row of a snapshot and the name of its table. A row of a later release's table is a map of its stored
// fields, or its encoded bytes if it has no such form.
func Rows(r io.Reader, do func(table string, row any) error) error {
	return eachRow(r, func(in *rowRecord) error {
		if encoded, ok := in.row.(unknownRow); ok {
			var fields map[string]any
			if unmarshal(encoded, &fields) == nil {
				in.row = fields
			}
		}
		return do(tableName(in.kind), in.row)
	})
}
