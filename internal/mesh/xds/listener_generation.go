package xds

import "strings"

// ListenerGeneration selects the options of listeners. Envoy closes the connections of a listener that changes, so a proxy keeps
// those of the release that configured it first, until it restarts. The versions of its listeners show which it has, whoever
// wrote its bootstrap. See decision 0095.
type ListenerGeneration int

// The generations, from the newest to the oldest.
const (
	CurrentListeners ListenerGeneration = iota // also of release 0.4.0
	Listeners050                               // of release 0.5.0, see hasFilter050
	Listeners030                               // of release 0.3.0
	LegacyListeners                            // of release 0.2.0 and older
)

// listenerPrefixes start the versions of listeners. Each extends that of the generation that it builds on, so that a server of an older
// release sends the closest listeners that it has. No later prefix may extend that of 0.5.0, whose servers would then add their filter.
var listenerPrefixes = [...]string{CurrentListeners: "2-3-", Listeners050: "2-3-4-", Listeners030: "2-", LegacyListeners: ""}

// ListenerGenerationOf returns the generation of a proxy that reconnects with these versions of listeners.
func ListenerGenerationOf(versions map[string]string) ListenerGeneration {
	longestPrefixFirst := []ListenerGeneration{Listeners050, CurrentListeners, Listeners030, LegacyListeners}
	oldest := CurrentListeners
	for _, version := range versions {
		for _, generation := range longestPrefixFirst {
			if strings.HasPrefix(version, listenerPrefixes[generation]) {
				oldest = max(oldest, generation)
				break
			}
		}
	}
	return oldest
}

// versionPrefix returns the start of the versions of a type of resources.
func versionPrefix(t Type, generation ListenerGeneration) string {
	if t != Listener {
		return ""
	}
	return listenerPrefixes[generation]
}

// listenersSince040 reports whether the proxy gets an option of release 0.4.0 that needs a version of Envoy.
func (b *Part) listenersSince040(since Version) bool {
	return b.listeners < Listeners030 && !b.Version.Before(since)
}

func (b *Part) legacyListeners() bool { return b.listeners == LegacyListeners }
