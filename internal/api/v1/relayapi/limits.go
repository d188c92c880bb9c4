package relayapi

import (
	"context"
	"sync"

	"golang.org/x/time/rate"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/relay"
)

// The limits of one server. The rates are bytes a second, in both directions together.
const (
	tokenConnections  = 256
	serverConnections = 1024
	tokenRate         = 10 << 20
	serverRate        = 20 << 20
	// burst makes up for a late timer, and is too short to delay raft.
	burst = 16 * relay.BufferSize
)

// limits counts connections and bytes. The zero value has none.
type limits struct {
	mu     sync.Mutex // guards the fields below, and share.open
	open   int
	bytes  *rate.Limiter
	shares map[string]*share // by accessor, while it has a connection
}

// share is what one token uses.
type share struct {
	limits   *limits
	accessor string
	open     int
	bytes    *rate.Limiter
}

// acquire counts a connection of a token, until release is called.
func (l *limits) acquire(accessor string) (*share, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shares == nil {
		l.shares = map[string]*share{}
		l.bytes = rate.NewLimiter(serverRate, burst)
	}
	s := l.shares[accessor]
	switch {
	case s != nil && s.open >= tokenConnections:
		return nil, errs.Errorf(errs.Throttled, "this server relays %d connections of your token, which is the maximum", s.open)
	case l.open >= serverConnections:
		return nil, errs.Errorf(errs.Throttled, "this server relays %d connections, which is the maximum", l.open)
	case s == nil:
		s = &share{limits: l, accessor: accessor, bytes: rate.NewLimiter(tokenRate, burst)}
		l.shares[accessor] = s
	}
	s.open++
	l.open++
	return s, nil
}

func (s *share) release() {
	s.limits.mu.Lock()
	defer s.limits.mu.Unlock()
	s.limits.open--
	if s.open--; s.open == 0 {
		delete(s.limits.shares, s.accessor)
	}
}

// wait returns when n more bytes may pass, or when ctx ends, which resets the connection.
func (s *share) wait(ctx context.Context, n int) {
	if s.bytes.WaitN(ctx, n) == nil {
		_ = s.limits.bytes.WaitN(ctx, n)
	}
}
