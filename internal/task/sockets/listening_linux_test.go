package sockets

import (
	"net"
	"net/netip"
	"testing"

	"github.com/lictor/lictor/test/support/testkit"
)

// The oracle is a connection.
func TestLookup_AsAConnection(t *testing.T) {
	var lookup Lookup
	defer lookup.Close()
	for _, listener := range []struct{ network, host string }{
		{"tcp4", "127.0.0.1"}, {"tcp4", "127.0.0.2"}, {"tcp4", "0.0.0.0"}, {"tcp", ""}, {"tcp6", "::"}, {"tcp6", "::1"},
	} {
		port := testkit.FreePort(t)
		l, err := net.ListenTCP(listener.network, &net.TCPAddr{IP: net.ParseIP(listener.host), Port: port})
		if err != nil && listener.network == "tcp6" {
			continue // this system has no IPv6
		} else if err != nil {
			t.Fatal(err)
		}
		for _, host := range []string{"127.0.0.1", "127.0.0.2", "::1"} {
			at := netip.AddrPortFrom(netip.MustParseAddr(host), uint16(port))
			conn, err := net.Dial("tcp", at.String())
			want := err == nil && conn.Close() == nil
			if got := lookup.HasListener(at); got != want {
				t.Errorf("HasListener(%s) with the listener %v = %v, want %v", at, listener, got, want)
			}
		}
		_ = l.Close()
	}
}
