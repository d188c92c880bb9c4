package agent

import (
	"context"
	"time"
)

const capacityTimeout = time.Second // timeout for another server

// hasCapacity reports whether this server accepts gRPC clients from a busy one.
func (s *server) hasCapacity() bool {
	served := s.grpcServices.Load()
	return served != nil && served.HasCapacity()
}

// requestCapacity reports whether another server accepts gRPC clients.
func (s *server) requestCapacity(ctx context.Context) bool {
	for _, m := range s.gossip.Servers() {
		if m.ID == s.nodeID || m.ServerAddr == "" {
			continue
		}
		requestCtx, cancel := context.WithTimeout(ctx, capacityTimeout)
		has, err := s.forward.HasCapacity(requestCtx, m.ServerAddr)
		cancel()
		if err == nil && has {
			return true
		}
	}
	return false
}
