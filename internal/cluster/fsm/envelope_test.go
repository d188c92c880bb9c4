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

// The record kinds that the released binaries accept. No change here can teach them another.
var (
	acceptedBy020 = []uint64{
		1, 2, 3, 4, 5, 6, 7, 9, 10, 11, 40, 60, 61, 62, 63, 64, 65, 66, 70, 71, 72, 73, 100, 110, 113, 133, 134, 140, 142,
	}
	acceptedBy030 = append([]uint64{147, 152, 153, 154}, acceptedBy020...)
)

// readAsRelease verifies a snapshot like `consul snapshot save` of a release that accepts these kinds. It returns the format that a
// server of that release has to support. TestCommandLine_OfReleases in test/upgrade runs the binaries themselves.
func readAsRelease(t *testing.T, snapshot []byte, accepted []uint64) (format uint64) {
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
		if !slices.Contains(accepted, kind) {
			t.Fatalf("a released consul snapshot save fails with the record kind %d: it needs an envelope", kind)
		}
		size := next()
		if kind == 9 || kind == 140 {
			var meta state.Meta
			if err := unmarshal(rest[:size], &meta); err != nil {
				t.Fatal(err)
			}
			format = max(format, meta.Format)
		}
		rest = rest[size:]
		count++
	}
	sum := sha256.Sum256(snapshot[:len(snapshot)-sha256.Size])
	if next() != count || !bytes.Equal(rest, sum[:]) {
		t.Fatal("the snapshot does not end with its number of records and its checksum")
	}
	return format
}

func TestEnvelope_AfterTheUpgrade(t *testing.T) {
	m := full(t)
	m.apply(t, FormatRaise{Version: versionEnvelopes})
	data := m.snapshot(t).Bytes()
	readAsRelease(t, data, acceptedBy020)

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
	readAsRelease(t, copied.Bytes(), acceptedBy020)
	contents, err := Inspect(&copied, nil)
	for _, table := range state.Tables() {
		if !slices.ContainsFunc(contents, func(c Content) bool { return c.Table == table.Name }) {
			t.Errorf("Inspect() of the copy = %v, %v, want rows of %s", contents, err, table.Name)
		}
	}
}

// snapshotWith returns a snapshot with a format in use and one row.
func snapshotWith(t *testing.T, format, kind uint64, row any) []byte {
	t.Helper()
	var data bytes.Buffer
	err := writeRecords(&data, func(out *recordWriter) error {
		out.record(versionFormatInUse, &state.Meta{Format: format})
		out.record(kind, row)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return data.Bytes()
}

// A table can have any free number, and can get rows before the leader has raised the format.
func TestEnvelope_AnyKind(t *testing.T) {
	const formatOf030 = 154
	for kind := uint64(1); kind < 300; kind++ {
		readAsRelease(t, snapshotWith(t, versionEnvelopes, kind, struct{}{}), acceptedBy020)
		format := readAsRelease(t, snapshotWith(t, formatOf030, kind, struct{}{}), acceptedBy030)
		if restores, want := format <= formatOf030, slices.Contains(acceptedBy030, kind); restores != want {
			t.Errorf("SAFETY: a server of 0.3.0 restores a row of kind %d during an upgrade: %t, want %t", kind, restores, want)
		}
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
		data := snapshotWith(t, versionEnvelopes, 9999, tc.row)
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

// A leader must not send an envelope to an older follower, whatever the first record has.
func TestEnvelope_NeedsItsFormat(t *testing.T) {
	row, err := marshal(state.TokenUse{AccessorID: state.RecordingStart})
	if err != nil {
		t.Fatal(err)
	}
	data := snapshotWith(t, versionFormatInUse, envelopeKind, envelope{versionEnvelopes, state.VersionTokenUses, row})
	if got, err := Verify(bytes.NewReader(data)); got != versionEnvelopes || err != nil {
		t.Errorf("SAFETY: Verify() = %d, %v, want %d", got, err, versionEnvelopes)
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
