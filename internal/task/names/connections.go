package names

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/task/relays"
)

// nameTimeout is how long a connection waits for its destination.
const nameTimeout = 10 * time.Second

// serve passes a connection of the application on, or resets it.
func (s *Server) serve(ctx context.Context, key nameKey, conn net.Conn) {
	if err := s.forward(ctx, key, conn); err != nil {
		relay.Reset(conn)
		s.logFailure(key, err)
	}
}

// forward serves a connection until its end, or returns why it has no destination. The proxy may get a change later or earlier than the
// table arrives here, so a failure to reach it is retried, each time with the current table.
func (s *Server) forward(ctx context.Context, key nameKey, conn net.Conn) error {
	dialCtx, cancel := context.WithTimeout(ctx, nameTimeout)
	defer cancel()
	delays := backoff.Backoff{First: 5 * time.Millisecond, Last: 200 * time.Millisecond}
	for {
		s.mu.Lock()
		entry, inTable := s.table[key]
		published := s.hosts.Published(key.name)
		s.mu.Unlock()

		var destination net.Conn
		var err error
		switch {
		case !inTable && published:
			return errors.New("cannot connect: Names in proxy-defaults lists this host name, but not with this port")
		case !inTable: // the application has cached the address of a withdrawn name
			destination, err = s.dialEarlier(dialCtx, key)
		case entry.Socket == "":
			s.countDenied(&entry)
			return fmt.Errorf("no intention allows calls to %s", entry.Service)
		case s.config.HandOff != nil && s.config.HandOff(ctx, entry.Socket, conn):
			return nil
		default:
			destination, err = dialProxy(dialCtx, &entry)
		}

		if err == nil {
			relays.Copy(ctx, conn, destination)
			return nil
		}
		if !inTable || !delays.Wait(dialCtx) {
			return err
		}
	}
}

// dialProxy connects to the proxy's upstream for a name.
func dialProxy(ctx context.Context, n *proxycfg.Name) (net.Conn, error) {
	dialer := net.Dialer{KeepAlive: -1} // both ends are in the task
	if n.Address.IsValid() {
		if conn, err := dialer.DialContext(ctx, "tcp", n.Address.String()); err == nil {
			return conn, nil
		}
	}
	return dialer.DialContext(ctx, "unix", n.Socket)
}

// countDenied counts a call as made: only the destination's proxy may report Denied. Servers derive the result from the intentions.
func (s *Server) countDenied(n *proxycfg.Name) {
	if n.Denied.Name == "" { // it may call the service, but does not have the port
		return
	}
	now := time.Now().UTC()
	pair := callstats.Pair{Destination: n.Denied}
	s.denied.Add(callstats.Counts{Pair: pair, Made: 1, Last: now, LastDenied: now, Reason: callstats.DeniedAtSource})
}

// logFailure logs at most one failed connection a second.
func (s *Server) logFailure(key nameKey, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.logged) >= time.Second {
		s.logged = time.Now()
		s.log.Warn("failed to connect to a service by its host name", "name", key.name, "port", key.port, logging.Err, err)
	}
}
