// Package version contains the version of Lictor, and the version of Consul whose API and command line it implements.
package version

import (
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
)

// Versions of this build, without a leading v.
const (
	// Consul is the version of Consul that is reported to clients and scripts.
	Consul = "1.16.0"
	// Lictor is the version of this program.
	Lictor = "0.8.0"
	// Oldest is the oldest release whose programs work with this one: the previous release.
	Oldest = "0.7.0"
	// Untagged is the version of agents that do not gossip theirs: every release before 0.2.0 called itself so.
	Untagged = "0.1.0"
)

// Versions of the agents' protocol.
const (
	ProtocolDefault = 2
	ProtocolMin     = 2
	ProtocolMax     = 3
)

// BuildDate is the build time of a release in RFC 3339, UTC. Release builds set it with -ldflags -X. The default is
// fixed, so that builds are reproducible.
var BuildDate = "1970-01-01T00:00:00Z"

// commit is set by release builds, like BuildDate.
var commit string

// Revision returns the commit of this build, "" if it is unknown, as in tests.
func Revision() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || commit != "" {
		return commit
	}
	for _, setting := range info.Settings {
		if setting.Key == "vcs.revision" { // built in a clone
			return setting.Value[:min(12, len(setting.Value))]
		}
	}
	return revisionOf(info.Main.Version)
}

// Full returns the version of this build with its commit, such as 0.2.0+0123456789ab.
func Full() string {
	if revision := Revision(); revision != "" {
		return Lictor + "+" + revision
	}
	return Lictor
}

// IsTooOld reports whether release is a version such as 0.5.0 that precedes Oldest. It is false for any other text.
func IsTooOld(release string) bool {
	got := numbersOf(release)
	return got != nil && slices.Compare(got, numbersOf(Oldest)) < 0
}

// numbersOf returns the three numbers of a version, or nil.
func numbersOf(release string) []uint64 {
	var numbers []uint64
	for part := range strings.SplitSeq(release, ".") {
		n, err := strconv.ParseUint(part, 10, 16)
		if err != nil || len(part) > 5 {
			return nil
		}
		numbers = append(numbers, n)
	}
	if len(numbers) != 3 {
		return nil
	}
	return numbers
}

// revisionOf returns the commit in a pseudo-version such as v0.0.0-20260102030405-0123456789ab.
func revisionOf(module string) string {
	parts := strings.Split(module, "-")
	if len(parts) < 3 {
		return ""
	}
	return parts[len(parts)-1]
}
