package builtinproxy

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/proxymetrics"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// httpTask is an instance of api with an HTTP server.
type httpTask struct {
	*httptest.Server
	proxy   *runningProxy
	address string
}

// startHTTPTask starts an instance whose responses have its name in the header Task.
func startHTTPTask(t *testing.T, a *fakeAgent, name string, handle http.HandlerFunc) *httpTask {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Task", name)
		handle(w, r)
	}))
	t.Cleanup(server.Close)
	proxy := a.start(Config{Settings: publicFor("api", server.Listener.Addr().String()), Drain: time.Millisecond})
	return &httpTask{server, proxy, proxy.at[PublicListener]}
}

// echoBody responds with the body of the request, in chunks if the request has them.
func echoBody(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	_, _ = w.Write(body)
	if r.ContentLength < 0 {
		w.(http.Flusher).Flush()
	}
}

// poster sends POST requests on one connection. An http.Transport gives up a connection by itself on a busy machine.
type poster struct {
	net.Conn
	responses *bufio.Reader
}

func newPoster(t *testing.T, address string) *poster {
	conn := sockettest.Dial(t, address)
	return &poster{conn, bufio.NewReader(conn)}
}

// post returns the task that has responded. The kind of the request depends on n.
func (p *poster) post(id string, n int) (task string, err error) {
	body := []byte(id + strings.Repeat("\r\n\r\nHTTP/1.1 200 OK", n%5*n%300))
	request, _ := http.NewRequest(http.MethodPost, "http://api/"+id, bytes.NewReader(body))
	if n%2 == 1 {
		request.ContentLength = -1
	}
	if n%3 == 1 {
		request.Header.Set("Expect", "100-continue")
	}
	_ = p.SetDeadline(time.Now().Add(testTimeout))
	if err := request.Write(p); err != nil {
		return "", err
	}
	response, err := http.ReadResponse(p.responses, request)
	if err == nil && response.StatusCode == http.StatusContinue {
		_ = response.Body.Close()
		response, err = http.ReadResponse(p.responses, request)
	}
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if got, err := io.ReadAll(response.Body); err != nil || !bytes.Equal(got, body) {
		return "", fmt.Errorf("response of %d bytes, %w; want %d bytes", len(got), err, len(body))
	}
	return response.Header.Get("Task"), nil
}

func (p *poster) mustReach(t *testing.T, want string) {
	t.Helper()
	if got, err := p.post("id", 0); err != nil || got != want {
		t.Fatalf("post() = %q, %v; want task %q", got, err, want)
	}
}

// Under constant POSTs on kept-alive connections, tasks are withdrawn and stopped. Each request arrives once.
func TestKeepAlive_RollingDeployment(t *testing.T) {
	a := newAgent(t)
	var arrived sync.Map
	handle := func(w http.ResponseWriter, r *http.Request) {
		if _, twice := arrived.LoadOrStore(r.URL.Path, true); twice {
			t.Errorf("SAFETY: %s arrived twice", r.URL.Path)
		}
		echoBody(w, r)
	}
	task := startHTTPTask(t, a, "0", handle)
	web := a.caller(Config{}, task.address)
	idle := newPoster(t, web.at["api"])
	idle.mustReach(t, "0")
	arrived.Clear()
	var stop atomic.Bool
	var work sync.WaitGroup
	defer work.Wait()
	defer stop.Store(true)
	var calls [4]atomic.Int64
	for i := range calls {
		client := newPoster(t, web.at["api"])
		work.Go(func() {
			for n := 0; !stop.Load(); n++ {
				if _, err := client.post(fmt.Sprint(i, "-", n), n); err != nil {
					t.Errorf("request %d of client %d: %v", n, i, err)
					return
				}
				calls[i].Add(1)
			}
		})
	}
	awaitCalls := func() {
		for i := range calls {
			before := calls[i].Load()
			testkit.Eventually(t, "more calls", func() bool { return t.Failed() || calls[i].Load() > before+6 })
		}
	}
	for generation := 1; generation <= 4; generation++ {
		awaitCalls()
		next := startHTTPTask(t, a, fmt.Sprint(generation), handle)
		a.setInstances(web, next.address)
		awaitCalls()
		if generation%2 == 0 { // otherwise the proxy resets the connections
			task.CloseClientConnections()
		}
		a.must(task.proxy.stop())
		task = next
	}
	awaitCalls()
	idle.mustReach(t, "4")
}

