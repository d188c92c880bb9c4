package callmeter

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
)

// Data begins with > from the client and with < from the server; a sign alone closes the side, and "" is a pause.
func TestRequestMeter(t *testing.T) {
	const get, ok = "> GET / HTTP/1.1\r\n\r\n", "< HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
	const put, begun = "> PUT / HTTP/1.1\r\nContent-Length: 18\r\n\r\n", "< HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n"
	const failed, interim = "< HTTP/1.1 503 Unavailable\r\nContent-Length: 0\r\n\r\n", "< HTTP/1.1 100 Continue\r\n\r\n"
	for _, c := range []struct {
		name string
		data []string
		want callstats.Traffic
	}{
		{"two requests", []string{get, ok, get, failed}, callstats.Traffic{Requests: 2, Errors: 1}},
		{"a body in parts", []string{put, get, begun, "< re", "< st"}, callstats.Traffic{Requests: 1}},
		{"a response before the end of the request", []string{put, ok, get, "<"}, callstats.Traffic{Requests: 1}},
		{"the client waits for 100 Continue", []string{put, interim, "> body", ok}, callstats.Traffic{Requests: 1}},
		{"100 Continue with the response", []string{put, interim + interim[2:] + ok[2:], "<"}, callstats.Traffic{Requests: 1}},
		{"pipelined requests", []string{get + get[2:] + get[2:], ok + failed[2:], "<"}, callstats.Traffic{Requests: 3, Errors: 2}},
		{"lines without CR", []string{"> GET / HTTP/1.0\n\n", "< HTTP/1.0 200 OK\n\nbody", "<"}, callstats.Traffic{Requests: 1}},
		{"an odd request", []string{"> GET /%z z HTTP/1.1\r\nContent-Length: x\r\n\r\n", ok, "<"}, callstats.Traffic{Requests: 1}},
		{"an odd response", []string{get, "< HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n", "<"}, callstats.Traffic{Requests: 1}},
		{"NTLM", []string{"> GET / HTTP/1.1\r\nAuthorization: NTLM a\r\n\r\n", ok, get, ok}, callstats.Traffic{Requests: 2}},
		{"no HTTP response", []string{get, "< hello"}, callstats.Traffic{Requests: 1, Errors: 1}},
		{"a long request line", []string{"> GET /" + strings.Repeat("x", 99), "> x HTTP/1.1\r\n\r\n", ok}, callstats.Traffic{Requests: 1}},
		{"no response", []string{get, "<"}, callstats.Traffic{Requests: 1, Errors: 1}},
		{"the client gives up", []string{get, ">", "<"}, callstats.Traffic{Requests: 1, Errors: 1}},
		{"the server hangs", []string{get, "", ">"}, callstats.Traffic{Requests: 1, Errors: 1}},
		{"a response after the deadline", []string{get, "", ">", ok, "<"}, callstats.Traffic{Requests: 1, Errors: 1}},
		{"the client ends a stream", []string{get, ok, "", ">", "<"}, callstats.Traffic{Requests: 1}},
		{"the client closes its side first", []string{get, ">", ok, "<"}, callstats.Traffic{Requests: 1}},
		{"an idle connection is closed", []string{get, ok, "<", ">"}, callstats.Traffic{Requests: 1}},
		{"a websocket", []string{get, "< HTTP/1.1 101 Switching Protocols\r\n\r\n", get, ok}, callstats.Traffic{Requests: 1}},
		{"HTTP/2 to a server of HTTP/1", []string{"> PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", ok}, callstats.Traffic{Requests: 1, Errors: 1}},
		{"the server sends first", []string{"< 220 ready\r\n", "> HELO me\r\n", "< 250 ok"}, callstats.Traffic{Connections: 1}},
		{"another protocol", []string{"> *1\r\n$4\r\nPING\r\n", "< +PONG"}, callstats.Traffic{Connections: 1}},
		{"no data", []string{">", "<"}, callstats.Traffic{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			now, got := time.Unix(0, 0), callstats.Traffic{}
			m := New(func() time.Time { return now }, now, func(r *Result) { got.Add(&r.Traffic) })
			for _, d := range c.data {
				if d == "" {
					now = now.Add(time.Second)
					continue
				}
				if len(d) == 1 {
					m.end(d == ">")
					continue
				}
				now = now.Add(20 * time.Millisecond)
				if d[0] == '>' {
					m.ClientData([]byte(d[2:]))
				} else {
					m.ServerData([]byte(d[2:]))
				}
			}
			measured := got.Latency
			if got.Latency, got.Codes = (callstats.Latencies{}), (callstats.Codes{}); got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
			if ms, some := measured.Quantile(1); c.want.Requests > c.want.Errors && (!some || ms != 25) {
				t.Errorf("latencies %v", measured)
			}
		})
	}
}

