package appport

import (
	"net"
	"net/netip"
	"testing"
	"time"
)

// A host name such as localhost can lead to an application that listens only on ::1.
func TestDial_OnlyIPv6Listens(t *testing.T) {
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("needs IPv6:", err)
	}
	defer l.Close()

	to := Address{Network: "tcp", Addr: l.Addr().String()}
	conn, err := new(Backlogs).Dial(t.Context(), netip.MustParseAddr("127.0.0.2"), to, time.Minute, func() {})
	if err != nil {
		t.Fatalf("Dial(%s) = %v, want a connection", to.Addr, err)
	}
	conn.Abort()
}
