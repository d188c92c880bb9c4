package httpserver_test

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
)

// BenchmarkTokenSelf is a token that reads itself, from the handler to the state.
func BenchmarkTokenSelf(b *testing.B) {
	w := routestest.NewWorld(b)
	req := httptest.NewRequest("GET", "/v1/acl/token/self", nil)
	req.Header.Set("X-Consul-Token", routestest.Management)
	out := &routestest.Sink{Set: http.Header{}}
	b.ReportAllocs()
	for b.Loop() {
		clear(out.Set)
		w.Handler.ServeHTTP(out, req)
		if out.Code > 200 {
			b.Fatal(out.Code)
		}
	}
}

// BenchmarkKVGet reads a key with a token, from the handler to the state. For comparison it also measures the router
// with an empty handler.
func BenchmarkKVGet(b *testing.B) {
	w := routestest.NewKVWorld(b)
	secret := w.Token("reader", `key_prefix "a/" { policy = "read" }`)
	bare := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`[{"LockIndex":0,"Key":"a/1","Flags":42,"Value":"dmFsdWU=","CreateIndex":12,"ModifyIndex":12}]`))
	})
	for _, c := range []struct {
		name    string
		handler http.Handler
	}{{"api", w.Handler}, {"bare", bare}} {
		b.Run(c.name, func(b *testing.B) {
			req := httptest.NewRequest("GET", "/v1/kv/a/1", nil)
			req.Header.Set("X-Consul-Token", secret)
			out := &routestest.Sink{Set: http.Header{}}
			b.ReportAllocs()
			for b.Loop() {
				clear(out.Set)
				c.handler.ServeHTTP(out, req)
				if out.Code > 200 {
					b.Fatal(out.Code)
				}
			}
		})
		b.Run(c.name+"/connections=64", func(b *testing.B) { benchmarkConnections(b, c.handler, secret) })
	}
}

// BenchmarkKVPut writes a key with a token, from the handler to the state.
func BenchmarkKVPut(b *testing.B) {
	w := routestest.NewKVWorld(b)
	value := strings.Repeat("x", 100)
	out := &routestest.Sink{Set: http.Header{}}
	b.ReportAllocs()
	for b.Loop() {
		clear(out.Set)
		req := httptest.NewRequest("PUT", "/v1/kv/a/1", strings.NewReader(value))
		req.Header.Set("X-Consul-Token", routestest.Management)
		w.Handler.ServeHTTP(out, req)
		if out.Code > 200 {
			b.Fatal(out.Code)
		}
	}
}

// benchmarkConnections reads over 64 connections that are kept alive.
func benchmarkConnections(b *testing.B, h http.Handler, secret string) {
	const connections = 64
	server := httpserver.NewServer(h, httpserver.Limits{}, slog.New(slog.DiscardHandler))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	go func() { _ = server.Serve(l) }()
	defer server.Close()
	request := []byte("GET /v1/kv/a/1 HTTP/1.1\r\nHost: a\r\nX-Consul-Token: " + secret + "\r\n\r\n")
	var all sync.WaitGroup
	left := atomic.Int64{}
	left.Store(int64(b.N))
	b.ResetTimer()
	for range connections {
		all.Go(func() {
			conn, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				b.Error(err)
				return
			}
			defer conn.Close()
			in := bufio.NewReader(conn)
			for left.Add(-1) >= 0 {
				if _, err := conn.Write(request); err != nil {
					b.Error(err)
					return
				}
				answer, err := http.ReadResponse(in, nil)
				if err != nil || answer.StatusCode != http.StatusOK {
					b.Error(answer, err)
					return
				}
				_, _ = io.Copy(io.Discard, answer.Body)
			}
		})
	}
	all.Wait()
}
