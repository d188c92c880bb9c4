package relays

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/task/probe"
	"github.com/lictor/lictor/internal/task/sockets"
)

// dialTimeout is for a check by a connection.
const dialTimeout = 5 * time.Second

// Intervals at which a relay checks the application's port.
const (
	closedInterval = 100 * time.Millisecond // until it listens
	openInterval   = 250 * time.Millisecond // while it listens
	probeInterval  = time.Second            // the same by a connection, where the kernel does not list sockets
)

// forwarder listens at the address of a relay, but only while the application listens: a load balancer's TCP check must fail when it
// would without the relay.
type forwarder struct {
	Relay
	*forwarders
	targets []target      // the preferred one first
	recheck chan struct{} // signals that the application no longer listens at target, or at a better one

	target atomic.Pointer[target] // where the application last listened
	// hadPublicServer is set once the application has listened at an address of the task. It stays set, so that clients do not reach a
	// private server on localhost while the public one restarts.
	hadPublicServer    atomic.Bool
	resetFallbackConns context.CancelFunc
	displaced          atomic.Bool // the application itself listens at From, and the forwarder has ended

	listeners   Listeners // has none while the application does not listen
	logged      bool      // the failure to listen
	loggedLocal bool      // a target without a source
}

// forwarders is what the forwarders of an application share.
type forwarders struct {
	byAddress map[netip.AddrPort]*forwarder // by From; read-only once one runs
	balancer  *loadBalancer                 // used if Relay.LoadBalancer is set
	ports     sourcePorts
	lookup    sockets.Lookup
	log       *slog.Logger
}

// run follows the application's port until ctx ends. Connections outlive the listener.
func (f *forwarder) run(ctx context.Context) {
	fallbackCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	f.resetFallbackConns = cancel
	defer f.listeners.Close()

	for open := false; !f.checkDisplaced(); {
		var wait time.Duration
		open, wait = f.checkApplication(ctx, open)
		if !open {
			f.listeners.stopListening()
		} else if !f.listeners.listening() {
			f.listen(func(conn net.Conn) { f.forward(ctx, fallbackCtx, conn) })
		}

		select {
		case <-ctx.Done():
			return
		case <-f.recheck:
			open = false // the next check connects
		case <-time.After(wait):
		}
	}
}

// checkDisplaced reports whether the application has kept the address that it should have left to the relay. The relay must then never
// listen there: it would take the address when that server restarts, and send its clients to localhost.
func (f *forwarder) checkDisplaced() bool {
	if f.From.Port() != f.To.Port() || f.listeners.listening() || !f.lookup.HasListener(f.From) {
		return false
	}
	f.log.Warn("not relaying an address, since the application itself listens there", "address", f.From)
	f.displaced.Store(true)
	f.resetFallbackConns()
	return true
}

// mayCall reports whether a listener at a target would be the application's server for the relay's clients.
func (f *forwarder) mayCall(t target) bool {
	if other := f.byAddress[t.AddrPort]; other != nil {
		return other.displaced.Load()
	}
	return !t.fallback || !f.hadPublicServer.Load()
}

// endFallback also resets the connections to localhost, on which a load balancer would keep sending requests.
func (f *forwarder) endFallback() {
	f.hadPublicServer.Store(true)
	f.resetFallbackConns()
}

// checkApplication reports whether the application listens, and when to check again.
func (f *forwarder) checkApplication(ctx context.Context, wasOpen bool) (open bool, wait time.Duration) {
	wait = openInterval
	for _, target := range f.targets {
		if !f.mayCall(target) {
			continue
		}
		if wasOpen && target == *f.target.Load() {
			found, err := sockets.HasListener(target.AddrPort)
			if found {
				return true, wait
			}
			if err != nil {
				wait = probeInterval
			}
		}
		if target.AddrPort != f.To && !probe.MayListen(target.AddrPort) {
			continue
		}
		if f.LoadBalancer && !target.source.IsValid() {
			f.logLocalTarget(target)
			continue
		}

		err := f.tryTarget(ctx, target)
		if err == nil && target.fallback && !wasOpen {
			return f.checkApplication(ctx, true) // it may have begun to listen on 0.0.0.0 after the attempt at the task's address
		}
		if err == nil {
			return true, wait
		}
		impossibleTarget := target.AddrPort != f.To && lacksAddress(err)
		if !errors.Is(err, syscall.ECONNREFUSED) && !impossibleTarget {
			return f.listeners.listening(), wait // a full backlog, or too many open files, does not show whether the port is open
		}
	}
	return false, closedInterval
}

