package callmeter

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
)

func requestFor(start string) string { return start + " HTTP/1.1\r\n\r\n" }

func responseWith(status int) string {
	return fmt.Sprintf("HTTP/1.1 %d x\r\nContent-Length: 0\r\n\r\n", status)
}

var longTarget = "/" + strings.Repeat("a", requeststats.MaxTarget-1)

var lineCases = []struct{ name, client, server, want string }{
	{
		name: "pipelining", client: requestFor("GET /a?secret") + requestFor("HEAD /b#secret") + requestFor("PUT /c"),
		server: responseWith(200) + responseWith(100) + responseWith(404), want: "GET /a 200, HEAD /b 404, PUT /c no response",
	},
	{name: "a websocket", client: requestFor("GET /a"), server: responseWith(101) + responseWith(500), want: "GET /a 101"},
	{name: "a truncated body", client: requestFor("GET /a"), server: chunkedHead + "5\r\na", want: "GET /a 200"},
	{name: "no HTTP response", client: requestFor("GET /a"), server: "hello\r\n", want: "GET /a no response"},
	{name: "a space in the target", client: requestFor("GET /a b?c secret"), server: responseWith(400), want: "GET /a b 400"},
	{name: "no target", client: requestFor("GET"), server: responseWith(400), want: "GET  400"},
	{name: "too long", client: requestFor("GET " + longTarget + "secret"), server: responseWith(414), want: "GET " + longTarget + " 414"},
	{name: "another protocol", client: "*1\r\n$4\r\nPING\r\n", server: "+PONG\r\n"},
}

func TestMeter_ExactResultsOfHTTP1(t *testing.T) {
	for _, tc := range lineCases {
		var log callLog
		m := log.newMeter(time.Now)
		m.ClientData([]byte(tc.client))
		if kept := m.http.pendingLines.text; bytes.Contains(kept[:cap(kept)], []byte("secret")) {
			t.Errorf("%s: the meter keeps %q", tc.name, kept)
		}
		m.ServerData([]byte(tc.server))
		m.Truncate()
		m.Close()
		if got := strings.Join(log.lines, ", "); got != tc.want {
			t.Errorf("%s: the results are %q, want %q", tc.name, got, tc.want)
		}
	}
}

// A meter counts and moves a connection alike with and without request lines, and no line has a query.
func FuzzRequestLines(f *testing.F) {
	for _, tc := range lineCases {
		f.Add([]byte(tc.client), []byte(tc.server), uint64(1))
	}
	client, server := grpcFrames("0", "14")
	f.Add(client, append([]byte("\x00\x00\x00\x04\x00\x00\x00\x00\x00"), server...), uint64(2))
	f.Fuzz(func(t *testing.T, client, server []byte, seed uint64) {
		type outcome struct {
			traffic callstats.Traffic
			channel ChannelState
			idle    bool
		}
		run := func(follow bool) (o outcome) {
			now := time.Unix(1, 0)
			m := New(func() time.Time { return now }, now, func(r *Result) {
				o.traffic.Add(&r.Traffic)
				target := r.Request.Target
				if bytes.ContainsAny(target, "?#") || len(target) > requeststats.MaxTarget {
					t.Errorf("the target is %q", target)
				}
				uncounted := r.Exact == requeststats.Unknown || r.Exact == requeststats.Truncated
				if (r.Requests == 0) != uncounted {
					t.Errorf("%d requests have the status %v", r.Requests, r.Exact)
				}
			})
			if follow {
				m.FollowRequestLines(true, 1)
			}
			random := rand.New(rand.NewPCG(seed, 0))
			inPieces(random, client, func(piece []byte) { m.ClientData(piece) }, func() {})
			inPieces(random, server, func(piece []byte) { m.ServerData(piece) }, func() {})
			o.channel = m.Channel()
			o.idle = m.Idle()
			m.Close()
			return o
		}
		if got, want := run(true), run(false); got != want {
			t.Errorf("with request lines: %+v, without: %+v", got, want)
		}
	})
}

