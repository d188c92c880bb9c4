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
	targets  []target      // the preferred one first
	balancer *loadBalancer // used if Relay.LoadBalancer is set
	log      *slog.Logger
	refused  chan struct{} // signals that the application has refused a connection

	target      atomic.Pointer[target] // where the application last listened
	listeners   Listeners              // has none while the application does not listen
	logged      bool                   // the failure to listen
	loggedLocal bool                   // a target without a source
}

// target is an address at which the application may listen.
type target struct {
	netip.AddrPort
	// source is the relay's address for connections to it: clients outside the task must not look local. It is invalid if the task has
	// no address of the target's IP version.
	source netip.Addr
}

// relayTargets returns where the application behind one of all relays may listen: "localhost" can be ::1, and an application that
// has moved to another port can keep the task's address.
func relayTargets(r Relay, all []Relay) (targets []target) {
	addresses := []netip.AddrPort{r.To}
	for _, other := range all {
		at := netip.AddrPortFrom(other.From.Addr(), r.To.Port())
		isRelay := slices.ContainsFunc(all, func(r Relay) bool { return r.From == at })
		if other.To == r.To && !isRelay && !slices.Contains(addresses, at) {
			addresses = append(addresses, at)
		}
	}
	for _, at := range append(addresses, netip.AddrPortFrom(netip.IPv6Loopback(), r.To.Port())) {
		targets = append(targets, target{at, sourceFor(r.From.Addr(), at.Addr(), all)})
	}
	return targets
}

// sourceFor returns from, or else the task's address of the other IP version. Clients on localhost stay there.
func sourceFor(from, to netip.Addr, all []Relay) netip.Addr {
	if from.Is4() == to.Is4() {
		return from
	}
	for _, r := range all {
		if other := r.From.Addr(); other.Is4() == to.Is4() && other.IsLoopback() == from.IsLoopback() {
			return other
		}
	}
	return netip.Addr{}
}

// run follows the application's port until ctx ends. Connections outlive the listener.
func (f *forwarder) run(ctx context.Context) {
	defer f.listeners.Close()
	open := false
	for {
		var wait time.Duration
		open, wait = f.checkApplication(ctx, open)
		if !open {
			f.listeners.stopListening()
		} else if !f.listeners.listening() {
			f.listen(ctx)
		}

		select {
		case <-ctx.Done():
			return
		case <-f.refused:
			open = false // the next check connects
		case <-time.After(wait):
		}
	}
}

// checkApplication reports whether the application listens, and when to check again.
func (f *forwarder) checkApplication(ctx context.Context, wasOpen bool) (open bool, wait time.Duration) {
	wait = openInterval
	for _, target := range f.targets {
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

		conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", target.String())
		if err == nil {
			_ = conn.Close()
			f.target.Store(&target)
			return true, wait
		}
		impossibleTarget := target.AddrPort != f.To && lacksAddress(err)
		if !errors.Is(err, syscall.ECONNREFUSED) && !impossibleTarget {
			return f.listeners.listening(), wait // a full backlog, or too many open files, does not show whether the port is open
		}
	}
	return false, closedInterval
}

// lacksAddress reports whether a connection has failed because the task lacks the address.
func lacksAddress(err error) bool {
	causes := []error{syscall.EADDRNOTAVAIL, syscall.ENETUNREACH, syscall.EAFNOSUPPORT}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

func (f *forwarder) listen(ctx context.Context) {
	err := f.listeners.ServeTCP(f.From, func(conn net.Conn) { f.forward(ctx, conn) })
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

func (f *forwarder) forward(ctx context.Context, conn net.Conn) {
	if f.LoadBalancer {
		f.balancer.serve(ctx, conn, func() net.Conn { return f.dial(ctx) })
	} else if app := f.dial(ctx); app != nil {
		Copy(ctx, conn, app)
	} else {
		relay.Reset(conn)
	}
}

// dial returns a connection to the application, or nil.
func (f *forwarder) dial(ctx context.Context) net.Conn {
	// No timeout: a full listen queue delays the client for as long as it would without the relay. No keep-alive within the task.
	dialer := net.Dialer{KeepAlive: -1, Control: relay.DelayPortChoice}
	to := f.target.Load()
	var source netip.AddrPort
	if to.source.IsValid() {
		source = netip.AddrPortFrom(to.source, 0)
	}
	app, err := dialer.DialTCP(ctx, "tcp", source, to.AddrPort)
	if err == nil {
		return app
	}

	f.log.Debug("failed to connect to the application", "address", to.AddrPort, logging.Err, err)
	if errors.Is(err, syscall.ECONNREFUSED) {
		select {
		case f.refused <- struct{}{}:
		default: // a check is pending
		}
	}
	return nil
}
