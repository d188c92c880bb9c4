package xdsserver

import (
	"context"
	"sync"

	"github.com/lictor/lictor/internal/mesh/envoystate"
)

// envoyReads has the open request to a dataplane for the state of its Envoy. Concurrent readers share it.
type envoyReads struct {
	mu   sync.Mutex // guards open
	open *envoyRead
}

type envoyRead struct {
	done  chan struct{}
	state string // JSON; set before done is closed
}

// join returns the open request, and whether it is new.
func (r *envoyReads) join() (read *envoyRead, first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if first = r.open == nil; first {
		r.open = &envoyRead{done: make(chan struct{})}
	}
	return r.open, first
}

func (r *envoyReads) received(state string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open != nil {
		r.open.state = state
		close(r.open.done)
		r.open = nil
	}
}

// offerEnvoyState lets the server read Envoy's state, if a dataplane that can respond relays the stream.
func (s *stream) offerEnvoyState() {
	if s.Header(envoystate.Header) == "" {
		return
	}
	s.acks.acks.ReadEnvoy = func(ctx context.Context) ([]byte, error) {
		read, first := s.envoyReads.join()
		if first { // a send blocks until the stream ends if the task does not receive
			go s.locked(func() error { return s.SendMsg(&response{version: envoystate.TypeURL}) })
		}
		select {
		case <-read.done:
			return []byte(read.state), nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.ctx.Done():
			return nil, context.Cause(s.ctx)
		}
	}
}
