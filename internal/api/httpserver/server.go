package httpserver

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/limit"
)

// Limits are the limits for unauthenticated clients. The zero value has the defaults.
type Limits struct {
	MaxConnsPerClient int            // TCP connections without a token per IP address; 0 is the default, negative is unlimited
	MaxConns          int            // all connections; 0 is 8192
	Refused           func(net.Addr) // called with the address of each rejected connection; may be nil
	MaxHeaderBytes    int            // 0 is 64 KiB
	HeaderTimeout     time.Duration  // for a request header; 0 is 5 seconds
	ResponseTimeout   time.Duration  // for a finished response; 0 is limit.ResponseTime, negative is unlimited
	IdleTimeout       time.Duration  // between two requests; 0 is 2 minutes
	MaxQueryTime      time.Duration  // of a blocking query; 0 is 10 minutes
}

const (
	defaultConnsPerClient = 200  // applies above sharedConns connections in total
	sharedConns           = 2048 // large deployments behind a NAT address log in at the same time
	defaultConns          = 8192
	defaultHeaderBytes    = 64 << 10
	defaultHeaderTimeout  = 5 * time.Second
	defaultQueryTime      = 10 * time.Minute
	streamsPerConn        = 128
	lingerTime            = 500 * time.Millisecond
	lingerBytes           = 256 << 10 // more than a login
)

// defaultIdleTimeout is longer than clients keep a connection (docs/reference/limits.md). If the server closes first, a request
// can be under way, and many clients do not retry it, even after the GOAWAY of HTTP/2.
const defaultIdleTimeout = 2 * time.Minute

// noHeaderTable turns off HPACK's dynamic table for responses; 0 would be the default size. The table saves some hundred bytes
// in a later response, and takes 4 KiB in each of thousands of connections that are mostly idle.
const noHeaderTable = 1

// NewServer returns a server for h with HTTP/1.1, and HTTP/2 over TLS. Serve on a listener from NewListener.
func NewServer(h http.Handler, limits Limits, log *slog.Logger) *http.Server {
	query := orDefault(limits.MaxQueryTime, defaultQueryTime)
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	unused := &unusedConns{conns: map[net.Conn]struct{}{}}
	server := &http.Server{
		Handler:           limit.WithResponseTime(discardBodies(h), limits.ResponseTimeout),
		ReadHeaderTimeout: orDefault(limits.HeaderTimeout, defaultHeaderTimeout),
		IdleTimeout:       orDefault(limits.IdleTimeout, defaultIdleTimeout),
		WriteTimeout:      query + query/8 + orDefault(limits.ResponseTimeout, limit.ResponseTime), // with jitter; finished responses have a shorter deadline
		MaxHeaderBytes:    orDefault(limits.MaxHeaderBytes, defaultHeaderBytes),
		Protocols:         protocols,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: streamsPerConn, MaxReceiveBufferPerStream: maxLoginBody, MaxEncoderHeaderTableSize: noHeaderTable,
		},
		ErrorLog:    slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: withConn,
		ConnState: func(conn net.Conn, state http.ConnState) {
			markRequestStarted(conn, state)
			unused.track(conn, state)
		},

		DisableGeneralOptionsHandler: true, // its responses would not be audited
	}
	server.RegisterOnShutdown(unused.close)
	return server
}

func orDefault[T int | time.Duration](value, otherwise T) T {
	if value > 0 {
		return value
	}
	return otherwise
}

// NewListener returns l with connection limits. Connections above a limit get an error and are closed. Unix sockets are
// unlimited.
func NewListener(l net.Listener, limits Limits) *Listener {
	limited := &Listener{Listener: l, rejecting: limit.Quota{Total: maxRejecting}, refused: limits.Refused, linger: lingerTime}
	limited.open.Total = int64(orDefault(limits.MaxConns, defaultConns))
	limited.SetMaxConnsPerClient(limits.MaxConnsPerClient)
	return limited
}

// SetMaxConnsPerClient changes Limits.MaxConnsPerClient. Open connections are kept.
func (l *Listener) SetMaxConnsPerClient(n int) {
	switch n {
	case 0, defaultConnsPerClient:
		l.open.SetLimits(defaultConnsPerClient, sharedConns)
	default:
		l.open.SetLimits(int64(max(0, n)), 0)
	}
}

// Listener counts open connections, in total and per IP address.
type Listener struct {
	net.Listener
	open      limit.Quota
	rejecting limit.Quota // connections being rejected
	refused   func(net.Addr)
	linger    time.Duration // see limitedConn
}

func (l *Listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		tcp, ok := conn.RemoteAddr().(*net.TCPAddr)
		if !ok {
			return conn, nil
		}
		client := tcp.IP.String()
		if l.open.Acquire(client, 1) {
			return &limitedConn{Conn: conn, linger: l.linger, free: func() { l.open.Release(client, 1) }}, nil
		}
		if l.refused != nil {
			l.refused(tcp)
		}
		if plain, ok := conn.(*net.TCPConn); ok && l.rejecting.Acquire("", 1) {
			go l.rejectConn(plain)
		} else {
			_ = conn.Close()
		}
	}
}

// limitedConn counts against the limits until it is closed or the client has sent a valid token. If the TLS handshake
// has failed, Close waits for the client to read the error: with TLS 1.3 the client can already have sent its request,
// and closing with unread data resets the connection.
type limitedConn struct {
	net.Conn
	once           sync.Once
	free           func()
	linger         time.Duration // maximum wait after a failed handshake
	requestStarted atomic.Bool   // a request has started, so the handshake was successful
	wrote          atomic.Bool   // the last operation was a write
}

type connKey struct{}

// withConn adds the connection to the context of its requests, for stopMetering.
func withConn(ctx context.Context, conn net.Conn) context.Context {
	if limited, ok := innerConn(conn).(*limitedConn); ok {
		return context.WithValue(ctx, connKey{}, limited)
	}
	return ctx
}

// innerConn returns the connection below TLS.
func innerConn(conn net.Conn) net.Conn {
	if secure, ok := conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return conn
}

// markRequestStarted records the first request of a connection.
func markRequestStarted(conn net.Conn, state http.ConnState) {
	if state != http.StateActive {
		return
	}
	if limited, ok := innerConn(conn).(*limitedConn); ok {
		limited.requestStarted.Store(true)
	}
}

func (c *limitedConn) Read(p []byte) (int, error) {
	c.wrote.Store(false)
	return c.Conn.Read(p)
}

func (c *limitedConn) Write(p []byte) (int, error) {
	c.wrote.Store(true)
	return c.Conn.Write(p)
}

func (c *limitedConn) Close() error {
	if half, ok := c.Conn.(*net.TCPConn); ok && c.wrote.Load() && !c.requestStarted.Load() {
		_ = half.CloseWrite()
		_ = half.SetReadDeadline(time.Now().Add(c.linger))
		_, _ = io.CopyN(io.Discard, half, lingerBytes)
	}
	c.once.Do(c.free)
	return c.Conn.Close()
}
