package builtinproxy

import (
	"bufio"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/appport"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// freezingApp is an echo service with a backlog of 5.
type freezingApp struct {
	address string
	frozen  sync.RWMutex
	calls   atomic.Int64

	sidecar   *runningProxy
	longHolds bool // callers reach its sidecar through extendHolds
}

// stuckCalls is the number of connections that a frozen application takes: its backlog and one more, and that of its last accept.
// With one further call, its sidecar finds the backlog full.
const stuckCalls = 7 + 1

func newFreezingApp(t *testing.T) *freezingApp {
	l := sockettest.ListenWithBacklog(t, 5)
	app := &freezingApp{address: l.Addr().String()}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			app.frozen.RLock()
			go func() {
				defer conn.Close()
				if data, _ := io.ReadAll(conn); len(data) > 0 {
					app.calls.Add(1)
					_, _ = conn.Write(data)
				}
			}()
			app.frozen.RUnlock()
		}
	}()
	return app
}

// callerOf returns the upstream of a caller with default timeouts that has called each application.
func callerOf(t *testing.T, apps ...*freezingApp) (address string) {
	return newAgent(t).callerOf(t, apps...).at["api"]
}

func (a *fakeAgent) callerOf(t *testing.T, apps ...*freezingApp) *runningProxy {
	for _, app := range apps {
		app.sidecar = a.start(Config{Settings: publicFor("api", app.address)})
		instance := app.sidecar.at[PublicListener]
		if app.longHolds {
			instance = extendHolds(t, instance)
		}
		a.change(func() { a.instances["api"] = append(a.instances["api"], instance) })
	}
	settings := upstreamTo("web", "api")
	settings.Upstreams[0].ConnectTimeout = defaultConnect
	web := a.start(Config{Settings: settings})
	for _, app := range apps {
		for app.calls.Load() == 0 {
			mustCall(t, web.at["api"], "x", "x")
		}
	}
	for _, app := range apps {
		app.calls.Store(0)
	}
	return web
}

func checkEcho(t *testing.T, address, text string) {
	if got, err := call(address, text); err != nil || got != text {
		t.Errorf("call() = %d bytes, %v; want %d", len(got), err, len(text))
	}
}

// extendHolds returns the address of a relay to a sidecar. If the sidecar has held a handshake for so long that the caller has to try
// another instance, the relay holds it for longer. The other handshake would otherwise have only half a second to win, which is
// too little on a busy machine. The hold still ends before the connect timeout, so a caller that tries no other instance gets through.
func extendHolds(t *testing.T, sidecar string) string {
	l := sockettest.ListenWithBacklog(t, 128)
	forward := func(caller net.Conn) {
		defer caller.Close()
		began := time.Now()
		conn, err := net.Dial("tcp", sidecar)
		if err != nil {
			return
		}
		defer conn.Close()
		callerDone := make(chan struct{})
		go func() {
			defer close(callerDone)
			_, _ = io.Copy(conn, caller)
			_ = conn.(*net.TCPConn).CloseWrite()
		}()

		response := bufio.NewReader(conn)
		_, _ = response.Peek(1)
		if time.Since(began) > handshakeDelay(defaultConnect) {
			select {
			case <-callerDone:
			case <-time.After(defaultConnect / 2):
			}
		}
		_, _ = io.Copy(caller, response)
		_ = caller.(*net.TCPConn).CloseWrite()
		<-callerDone
	}
	go func() {
		for {
			caller, err := l.Accept()
			if err != nil {
				return
			}
			go forward(caller)
		}
	}()
	return l.Addr().String()
}

func TestFullBacklog_CallsGoToOtherInstance(t *testing.T) {
	tier.In(t, "ci:race")
	const clients, calls = 30, 300
	frozen, healthy := newFreezingApp(t), newFreezingApp(t)
	frozen.longHolds = true
	address := callerOf(t, frozen, healthy)

	frozen.frozen.Lock()
	resume := sync.OnceFunc(frozen.frozen.Unlock)
	defer time.AfterFunc(testTimeout/2, resume).Stop() // if calls are stuck, they are counted before they time out
	frozen.fillBacklog(t)

	var work sync.WaitGroup
	for range clients {
		work.Go(func() {
			for range calls / clients {
				checkEcho(t, address, "x")
			}
		})
	}
	work.Wait()
	resume()

	if got := healthy.calls.Load(); got != calls {
		t.Errorf("the healthy application has received %d calls, want all %d", got, calls)
	}
	if got := frozen.calls.Load() + healthy.calls.Load(); got != calls {
		t.Errorf("SAFETY: the applications have received %d calls, want %d", got, calls)
	}
}

// fillBacklog opens connections without data, until one waits in the sidecar.
func (app *freezingApp) fillBacklog(t *testing.T) {
	identity := app.sidecar.proxy.identity
	for range stuckCalls {
		conn := relay.NewConn(sockettest.Dial(t, app.sidecar.at[PublicListener]))
		if err := identity.Connect(t.Context(), conn, identity.ClientTLS(serviceID("api"), "", "")); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Eventually(t, "a full backlog", func() bool { return strings.Contains(app.sidecar.log.String(), "backlog may be full") })
}

func TestFullBacklog_OnlyInstanceLosesNoCall(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	const calls = 30
	app := newFreezingApp(t)
	address := callerOf(t, app)
	app.frozen.Lock()
	time.AfterFunc(2*appport.HandshakeHold, app.frozen.Unlock)
	var work sync.WaitGroup
	for n := range calls {
		work.Go(func() { checkEcho(t, address, strings.Repeat("x", 1+n%2*maxReplay)) })
	}
	work.Wait()
	if got := app.calls.Load(); got != calls {
		t.Errorf("SAFETY: the application has received %d calls, want %d", got, calls)
	}
}
