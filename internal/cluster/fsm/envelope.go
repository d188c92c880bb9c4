package fsm

import (
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/configentry"
)

// versionEnvelopes is the format version that added envelopes.
const versionEnvelopes = 155

// envelopeKind is the record kind of an envelope, which it shares with state.Meta.
const envelopeKind = versionFormatInUse

// serviceAlarmKind is the RowKind of a service-alarm.
const serviceAlarmKind = 163

// envelope is the record of a row whose kind is not in plainKinds (decision 117). Stored snapshots have this layout, and 0.7.0
// reads and writes it.
type envelope struct {
	Format  uint64 // always versionEnvelopes
	RowKind uint64 // 0 if the record is a state.Meta
	Row     []byte // encoded
}

// plainKinds are the kinds of the records that are written without an envelope. Never extend them.
var plainKinds = []uint64{1, 2, 3, 4, 5, 6, 7, 9, 10, 11, 40, 60, 61, 62, 63, 64, 65, 66, 70, 71, 72, 73, 100, 110, 113, 133, 134, 140, 142}

// needsEnvelope reports whether the rows of a kind are written in envelopes.
func needsEnvelope(kind uint64) bool { return !slices.Contains(plainKinds, kind) }

// rowKindOf returns the kind under which a row of a table is written. A service-alarm has one of its own.
func rowKindOf(table uint64, row any) uint64 {
	if e, isEntry := row.(*configentry.Entry); isEntry && e.Kind == configentry.KindServiceAlarm {
		return serviceAlarmKind
	}
	return table
}

// tableOf is the reverse of rowKindOf.
func tableOf(rowKind uint64) uint64 {
	if rowKind == serviceAlarmKind {
		return state.TableConfigEntries.Number
	}
	return rowKind
}
