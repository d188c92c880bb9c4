// Package relays forwards connections within a task. An application gives up the wildcard address, so that names can use its port; the
// relays keep it reachable at its former addresses. A relay also measures the calls of a load balancer.
package relays

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/internal/task/sockets"
)

// Application describes the ports of an application. Its JSON is a part of the dataplane's configuration file.
type Application struct {
	// Reserved are ports at which the application cannot listen on the wildcard address.
	Reserved []uint16
	Relays   []Relay
	// Kept are the name ports at which the application listens on the wildcard address.
	Kept []int `json:",omitempty"`
	// Meter is required if a relay is for a load balancer.
	Meter *callmeter.LoadBalancerMeter `json:"-"`
}

// Relay forwards the connections to an address that the application has given up, or that a load balancer calls.
type Relay struct {
	From, To     netip.AddrPort
	LoadBalancer bool `json:",omitempty"` // its connections are measured and limited, and never come from localhost
}

// HasLoadBalancer reports whether a relay is for a load balancer.
func (a Application) HasLoadBalancer() bool {
	return slices.ContainsFunc(a.Relays, func(r Relay) bool { return r.LoadBalancer })
}

const namePortRemedy = "remove the port from name_ports (CONSUL_ECS_NAME_PORTS) if the task calls no name at it"

// Serve reserves the application's ports and relays its former addresses, until stop is called. namePorts are those of the task's names.
func (a Application) Serve(ctx context.Context, namePorts []int, log *slog.Logger) (stop func(), err error) {
	isNamePort := func(port uint16) bool { return slices.Contains(namePorts, int(port)) }
	var reservations Listeners
	for _, port := range a.Reserved {
		err = errors.Join(err, reserve(&reservations, port, isNamePort(port)))
	}
	for _, r := range a.Relays {
		err = errors.Join(err, checkBind(r.From))
	}
	if err != nil {
		reservations.Close()
		return nil, err
	}

	bound := slices.DeleteFunc(slices.Clone(a.Reserved), func(port uint16) bool { return !isNamePort(port) })
	if len(bound) > 0 { // the failure of a container that starts later is only in its own log
		log.Info("bound the name ports; a container that listens on 0.0.0.0 at one of them fails with 'address already in use'",
			"ports", bound, "remedy", "move that container to 127.0.0.1, or "+namePortRemedy)
	}

	all := &forwarders{
		byAddress: map[netip.AddrPort]*forwarder{}, balancer: &loadBalancer{meter: a.Meter, limit: connectionLimit(), log: log}, log: log,
	}
	for _, r := range a.Relays {
		all.byAddress[r.From] = &forwarder{Relay: r, forwarders: all, targets: relayTargets(r, a.Relays), recheck: make(chan struct{}, 1)}
	}

	ctx, cancel := context.WithCancel(ctx)
	var forwarding sync.WaitGroup
	for _, f := range all.byAddress {
		forwarding.Go(func() { f.run(ctx) })
	}
	return func() {
		cancel()
		reservations.Close()
		forwarding.Wait()
		all.lookup.Close()
	}, nil
}

// reserve listens at a port of one loopback address, which keeps all containers from the wildcard address.
func reserve(listeners *Listeners, port uint16, isNamePort bool) error {
	err := listeners.ServeTCP(netip.AddrPortFrom(hostsfile.FirstAddress, port), relay.Reset)
	if isNamePort && errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w, or %s", err, namePortRemedy)
	}
	return err
}

// Flush waits until clients have received what the application has sent through its relays, or until ctx is done. It does not wait for
// idle connections.
func (a Application) Flush(ctx context.Context, log *slog.Logger) {
	if len(a.Relays) == 0 {
		return
	}
	idle := func() bool { return !sockets.HasQueuedData(os.Getpid(), a.isRelayed) }
	if !sockets.AwaitIdle(ctx, idle) && !idle() { // the proxy may have used all the time
		log.Warn("closing connections from outside the mesh before all their data is delivered")
	}
}

// isRelayed reports whether a socket is the one to the client or the one to the application of a relay.
func (a Application) isRelayed(socket sockets.Socket) bool {
	return slices.ContainsFunc(a.Relays, func(r Relay) bool {
		return socket.Local.Port() == r.From.Port() || socket.Remote.Port() == r.To.Port()
	})
}