func TestKeepAlive_WithdrawnInstanceIsTheLastOne(t *testing.T) {
	a := newAgent(t)
	web := a.caller(Config{}, startHTTPTask(t, a, "old", echoBody).address)
	client := newPoster(t, web.at["api"])
	client.mustReach(t, "old")
	for _, instances := range [][]string{nil, {sockettest.UnusedAddress(t)}} {
		a.setInstances(web, instances...)
		client.mustReach(t, "old")
	}
}

func TestKeepAlive_NextInstanceHasClosedItsPort(t *testing.T) {
	a := newAgent(t)
	web := a.caller(Config{}, startHTTPTask(t, a, "old", echoBody).address)
	client := newPoster(t, web.at["api"])
	client.mustReach(t, "old")
	working := startHTTPTask(t, a, "new", echoBody)
	a.setInstances(web, a.sidecar(sockettest.UnusedAddress(t)), working.address, a.sidecar(sockettest.UnusedAddress(t)))
	client.mustReach(t, "new")
}

// A stream and an upgraded connection stay with their instance, whatever their data looks like.
func TestKeepAlive_StreamsStay(t *testing.T) {
	const request, response = "GET / HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
	for name, start := range map[string][2]string{
		"an upgrade":           {"GET / HTTP/1.1\r\nUpgrade: websocket\r\n\r\n", "HTTP/1.1 101 Switching Protocols\r\n\r\n"},
		"a tunnel":             {"CONNECT a:1 HTTP/1.1\r\n\r\n", response},
		"NTLM":                 {"GET / HTTP/1.1\r\nauthorization: ntlm abc\r\n\r\n", response},
		"a body without end":   {request, "HTTP/1.1 200 OK\r\n\r\n"},
		"bodies in both ways":  {"PUT / HTTP/1.1\r\nContent-Length: 999\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 999\r\n\r\n"},
		"another protocol":     {"PING\r\n", "+PONG\r\n"},
		"the preface of HTTP2": {"PRI * HTTP/2.0\r\n\r\n", response},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAgent(t)
			turns := [][2]string{start, {request, response}, {request, response}}
			application, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) {
				for _, turn := range turns {
					_, _ = io.ReadFull(conn, make([]byte, len(turn[0])))
					_, _ = io.WriteString(conn, turn[1])
				}
			})
			web := a.caller(Config{}, a.sidecar(application))
			other, accepted := sockettest.ServeAt(t, "127.0.0.1:0", func(net.Conn) {})
			conn := sockettest.Dial(t, web.at["api"])
			for _, turn := range turns {
				_, _ = io.WriteString(conn, turn[0])
				got := make([]byte, len(turn[1]))
				if _, err := io.ReadFull(conn, got); err != nil || string(got) != turn[1] {
					t.Fatalf("response = %q, %v; want %q", got, err, turn[1])
				}
				a.setInstances(web, other)
			}
			if accepted.Load() > 0 {
				t.Error("the proxy has tried to move the connection")
			}
		})
	}
}

func TestKeepAlive_ApplicationClosesIdleConnection(t *testing.T) {
	a := newAgent(t)
	task, now := startHTTPTask(t, a, "api", echoBody), &clock{}
	web := a.caller(Config{Now: now.now}, task.address)
	client := newPoster(t, web.at["api"])
	client.mustReach(t, "api")
	now.advance(2 * time.Minute)
	task.CloseClientConnections()
	testkit.Eventually(t, "the end of the connection", func() bool { return task.proxy.proxy.connections.count() == 0 })
	for _, step := range []struct {
		idle        time.Duration
		connections int64
	}{{0, 2}, {time.Second, 2}, {119 * time.Second, 3}} { // the last request would cross the close
		now.advance(step.idle)
		client.mustReach(t, "api")
		if got := task.proxy.proxy.metrics.Get(proxymetrics.InboundKey("api", tenancy.Default)).Forwarded.Load(); got != step.connections {
			t.Errorf("%d connections after a pause of %v, want %d", got, step.idle, step.connections)
		}
	}
	_ = client.Close()
	testkit.Eventually(t, "the end of the client's connection", func() bool { return web.proxy.connections.count() == 0 })
}

