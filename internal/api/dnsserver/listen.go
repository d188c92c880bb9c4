package dnsserver

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/limit"
)

// Limits per client address. Above them, UDP responses are truncated: real clients retry over TCP, and forged addresses
// do not block their owners.
const (
	perSecond       = 20000
	pendingPerAddr  = 1024 // pending queries over UDP
	pendingTotal    = 4096
	connPerAddr     = 200
	connTotal       = 2048
	connIdleTimeout = 10 * time.Second
)

// Listener listens at an address over UDP and TCP.
type Listener struct {
	udp *udpServer
	tcp *dns.Server
}

// Listen opens addr, in the form host:port.
func (s *Server) Listen(addr string) (*Listener, error) {
	at, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return nil, err
	}
	conn, err := net.ListenUDP("udp", at)
	if err != nil {
		return nil, err
	}
	conns, err := net.Listen("tcp", conn.LocalAddr().String())
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	h := &handler{Server: s, rate: limit.Rate{PerSecond: perSecond}, pending: limit.Quota{PerSource: pendingPerAddr, Total: pendingTotal}}
	return &Listener{
		udp: &udpServer{handler: h, conn: conn, anyAddress: at.IP == nil || at.IP.IsUnspecified()},
		tcp: &dns.Server{
			Listener: limit.NewListener(writeTimeoutListener{conns, s.lookupCtx}, &limit.Quota{PerSource: connPerAddr, Total: connTotal}, nil), Handler: h,
			IdleTimeout: func() time.Duration { return connIdleTimeout }, MaxTCPQueries: -1,
		},
	}, nil
}

// writeTimeoutListener adds a write timeout to connections, since the library would wait forever. After a failed Accept
// it waits, until ctx ends, while the library would retry immediately.
type writeTimeoutListener struct {
	net.Listener
	ctx context.Context
}

func (l writeTimeoutListener) Accept() (net.Conn, error) {
	pause := backoff.Backoff{First: 5 * time.Millisecond, Last: time.Second}
	for {
		conn, err := l.Listener.Accept()
		if err == nil {
			return writeTimeoutConn{conn}, nil
		}
		if errors.Is(err, net.ErrClosed) || !pause.Wait(l.ctx) { // other errors are temporary, such as too many open files
			return nil, err
		}
	}
}

type writeTimeoutConn struct{ net.Conn }

func (c writeTimeoutConn) Write(p []byte) (int, error) {
	n, err := 0, c.SetWriteDeadline(time.Now().Add(connIdleTimeout))
	if err == nil {
		n, err = c.Conn.Write(p)
	}
	if err != nil {
		err = errors.Join(err, c.Close())
	}
	return n, err
}

// Addr returns the listener's address.
func (l *Listener) Addr() net.Addr { return l.udp.conn.LocalAddr() }

// Serve answers queries until Close.
func (l *Listener) Serve() error {
	ended := make(chan error, 2)
	for _, serve := range []func() error{l.udp.serve, l.tcp.ActivateAndServe} {
		go func() {
			err := serve()
			if errors.Is(err, net.ErrClosed) { // Close came before serve
				err = nil
			}
			ended <- err
		}()
	}
	return errors.Join(<-ended, <-ended)
}

// Close stops listening, and waits up to a second for active TCP queries.
func (l *Listener) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = l.udp.conn.Close()
	_ = l.tcp.ShutdownContext(ctx)
	_ = l.tcp.Listener.Close() // necessary if Serve was never called
}

// handler answers the queries of a listener.
type handler struct {
	*Server
	rate    limit.Rate  // limit for queries over UDP
	pending limit.Quota // quota for pending queries
}

// ServeDNS implements dns.Handler for TCP. Each connection has one query at a time, so no quota is needed, and UDP
// traffic cannot block TCP clients.
func (h *handler) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	at, _ := netip.ParseAddrPort(w.RemoteAddr().String())
	client := Client{Token: h.Token(), Scope: h.config.Load().Home, From: at.Addr().Unmap()}
	if reply := h.Answer(h.lookupCtx, client, q, true); reply != nil {
		_ = w.WriteMsg(reply)
	}
}

// truncatedResponse makes the client retry over TCP.
func truncatedResponse(q *dns.Msg) *dns.Msg {
	reply := new(dns.Msg).SetReply(q)
	reply.Truncated = true
	if edns := q.IsEdns0(); edns != nil { // without EDNS in the response, resolvers would assume that the server does not support it
		reply.SetEdns0(maxUDP, edns.Do())
	}
	return reply
}
