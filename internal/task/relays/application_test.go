package relays

import (
	"io"
	"log/slog"
	"net"
	"net/netip"
	"testing"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/testkit"
)

func loopbackPorts(t *testing.T, n int) (all []netip.AddrPort) {
	t.Helper()
	ports, err := freeport.Take(n)
	if err != nil {
		t.Fatal(err)
	}
	for _, port := range ports {
		all = append(all, netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(port)))
	}
	return all
}

// A TCP check of the relay has the result that one of the application would have.
func TestRelay_ListensWithTheApplication(t *testing.T) {
	at := loopbackPorts(t, 2)
	from, to := at[0], at[1]
	absent := netip.AddrPortFrom(netip.MustParseAddr("2001:db8::1"), from.Port()) // as in a task with IPv6 disabled
	config := Application{Relays: []Relay{{From: from, To: to}, {From: absent, To: to}}}
	closing, err := config.Serve(t.Context(), nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer closing()
	for range 2 {
		if conn, err := net.Dial("tcp", from.String()); err == nil {
			_ = conn.Close()
			t.Fatal("the relay accepts a connection while the application does not listen")
		}
		app, err := net.Listen("tcp", to.String())
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for conn, err := app.Accept(); err == nil; conn, err = app.Accept() {
				go func() {
					defer conn.Close()
					_, _ = io.Copy(conn, conn)
				}()
			}
		}()
		var open net.Conn
		testkit.Eventually(t, "the relay listens", func() bool {
			open, err = net.Dial("tcp", from.String())
			return err == nil
		})
		echo := func() error {
			_, _ = io.WriteString(open, "a") // the read fails too
			_, err := io.ReadFull(open, make([]byte, 1))
			return err
		}
		if err := echo(); err != nil {
			t.Fatal(err)
		}
		_ = app.Close()
		testkit.Eventually(t, "the relay closes its port without a connection to it", func() bool { return checkBind(from) == nil })
		if err := echo(); err != nil {
			t.Errorf("a connection from before the application closed its port: %v", err)
		}
		_ = open.Close()
	}
}

func TestRelay_FollowsTheAddress(t *testing.T) {
	at := loopbackPorts(t, 2)
	to := at[1]
	from := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), at[0].Port()) // the task's address
	probe, err := net.Listen("tcp", from.String())
	if err != nil {
		t.Skip("this system has one loopback address: ", err)
	}
	_ = probe.Close()
	config := Application{Relays: []Relay{{From: at[0], To: to}, {From: from, To: to}}}
	closing, err := config.Serve(t.Context(), nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer closing()
	for _, host := range []string{"::1", "127.0.0.1", "127.0.0.2"} {
		app, err := net.Listen("tcp", netip.AddrPortFrom(netip.MustParseAddr(host), to.Port()).String())
		if err != nil && host == "::1" {
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		go func() {
			for conn, err := app.Accept(); err == nil; conn, err = app.Accept() {
				_, _ = io.WriteString(conn, host)
				_ = conn.Close()
			}
		}()
		for _, relay := range []netip.AddrPort{at[0], from} {
			testkit.Eventually(t, relay.String()+" leads to "+host, func() bool {
				conn, err := net.Dial("tcp", relay.String())
				if err != nil {
					return false
				}
				defer conn.Close()
				got, _ := io.ReadAll(conn) // after an error it differs
				return string(got) == host
			})
		}
		_ = app.Close()
	}
}