func TestRequestMeter_StatusOfPipelinedRequest(t *testing.T) {
	var got []int
	m := New(time.Now, time.Now(), func(r *Result) { got = append(got, r.Status) })
	m.ClientData([]byte("GET / HTTP/1.1\r\n\r\n"))
	m.ServerData([]byte("HTTP/1.1 404 Not Found\r\nContent-Length: 4\r\n\r\n"))
	m.ClientData([]byte("GET / HTTP/1.1\r\n\r\n"))
	m.ServerData([]byte("restHTTP/1.1 502 Bad Gateway\r\n\r\n"))
	if !slices.Equal(got, []int{404, 502}) {
		t.Errorf("got %v", got)
	}
}

// Java's HttpURLConnection reuses a connection unless the response announces its close, and retries the request that gets lost.
// The steps are written as for TestRequestMeter.
func TestRequestMeter_RequestedClose(t *testing.T) {
	const get, ok = "> GET /plain HTTP/1.1\r\n\r\n", "< HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
	const closing = "> GET /close HTTP/1.1\r\nConnection: close\r\n\r\n"
	const served = "GET /close 200"
	for _, c := range []struct {
		name  string
		steps []string
		want  string
	}{
		{name: "the next request crosses the close", steps: []string{closing, ok, closing, "<", ">"}, want: served},
		{name: "the next request follows the close", steps: []string{closing, ok, "<", closing, ">"}, want: served},
		{name: "the client notices the close late", steps: []string{closing, ok, "<", closing, "", ">"}, want: served},
		{name: "the write of the next request fails", steps: []string{closing, ok, closing}, want: served},
		{name: "pipelined requests", steps: []string{get, closing, get, get, ok, ok, "<"}, want: "GET /plain 200, " + served},
		{name: "HTTP/1.0", steps: []string{"> GET /close HTTP/1.0\r\n\r\n", ok, get, "<"}, want: served},
		{name: "another case", steps: []string{"> GET /close HTTP/1.1\r\nconnection: CLOSE\r\n\r\n", ok, get, "<"}, want: served},
		{name: "a list", steps: []string{"> GET /close HTTP/1.1\r\nConnection: close, TE\r\n\r\n", ok, get, "<"}, want: served},
		{name: "an interim response", steps: []string{closing, "< HTTP/1.1 100 Continue\r\n\r\n", ok, get, "<"}, want: served},

		{name: "no close is requested", steps: []string{get, ok, get, "<"}, want: "GET /plain 200, GET /plain no response"},
		{
			name: "HTTP/1.0 with keep-alive", steps: []string{"> GET /plain HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n", ok, get, "<"},
			want: "GET /plain 200, GET /plain no response",
		},
		{name: "the request itself gets no response", steps: []string{get, ok, closing, "<"}, want: "GET /plain 200, GET /close no response"},
		{name: "the server stays and hangs", steps: []string{closing, ok, closing, "", ">", "<"}, want: served + ", GET /close abandoned"},
		{
			name: "the server stays and dies later", steps: []string{closing, ok, closing, ok, closing, "<"},
			want: served + ", " + served + ", GET /close no response",
		},
		{
			name: "the server dies in its next response", steps: []string{closing, ok, closing, "< HTTP/1.1 2", "<"},
			want: served + ", GET /close no response",
		},
	} {
		var log callLog
		now := time.Unix(1, 0)
		m := log.newMeter(func() time.Time { return now })
		for _, step := range c.steps {
			switch step {
			case "":
				now = now.Add(time.Second)
			case "<", ">":
				m.Observe(step == ">", nil, io.EOF)
			default:
				m.Observe(step[0] == '>', []byte(step[2:]), nil)
			}
		}
		m.Close()
		if got := strings.Join(log.lines, ", "); got != c.want {
			t.Errorf("%s: the results are %q, want %q", c.name, got, c.want)
		}
	}
}
