package reuse

import (
	"container/list"
	"net"
	"sync"
	"time"
)

// Listener has the idle links of a public listener. The zero value is ready to use.
type Listener struct {
	mu     sync.Mutex // guards the fields below
	idle   list.List  // of net.Conn, the least recently used first
	closed bool
}

// Adopt makes the socket of a new connection a link. The link is used until remaining returns 0.
func (*Listener) Adopt(c *Conn, remaining func() time.Duration) {
	c.useFrames(&link{remaining: remaining})
}

// Next waits for the connection that follows a closed one on its link. It returns nil if there is none; the link is then closed. The caller
// sends no data before Ready.
func (l *Listener) Next(last *Conn) *Conn {
	if !last.complete() {
		return nil
	}

	if !l.awaitOpen(last) || last.link.remaining() == 0 {
		_ = last.Socket.Raw().Close() // no reset, since the kernel may still have data of the last connection
		return nil
	}
	return last.nextOnLink()
}

// awaitOpen reports whether the caller has asked for another connection.
func (l *Listener) awaitOpen(last *Conn) bool {
	remaining := last.link.remaining()
	if remaining == 0 {
		return false
	}
	raw := last.Socket.Raw()
	entry := l.add(raw)
	if entry == nil {
		return false
	}
	defer l.remove(entry)
	return raw.SetDeadline(time.Now().Add(remaining)) == nil &&
		writeSignal(last.Socket.TLS, signalIdle) == nil &&
		last.link.frames.expect(signalOpen) == nil &&
		raw.SetDeadline(time.Time{}) == nil
}

// Ready accepts a connection from Listener.Next. It fails if the caller has given up.
func (c *Conn) Ready() error { return writeSignal(c.Socket.TLS, signalReady) }

// add returns nil after Close. At the limit it closes the least recently used link, so that quiet callers leave room for a busy one.
func (l *Listener) add(raw net.Conn) *list.Element {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	if l.idle.Len() == MaxIdle {
		l.closeOldest()
	}
	return l.idle.PushBack(raw)
}

func (l *Listener) remove(entry *list.Element) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idle.Remove(entry) // does nothing after closeOldest
}

// closeOldest needs l.mu.
func (l *Listener) closeOldest() { _ = l.idle.Remove(l.idle.Front()).(net.Conn).Close() }

// Close closes the idle links. The others end with their connections.
func (l *Listener) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for l.idle.Len() > 0 {
		l.closeOldest()
	}
}
