package builtinproxy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/reuse"
)

// listener accepts connections until closed. Fields other than done are used only by the goroutine of Proxy.Run.
type listener struct {
	net.Listener
	done     chan struct{}   // closed when no more connections are accepted
	settings any             // a Public or an Upstream; nil for other listeners
	update   func(any)       // applies changed settings without closing the listener
	ipv6     *listener       // the same port at ::1; may be nil
	links    *reuse.Listener // bring connections too; may be nil
}

// listen opens an address and calls serve for each connection in a new goroutine.
func (p *Proxy) listen(at Address, serve func(net.Conn)) (*listener, error) {
	if err := removeSocket(at); err != nil {
		return nil, err
	}
	open, err := net.Listen(at.family(), at.Addr)
	if err != nil {
		return nil, err
	}
	if at.Network == "unix" && at.Mode != 0 {
		if err := os.Chmod(at.Addr, at.Mode); err != nil {
			return nil, errors.Join(err, open.Close())
		}
	}
	l := &listener{Listener: open, done: make(chan struct{})}
	p.tasks.Go(func() {
		defer close(l.done)
		l.accept(func(conn net.Conn) { p.tasks.Go(func() { serve(conn) }) }, p.countExhaustion)
	})
	return l, nil
}

// connectionLimit limits the number of concurrent connections. The zero value is ready to use.
type connectionLimit struct{ open atomic.Int64 }

// admit counts a connection until release is called. If max are already open, it closes the connection and returns false. With max 0
// there is no limit.
func (l *connectionLimit) admit(max int, conn net.Conn) bool {
	if n := l.open.Add(1); max > 0 && n > int64(max) {
		l.release()
		_ = conn.Close()
		return false
	}
	return true
}

func (l *connectionLimit) release() { l.open.Add(-1) }

// removeSocket removes the Unix socket of an earlier process.
func removeSocket(at Address) error {
	if at.Network != "unix" {
		return nil
	}
	info, err := os.Lstat(at.Addr)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("%s exists and is not a socket", at.Addr)
	}
	return os.Remove(at.Addr)
}

// accept calls serve for each connection until the listener is closed. Errors, such as too many open files, are
// passed to failed, and retried.
func (l *listener) accept(serve func(net.Conn), failed func(error)) {
	pause := backoff.Backoff{First: time.Millisecond, Last: time.Second}
	for {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			failed(err)
			pause.Wait(context.Background())
			continue
		}
		pause.Reset()
		serve(conn)
	}
}

// close closes the listener and returns once no more connections are accepted.
func (l *listener) close() {
	_ = l.Close()
	<-l.done
	if l.links != nil {
		l.links.Close()
	}
	if l.ipv6 != nil {
		l.ipv6.close()
	}
}

// lacksIPv6 reports whether listening at ::1 has failed because the system has no IPv6.
func lacksIPv6(err error) bool {
	return errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT)
}
