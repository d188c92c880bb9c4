package builtinproxy

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
)

// maxClosedWait is how long any client that has closed its side can wait. It bounds the memory during a lasting overload.
const maxClosedWait = time.Minute

var errClientGaveUp = errors.New("the client has given up")

// waitingClient drops a client that gives up while the proxy has no connection for it.
type waitingClient struct {
	upstream *upstream
	since    time.Time
	drop     context.CancelCauseFunc

	mu    sync.Mutex // guards the fields below
	conn  net.Conn   // nil if there is nothing to check
	state sockets.ClientState
	timer *time.Timer
}

// checkAfter sets the time of the next check.
func (w *waitingClient) checkAfter(delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		w.timer = time.AfterFunc(delay, w.check)
	} else {
		w.timer.Reset(delay)
	}
}

func (w *waitingClient) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.conn == nil {
		return
	}
	if w.state == sockets.ClientOpen { // later, keepalives hide the time of the close
		w.state = sockets.ClientStateOf(w.conn)
	}
	if w.hasGivenUp(time.Since(w.since)) {
		w.drop(errClientGaveUp)
		return
	}
	w.timer.Reset(abandonInterval)
}

func (w *waitingClient) hasGivenUp(waited time.Duration) bool {
	switch w.state {
	case sockets.ClientReset: // unless the proxy is far behind, the data before a reset arrives as it would directly
		return waited >= abandonInterval
	case sockets.ClientTimedOut: // in other protocols the client may expect no response, and take its data for delivered
		return w.upstream.isHTTP.Load() || waited >= max(w.upstream.ConnectTimeout, defaultConnect)
	case sockets.ClientFinished:
		return waited >= max(w.upstream.ConnectTimeout, maxClosedWait)
	default:
		return false
	}
}

func (w *waitingClient) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conn = nil
	w.timer.Stop()
}
