package sockets

import (
	"context"
	"net"
	"sync"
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
	dialing.Go(func() { _, _ = (&net.Dialer{Control: second.Set}).DialContext(ctx, "tcp", address) }) // ends with ctx
	testkit.Eventually(t, "the second SYN", func() bool {
		raw := second.raw.Load()
		return raw != nil && IsConnecting(*raw)
	})
	if second.Connected() {
		t.Error("connected() = true without a response to the SYN, want false")
	}
}
