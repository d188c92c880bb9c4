package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

// NewTLSListeners is tls.NewListener with a timeout for the handshake; 0 is 5 seconds. Accept returns a connection after
// its handshake, because net/http has a single timeout for the handshake and for the headers of a request. It also has a
// single idle timeout, so connections that have negotiated HTTP/2 get a listener of their own: see Limits.ForHTTP2. The
// listener http1 accepts from l and closes it.
func NewTLSListeners(l net.Listener, config *tls.Config, timeout time.Duration) (http1, http2 net.Listener) {
	t := &tlsListener{
		connQueue: newConnQueue(l.Addr()), http2: newConnQueue(l.Addr()),
		socket: l, config: config, timeout: orDefault(timeout, defaultHeaderTimeout),
	}
	t.start = sync.OnceFunc(func() { go t.run() })
	return t, t.http2
}

type tlsListener struct {
	*connQueue
	http2   *connQueue
	socket  net.Listener
	config  *tls.Config
	timeout time.Duration
	start   func() // called by Accept: no connection is accepted before the server runs
}

// run accepts connections until the listener is closed. After an error it waits for the next call of Accept, so the
// backoff of the server applies.
func (l *tlsListener) run() {
	for l.open.Err() == nil {
		conn, err := l.socket.Accept()
		if err != nil {
			l.deliver(acceptResult{err: err})
			continue
		}
		go l.handshake(tls.Server(conn, l.config))
	}
}

// handshake delivers conn also after an error: net/http gets the same error, logs it and responds to plain HTTP.
func (l *tlsListener) handshake(conn *tls.Conn) {
	_ = conn.SetDeadline(time.Now().Add(l.timeout))
	if err := conn.HandshakeContext(l.open); errors.Is(err, io.EOF) { // tasks and load balancers probe the port
		_ = conn.Close()
		return
	}
	_ = conn.SetDeadline(time.Time{})
	queue := l.connQueue
	if conn.ConnectionState().NegotiatedProtocol == "h2" {
		queue = l.http2
	}
	if !queue.deliver(acceptResult{conn: conn}) {
		_ = conn.Close()
	}
}

// Accept implements net.Listener.
func (l *tlsListener) Accept() (net.Conn, error) {
	l.start()
	return l.connQueue.Accept()
}

// Close implements net.Listener. It ends the handshakes in progress.
func (l *tlsListener) Close() error {
	l.cancel()
	return l.socket.Close()
}

// connQueue is a listener for connections that were accepted elsewhere.
type connQueue struct {
	addr     net.Addr
	accepted chan acceptResult
	open     context.Context // ends with Close
	cancel   context.CancelFunc
}

type acceptResult struct {
	conn net.Conn
	err  error
}

func newConnQueue(addr net.Addr) *connQueue {
	q := &connQueue{addr: addr, accepted: make(chan acceptResult)}
	q.open, q.cancel = context.WithCancel(context.Background())
	return q
}

// deliver passes a result to Accept, and returns false if the listener is closed first.
func (q *connQueue) deliver(r acceptResult) bool {
	select {
	case q.accepted <- r:
		return true
	case <-q.open.Done():
		return false
	}
}

// Accept implements net.Listener.
func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case r := <-q.accepted:
		return r.conn, r.err
	case <-q.open.Done():
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (q *connQueue) Addr() net.Addr { return q.addr }

// Close implements net.Listener.
func (q *connQueue) Close() error {
	q.cancel()
	return nil
}
