//go:build linux && (ci || release)

package calls

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
)

const (
	smallBacklog = 10
	largeBacklog = 4096
)

// shapedApp serves HTTP/1 and gRPC at one port. It runs in the test.
type shapedApp struct {
	listener  *net.TCPListener
	accepting sync.RWMutex // is locked while the application is busy
	grpc      atomic.Pointer[connQueue]
	exit      context.CancelFunc // closes the listener and all connections
}

func startShapedApp(t *testing.T, l net.Listener) *shapedApp {
	ctx, exit := context.WithCancel(t.Context())
	a := &shapedApp{listener: l.(*net.TCPListener), exit: exit}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for {
			a.accepting.RLock()
			conn, err := l.Accept()
			a.accepting.RUnlock()
			if errors.Is(err, os.ErrDeadlineExceeded) { // a pause begins
				continue
			}
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { _ = conn.Close() })
			running.Go(func() { a.serve(conn) })
		}
	})
	return a
}

func (a *shapedApp) serve(conn net.Conn) {
	h := newHTTPConn(conn)
	start, err := h.reader.Peek(3)
	switch {
	case err != nil:
		_ = conn.Close()
	case string(start) == "PRI":
		a.grpc.Load().add(peekedConn{conn, h.reader})
	case string(start[:1]) == opaquePrefix:
		_, _ = h.reader.Discard(1) // it is buffered
		h.serve()
	default:
		h.serve()
	}
}

// startGRPC starts the server for the following connections.
func (a *shapedApp) startGRPC(maxStreams uint32) *grpc.Server {
	server := grpc.NewServer(grpc.UnknownServiceHandler(serveGRPCCall), grpc.MaxConcurrentStreams(maxStreams))
	queue := &connQueue{addr: a.listener.Addr(), conns: make(chan net.Conn), closed: newLatch()}
	a.grpc.Store(queue)
	go func() { _ = server.Serve(queue) }() // ends with the server
	return server
}

// pause accepts no connections for a time. The kernel drops the handshakes of all but a few.
//
// It first ends the pending Accept. On a busy machine that could return only after the backlog has filled, and free one place. Linux
// would then respond to all retransmitted SYNs together, to some with SYN cookies, and reset those connections, with or without the mesh.
func (a *shapedApp) pause(t *testing.T, d time.Duration) (wait func()) {
	_ = a.listener.SetDeadline(time.Now()) // setBacklog reports a closed listener
	a.accepting.Lock()
	_ = a.listener.SetDeadline(time.Time{})
	a.setBacklog(t, smallBacklog)
	var resuming sync.WaitGroup
	resuming.Go(func() {
		<-time.After(d)
		a.setBacklog(t, largeBacklog)
		a.accepting.Unlock()
	})
	return resuming.Wait
}

func (a *shapedApp) setBacklog(t *testing.T, size int) {
	var listenErr error
	socket, err := a.listener.SyscallConn()
	if err == nil {
		err = socket.Control(func(fd uintptr) { listenErr = syscall.Listen(int(fd), size) })
	}
	if err := errors.Join(err, listenErr); err != nil {
		t.Errorf("set the backlog: %v", err)
	}
}

// peekedConn is a connection whose first bytes are in a reader.
type peekedConn struct {
	net.Conn
	reader io.Reader
}

func (c peekedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

// connQueue is a net.Listener for connections that are already accepted.
type connQueue struct {
	addr   net.Addr
	conns  chan net.Conn
	closed *latch
}

func (q *connQueue) add(conn net.Conn) {
	select {
	case q.conns <- conn:
	case <-q.closed.done:
		_ = conn.Close()
	}
}

func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.closed.done:
		return nil, net.ErrClosed
	}
}

func (q *connQueue) Addr() net.Addr { return q.addr }

func (q *connQueue) Close() error {
	q.closed.set()
	return nil
}