// frameWriter writes the frames of one side to a meter.
type frameWriter struct {
	*http2.Framer
	encoder *blockEncoder
}

type writerFunc func([]byte)

func (w writerFunc) Write(data []byte) (int, error) {
	w(data)
	return len(data), nil
}

func openChannel(observe func(bool, []byte, error)) (client, server frameWriter) {
	side := func(client bool) frameWriter {
		return frameWriter{http2.NewFramer(writerFunc(func(data []byte) { observe(client, data, nil) }), nil), newBlockEncoder()}
	}
	observe(true, []byte(http2.ClientPreface), nil)
	_ = side(false).WriteSettings()
	return side(true), side(false)
}

// headers writes headers in the form "name=value name=value".
func (w frameWriter) headers(id uint32, endsStream bool, text string) {
	block := w.encoder.block(strings.Fields(text)...)
	_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndHeaders: true, EndStream: endsStream, BlockFragment: block})
}

func TestMeter_ExactResultsOfHTTP2(t *testing.T) {
	const begun = ":status=200 content-type=application/grpc"
	for _, tc := range []struct{ name, headers, end, want string }{
		{name: "an error of HTTP", headers: ":status=503", want: "503"},
		{name: "errors of both", end: ":status=401 content-type=application/grpc grpc-status=16", want: "gRPC Unauthenticated"},
		{name: "an error of HTTP with OK", end: ":status=500 content-type=application/grpc grpc-status=0", want: "500"},
		{name: "an invalid status", headers: begun, end: "grpc-status=x", want: "gRPC Unknown"},
		{name: "trailers without a status", headers: begun, end: "a=b", want: "no response"},
		{name: "no trailers", headers: begun, end: "data", want: "no response"},
		{name: "gRPC-Web", headers: begun + "-web", end: "data", want: "200"},
		{name: "the client gives up", end: "cancel", want: "abandoned"},
		{name: "the client ends a stream", headers: begun, end: "cancel", want: "gRPC Canceled"},
		{name: "the client ends a download", headers: ":status=200", end: "cancel", want: "200"},
		{name: "the server dies", headers: begun, want: "no response"},
		{name: "the server dies during a long stream", headers: begun, end: "wait", want: "no response"},
	} {
		var log callLog
		now := time.Unix(1, 0)
		m := log.newMeter(func() time.Time { return now })
		client, server := openChannel(m.Observe)
		client.headers(1, true, ":method=POST :path=/a")
		_ = server.WriteRSTStream(1, http2.ErrCodeRefusedStream) // Only the retry counts.
		client.headers(3, true, ":method=POST :path=/a")
		if tc.headers != "" {
			server.headers(3, false, tc.headers)
		}
		switch tc.end {
		case "":
		case "wait":
			now = now.Add(2 * streamAge)
		case "data":
			_ = server.WriteData(3, true, nil)
		case "cancel":
			_ = client.WriteRSTStream(3, http2.ErrCodeCancel)
		default:
			server.headers(3, true, tc.end)
		}
		m.Close()
		if want := []string{"POST /a " + tc.want}; !slices.Equal(log.lines, want) || m.streams.pendingLines != 0 {
			t.Errorf("%s: the results are %q with %d bytes left, want %q", tc.name, log.lines, m.streams.pendingLines, want)
		}
	}
}

func TestMeter_UndecodableRequestIsCounted(t *testing.T) {
	var log callLog
	m := log.newMeter(time.Now)
	client, server := openChannel(m.Observe)
	_ = client.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, EndHeaders: true, BlockFragment: []byte("\x44\x09/a")})
	client.headers(3, true, ":method=GET :path=/b")
	server.headers(1, true, ":status=400")
	server.headers(3, true, ":status=500")
	if want := []string{"400", "500"}; !slices.Equal(log.lines, want) || !m.Channel().Movable {
		t.Errorf("the results are %q with %+v, want %q on a movable channel", log.lines, m.Channel(), want)
	}
}

