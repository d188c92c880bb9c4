package relays

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/test/support/testkit"
)

// twoServers is a task whose application can listen at the task's address and on localhost, at one port.
type twoServers struct {
	t               *testing.T
	relay           netip.AddrPort
	public, private netip.AddrPort
}

// forEachRelay runs a test for each kind of relay that clients outside the task call.
func forEachRelay(t *testing.T, test func(*testing.T, *twoServers)) {
	for _, setting := range []string{"load_balancer_port", "listen"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			test(t, startTwoServers(t, func(from, to netip.AddrPort) []Relay {
				if setting == "listen" {
					return []Relay{{From: netip.AddrPortFrom(to.Addr(), from.Port()), To: to}, {From: from, To: to}}
				}
				return []Relay{{From: from, To: to, LoadBalancer: true}}
			}))
		})
	}
}

func startTwoServers(t *testing.T, relays func(from, to netip.AddrPort) []Relay) *twoServers {
	t.Helper()
	at := loopbackPorts(t, 2)
	s := &twoServers{
		t: t, relay: netip.AddrPortFrom(taskAddress, at[0].Port()), public: netip.AddrPortFrom(taskAddress, at[1].Port()), private: at[1],
	}
	config := Application{Relays: relays(s.relay, s.private), Meter: callmeter.NewLoadBalancerMeter(nil)}
	stop, err := config.Serve(t.Context(), nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return s
}

// listen starts a server that greets with the client's address and the called one, and keeps the connection open.
func (s *twoServers) listen(at netip.AddrPort) net.Listener {
	s.t.Helper()
	l, err := net.Listen("tcp4", at.String())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = l.Close() })
	go serveEach(func(conn net.Conn) {
		fmt.Fprintln(conn, conn.RemoteAddr().(*net.TCPAddr).IP, "calls", conn.LocalAddr())
		_, _ = io.Copy(io.Discard, conn)
	})(l)
	return l
}

// call reports whether a call through the relay reaches a server. It has to be the given one, from the task's address.
func (s *twoServers) call(want netip.AddrPort) (conn net.Conn, ok bool) {
	s.t.Helper()
	conn, err := net.Dial("tcp", s.relay.String())
	if err != nil {
		return nil, false
	}
	s.t.Cleanup(func() { _ = conn.Close() })
	got, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && got != fmt.Sprintln(taskAddress, "calls", want) {
		s.t.Fatalf("SAFETY: %s, want %s calls %s", strings.TrimSpace(got), taskAddress, want)
	}
	return conn, err == nil
}

func (s *twoServers) awaitCall(want netip.AddrPort) (conn net.Conn) {
	s.t.Helper()
	testkit.Eventually(s.t, "a call reaches "+want.String(), func() (ok bool) {
		conn, ok = s.call(want)
		return ok
	})
	return conn
}

// awaitClosed calls until the relay has closed its port. No call may reach the private server.
func (s *twoServers) awaitClosed() {
	s.t.Helper()
	testkit.Eventually(s.t, "the relay closes its port", func() bool {
		conn, _ := s.call(s.public)
		return conn == nil
	})
}

func TestRelay_KeepsSourceOfProxy(t *testing.T) {
	var local netip.AddrPort
	s := startTwoServers(t, func(from, to netip.AddrPort) []Relay {
		local = netip.AddrPortFrom(to.Addr(), from.Port())
		return []Relay{{From: local, To: to}}
	})
	s.listen(s.private)
	for _, source := range []netip.Addr{taskAddress, local.Addr()} {
		var got string
		testkit.Eventually(t, "a call reaches the application", func() bool {
			conn, err := new(net.Dialer).DialTCP(t.Context(), "tcp", netip.AddrPortFrom(source, 0), local)
			if err == nil {
				defer conn.Close()
				got, err = bufio.NewReader(conn).ReadString('\n')
			}
			return err == nil
		})
		if want := fmt.Sprintln(source, "calls", s.private); got != want {
			t.Errorf("the application sees %q, want %q", got, want)
		}
	}
}

func TestRelay_PublicServerRestarts(t *testing.T) {
	forEachRelay(t, func(_ *testing.T, s *twoServers) {
		public := s.listen(s.public)
		s.listen(s.private)
		for range 2 {
			s.awaitCall(s.public)
			_ = public.Close()
			s.awaitClosed()
			public = s.listen(s.public)
		}
	})
}

// A load balancer keeps its connections, so those to the private server must end.
func TestRelay_PrivateServerStartsFirst(t *testing.T) {
	for _, callsAgain := range []bool{false, true} {
		t.Run(fmt.Sprint("calls again=", callsAgain), func(t *testing.T) {
			forEachRelay(t, func(t *testing.T, s *twoServers) {
				s.listen(s.private)
				earlier := s.awaitCall(s.private) // so far the application listens only on localhost

				public := s.listen(s.public)
				if callsAgain {
					if _, ok := s.call(s.public); !ok {
						t.Error("the first call after the start of the public server has failed")
					}
				}
				_ = earlier.SetDeadline(time.Now().Add(time.Minute))
				if _, err := earlier.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
					t.Fatal("SAFETY: a connection to the private server stays open")
				}
				_ = public.Close()
				s.awaitClosed()
			})
		})
	}
}

// With "listen 8080" and "listen 127.0.0.1:8080", nginx has one socket, and selects the server by the called address.
func TestRelay_ServersShareASocket(t *testing.T) {
	forEachRelay(t, func(_ *testing.T, s *twoServers) {
		s.listen(netip.AddrPortFrom(netip.IPv4Unspecified(), s.public.Port()))
		s.awaitCall(s.public)
	})
}

// With listen = "trace" or "loopback", a relay would have the public server's address.
func TestRelay_PublicServerKeepsItsAddress(t *testing.T) {
	s := startTwoServers(t, func(from, to netip.AddrPort) []Relay {
		return []Relay{{From: from, To: to, LoadBalancer: true}, {From: netip.AddrPortFrom(taskAddress, to.Port()), To: to}}
	})
	public := s.listen(s.public)
	s.awaitCall(s.public)
	s.listen(s.private)
	_ = public.Close()
	s.awaitClosed()
	s.listen(s.public)
	s.awaitCall(s.public)
}
