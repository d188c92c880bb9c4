//go:build ci || release

package integration

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"golang.org/x/sys/unix"

	"github.com/lictor/lictor/internal/lib/kernel"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// link forwards connections until it is cut. Then the kernel drops all packets to its sockets, so each side has vanished for
// the other.
type link struct {
	t       *testing.T
	mu      sync.Mutex // guards sockets
	sockets []syscall.Conn
}

func newLink(t *testing.T, to string) (*link, int) {
	config := &net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false) // such sockets accept no filter
	listener, err := config.Listen(t.Context(), "tcp", onLoopback(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	l := &link{t: t, sockets: []syscall.Conn{listener.(*net.TCPListener)}}
	go func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			out, err := (&net.Dialer{KeepAlive: -1}).Dial("tcp", to)
			if err != nil {
				_ = in.Close()
				continue
			}
			l.mu.Lock()
			l.sockets = append(l.sockets, in.(*net.TCPConn), out.(*net.TCPConn))
			l.mu.Unlock()
			for _, pair := range [][2]net.Conn{{in, out}, {out, in}} {
				go func() {
					_, _ = io.Copy(pair[0], pair[1])
					_ = pair[0].Close()
				}()
			}
		}
	}()
	return l, listener.Addr().(*net.TCPAddr).Port
}

func (l *link) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	drop := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	for _, s := range l.sockets {
		raw, err := s.SyscallConn()
		if err != nil {
			continue // closed
		}
		_ = raw.Control(func(fd uintptr) {
			if err := unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, drop); err != nil {
				l.t.Error(err)
			}
		})
	}
}

// behindLink starts an instance with Envoy whose callers connect through a link.
func (m *meshAgent) behindLink(name string, port int) *link {
	bind := freePort(m.T)
	l, public := newLink(m.T, onLoopback(bind))
	s := m.sidecarOf(api.AgentServiceRegistration{ID: name + "-linked", Name: name, Port: port}, public,
		api.AgentServiceConnectProxyConfig{Config: map[string]any{"bind_port": bind}})
	testkit.Eventually(m, name+" listens", func() bool { return s.listens(m.T, 1) })
	return l
}

// Callers avoid a host whose packets are dropped, and its connections end on both sides. A slow reader keeps its connection.
// Without these defaults each wait takes a quarter of an hour, so the test needs no clock; it logs the times.
func TestEnvoy_VanishedHost(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	m := openMesh(t, map[string]string{"api": "http", "rpc": "http2"})
	m.rtoMax = kernel.HasTCPRTOMax()
	var links []*link
	for _, name := range []string{"api", "rpc"} {
		links = append(links, m.behindLink(name, newCountingApp(t, "vanished").port))
		m.addInstance(name+"-1", newCountingApp(t, "live").port, withBuiltIn)
	}
	served := make(chan struct{}, 2)
	links = append(links, m.behindLink("db", serveTCP(t, "tcp", onLoopback(0), func(c net.Conn) {
		_, _ = io.WriteString(c, "hello")
		_, _ = io.Copy(io.Discard, c)
		served <- struct{}{}
	}).(*net.TCPAddr).Port))
	const large = 64 << 20 // more than all buffers on the way
	resume := make(chan struct{})
	m.addInstance("slow-1", serveTCP(t, "tcp", onLoopback(0), func(c net.Conn) {
		go func() { _, _ = c.Write(make([]byte, large)) }()
		<-resume
		if _, err := io.CopyN(io.Discard, c, large); err == nil {
			_, _ = io.Copy(c, c)
		}
	}).(*net.TCPAddr).Port, withEnvoy)
	web, at := m.webCalls(map[string]int{"api": 2, "rpc": 2, "db": 1, "slow": 1})

	slow, err := net.Dial("tcp", at["slow"])
	m.must(err)
	defer slow.Close()
	uploaded := make(chan error, 1)
	go func() { _, err := slow.Write(make([]byte, large)); uploaded <- err }()
	silent, _ := greeting(t, at["db"])
	writing, _ := greeting(t, at["db"])
	for _, name := range []string{"api", "rpc"} {
		if got := tally(4, func() string { return post("http://" + at[name]) }); got["200 vanished"] == 0 {
			t.Fatalf("%s: %v, want both instances", name, got)
		}
	}
	for _, l := range links {
		l.cut()
	}
	began := time.Now()
	var waits sync.WaitGroup
	ends := func(what string, c net.Conn) {
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		if _, err := c.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s stays open", what)
		}
		t.Logf("%s ended after %v", what, time.Since(began))
	}
	waits.Go(func() { ends("a silent connection", silent) })
	if m.rtoMax {
		_, _ = io.WriteString(writing, "query")
		waits.Go(func() { ends("a connection with unacknowledged data", writing) })
	}
	for _, name := range []string{"api", "rpc"} {
		waits.Go(func() {
			tick := time.NewTicker(100 * time.Millisecond)
			defer tick.Stop()
			for web.clusterStat(t, name, "ejections_enforced_total") == 0 {
				if <-tick.C; time.Since(began) > time.Minute {
					t.Errorf("the vanished instance of %s is not ejected", name)
					return
				}
				go post("http://" + at[name])
			}
			t.Logf("the instance of %s was ejected after %v", name, time.Since(began))
			expectAll(t, name, "200 live", func() string { return post("http://" + at[name]) })
		})
	}
	waits.Wait()
	testkit.Eventually(t, "the application's connections end", func() bool { return len(served) == 2 })
	t.Logf("the application's connections ended after %v", time.Since(began))

	close(resume)
	_ = slow.SetDeadline(time.Now().Add(time.Minute))
	_, err = io.CopyN(io.Discard, slow, large)
	if err = errors.Join(err, <-uploaded); err != nil || !echoes(slow) {
		t.Errorf("a connection with slow readers has ended: %v", err)
	}
}
