package fsm

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cluster/state"
)

func init() {
	generators[versionFormatInUse] = func(*random) Command { return FormatRaise{Version: versionFormatInUse} }
	extraSamples = append(extraSamples, func() ([]Command, []sample) {
		return nil, []sample{{versionFormatInUse, FormatRaise{Version: versionFormatInUse, Upgrade: true}, false}}
	})
}

func TestFormatRaise_KindOfTheFirstRecord(t *testing.T) {
	m := newMachine()
	for _, step := range []struct {
		cmd         Command
		kind, inUse uint64
	}{
		{Register{Node: node(team.PartitionRoot(), "n1", firstNode)}, metaKind, 0},
		{FormatRaise{Version: versionFormatInUse}, versionFormatInUse, versionFormatInUse},
		{FormatRaise{Version: firstRelease}, versionFormatInUse, versionFormatInUse},
	} {
		m.apply(t, step.cmd)
		data := m.snapshot(t).Bytes()
		kind, _ := binary.Uvarint(data[len(snapshotMagic)+1:])
		needed, err := Verify(bytes.NewReader(data))
		if inUse := m.Read().Format(); kind != step.kind || inUse != step.inUse || needed != step.inUse || err != nil {
			t.Errorf("after %T: kind %d, format %d in use, %d to restore, %v; want kind %d and format %d",
				step.cmd, kind, inUse, needed, err, step.kind, step.inUse)
		}
	}
}

// This release is the older one after a rollback from the next.
func TestFormatRaise_LaterRelease(t *testing.T) {
	later := state.New()
	tx := later.Write(2)
	if err := tx.RaiseFormat(FormatVersion() + 1); err != nil {
		t.Fatal(err)
	}
	tx.Commit()
	var data bytes.Buffer
	if err := WriteSnapshot(&data, later.Read()); err != nil {
		t.Fatal(err)
	}
	if err := newMachine().Restore(io.NopCloser(&data)); err == nil || !strings.Contains(err.Error(), "upgrade this server") {
		t.Errorf("SAFETY: Restore() of a later format = %v, want an error", err)
	}
	defer func() {
		if text, _ := recover().(string); !strings.Contains(text, "upgrade this server") {
			t.Errorf("SAFETY: Apply() of a later format panicked with %q, want the advice to upgrade", text)
		}
	}()
	newMachine().apply(t, FormatRaise{Version: FormatVersion() + 1})
}

func TestFormatRaise_Inherited(t *testing.T) {
	for _, upgrade := range []bool{false, true} {
		m := newMachine()
		m.apply(t, FormatRaise{Version: versionFormatInUse, Upgrade: upgrade})
		if got := m.Inherited.Load(); got != upgrade {
			t.Errorf("Inherited = %t after Upgrade = %t", got, upgrade)
		}
	}
}
