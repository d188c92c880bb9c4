package dnsserver

import "time"

// staleTime is the time without contact to the leader, or from a client agent to servers, after which a query counts as
// stale.
const staleTime = 5 * time.Second

// isStale reports whether the result for w is that of before staleTime, and changes since then may be missing.
func (s *Server) isStale(w lookupKey) bool {
	if s.inTables(w) {
		return s.Tables.TooStale(staleTime)
	}
	f := s.watched.get(w)
	if f == nil {
		return false
	}
	since := f.outageStart.Load()
	return since != 0 && time.Since(time.Unix(since, 0)) > staleTime
}

func (s *Server) countStale() {
	if s.Count != nil {
		s.Count("dns.stale_queries")
	}
}
