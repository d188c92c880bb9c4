package reuse

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
)

// How long a write can go on after its connection was closed, and how long the listener can then take to end the connection too.
const (
	lastWriteTimeout = time.Second
	finishTimeout    = 30 * time.Second
)

// Key identifies the links that can replace each other.
type Key struct{ Address, ServerName string }

// Pool has a caller's links between two connections. The zero value is ready to use.
type Pool struct {
	mu     sync.Mutex // guards the fields below, and those of pooled
	links  []*pooled  // the oldest first
	closed bool
}

// pooled is a link whose last connection is closed.
type pooled struct {
	last   *Conn
	idle   bool // the listener has sent signalIdle
	expiry *time.Timer
}

// Adopt makes the socket of a new connection a link, which comes to the pool when that is closed. The link is used until remaining
// returns 0.
func (p *Pool) Adopt(c *Conn, key Key, remaining func() time.Duration) {
	c.useFrames(&link{remaining: remaining, pool: p, key: key})
}

// put takes the link of a connection that is being closed. It does not wait.
func (p *Pool) put(c *Conn) {
	l := &pooled{last: c}
	p.mu.Lock()
	defer p.mu.Unlock()
	l.expiry = time.AfterFunc(finishTimeout, func() { p.drop(l) })
	p.links = append(p.links, l)
	if len(p.links) > MaxIdle || p.closed {
		p.remove(0).close()
	}

	go func() {
		if c.finish() != nil {
			p.drop(l)
			return
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		l.idle = true
		if l.expiry.Stop() { // it is still in the pool
			l.expiry.Reset(c.link.remaining())
		}
	}()
}

// finish ends a closed connection at both ends, and waits for signalIdle. Data of the listener is an error, as after the close of a socket.
func (c *Conn) finish() error {
	raw := c.Socket.Raw()
	interrupt(&c.reading, raw.SetReadDeadline, 0)
	interrupt(&c.writing, raw.SetWriteDeadline, lastWriteTimeout)
	if err := raw.SetDeadline(time.Time{}); err != nil {
		return err
	}

	if err := c.sendEnd(); err != nil {
		return err
	}
	if !c.gotEnd.Load() {
		if err := c.link.frames.expect(signalEnd); err != nil {
			c.Socket.Abort()
			return err
		}
	}
	return c.link.frames.expect(signalIdle)
}

// interrupt waits for the read or write of a closed connection, which it ends after a delay. Later ones return at once.
func interrupt(lock *sync.Mutex, setDeadline func(time.Time) error, delay time.Duration) {
	defer lock.Unlock()
	if !lock.TryLock() {
		_ = setDeadline(time.Now().Add(delay)) // fails if the socket is closed, which has the same effect
		lock.Lock()
	}
}

// Take returns a connection on the newest idle link for a key that verify accepts, or nil. The connection has yet to be opened.
func (p *Pool) Take(key Key, verify func(tls.ConnectionState) error) *Conn {
	for {
		l := p.takeNewest(key)
		if l == nil {
			return nil
		}
		if l.last.link.remaining() > 0 && verify(l.last.Socket.TLS.ConnectionState()) == nil {
			return l.last.nextOnLink()
		}
		l.close()
	}
}

func (p *Pool) takeNewest(key Key) *pooled {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, l := range slices.Backward(p.links) {
		if l.idle && l.last.link.key == key {
			return p.remove(i)
		}
	}
	return nil
}

// Open asks the listener to take a connection from Take. Like a handshake, it sends no data of a call. If after ackTimeout only the
// listener's kernel has responded, Open calls delayed and waits until ctx ends: a handshake would add to the listener's load. After an
// error the connection is closed.
func (p *Pool) Open(ctx context.Context, c *Conn, ackTimeout time.Duration, delayed func()) error {
	stop := context.AfterFunc(ctx, c.Abort)
	c.SetReadDeadline(time.Now().Add(ackTimeout))
	err := writeSignal(c.Socket.TLS, signalOpen)
	if err == nil {
		err = c.link.frames.expect(signalReady)
	}
	c.SetReadDeadline(time.Time{})
	acknowledged := errors.Is(err, os.ErrDeadlineExceeded) && sockets.Acknowledged(c.Socket.Raw())
	if acknowledged {
		delayed()
		err = c.link.frames.expect(signalReady)
	}

	if !stop() {
		err = ctx.Err()
	}
	if err == nil {
		return nil
	}
	c.Abort()
	if busy := acknowledged && ctx.Err() != nil; !busy { // the other links to the instance would fail too, each after its own wait
		p.dropIf(func(l *pooled) bool { return l.idle && l.last.link.key == c.link.key })
	}
	return err
}

// Idle returns the number of links that can be taken.
func (p *Pool) Idle() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.links {
		if l.idle {
			n++
		}
	}
	return n
}

// CloseIf closes the links that a function selects by their sockets.
func (p *Pool) CloseIf(is func(*relay.Conn) bool) {
	p.dropIf(func(l *pooled) bool { return is(l.last.Socket) })
}

// Close closes the links, and those that come later.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.dropIf(func(*pooled) bool { return true })
}

// drop closes a link, unless it has been taken.
func (p *Pool) drop(l *pooled) { p.dropIf(func(other *pooled) bool { return other == l }) }

func (p *Pool) dropIf(is func(*pooled) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := len(p.links) - 1; i >= 0; i-- {
		if is(p.links[i]) {
			p.remove(i).close()
		}
	}
}

// remove needs p.mu.
func (p *Pool) remove(index int) *pooled {
	l := p.links[index]
	l.expiry.Stop()
	p.links = slices.Delete(p.links, index, index+1)
	return l
}

// close is no reset, since the kernel may still have data of the last connection.
func (l *pooled) close() { _ = l.last.Socket.Raw().Close() }
