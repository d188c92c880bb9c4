package pacing

import (
	"container/list"
	"context"
	"net"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
)

// Limits for the unauthenticated connections of a listener. A waiting one costs a few KiB, and a handshake ten times as much.
const (
	maxWaiting    = 8192
	MaxHandshakes = 1024
	// stalledHandshake is the time after which a handshake gives way to a waiting one. A caller that is short of CPU needs seconds.
	stalledHandshake = 3 * time.Second
	// oldestHandshakeEvery gives the oldest connections many turns, since their callers' connect timeouts are running.
	oldestHandshakeEvery = 2
)

// HandshakeQueue lets the connections of a burst wait for their handshakes. Clients that send nothing delay nobody.
type HandshakeQueue struct {
	maxWaiting int           // above it the oldest is closed
	stalled    time.Duration // see stalledHandshake
	turn       chan struct{} // is held by the first waiting connection that has data
	slots      chan struct{} // has a value for each handshake
	pacer      *Pacer

	mu      sync.Mutex // guards the lists
	waiting list.List  // for each connection the func() that closes it, the oldest first
	active  list.List  // of activeHandshake, the oldest first
}

type activeHandshake struct {
	*relay.Conn
	since time.Time
}

// NewHandshakeQueue returns the queue of a listener.
func NewHandshakeQueue() *HandshakeQueue { return newHandshakeQueue(maxWaiting, MaxHandshakes) }

func newHandshakeQueue(waiting, handshakes int) *HandshakeQueue {
	return &HandshakeQueue{
		maxWaiting: waiting, stalled: stalledHandshake, turn: make(chan struct{}, 1), slots: make(chan struct{}, handshakes),
		pacer: NewHandshakePacer(oldestHandshakeEvery),
	}
}

// Enter waits until the client has sent data, at most for timeout, and then for a slot, which it holds until leave is called.
func (q *HandshakeQueue) Enter(ctx context.Context, conn *relay.Conn, timeout time.Duration) (leave func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer q.addWaiting(func() {
		cancel()
		_ = conn.Raw().Close()
	})()
	if err := awaitHello(conn, timeout); err != nil {
		return nil, err
	}
	leavePacer, _ := q.pacer.Enter(ctx)
	if !q.takeSlot(ctx) {
		leavePacer()
		return nil, net.ErrClosed
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	at := q.active.PushBack(activeHandshake{conn, time.Now()})
	return func() {
		leavePacer()
		q.mu.Lock()
		defer q.mu.Unlock()
		q.active.Remove(at)
		<-q.slots
	}, nil
}

func awaitHello(conn *relay.Conn, timeout time.Duration) error {
	if err := conn.Raw().SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if err := conn.AwaitData(); err != nil {
		return err
	}
	return conn.Raw().SetReadDeadline(time.Time{})
}

// addWaiting counts a connection until remove is called.
func (q *HandshakeQueue) addWaiting(evict func()) (remove func()) {
	q.mu.Lock()
	at := q.waiting.PushBack(evict)
	evictOldest := func() {}
	if q.waiting.Len() > q.maxWaiting {
		evictOldest = q.waiting.Remove(q.waiting.Front()).(func())
	}
	q.mu.Unlock()
	evictOldest()
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.waiting.Remove(at) // no effect after an eviction
	}
}

// takeSlot returns false if ctx ends first.
func (q *HandshakeQueue) takeSlot(ctx context.Context) bool {
	select {
	case q.slots <- struct{}{}:
		return true
	default:
	}
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return false
	}
	for {
		if conn := q.firstStalled(); conn != nil {
			_ = conn.Close()
		}
		select {
		case q.slots <- struct{}{}:
			return true
		case <-time.After(q.stalled / 10):
		case <-ctx.Done():
			return false
		}
	}
}

// firstStalled returns the oldest handshake if it is in the way. One with unread data waits for this proxy, not for its client.
func (q *HandshakeQueue) firstStalled() net.Conn {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.active.Len() < cap(q.slots) {
		return nil
	}
	oldest := q.active.Front().Value.(activeHandshake)
	if time.Since(oldest.since) < q.stalled || oldest.Readable() {
		return nil
	}
	return oldest.Raw()
}
