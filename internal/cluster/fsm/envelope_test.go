package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cluster/state"
)

// storedPlainKinds are the record kinds outside envelopes in the snapshots of 0.7.0.
var storedPlainKinds = []uint64{
	1, 2, 3, 4, 5, 6, 7, 9, 10, 11, 40, 60, 61, 62, 63, 64, 65, 66, 70, 71, 72, 73, 100, 110, 113, 133, 134, 140, 142,
}

// checkLayout verifies, without the package's reader, that a snapshot has the layout of 0.7.0.
func checkLayout(t *testing.T, snapshot []byte) {
	t.Helper()
	rest, ok := bytes.CutPrefix(snapshot, []byte("lictor snapshot\n\x01"))
	if !ok {
		t.Fatalf("the snapshot begins with %.17q, which released command lines reject", snapshot)
	}
	next := func() uint64 {
		number, size := binary.Uvarint(rest)
		rest = rest[size:]
		return number
	}
	var count uint64
	for kind := next(); kind != 0; kind = next() {
		if !slices.Contains(storedPlainKinds, kind) {
			t.Fatalf("the record kind %d needs an envelope", kind)
		}
		size := next()
		rest = rest[size:]
		count++
	}
	sum := sha256.Sum256(snapshot[:len(snapshot)-sha256.Size])
	if next() != count || !bytes.Equal(rest, sum[:]) {
		t.Fatal("the snapshot does not end with its number of records and its checksum")
	}
}

func TestEnvelope_AllTables(t *testing.T) {
	m := full(t)
	m.apply(t, FormatRaise{Version: versionEnvelopes})
	data := m.snapshot(t).Bytes()
	checkLayout(t, data)

	restored := newMachine()
	if err := restored.Restore(io.NopCloser(bytes.NewReader(data))); err != nil {
		t.Fatal(err)
	}
	if got, want := restored.dump(t), m.dump(t); got != want {
		t.Errorf("SAFETY: the snapshot gives\n%s\nwant\n%s", got, want)
	}

	var copied bytes.Buffer
	if err := CopyWithoutPeerings(&copied, bytes.NewReader(data), sampleTime); err != nil {
		t.Fatal(err)
	}
	checkLayout(t, copied.Bytes())
	contents, err := Inspect(&copied, nil)
	for _, table := range state.Tables() {
		if !slices.ContainsFunc(contents, func(c Content) bool { return c.Table == table.Name }) {
			t.Errorf("Inspect() of the copy = %v, %v, want rows of %s", contents, err, table.Name)
		}
	}
}

// snapshotWith returns a snapshot with one row.
func snapshotWith(t *testing.T, kind uint64, row any) []byte {
	t.Helper()
	var data bytes.Buffer
	err := writeRecords(&data, func(out *recordWriter) error {
		out.record(versionFormatInUse, &state.Meta{Format: FormatFloor})
		out.record(kind, row)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return data.Bytes()
}

// A table can have any free number.
func TestEnvelope_AnyKind(t *testing.T) {
	for kind := uint64(1); kind < 300; kind++ {
		checkLayout(t, snapshotWith(t, kind, struct{}{}))
	}
}

// This release is the older one for the next.
func TestEnvelope_LaterTable(t *testing.T) {
	for _, tc := range []struct {
		row  any
		want string
	}{
		{struct{ Name string }{"web"}, `{"Name":"web"}`},
		{map[int]int{1: 2}, `"gQEC"`},
	} {
		data := snapshotWith(t, 9999, tc.row)
		if err := VerifyChecksum(bytes.NewReader(data)); err != nil {
			t.Errorf("VerifyChecksum() = %v", err)
		}
		contents, err := Inspect(bytes.NewReader(data), nil)
		if err != nil || len(contents) != 2 || contents[0].Table != "unknown-9999" || contents[0].Rows != 1 {
			t.Errorf("Inspect() = %v, %v, want one row of unknown-9999", contents, err)
		}
		var last []byte
		err = Rows(bytes.NewReader(data), func(_ string, row any) (err error) {
			last, err = json.Marshal(row)
			return err
		})
		if err != nil || string(last) != tc.want {
			t.Errorf("Rows() ends with %s, %v, want %s", last, err, tc.want)
		}

		for name, err := range map[string]error{
			"Restore":             newMachine().Restore(io.NopCloser(bytes.NewReader(data))),
			"CopyWithoutPeerings": CopyWithoutPeerings(io.Discard, bytes.NewReader(data), sampleTime),
		} {
			if err == nil || !strings.Contains(err.Error(), "unknown record kind 9999") {
				t.Errorf("SAFETY: %s() = %v, want an error for the kind", name, err)
			}
		}
	}
}

func TestEnvelope_DiffersFromMeta(t *testing.T) {
	for _, name := range []string{"RowKind", "Row"} {
		if _, found := reflect.TypeFor[state.Meta]().FieldByName(name); found {
			t.Errorf("state.Meta has the field %s, and would be read as an envelope", name)
		}
	}
}

func TestVerifyChecksum_Sizes(t *testing.T) {
	for _, size := range []int{1, chunkSize - sha256.Size, chunkSize - 1, chunkSize, 3 * chunkSize} {
		data := bytes.Repeat([]byte("x"), size)
		sum := sha256.Sum256(data)
		data = append(data, sum[:]...)
		if err := VerifyChecksum(bytes.NewReader(data)); err != nil {
			t.Errorf("VerifyChecksum() of %d bytes = %v", size, err)
		}
		for _, damaged := range [][]byte{nil, data[:10], data[1:], data[:len(data)-1], append(data, 0)} {
			if VerifyChecksum(bytes.NewReader(damaged)) == nil {
				t.Errorf("VerifyChecksum() accepts %d bytes instead of %d", len(damaged), len(data))
			}
		}
	}
}
