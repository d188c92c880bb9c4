package fsm

import (
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/configentry"
)

// versionEnvelopes is the format version of servers that read an envelope.
const versionEnvelopes = 155

func init() { reserve(versionEnvelopes, "envelopes in snapshots") }

// envelopeKind is the record kind of an envelope, which it shares with state.Meta.
const envelopeKind = versionFormatInUse

// envelope is the record of a row whose kind a released `consul snapshot save` would reject (decision 117). The releases 0.2.0
// and 0.3.0 decode it as a state.Meta: their command line accepts that, and their servers refuse its Format.
type envelope struct {
	Format  uint64 // always versionEnvelopes
	RowKind uint64 // 0 if the record is a state.Meta
	Row     []byte // encoded, so that no older release decodes it
}

// The record kinds that 0.2.0 knows, and those that 0.3.0 has added. They describe released binaries: never extend them.
var (
	kindsOf020 = []uint64{1, 2, 3, 4, 5, 6, 7, 9, 10, 11, 40, 60, 61, 62, 63, 64, 65, 66, 70, 71, 72, 73, 100, 110, 113, 133, 134, 140, 142}
	kindsOf030 = []uint64{state.VersionObservedGaps, state.VersionRevocations, state.VersionExternalCA, state.VersionTokenUses}
)

// needsEnvelope reports whether a snapshot with a format in use has the rows of a kind in envelopes.
func needsEnvelope(kind, format uint64) bool {
	if slices.Contains(kindsOf030, kind) {
		return format >= versionEnvelopes // until then a server of 0.3.0 may have to restore the snapshot
	}
	return !slices.Contains(kindsOf020, kind)
}

// rowKindOf returns the kind under which a row of a table is written. A service-alarm has one of its own: the `consul snapshot decode` of
// releases up to 0.6.0 shows a row of an unknown kind, but crashes at a config entry of one.
func rowKindOf(table uint64, row any) uint64 {
	if e, isEntry := row.(*configentry.Entry); isEntry && e.Kind == configentry.KindServiceAlarm {
		return versionServiceAlarm
	}
	return table
}

// tableOf is the reverse of rowKindOf.
func tableOf(rowKind uint64) uint64 {
	if rowKind == versionServiceAlarm {
		return state.TableConfigEntries.Number
	}
	return rowKind
}
