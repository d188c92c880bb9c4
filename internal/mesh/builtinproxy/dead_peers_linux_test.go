package builtinproxy

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// dropPackets makes a socket drop all packets, as a host that has vanished.
func dropPackets(t *testing.T, conn net.Conn) {
	t.Helper()
	socket, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.(*net.TCPConn).SetKeepAlive(false)
	filter := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	var filterErr error
	err = socket.Control(func(fd uintptr) {
		filterErr = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, filter)
	})
	if err := errors.Join(err, filterErr); err != nil {
		t.Fatal(err)
	}
}

// With the real timers: both proxies end the connections of a vanished peer, and keep those of a live one.
func TestPeers_VanishedHost(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	type connection struct{ client, server net.Conn }
	connect := func(vanish bool) connection {
		a, servers := newAgent(t), make(chan net.Conn)
		application, _ := serveAt(t, "127.0.0.1:0", func(conn net.Conn) {
			servers <- conn
			<-t.Context().Done()
		})
		api, middle := a.sidecar(application), make(chan net.Conn, 2)
		network, _ := serveAt(t, "127.0.0.1:0", func(in net.Conn) {
			out, err := net.Dial("tcp", api)
			if err != nil {
				return
			}
			defer out.Close()
			middle <- in
			middle <- out
			go func() { _, _ = io.Copy(in, out) }()
			_, _ = io.Copy(out, in)
		})
		c := connection{client: dialTest(t, a.caller(Config{}, network).at["api"]), server: <-servers}
		_ = c.server.SetDeadline(time.Now().Add(testTimeout))
		if vanish {
			_, _ = c.client.Write([]byte("x")) // acknowledges all that the middle has sent, which it would otherwise retransmit
			_, _ = c.server.Read(make([]byte, 1))
			for _, conn := range []net.Conn{<-middle, <-middle} {
				testkit.Eventually(t, "all acknowledgements", func() bool { return unacknowledged(conn) == 0 })
				dropPackets(t, conn)
			}
		}
		return c
	}
	silent, unread := connect(false), connect(false)
	const size = 64 << 20 // more than all buffers
	go func() { _, _ = io.CopyN(unread.client, zeros{}, size) }()
	go func() { _, _ = io.CopyN(unread.server, zeros{}, size) }()
	idle, active := connect(true), connect(true)
	_, _ = active.client.Write([]byte("request"))
	_, _ = active.server.Write([]byte("event"))
	began := time.Now()
	for name, conn := range map[string]net.Conn{
		"idle client": idle.client, "idle server": idle.server, "active client": active.client, "active server": active.server,
	} {
		if _, err := io.ReadAll(conn); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: %v, want a reset", name, err)
		}
	}
	t.Logf("the connections ended after %v", time.Since(began))
	for _, conn := range []net.Conn{unread.client, unread.server} {
		if n, err := io.CopyN(io.Discard, conn, size); err != nil {
			t.Errorf("a slow reader gets %d bytes, %v", n, err)
		}
	}
	_, _ = silent.client.Write([]byte("x"))
	if _, err := silent.server.Read(make([]byte, 1)); err != nil {
		t.Errorf("a silent connection: %v", err)
	}
}

func unacknowledged(conn net.Conn) (bytes int) {
	socket, _ := conn.(*net.TCPConn).SyscallConn()
	_ = socket.Control(func(fd uintptr) { bytes, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	return bytes
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}

// With a timeout of almost nothing, any length of silence counts: only that of a peer that owes a response ends a connection.
func TestPeers_OnlyUnansweredPacketsCount(t *testing.T) {
	t.Parallel()
	var all peers
	var stalls [3]atomic.Int64
	servers := make(chan net.Conn)
	address, _ := serveAt(t, "127.0.0.1:0", func(conn net.Conn) {
		servers <- conn
		<-t.Context().Done()
	})
	connect := func(n int) (client, server net.Conn) {
		client = dialTest(t, address)
		all.watch(client, func() { stalls[n].Add(1) })
		return client, <-servers
	}
	connect(0)
	unread, _ := connect(1)
	go func() { _, _ = io.Copy(unread, zeros{}) }()
	lost, server := connect(2)
	dropPackets(t, server)
	_, _ = lost.Write([]byte("x"))
	testkit.Eventually(t, "the end of the connection to the dead peer", func() bool {
		all.check(time.Nanosecond)
		return len(all.conns) < 3
	})
	if silent, unread, lost := stalls[0].Load(), stalls[1].Load(), stalls[2].Load(); silent != 0 || unread != 0 || lost != 1 {
		t.Errorf("stalls: %d of a silent peer, %d of a slow reader, %d of a dead peer; want 0, 0, 1", silent, unread, lost)
	}
}