// tryTarget makes t the target of the next connections, if it accepts one.
func (f *forwarder) tryTarget(ctx context.Context, t target) error {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := f.ports.dial(ctx, t)
	if err != nil {
		return err
	}
	_ = conn.Close()

	f.target.Store(&t)
	if !t.fallback {
		f.endFallback()
	}
	return nil
}

// lacksAddress reports whether a connection has failed because the task lacks the address.
func lacksAddress(err error) bool {
	causes := []error{syscall.EADDRNOTAVAIL, syscall.ENETUNREACH, syscall.EAFNOSUPPORT}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

func (f *forwarder) listen(handle func(net.Conn)) {
	err := f.listeners.ServeTCP(f.From, handle)
	if err != nil && !f.logged {
		f.log.Warn("failed to relay an address to the application; retrying", "address", f.From, logging.Err, err)
	}
	f.logged = err != nil
}

// logLocalTarget explains why a load balancer's relay does not use the ::1 at which the application listens.
func (f *forwarder) logLocalTarget(t target) {
	if f.loggedLocal || t.Addr().Is4() {
		return
	}
	f.loggedLocal, _ = sockets.HasListener(t.AddrPort) // false after an error
	if f.loggedLocal {
		f.log.Warn("not relaying the load balancer's calls to an IPv6 address, since they would come from localhost",
			"address", t.AddrPort, "remedy", "have the application listen on 0.0.0.0 or 127.0.0.1")
	}
}

// forward relays a connection until ctx ends, or fallbackCtx if it leads to a fallback.
func (f *forwarder) forward(ctx, fallbackCtx context.Context, conn net.Conn) {
	to := f.chooseTarget()
	if to.fallback {
		ctx = fallbackCtx
	}
	if isLocalhost(f.From.Addr()) { // the proxy calls this relay for an exposed path, and must not become localhost
		client, err := netip.ParseAddrPort(conn.RemoteAddr().String())
		if err == nil && client.Addr().Is4() == to.Addr().Is4() {
			to.source = client.Addr()
		}
	}

	if f.LoadBalancer {
		f.balancer.serve(ctx, conn, func() net.Conn { return f.dial(ctx, to) })
	} else if app := f.dial(ctx, to); app != nil {
		Copy(ctx, conn, app)
	} else {
		relay.Reset(conn)
	}
}

// chooseTarget returns the target of a new connection. It does not wait for the next check to notice a public server.
func (f *forwarder) chooseTarget() target {
	last := *f.target.Load()
	if !last.fallback {
		return last
	}
	for _, t := range f.targets {
		if !t.fallback && f.mayCall(t) && f.lookup.HasListener(t.AddrPort) {
			f.endFallback()
			f.requestCheck()
			return t
		}
	}
	return last
}

// dial returns a connection to the application, or nil.
func (f *forwarder) dial(ctx context.Context, to target) net.Conn {
	app, err := f.ports.dial(ctx, to)
	if err == nil {
		return app
	}

	f.log.Debug("failed to connect to the application", "address", to.AddrPort, logging.Err, err)
	if errors.Is(err, syscall.ECONNREFUSED) {
		f.requestCheck()
	}
	return nil
}

func (f *forwarder) requestCheck() {
	select {
	case f.recheck <- struct{}{}:
	default: // a check is pending
	}
}
