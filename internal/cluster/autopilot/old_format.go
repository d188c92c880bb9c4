package autopilot

import "fmt"

// IsBelowFormat reports whether s runs a release that is too old for the format in use, as after a rollback. Its gossip tag can be
// outdated, so only its response counts.
func (s *Server) IsBelowFormat(inUse uint64) bool {
	return s.Answered && s.Log.FormatVersion < inUse
}

// removeOldFormat returns a peer below the format in use: it drops parts of the state, and as the leader it would serve what is
// left. A voter stays until the other healthy voters are a majority without it, since they have to commit the removal.
func removeOldFormat(s State, peers []Peer) (Step, bool) {
	for _, p := range peers {
		server := s.Server(p.ID)
		if server == nil || server.Leader || !server.IsBelowFormat(s.FormatInUse) {
			continue
		}
		voters, healthy := 0, 0
		for i := range s.Servers {
			if other := &s.Servers[i]; other.Voter && other != server {
				voters++
				if other.Healthy {
					healthy++
				}
			}
		}
		if !p.Voter || healthy >= quorum(voters) {
			return Step{Remove, p, fmt.Sprintf("server %s is too old for data format %d: upgrade it", server.Name, s.FormatInUse)}, true
		}
	}
	return Step{}, false
}
