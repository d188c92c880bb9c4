package sockets

import (
	"context"
	"net"
	"sync"
	"syscall"
	"testing"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/test/support/testkit"
)

// The listener has room for one connection, so the kernel drops the SYN of the second.
func TestDialSocket_ConnectedOnceAccepted(t *testing.T) {
	address := sockettest.ListenWithBacklog(t, 0).Addr().String()
	var first, second DialSocket
	if first.Connected() {
		t.Error("connected() = true before the dial, want false")
	}
	conn, err := (&net.Dialer{Control: first.Set}).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if !first.Connected() {
		t.Error("connected() = false after the dial, want true")
	}

	var dialing sync.WaitGroup
	defer dialing.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	socket := make(chan syscall.RawConn, 1)
	control := func(network, address string, raw syscall.RawConn) error {
		socket <- raw
		return second.Set(network, address, raw)
	}
	dialing.Go(func() { _, _ = (&net.Dialer{Control: control}).DialContext(ctx, "tcp", address) }) // ends with ctx
	raw := <-socket
	testkit.Eventually(t, "the second SYN", func() bool { return IsConnecting(raw) })
	if second.Connected() {
		t.Error("connected() = true without a response to the SYN, want false")
	}
}
