package xds

import (
	"bufio"
	"fmt"
	"io"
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

// startBudgeted runs the listeners of serveAll that have a budget.
func startBudgeted(t *testing.T, app http.HandlerFunc) (envoyAPI, map[string]string) {
	realenvoy.Path(t)
	all, addresses := serveAll(t, proxycfg.HTTP, httpInstance(t, app))
	delete(addresses, "an exposed path")
	return startStatic(t, all, nil), addresses
}

func uploadHead(path string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: shop\r\nContent-Length: %d\r\n\r\n", path, uploadSize)
}

// uploads returns a whole request in each framing.
func uploads(path string) map[string]string {
	body := strings.Repeat("a", uploadSize)
	const chunked = "POST %s HTTP/1.1\r\nHost: shop\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n"
	return map[string]string{
		"with a length": uploadHead(path) + body,
		"chunked":       fmt.Sprintf(chunked, path, uploadSize, body),
	}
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

// countBody responds with the length of the request, and with any header of the budget.
func countBody(w http.ResponseWriter, r *http.Request) {
	n, _ := io.Copy(io.Discard, r.Body)
	_, _ = fmt.Fprint(w, n, r.Header.Get("X-Lictor-Upload"))
}

func (a envoyAPI) allocatedMiB(t *testing.T) (n int) {
	t.Helper()
	_, text, _ := strings.Cut(get(t, string(a)+"/memory"), `"allocated": "`)
	if _, err := fmt.Sscanf(text, "%d", &n); err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return n >> 20
}

// All senders pause before their last byte.
func TestEnvoyUploads_BoundedMemory(t *testing.T) {
	tier.In(t, "ci:long")
	const senders, maxMiB = 150, 75 // they send 129 MiB
	envoy, addresses := startBudgeted(t, countBody)
	for name, address := range addresses {
		for framing, request := range uploads("/") {
			before, last := envoy.allocatedMiB(t), len(request)-1
			conns := make([]net.Conn, senders)
			for i := range conns {
				conns[i] = dialEnvoy(t, address)
				_ = conns[i].(*net.TCPConn).SetWriteBuffer(64 << 10) // so that Envoy has read most of what was sent
				send(t, conns[i], request[:last])
			}
			if got := envoy.allocatedMiB(t) - before; got > maxMiB {
				t.Errorf("%s, %s: Envoy has allocated %d MiB, want at most %d", name, framing, got, maxMiB)
			}
			for _, conn := range conns {
				send(t, conn, request[last:])
				if got, want := responseOn(conn), fmt.Sprint("200 ", uploadSize); got != want {
					t.Fatalf("%s, %s: response = %q, want %q", name, framing, got, want)
				}
				_ = conn.Close()
			}
		}
	}
}

// Together the uploads exceed the budget, so each has to return its part.
func TestEnvoyUploads_RetriedWithinBudget(t *testing.T) {
	tier.In(t, "ci:long")
	var attempts, aborted atomic.Int64
	envoy, addresses := startBudgeted(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/aborted" {
			aborted.Add(1)
			countBody(w, r)
			return
		}
		if attempts.Add(1)%2 == 0 {
			countBody(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	const count = 45
	address := addresses["an API gateway"] // which retries 503
	start := uploads("/aborted")["chunked"][:1000]
	for i := range int64(count) {
		conn := dialEnvoy(t, address)
		send(t, conn, start)
		testkit.Eventually(t, "the upload begins", func() bool { return aborted.Load() > i })
		_ = conn.Close()
	}
	testkit.Eventually(t, "Envoy has ended the uploads", func() bool { return envoy.busyListeners(t) == 0 })

	for framing, request := range uploads("/") {
		for i := range count {
			conn := dialEnvoy(t, address)
			send(t, conn, request)
			if got, want := responseOn(conn), fmt.Sprint("200 ", uploadSize); got != want {
				t.Fatalf("%s: response %d = %q, want %q", framing, i, got, want)
			}
		}
	}
}

// Beyond the budget an early response truncates its request, which the client must see. Aborted uploads return their part.
func TestEnvoyUploads_EarlyResponse(t *testing.T) {
	tier.In(t, "ci:long")
	var streamed atomic.Int64
	envoy, addresses := startBudgeted(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/early" {
			control := http.NewResponseController(w)
			_ = control.EnableFullDuplex()
			w.Header().Set("Content-Length", "2")
			_, _ = io.WriteString(w, "ok")
			_ = control.Flush()
		} else {
			streamed.Add(1)
		}
		_, _ = io.Copy(io.Discard, r.Body)
	})
	const senders, withinBudget = 40, 32 << 20 / uploadSize
	for name, address := range addresses {
		streamed.Store(0)
		conns := make([]net.Conn, senders)
		for i := range conns {
			conns[i] = dialEnvoy(t, address)
			send(t, conns[i], uploadHead("/"))
		}
		testkit.Eventually(t, name+" streams uploads", func() bool { return streamed.Load() >= senders-withinBudget })
		if got := raw(t, address, uploadHead("/early")); got != "502 ok" {
			t.Errorf("%s: the response to a truncated upload = %q, want status 502", name, got)
		}

		for _, conn := range conns {
			_ = conn.Close()
		}
		testkit.Eventually(t, "Envoy has ended the uploads", func() bool { return envoy.busyListeners(t) == 0 })
		if got := raw(t, address, uploads("/early")["with a length"]); got != "200 ok" {
			t.Errorf("%s: the response after aborted uploads = %q, want status 200", name, got)
		}
	}
}

// busyListeners returns the number of listeners with open requests.
func (a envoyAPI) busyListeners(t *testing.T) int {
	gauges := a.stats(t, "^http.(public|upstream|ingress).*downstream_rq_active")
	return strings.Count(gauges, "\n") - strings.Count(gauges, ": 0\n")
}
