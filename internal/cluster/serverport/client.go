package serverport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
)

// ErrNotSent is in the chain of an error if the server did not process the request: no byte was sent, or the server
// refused the stream (RFC 9113 section 8.7). Only then a write may be repeated. After any other error of Do the result
// is unknown.
var ErrNotSent = errs.New(errs.Unavailable, "request not sent")

const (
	dialTimeout    = 3 * time.Second
	clientIdle     = 2 * time.Minute
	connsPerAddr   = 4 // with streamsPerConn requests each
	sendAttempts   = 3
	clientPing     = 2500 * time.Millisecond // after this time without data
	clientPingWait = 1500 * time.Millisecond
)

// Client sends requests to server ports. It keeps connections open and detects dead servers by pings, in less than 5 s.
// It is safe for concurrent use.
//
// Client runs a goroutine per connection attempt, at most one per address; net/http runs one per connection and one per
// request.
type Client struct {
	// ServersOnly requires a server certificate from the other end, whatever VerifyServerHostname says, as for raft: a
	// server trusts the leader about committed entries. Set it before the first request.
	ServersOnly bool

	tls            *TLS
	dial           time.Duration // for a connection with its handshake
	ping, pingWait time.Duration
	anonymous      chan struct{} // holds an element per active request without a certificate

	mu     sync.Mutex // guards pools and their content
	pools  map[string]*pool
	closed bool

	tasks sync.WaitGroup
}

// NewClient returns a client that connects with the current settings of t. After a change of t, requests use new
// connections; old ones close when idle.
func NewClient(t *TLS) *Client {
	return &Client{
		tls: t, dial: dialTimeout, ping: clientPing, pingWait: clientPingWait, pools: map[string]*pool{},
		anonymous: make(chan struct{}, anonymousStream/2),
	}
}

// Close closes all connections and waits for all goroutines. Do fails afterwards.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	for _, p := range c.pools {
		p.close()
	}
	c.mu.Unlock()
	c.tasks.Wait()
}

// Do sends req to the server port at addr ("ip:port"), whatever host and scheme the URL has. As with http.RoundTripper,
// a response of any status is not an error, the caller closes the response body and must not reuse req before.
// Redirects are not followed.
func (c *Client) Do(ctx context.Context, addr string, req *http.Request) (*http.Response, error) {
	if m := c.tls.load(); m.required() && m.cert == nil && m.meshCert == nil {
		// Servers limit anonymous requests, but announce the limit only after the connection is established.
		select {
		case c.anonymous <- struct{}{}:
			defer func() { <-c.anonymous }()
		case <-ctx.Done():
			closeBody(req)
			return nil, notSent(addr, ctx.Err())
		}
	}
	for attempt := 1; ; attempt++ {
		conn, err := c.conn(ctx, addr)
		if err != nil {
			closeBody(req)
			return nil, notSent(addr, c.explainAlert(err))
		}
		res, err := conn.send(ctx, addr, req)
		err = c.explainAlert(err)
		if err == nil || !errors.Is(err, ErrNotSent) {
			return res, err
		}
		c.retire(conn)
		again := rewind(req)
		if again == nil || attempt == sendAttempts {
			return nil, err
		}
		req = again
	}
}

func notSent(addr string, err error) error {
	return fmt.Errorf("%w to %s: %w", ErrNotSent, addr, err)
}

func closeBody(req *http.Request) {
	if req.Body != nil {
		_ = req.Body.Close()
	}
}

// rewind returns a copy of req for another attempt, or nil if the body cannot be read again.
func rewind(req *http.Request) *http.Request {
	if req.Body == nil || req.Body == http.NoBody {
		return req
	}
	if req.GetBody == nil {
		return nil
	}
	body, err := req.GetBody()
	if err != nil {
		return nil
	}
	again := *req
	again.Body = body
	return &again
}

// clientConn is an HTTP/2 connection.
type clientConn struct {
	*http.ClientConn
	material *material // TLS settings for which the connection was opened
	secure   bool      // with TLS
	retired  bool      // accepts no more requests; guarded by Client.mu
}

// send sends req over c, with a stream already reserved.
func (c *clientConn) send(ctx context.Context, addr string, req *http.Request) (*http.Response, error) {
	var sent atomic.Bool
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		WroteHeaderField: func(string, []string) { sent.Store(true) }, // called before any byte is sent
	})
	out := req.WithContext(traced)
	target := *req.URL
	target.Scheme, target.Host = c.scheme(), addr
	out.URL = &target
	res, err := c.RoundTrip(out)
	switch {
	case err == nil:
		return res, nil
	case ctx.Err() == nil && (!sent.Load() || notProcessed(err)):
		// net/http waits for the sending goroutine, unless ctx has ended.
		return nil, notSent(addr, err)
	}
	return nil, errs.Errorf(errs.Unavailable, "request to %s: %w", addr, err)
}

func (c *clientConn) scheme() string {
	if c.secure {
		return "https"
	}
	return "http"
}

// goAwayError is the text of net/http's error after a GOAWAY frame, before the server processed the request. There is
// no exported error.
const goAwayError = "http2: Transport received Server's graceful shutdown GOAWAY"

const refusedStream = 0x7 // RFC 9113 section 7

// notProcessed reports whether err means that the server did not process the request.
func notProcessed(err error) bool {
	if err.Error() == goAwayError {
		return true
	}
	// errors.As converts net/http's stream error to any struct with the same fields.
	var stream streamError
	return errors.As(err, &stream) && stream.Code == refusedStream
}

type streamError struct {
	StreamID uint32
	Code     uint32
	Cause    error
}

func (e streamError) Error() string { return fmt.Sprintf("stream error %d", e.Code) }

// connect opens a connection to addr. It returns after the first data from the server, which is sent only if our
// certificate was accepted.
func (c *Client) connect(ctx context.Context, addr string) (*clientConn, error) {
	made := c.tls.load()
	raw, err := made.dial(ctx, addr, protoHTTP, c.ServersOnly)
	if err != nil {
		return nil, err
	}
	firstRead := &firstReadConn{Conn: raw, result: make(chan error, 1)}
	conn, err := c.transport(firstRead).NewClientConn(ctx, "http", addr)
	if err != nil {
		return nil, closeWith(raw, err)
	}
	select {
	case err = <-firstRead.result:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	_, secure := raw.(*tls.Conn)
	return &clientConn{ClientConn: conn, material: made, secure: secure}, nil
}

// transport returns an HTTP/2 transport for an existing connection.
func (c *Client) transport(over net.Conn) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Transport{
		DialContext:        func(context.Context, string, string) (net.Conn, error) { return over, nil },
		Protocols:          protocols,
		DisableCompression: true, // responses are forwarded unchanged
		IdleConnTimeout:    clientIdle,
		HTTP2: &http.HTTP2Config{
			SendPingTimeout:           c.ping,
			PingTimeout:               c.pingWait,
			MaxReceiveBufferPerStream: streamBuffer,
		},
	}
}

// firstReadConn reports the result of the first read.
type firstReadConn struct {
	net.Conn
	once   sync.Once
	result chan error // capacity 1
}

func (c *firstReadConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.once.Do(func() {
		if n > 0 {
			c.result <- nil
			return
		}
		if err == nil || errors.Is(err, io.EOF) {
			err = errors.New("the server closed the connection immediately")
		}
		c.result <- err
	})
	return n, err
}
