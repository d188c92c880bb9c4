package fsm

import (
	"maps"
	"reflect"
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/reason"
)

// FormatFloor is the format version of the release version.Oldest. Every server of a cluster supports it, so only a later format
// needs a check before it is proposed.
const FormatFloor = 164

// ErrOldServers rejects a command that an older server would apply differently.
var ErrOldServers = reason.With(reason.UpgradeRequired, errs.New(errs.Unavailable, "not every server can apply this yet"))

// FormatVersion returns the format version of this binary: the highest number reserved for a command or an extension. New
// numbers are consecutive, so the version describes everything a server can apply.
func FormatVersion() uint64 {
	return slices.Max(slices.Collect(maps.Keys(reserved)))
}

// versioned is a command whose content can require a later format version than its kind. minVersion returns 0 or a version above
// FormatFloor. A command that contains other commands has to include their versions.
type versioned interface{ minVersion() uint64 }

// minVersion returns the format version that every server needs before c is proposed, 0 if there is nothing to check.
func minVersion(c Command) uint64 {
	number := aboveFloor(kindOf[reflect.TypeOf(c)])
	if s, ok := c.(versioned); ok {
		number = max(number, s.minVersion())
	}
	return number
}

// rowVersion is minVersion for the restore of a row of a kind. A field that is later than FormatFloor needs a case here.
func rowVersion(kind uint64, row any) uint64 {
	if meta, ok := row.(*state.Meta); ok { // its restore has the effect of a FormatRaise
		return meta.Format
	}
	return aboveFloor(kind)
}

// aboveFloor returns number if it is above FormatFloor, and otherwise 0.
func aboveFloor(number uint64) uint64 {
	if number > FormatFloor {
		return number
	}
	return 0
}
