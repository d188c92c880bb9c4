package relays

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/test/support/testkit"
)

const checkerAgent = "ELB-HealthChecker/2.0"

// taskAddress stands for the address of a task.
var taskAddress = netip.MustParseAddr("127.0.0.7")

// balancedTask is an application behind the relay for a load balancer.
type balancedTask struct {
	addr  string // of the relay
	meter *callmeter.LoadBalancerMeter
}

func startBalancedTask(t *testing.T, serve func(net.Listener) error) *balancedTask {
	t.Helper()
	at := loopbackPorts(t, 2)
	from, to := netip.AddrPortFrom(taskAddress, at[0].Port()), at[1]
	app, err := net.Listen("tcp", to.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = app.Close() })
	go func() { _ = serve(app) }() // ends with the listener

	config := Application{Relays: []Relay{{From: from, To: to, LoadBalancer: true}}, Meter: callmeter.NewLoadBalancerMeter(nil)}
	stop, err := config.Serve(t.Context(), nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	testkit.Eventually(t, "the relay listens", func() bool { // as a TCP health check, which must not count
		conn, err := net.Dial("tcp", from.String())
		return err == nil && conn.Close() == nil
	})
	return &balancedTask{addr: from.String(), meter: config.Meter}
}

func (b *balancedTask) dial(t *testing.T) *net.TCPConn {
	t.Helper()
	conn, err := net.Dial("tcp", b.addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.(*net.TCPConn)
}

// checkCounts is for calls whose responses have arrived: the meter sees data before its receiver.
func (b *balancedTask) checkCounts(t *testing.T, requests, connections, errors uint64) {
	t.Helper()
	got := b.meter.EndPeriod(time.Now()).Traffic
	if got.Requests != requests || got.Connections != connections || got.Errors != errors {
		t.Errorf("the meter has %+v, want %d requests, %d connections and %d errors", got, requests, connections, errors)
	}
}

// serveStatus responds with the status in the path, and with the client's address.
func serveStatus(l net.Listener) error {
	server := &http.Server{ReadHeaderTimeout: time.Minute, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, _ := strconv.Atoi(r.URL.Path[1:])
		w.WriteHeader(status)
		_, _ = io.WriteString(w, r.RemoteAddr)
	})
	return server.Serve(l)
}

func TestLoadBalancer_CountsAsTheClient(t *testing.T) {
	for _, version := range []string{"HTTP/1", "HTTP/2"} {
		t.Run(version, func(t *testing.T) {
			task := startBalancedTask(t, serveStatus)
			protocols := new(http.Protocols)
			protocols.SetHTTP1(version == "HTTP/1")
			protocols.SetUnencryptedHTTP2(version == "HTTP/2")
			shared := &http.Transport{Protocols: protocols}
			defer shared.CloseIdleConnections()

			random := rand.New(rand.NewPCG(1, 2))
			var calls, failed uint64
			for range 300 {
				status := []int{200, 200, 404, 500, 503}[random.IntN(5)]
				header := http.Header{"User-Agent": {checkerAgent}}
				transport := &http.Transport{Protocols: protocols, DisableKeepAlives: true}
				kind := random.IntN(4) // 0 is a health check
				if kind > 0 {
					header.Set("X-Forwarded-Proto", "https") // 1 is a customer who claims to be one
					calls++
					failed += uint64(status / 500)
				}
				if kind > 1 {
					header.Set("User-Agent", "Mozilla/5.0")
					transport = shared
				}
				checkResponse(t, transport, fmt.Sprintf("http://%s/%d", task.addr, status), header)
			}
			task.checkCounts(t, calls, 0, failed)
		})
	}
}

func checkResponse(t *testing.T, transport *http.Transport, url string, header http.Header) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header = header
	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	client, err := io.ReadAll(response.Body)
	if err != nil || !strings.HasSuffix(url, fmt.Sprint("/", response.StatusCode)) || !bytes.HasPrefix(client, []byte("127.0.0.7:")) {
		t.Fatalf("GET %s = %s for the client %s, %v; want that status for the task's address", url, response.Status, client, err)
	}
}

func TestLoadBalancer_GRPC(t *testing.T) {
	server := grpc.NewServer()
	defer server.Stop()
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	task := startBalancedTask(t, server.Serve)

	for _, forwarded := range []bool{false, true} {
		channel, err := grpc.NewClient(task.addr, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUserAgent(checkerAgent))
		if err != nil {
			t.Fatal(err)
		}
		ctx := t.Context()
		if forwarded {
			ctx = metadata.AppendToOutgoingContext(ctx, "x-forwarded-for", "192.0.2.1")
		}
		for range 3 {
			if _, err := grpc_health_v1.NewHealthClient(channel).Check(ctx, &grpc_health_v1.HealthCheckRequest{}); err != nil {
				t.Fatal(err)
			}
		}
		if channel.Invoke(ctx, "/AWS.ALB/healthcheck", &grpc_health_v1.HealthCheckRequest{}, nil) == nil {
			t.Fatal("an unknown method has succeeded")
		}
		_ = channel.Close()
	}
	task.checkCounts(t, 4, 0, 1)
}