// A client may read until the connection ends. The close of an instance that is being replaced does not reach its clients.
func TestKeepAlive_CloseReachesSilentClient(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	a := newAgent(t)
	old, next := startHTTPTask(t, a, "old", echoBody), startHTTPTask(t, a, "new", echoBody)
	web := a.caller(Config{}, old.address)
	pooled := newPoster(t, web.at["api"])
	pooled.mustReach(t, "old")
	old.CloseClientConnections()
	a.setInstances(web, next.address)
	silent := newPoster(t, web.at["api"])
	silent.mustReach(t, "new")
	next.CloseClientConnections()
	if rest, err := io.ReadAll(silent.responses); len(rest) > 0 || err != nil {
		t.Errorf("ReadAll() = %q, %v; want the end of the connection", rest, err)
	}
	pooled.mustReach(t, "new")
}

func TestKeepAlive_DenialClosesIdleConnection(t *testing.T) {
	tier.In(t, "ci:race")
	a := newAgent(t)
	web := a.caller(Config{}, startHTTPTask(t, a, "api", echoBody).address)
	client := newPoster(t, web.at["api"])
	client.mustReach(t, "api")
	a.deny("web", true)
	testkit.Eventually(t, "the end of the client's connection", func() bool { return web.proxy.connections.count() == 0 })
}

// A proxy that is killed resets its connections, and so do some applications at their idle timeout.
func TestKeepAlive_IdleConnectionSurvivesReset(t *testing.T) {
	tier.In(t, "ci:race")
	a := newAgent(t)
	accepted := make(chan net.Conn, 2)
	server := httptest.NewUnstartedServer(http.HandlerFunc(echoBody))
	server.Config.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		accepted <- conn
		return ctx
	}
	server.Start()
	t.Cleanup(server.Close)
	api := a.start(Config{Settings: publicFor("api", server.Listener.Addr().String())})
	client := newPoster(t, a.caller(Config{}, api.at[PublicListener]).at["api"])
	client.mustReach(t, "")
	relay.Reset(<-accepted)
	_ = client.SetDeadline(time.Now().Add(closeDelay / 5))
	if _, err := client.Read(make([]byte, 1)); !sockets.IsTimeout(err) {
		t.Fatalf("Read() = %v, want an open connection", err)
	}
	testkit.Eventually(t, "the end of the connection", func() bool { return api.proxy.connections.count() == 0 })
	client.mustReach(t, "")

	relay.Reset(<-accepted)
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("Read() = %v without a further request, want a reset", err)
	}
}

// Pools open connections before they need them.
func TestKeepAlive_UnusedConnectionMoves(t *testing.T) {
	a := newAgent(t)
	old := startHTTPTask(t, a, "old", echoBody)
	web := a.caller(Config{}, old.address)
	first, second := newPoster(t, web.at["api"]), newPoster(t, web.at["api"])
	testkit.Eventually(t, "both connections", func() bool {
		key := proxymetrics.Key{Direction: proxymetrics.Outbound, Service: apiDestination, Destination: apiDestination}
		return web.proxy.metrics.Get(key).Open.Load() == 2
	})
	next := startHTTPTask(t, a, "new", echoBody)
	a.setInstances(web, next.address)
	first.mustReach(t, "new")
	a.must(old.proxy.stop())
	testkit.Eventually(t, "a new connection for the unused one", func() bool { return next.proxy.proxy.connections.count() == 2 })
	second.mustReach(t, "new")
}

var apiDestination = proxymetrics.Destination{ID: ca.ServiceID{Datacenter: "dc1", Service: "api", Scope: tenancy.Default}}
