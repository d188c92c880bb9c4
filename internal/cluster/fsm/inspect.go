package fsm

import (
	"io"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/kv"
)

// Verify reads a whole snapshot and returns the error of a restore. number is the minimum format version of servers
// (see FormatVersion) to restore the snapshot, 0 if every release can.
func Verify(r io.Reader) (number uint64, err error) {
	if number, err = New(state.New()).restore(r); number <= firstRelease {
		number = 0
	}
	return number, err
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
	err := eachRow(r, func(in *rowRecord) error {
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
	add := func(kind uint64, table string) {
		if c := parts[part{kind, false}]; c != nil {
			c.Table = table
			out = append(out, *c)
		}
		if c := parts[part{kind, true}]; c != nil {
			c.Table = "imported " + table
			out = append(out, *c)
		}
	}
	for _, t := range state.Tables() {
		add(t.Number, t.Name)
	}
	add(metaKind, "meta")
	add(versionFormatInUse, "meta")
	return out, nil
}

// Rows calls do with each row of a snapshot and the name of its table.
func Rows(r io.Reader, do func(table string, row any) error) error {
	names := map[uint64]string{metaKind: "meta", versionFormatInUse: "meta"}
	for _, t := range state.Tables() {
		names[t.Number] = t.Name
	}
	return eachRow(r, func(in *rowRecord) error { return do(names[in.kind], in.row) })
}