// sendLongRequests sends requests that get no response.
func sendLongRequests(observe func(bool, []byte, error), framed bool, count int) {
	if !framed {
		observe(true, bytes.Repeat([]byte(requestFor("GET "+longTarget)), count), nil)
		return
	}
	client, _ := openChannel(observe)
	for n := range count {
		client.headers(uint32(2*n+1), true, ":method=GET :path="+longTarget)
	}
}

func TestMeter_ManyPendingRequests(t *testing.T) {
	const count = 1000
	for _, framed := range []bool{false, true} {
		var log callLog
		m := log.newMeter(time.Now)
		sendLongRequests(m.Observe, framed, count)
		m.Close()
		kept := strings.Count(strings.Join(log.lines, ""), longTarget)
		if want := maxPendingLines / len(longTarget); len(log.lines) != count || kept < want-1 || kept > want {
			t.Errorf("HTTP/2 = %t: %d results have %d targets, want %d with %d", framed, len(log.lines), kept, count, want)
		}
	}
}

// newRecordingMeter returns a meter that records paths, and a function that returns its report.
func newRecordingMeter() (*LoadBalancerMeter, func() *requeststats.Report) {
	m, now := newBalancerMeter()
	m.Requests = &requeststats.Recorder{}
	m.Requests.SetPaths(true)
	return m, func() (report *requeststats.Report) {
		m.Requests.Flush(context.Background(), *now, func(_ context.Context, r *requeststats.Report) error {
			report = r
			return nil
		})
		return report
	}
}

func TestLoadBalancerMeter_RequestLinesCostNoCounts(t *testing.T) {
	const connections, requests = 400, 100 // Their lines alone exceed maxHeldBytes.
	for _, framed := range []bool{false, true} {
		m, report := newRecordingMeter()
		var open []*LoadBalancerConn
		for range connections {
			c := m.Open()
			sendLongRequests(c.Observe, framed, requests)
			open = append(open, c)
		}
		if held := m.held.Load(); held < maxHeldBytes/2 || held > maxHeldBytes {
			t.Errorf("HTTP/2 = %t: the meters hold %d bytes, want %d to %d", framed, held, maxHeldBytes/2, maxHeldBytes)
		}
		for _, c := range open {
			c.Close()
		}
		if got := report().LoadBalancer[requeststats.NoResponse]; got != connections*requests {
			t.Errorf("HTTP/2 = %t: %d requests are counted, want %d", framed, got, connections*requests)
		}
	}
}

func TestLoadBalancerMeter_PathsTurnedOnLater(t *testing.T) {
	m, report := newRecordingMeter()
	m.Requests.SetPaths(false)
	client, server := openChannel(m.Open().Observe)
	for _, id := range []uint32{1, 3} {
		client.headers(id, true, ":method=PUT :path=/upload")
		server.headers(id, true, ":status=502")
		m.Requests.SetPaths(true)
	}
	checker := m.Open()
	checker.Observe(true, []byte(checkerRequest), nil)
	checker.Observe(false, []byte(responseWith(503)), nil)

	got := report()
	want := requeststats.Request{Caller: requeststats.Caller{LoadBalancer: true}, Method: "PUT", Path: "/upload", Status: 502}
	if !maps.Equal(got.LoadBalancer, requeststats.Counts{502: 2}) {
		t.Errorf("the statuses are %v, want two of 502", got.LoadBalancer)
	}
	if len(got.Failures) != 1 || got.Failures[0].Request != want || got.Failures[0].Count != 1 {
		t.Errorf("the failures are %+v, want one of %+v", got.Failures, want)
	}
}

