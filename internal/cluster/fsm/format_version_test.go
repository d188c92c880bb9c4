package fsm

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/configentry"
)

// firstRelease is the format version of the first release. Only the numbers above it are consecutive.
const firstRelease = 111

// Servers report only their highest number, which implies all lower numbers.
func TestFormatVersion_ConsecutiveNumbers(t *testing.T) {
	after := 0
	for n := range reserved {
		if n > firstRelease && n != failingKind {
			after++
		}
	}
	for n := uint64(firstRelease + 1); after > 0; n++ {
		if after--; reserved[n] == "" {
			t.Errorf("number %d is not taken, and a later one is: take it", n)
		}
	}
	for _, table := range state.Tables() {
		if table.Number > firstRelease && reserved[table.Number] == "" {
			t.Errorf("%s: who can read the table is known by its number, so it has to be that of a command", table.Name)
		}
	}
}

func TestFormatVersion_ConfigEntryKinds(t *testing.T) {
	ofFloor := strings.Fields(`api-gateway exported-services file-system-certificate http-route ingress-gateway inline-certificate
		jwt-provider mesh proxy-defaults sameness-group service-alarm service-defaults service-intentions service-resolver
		service-router service-splitter tcp-route terminating-gateway`)
	for _, kind := range configentry.Kinds() {
		if slices.Contains(ofFloor, string(kind)) {
			continue
		}
		set := ConfigEntrySet{Entry: configentry.Entry{Kind: kind}}
		txn := ConfigEntryTxn{Ops: []ConfigEntryOp{{Set: &set}}}
		if min(minVersion(set), minVersion(txn), rowVersion(state.TableConfigEntries.Number, &set.Entry)) <= FormatFloor {
			t.Errorf("%s: servers of an older release cannot store it, so it needs a new number in minVersion and rowVersion", kind)
		}
	}
}

// extendedCommand is a command with a field of the next format.
type extendedCommand struct {
	PolicyDelete
	Later bool
}

func (c extendedCommand) minVersion() uint64 {
	if c.Later {
		return FormatFloor + 1
	}
	return 0
}

func TestPrecheck_OlderServer(t *testing.T) {
	m := setUp(t)
	checked := uint64(0)
	m.CheckFormatVersion = func(number uint64) error {
		checked = number
		return ErrOldServers
	}
	for _, tc := range []struct {
		name string
		cmd  Command
		want uint64 // 0 if nothing is checked
	}{
		{name: "a command of the first release", cmd: PolicyDelete{Scope: team, ID: "p0"}},
		{name: "a command of the floor", cmd: SilenceSet{}},
		{name: "a later command", cmd: failingCommand{}, want: failingKind},
		{name: "without a later field", cmd: extendedCommand{}},
		{name: "with a later field", cmd: extendedCommand{Later: true}, want: FormatFloor + 1},
		{name: "a raise to the floor", cmd: FormatRaise{Version: FormatFloor}, want: FormatFloor},
	} {
		checked = 0
		err := m.Precheck(tc.cmd)
		if checked != tc.want || errors.Is(err, ErrOldServers) != (tc.want > 0) {
			t.Errorf("%s: Precheck() = %v after a check of format %d, want a check of %d", tc.name, err, checked, tc.want)
		}
	}
}

func TestVerify_FormatVersion(t *testing.T) {
	m := newMachine()
	m.apply(t, revokePerson("eve", sampleTime))
	for _, want := range []uint64{0, FormatFloor, FormatFloor + 1} { // failingKind makes the last one a supported format
		m.apply(t, FormatRaise{Version: want})
		if got, err := Verify(m.snapshot(t)); err != nil || got != want {
			t.Errorf("Verify() = %d, %v, want %d", got, err, want)
		}
	}
}

// A table can get rows before the leader has raised the format.
func TestRowVersion_LaterTable(t *testing.T) {
	for kind, want := range map[uint64]uint64{FormatFloor: 0, FormatFloor + 1: FormatFloor + 1} {
		if got := rowVersion(kind, &struct{}{}); got != want {
			t.Errorf("rowVersion(%d) = %d, want %d", kind, got, want)
		}
	}
}
