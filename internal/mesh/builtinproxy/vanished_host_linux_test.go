package builtinproxy

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// With the real timers: both proxies end the connections of a vanished peer, and keep those of a live one.
func TestPeers_VanishedHost(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	type connection struct{ client, server net.Conn }
	connect := func(vanish bool) connection {
		a, servers := newAgent(t), make(chan net.Conn)
		application, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) {
			servers <- conn
			<-t.Context().Done()
		})
		api, middle := a.sidecar(application), make(chan net.Conn, 2)
		network, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(in net.Conn) {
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
		c := connection{client: sockettest.Dial(t, a.caller(Config{}, network).at["api"]), server: <-servers}
		_ = c.server.SetDeadline(time.Now().Add(testTimeout))
		if vanish {
			_, _ = c.client.Write([]byte("x")) // acknowledges all that the middle has sent, which it would otherwise retransmit
			_, _ = c.server.Read(make([]byte, 1))
			for _, conn := range []net.Conn{<-middle, <-middle} {
				testkit.Eventually(t, "all acknowledgements", func() bool { return unacknowledged(conn) == 0 })
				sockettest.DropPackets(t, conn)
			}
		}
		return c
	}
	silent, unread := connect(false), connect(false)
	const size = 64 << 20 // more than all buffers
	go func() { _, _ = io.CopyN(unread.client, sockettest.Zeros{}, size) }()
	go func() { _, _ = io.CopyN(unread.server, sockettest.Zeros{}, size) }()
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
