package xds

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

const uploadSize = 900_000

// upload returns a request with a Content-Length.
func upload(path string, size int) (head, body string) {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: shop\r\nContent-Length: %d\r\n\r\n", path, size), strings.Repeat("a", size)
}

func send(t *testing.T, conn net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(conn, text); err != nil {
		t.Fatal(err)
	}
}

func responseOn(conn net.Conn) string {
	r, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err.Error()
	}
	defer r.Body.Close()
	body, _ := io.ReadAll(r.Body)
	return fmt.Sprint(r.StatusCode, " ", string(body))
}

func (a envoyAPI) allocatedMiB(t *testing.T) (n int) {
	t.Helper()
	_, text, _ := strings.Cut(get(t, string(a)+"/memory"), `"allocated": "`)
	if _, err := fmt.Sscanf(text, "%d", &n); err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return n >> 20
}

// startRequests sends the start of a request on each of n connections, and returns them once Envoy has all these requests.
func (a envoyAPI) startRequests(t *testing.T, address, start string, n int) []net.Conn {
	t.Helper()
	want := a.requests(t) + n
	conns := make([]net.Conn, n)
	for i := range conns {
		conns[i] = dialEnvoy(t, address)
		_ = conns[i].(*net.TCPConn).SetWriteBuffer(64 << 10) // Envoy has then read most of what was sent.
		send(t, conns[i], start)
	}
	testkit.Eventually(t, "Envoy has the requests", func() bool { return a.requests(t) >= want })
	return conns
}

// requests returns how many requests the listeners have received.
func (a envoyAPI) requests(t *testing.T) (sum int) {
	t.Helper()
	for line := range strings.Lines(a.stats(t, "^http.(public|upstream|ingress).*downstream_rq_total")) {
		var name string
		var n int
		if _, err := fmt.Sscan(line, &name, &n); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		sum += n
	}
	return sum
}

// countBody responds with the length of the request.
func countBody(w http.ResponseWriter, r *http.Request) {
	n, _ := io.Copy(io.Discard, r.Body)
	_, _ = fmt.Fprint(w, n)
}

// uploadApp responds to /early before it reads, and then sends the length to received. Each second request for /retried succeeds.
func uploadApp(t *testing.T, received chan<- int64) http.Handler {
	var attempts atomic.Int64
	app := http.NewServeMux()
	app.HandleFunc("/slow", countBody)
	app.HandleFunc("/early", func(w http.ResponseWriter, r *http.Request) {
		conn, buffered, err := http.NewResponseController(w).Hijack() // A handler ends a chunked response only by returning.
		if err != nil {
			panic(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n")
		n, _ := io.CopyN(io.Discard, buffered, r.ContentLength)
		received <- n
	})
	app.HandleFunc("/retried", func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		if attempts.Add(1)%2 == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = fmt.Fprint(w, n)
	})
	return app
}

// Other uploads have no effect on an upload.
func TestEnvoyUploads_BesideSlowOnes(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	const slowUploads = 120
	const chunked = "POST %s HTTP/1.1\r\nHost: shop\r\nTransfer-Encoding: chunked\r\n\r\n"
	received := make(chan int64, 1)
	app := httpInstance(t, uploadApp(t, received).ServeHTTP)
	all, addresses := serveAll(t, proxycfg.HTTP, app)
	delete(addresses, "an exposed path") // It streams all requests.
	envoy := startStatic(t, all, nil)
	gateway := addresses["an API gateway"]

	slow, _ := upload("/slow", 1<<20)
	for _, address := range addresses {
		envoy.startRequests(t, address, slow, slowUploads)
	}
	envoy.startRequests(t, gateway, fmt.Sprintf(chunked, "/slow"), slowUploads)

	for name, address := range addresses {
		for _, size := range []int{1000, 64<<10 + 1, uploadSize, 1 << 20} {
			head, body := upload("/early", size)
			conn := envoy.startRequests(t, address, head, 1)[0]
			_, _ = io.WriteString(conn, body) // A failed write shows in what the application reads.
			if got := responseOn(conn); got != "200 " {
				t.Fatalf("%s, %d bytes: response = %q, want 200", name, size, got)
			}
			if got := <-received; got != int64(size) {
				t.Errorf("%s: an acknowledged upload is truncated to %d bytes, want %d", name, got, size)
			}
		}
	}

	head, body := upload("/retried", 500_000) // Envoy 1.36 does not retry one of uploadSize that it has received whole.
	chunk := strings.Repeat("a", uploadSize)
	for size, request := range map[int]string{
		len(body):  head + body,
		len(chunk): fmt.Sprintf(chunked+"%x\r\n%s\r\n0\r\n\r\n", "/retried", len(chunk), chunk),
	} {
		if got, want := raw(t, gateway, request), fmt.Sprint("200 ", size); got != want {
			t.Errorf("response of a route that retries 503 = %q, want %q", got, want)
		}
	}
}

// The manual states this memory, and the settings that lower it. All senders pause before their last byte.
func TestEnvoyUploads_Memory(t *testing.T) {
	tier.In(t, "release:envoy")
	realenvoy.Path(t)
	const senders = 120
	type settings = map[string]any
	for _, c := range []struct {
		name    string
		calling bool
		config  settings
		maxMiB  int
	}{
		{name: "called", maxMiB: 130}, // measured: 109
		{name: "called, small buffer", config: settings{"http_request_buffer_kb": 64}, maxMiB: 30},                 // measured: 7
		{name: "calling, short retries", calling: true, config: settings{"http_retry_buffer_kb": 64}, maxMiB: 130}, // measured: 109
		{
			name: "calling, small buffers", calling: true, maxMiB: 30, // measured: 7
			config: settings{"http_request_buffer_kb": 64, "http_retry_buffer_kb": 64},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			app := httpInstance(t, countBody)
			sidecar := shop(allowed, configured("protocol", proxycfg.HTTP))
			maps.Copy(sidecar.Proxy.Proxy.Config, c.config)
			sidecar.Proxy.Address = "127.0.0.1"
			sidecar.Proxy.Port = takePorts(t, 1)[0]
			sidecar.Proxy.Proxy.LocalServicePort = app.Port
			address := fmt.Sprint("127.0.0.1:", sidecar.Proxy.Port)
			if c.calling {
				address = caller{t, sidecar}.add("api", proxycfg.HTTP, nil, map[string][]proxycfg.Endpoint{"api": {app}})
			}
			all, err := build(sidecar, Version{})
			if err != nil {
				t.Fatal(err)
			}
			envoy := startStatic(t, all, nil)

			before := envoy.allocatedMiB(t)
			head, body := upload("/", uploadSize)
			conns := envoy.startRequests(t, address, head+body[1:], senders)
			allocated := envoy.allocatedMiB(t) - before
			t.Logf("Envoy has allocated %d MiB", allocated)
			if allocated > c.maxMiB {
				t.Errorf("Envoy has allocated %d MiB, want at most %d", allocated, c.maxMiB)
			}
			for _, conn := range conns {
				send(t, conn, body[:1])
				if got, want := responseOn(conn), fmt.Sprint("200 ", uploadSize); got != want {
					t.Fatalf("response = %q, want %q", got, want)
				}
			}
		})
	}
}
