package autopilot

import (
	"strings"
	"testing"
)

func TestNext_ServerBelowTheFormatInUse(t *testing.T) {
	current := func(s *Server) { s.FormatVersion, s.Log.FormatVersion = 140, 140 }
	old := func(s *Server) { s.FormatVersion, s.Log.FormatVersion = 129, 129 }
	staleTag := func(s *Server) { s.FormatVersion, s.Log.FormatVersion = 139, 140 }
	silent := func(s *Server) { s.Answered, s.Healthy = false, false }
	nonvoter := func(s *Server) { s.Voter = false }
	leader := server("s1", isLeader, current)
	for _, tc := range []struct {
		name    string
		inUse   uint64
		servers []Server
		removed string
	}{
		{"a rollback", 140, []Server{leader, server("s2", current), server("s3", old)}, "s3"},
		{"a rollback to the first release", 130, []Server{leader, server("s2", current), server("s3")}, "s3"},
		{"one of two", 140, []Server{leader, server("s2", old)}, "s2"},
		{"two of three", 140, []Server{leader, server("s2", old), server("s3", old)}, "s2"},
		{"a nonvoter", 140, []Server{leader, server("s2", old, nonvoter)}, "s2"},
		{"an upgrade", 0, []Server{leader, server("s2", current), server("s3", old)}, ""},
		{"an outdated gossip tag", 140, []Server{leader, server("s2", current), server("s3", staleTag)}, ""},
		{"a tag without a response", 140, []Server{leader, server("s2", current), server("s3", old, silent)}, ""},
		{"no quorum without it", 140, []Server{leader, server("s2", current, silent), server("s3", old)}, ""},
		{"not added again beside another old server", 140, []Server{leader, server("s2", old, silent), server("s3", old, newServer)}, ""},
	} {
		s := State{At: noon, Leader: "s1", Servers: tc.servers, FormatInUse: tc.inUse}
		step, due := Default().Next(s, peersOf(tc.servers))
		if due != (tc.removed != "") || due && (step.Action != Remove || step.Peer.ID != tc.removed || !strings.Contains(step.Why, "upgrade")) {
			t.Errorf("%s: Next() = %+v, %t; want the removal of %q", tc.name, step, due, tc.removed)
		}
	}
}
