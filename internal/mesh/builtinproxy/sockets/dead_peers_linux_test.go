package sockets

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/test/support/testkit"
)

// With a timeout of almost nothing, any length of silence counts: only that of a peer that owes a response ends a connection.
func TestPeers_OnlyUnansweredPacketsCount(t *testing.T) {
	t.Parallel()
	var all Peers
	var stalls [3]atomic.Int64
	servers := make(chan net.Conn)
	address, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) {
		servers <- conn
		<-t.Context().Done()
	})
	connect := func(n int) (client, server net.Conn) {
		client = sockettest.Dial(t, address)
		all.Watch(client, func() { stalls[n].Add(1) })
		return client, <-servers
	}
	connect(0)
	unread, _ := connect(1)
	go func() { _, _ = io.Copy(unread, sockettest.Zeros{}) }()
	lost, server := connect(2)
	sockettest.DropPackets(t, server)
	_, _ = lost.Write([]byte("x"))
	testkit.Eventually(t, "the end of the connection to the dead peer", func() bool {
		all.check(time.Nanosecond)
		return len(all.conns) < 3
	})
	if silent, unread, lost := stalls[0].Load(), stalls[1].Load(), stalls[2].Load(); silent != 0 || unread != 0 || lost != 1 {
		t.Errorf("stalls: %d of a silent peer, %d of a slow reader, %d of a dead peer; want 0, 0, 1", silent, unread, lost)
	}
}
