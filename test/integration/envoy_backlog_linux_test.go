//go:build ci || release

package integration

import (
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// frozenApp has a full backlog, and accepts no connection until resume is called.
func frozenApp(t *testing.T, requests *atomic.Int64) (port int, resume func()) {
	l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.MustParseAddrPort("127.0.0.1:0")))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	setBacklog := func(n int) {
		raw, err := l.SyscallConn()
		if err == nil {
			_ = raw.Control(func(fd uintptr) { err = syscall.Listen(int(fd), n) })
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	setBacklog(0)
	queued, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = queued.Close() })

	server := &http.Server{ReadHeaderTimeout: soon, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		_, _ = io.WriteString(w, "resumed")
	})}
	return l.Addr().(*net.TCPAddr).Port, func() {
		setBacklog(syscall.SOMAXCONN)
		go func() { _ = server.Serve(l) }()
	}
}

// Calls leave a frozen application for another one. If there is none that works, they wait as they would without the mesh.
func TestEnvoy_FrozenApplication(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	const calls = 8
	m := openMesh(t, map[string]string{"half": "http", "all": "http", "only": "http"})
	var requests atomic.Int64
	var resumes []func()
	for _, id := range []string{"half-1", "all-1", "all-2", "only-1"} {
		port, resume := frozenApp(t, &requests)
		resumes = append(resumes, resume)
		m.addInstance(id, port, withEnvoy)
	}
	m.addInstance("half-2", newCountingApp(t, "works").port, withEnvoy)
	web, at := m.webCalls(map[string]int{"half": 2, "all": 2, "only": 1})
	start := func(service, want string) *sync.WaitGroup {
		group := new(sync.WaitGroup)
		t.Cleanup(group.Wait)
		for range calls {
			group.Go(func() {
				if got := post("http://" + at[service]); got != want {
					t.Errorf("a call to %s = %q, want %q", service, got, want)
				}
			})
		}
		return group
	}

	if realenvoy.Version(t) < "1.40" { // the idle timeout of its pool ends each wait for a backlog
		start("half", "200 works").Wait()
		return
	}
	only, all := start("only", "200 resumed"), start("all", "200 resumed")
	start("half", "200 works").Wait()
	web.awaitStat(t, "half", "ejections_active", 1)
	testkit.Eventually(t, "the second attempts", func() bool { return web.clusterStat(t, "all", "upstream_rq_retry") == calls })
	for _, resume := range resumes {
		resume()
	}
	only.Wait()
	all.Wait()
	if n := requests.Load(); n != 2*calls {
		t.Errorf("SAFETY: the frozen applications got %d requests, want %d", n, 2*calls)
	}
	if n := web.clusterStat(t, "only", "upstream_rq_retry"); n > 0 {
		t.Errorf("%d calls have stopped waiting for the only instance, want none", n)
	}
}