func TestLoadBalancer_WebSocket(t *testing.T) {
	task := startBalancedTask(t, func(l net.Listener) error {
		echo := websocket.Handler(func(c *websocket.Conn) { _, _ = io.Copy(c, c) })
		return (&http.Server{Handler: echo, ReadHeaderTimeout: time.Minute}).Serve(l)
	})
	socket, err := websocket.Dial("ws://"+task.addr, "", "http://shop.example")
	if err != nil {
		t.Fatal(err)
	}
	for _, message := range []string{"a", "GET / HTTP/1.1\r\n\r\n", "HTTP/1.1 500 Error\r\n\r\n"} {
		var got string
		if err := websocket.Message.Send(socket, message); err != nil {
			t.Fatal(err)
		}
		if err := websocket.Message.Receive(socket, &got); err != nil || got != message {
			t.Fatalf("the echo of %q is %q, %v", message, got, err)
		}
	}
	_ = socket.Close()
	task.checkCounts(t, 1, 0, 0)
}

func serveEach(handle func(net.Conn)) func(net.Listener) error {
	return func(l net.Listener) error {
		for {
			conn, err := l.Accept()
			if err != nil {
				return err
			}
			go func() {
				defer conn.Close()
				handle(conn)
			}()
		}
	}
}

func TestLoadBalancer_UnchangedBytes(t *testing.T) {
	task := startBalancedTask(t, serveEach(func(conn net.Conn) { _, _ = io.Copy(conn, conn) }))
	noise := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for _, start := range []string{
		"", "GET /ä HTTP/1.1\nhOsT :  a\n\n", "POST / HTTP/1.1\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n",
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "GET /" + strings.Repeat("a", 1<<20), strings.Repeat("GET / HTTP/1.1\r\n\r\n", 10000),
	} {
		conn, sent := task.dial(t), slices.Concat([]byte(start), noise)
		go func() {
			_, _ = conn.Write(sent) // the comparison fails too
			_ = conn.CloseWrite()
		}()
		if got, err := io.ReadAll(conn); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("the echo of %.40q has %d bytes, %v; want the %d that were sent", start, len(got), err, len(sent))
		}
	}
}

// A database greets a TCP health check as it does a client.
func TestLoadBalancer_ServerSpeaksFirst(t *testing.T) {
	task := startBalancedTask(t, serveEach(func(conn net.Conn) {
		_, _ = io.WriteString(conn, "hello\n")
		_, _ = io.Copy(conn, conn)
	}))
	for _, sent := range []string{"", "", "query\n"} {
		conn := task.dial(t)
		if _, err := bufio.NewReader(conn).ReadString('\n'); err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, sent) // the read fails too
		_ = conn.CloseWrite()
		if got, err := io.ReadAll(conn); err != nil || string(got) != sent {
			t.Fatalf("the echo of %q is %q, %v", sent, got, err)
		}
	}
	task.checkCounts(t, 0, 1, 0)
}

func TestLoadBalancer_ConnectionLimit(t *testing.T) {
	balancer := &loadBalancer{meter: callmeter.NewLoadBalancerMeter(nil), limit: 2, log: slog.New(slog.DiscardHandler)}
	at := loopbackPorts(t, 2)
	ctx, cancel := context.WithCancel(t.Context())
	var listeners Listeners
	defer listeners.Close()
	defer cancel()
	echo := func(conn net.Conn) {
		defer conn.Close()
		_, _ = io.Copy(conn, conn)
	}
	dial := func() net.Conn {
		conn, _ := net.Dial("tcp", at[1].String())
		return conn
	}
	for i, handle := range []func(net.Conn){func(conn net.Conn) { balancer.serve(ctx, conn, dial) }, echo} {
		if err := listeners.ServeTCP(at[i], handle); err != nil {
			t.Fatal(err)
		}
	}

	var open []net.Conn
	connect := func() bool {
		conn, err := net.Dial("tcp", at[0].String())
		if err != nil {
			return false
		}
		open = append(open, conn)
		t.Cleanup(func() { _ = conn.Close() })
		_, _ = conn.Write([]byte{0}) // the read fails too
		_, err = conn.Read(make([]byte, 1))
		return err == nil
	}
	if got := []bool{connect(), connect(), connect()}; !slices.Equal(got, []bool{true, true, false}) {
		t.Errorf("three connections work: %v, want the first two", got)
	}
	if got := balancer.meter.EndPeriod(time.Now()).Failures; len(got) != 1 || got[0].Cause != callstats.Overload || got[0].Failed != 1 {
		t.Errorf("the failures are %+v, want one at the limit", got)
	}
	_ = open[0].Close()
	testkit.Eventually(t, "a closed connection makes room", connect)
}