func TestLoadBalancerMeter_ListsTruncatedResponses(t *testing.T) {
	m, report := newRecordingMeter()
	for path, end := range map[string]func(*LoadBalancerConn){
		"/cut":      func(*LoadBalancerConn) {},
		"/complete": func(c *LoadBalancerConn) { c.Observe(false, []byte("0\r\n\r\n"), nil) },
		"/left":     func(c *LoadBalancerConn) { c.Observe(true, nil, io.EOF) },
	} {
		c := m.Open()
		c.Observe(true, []byte(requestFor("GET "+path)), nil)
		c.Observe(false, []byte(chunkedHead), nil)
		end(c)
		c.Observe(false, nil, io.EOF)
		c.Close()
	}
	got := report()
	if len(got.Failures) != 1 || got.Failures[0].Path != "/cut" || got.Failures[0].Status != requeststats.Truncated {
		t.Errorf("the failures are %+v, want only /cut", got.Failures)
	}
	if calls := m.EndPeriod(time.Now()).Traffic; calls.Requests != 3 || calls.Errors != 0 || got.LoadBalancer[200] != 3 {
		t.Errorf("the counts are %+v and %v, want three of 200", calls, got.LoadBalancer)
	}
}

func TestMeter_ListsTruncatedResponsesOfHTTP2(t *testing.T) {
	const ok, listed = ":status=200", "200, /a truncated"
	for _, tc := range []struct{ name, method, headers, steps, want string }{
		{name: "the server resets the stream", headers: ok, steps: "reset", want: listed},
		{name: "the server closes the connection", headers: ok, steps: "close", want: listed},
		{name: "the server does both", headers: ok, steps: "reset close", want: listed},
		{name: "a reset after the body", headers: ok, steps: "end reset close", want: "200"},
		{name: "a reset after the trailers", headers: ok, steps: "trailers reset close", want: "200"},
		{name: "the client cancels", headers: ok, steps: "cancel reset close", want: "200"},
		{name: "the client leaves", headers: ok, steps: "leave reset close", want: "200"},
		{name: "a long stream", headers: ok, steps: "wait reset close", want: "200"},
		{name: "a tunnel", method: "CONNECT", headers: ok, steps: "reset close", want: "200"},
		{name: "an error is listed once", headers: ":status=500", steps: "reset close", want: "500"},
		{name: "gRPC is listed once", headers: ok + " content-type=application/grpc", steps: "reset close", want: "no response"},
	} {
		var results []string
		now := time.Unix(1, 0)
		m := New(func() time.Time { return now }, now, func(r *Result) {
			if r.Traffic == (callstats.Traffic{}) {
				results = append(results, fmt.Sprintf("%s %v", r.Request.Target, r.Exact))
			} else {
				results = append(results, r.Exact.String())
			}
		})
		m.FollowRequestLines(true, 1)
		client, server := openChannel(m.Observe)
		client.headers(1, false, ":path=/a :method="+cmp.Or(tc.method, "POST"))
		server.headers(1, false, tc.headers)
		_ = server.WriteData(1, false, []byte("start"))

		steps := map[string]func(){
			"end":      func() { _ = server.WriteData(1, true, nil) },
			"trailers": func() { server.headers(1, true, "a=b") },
			"reset":    func() { _ = server.WriteRSTStream(1, http2.ErrCodeInternal) },
			"close":    func() { m.Observe(false, nil, io.EOF) },
			"cancel":   func() { _ = client.WriteRSTStream(1, http2.ErrCodeCancel) },
			"leave":    func() { m.Observe(true, nil, io.EOF) },
			"wait":     func() { now = now.Add(streamAge) },
		}
		for step := range strings.FieldsSeq(tc.steps) {
			steps[step]()
		}
		m.Close()
		if got := strings.Join(results, ", "); got != tc.want || m.streams.pendingLines != 0 {
			t.Errorf("%s: the results are %q with %d bytes left, want %q", tc.name, got, m.streams.pendingLines, tc.want)
		}
	}
}

func TestLoadBalancerMeter_CallAllocatesNothing(t *testing.T) {
	for _, status := range []int{200, 500} {
		m, _ := newRecordingMeter()
		c := m.Open()
		request, response := []byte(requestFor("GET /orders/1234/items?page=2")), []byte(responseWith(status))
		got := testing.AllocsPerRun(100, func() {
			c.Observe(true, request, nil)
			c.Observe(false, response, nil)
		})
		if got > 0 {
			t.Errorf("a call with the status %d makes %v allocations, want none", status, got)
		}
	}
}
