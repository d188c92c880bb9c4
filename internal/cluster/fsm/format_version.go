package fsm

import (
	"maps"
	"reflect"
	"slices"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/reason"
)

// firstRelease is the format version of the first release, whose servers do not report a version.
const firstRelease = 111

// FormatFloor is the format version of the release version.Oldest. Every server of a cluster supports it, so only a later format
// needs a check before it is proposed.
const FormatFloor = 164

// ErrOldServers rejects a command that an older server would apply differently.
var ErrOldServers = reason.With(reason.UpgradeRequired, errs.New(errs.Unavailable, "not every server can apply this yet"))

// FormatVersion returns the format version of this binary: the highest number reserved for a command or an extension. Numbers
// above firstRelease are consecutive, so the version describes everything a server can apply.
func FormatVersion() uint64 {
	return slices.Max(slices.Collect(maps.Keys(reserved)))
}

// versioned is a command whose content can require a newer format version than its type.
type versioned interface{ minVersion() uint64 }

// minVersion returns the minimum format version of servers to apply c.
func minVersion(c Command) uint64 {
	number := kindOf[reflect.TypeOf(c)]
	if s, ok := c.(versioned); ok {
		number = max(number, s.minVersion())
	}
	return number
}
