package reuse

import (
	"net"
	"sync"
	"time"
)

// Listener has the idle links of a public listener. The zero value is ready to use.
type Listener struct {
	mu     sync.Mutex // guards the fields below
	idle   map[net.Conn]struct{}
	closed bool
}

// Adopt makes the socket of a new connection a link. The link is used while current returns true.
func (*Listener) Adopt(c *Conn, current func() bool) { c.useFrames(&link{current: current}) }

// Next waits for the connection that follows a closed one on its link. It returns nil if there is none; the link is then closed. The caller
// sends no data before Ready.
func (l *Listener) Next(last *Conn) *Conn {
	if !last.complete() {
		return nil
	}

	raw := last.Socket.Raw()
	if !last.link.current() || !l.awaitOpen(last) || !last.link.current() {
		_ = raw.Close() // no reset, since the kernel may still have data of the last connection
		return nil
	}
	return last.nextOnLink()
}

// awaitOpen reports whether the caller has asked for another connection. It waits longer than the caller keeps the link.
func (l *Listener) awaitOpen(last *Conn) bool {
	raw := last.Socket.Raw()
	if !l.add(raw) {
		return false
	}
	defer l.remove(raw)
	return raw.SetDeadline(time.Now().Add(2*idleTimeout)) == nil &&
		writeSignal(last.Socket.TLS, signalIdle) == nil &&
		last.link.frames.expect(signalOpen) == nil &&
		raw.SetDeadline(time.Time{}) == nil
}

// Ready accepts a connection from Listener.Next. It fails if the caller has given up.
func (c *Conn) Ready() error { return writeSignal(c.Socket.TLS, signalReady) }

func (l *Listener) add(raw net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || len(l.idle) == MaxIdle {
		return false
	}
	if l.idle == nil {
		l.idle = map[net.Conn]struct{}{}
	}
	l.idle[raw] = struct{}{}
	return true
}

func (l *Listener) remove(raw net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.idle, raw)
}

// Close closes the idle links. The others end with their connections.
func (l *Listener) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for raw := range l.idle {
		_ = raw.Close()
	}
}
