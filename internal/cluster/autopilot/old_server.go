package autopilot

import "slices"

// OldServer returns a server that prevents the start of this one: it has responded with a format version below floor. stats has
// the responses by ID, so a stopped server does not count. Nor does one that the cluster has removed or has refused to add.
func OldServer(members []Member, stats map[string]Stats, floor uint64) (Member, bool) {
	for _, m := range members {
		if response, responded := stats[m.ID]; responded && response.FormatVersion < floor && !isExcluded(m.ID, stats, floor) {
			return m, true
		}
	}
	return Member{}, false
}

// isExcluded reports whether a server at or above floor has a leader, and a raft configuration without the ID.
func isExcluded(id string, stats map[string]Stats, floor uint64) bool {
	for _, response := range stats {
		hasJoined := response.LastContact != Never && len(response.Peers) > 0
		if response.FormatVersion >= floor && hasJoined && !slices.Contains(response.Peers, id) {
			return true
		}
	}
	return false
}
