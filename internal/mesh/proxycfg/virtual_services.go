package proxycfg

import (
	"slices"
	"time"
)

// virtualMemory keeps the services reachable by virtual IP when servers are rebuilt. The zero value is empty.
type virtualMemory struct {
	known        []Upstream
	index        uint64    // state index of known
	missingSince time.Time // when a lower index with missing services was first seen; otherwise zero
}

// after returns the current services after a response. Rebuilt servers have a lower index, and know a service only
// after an instance was registered again. Until then, and at most for retentionTime, the known services are added.
func (m *virtualMemory) after(found []Upstream, index uint64, now time.Time) []Upstream {
	if index == 0 || index >= m.index || !m.missingSince.IsZero() && now.Sub(m.missingSince) > retentionTime {
		*m = virtualMemory{known: found, index: index}
		return found
	}
	all := slices.Clone(found)
	for _, u := range m.known {
		if !slices.ContainsFunc(found, func(f Upstream) bool {
			return f.VirtualIP == u.VirtualIP || f.DestinationName == u.DestinationName && f.DestinationPeer == u.DestinationPeer && f.Scope == u.Scope
		}) {
			all = append(all, u)
		}
	}
	if len(all) == len(found) {
		m.missingSince = time.Time{}
	} else if m.missingSince.IsZero() {
		m.missingSince = now
	}
	return all
}
