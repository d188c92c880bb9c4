package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/api/httpserver"
)

// Load of unauthenticated clients: the connections per address, and the time for each request.
const (
	strangers    = 200
	strangerTime = 100 * time.Millisecond
	leftBehind   = 128 << 20 // limit in bytes for the additional memory of a server after the requests for a route
)

// strangerPaths replaces the variables of a route with existing names.
var strangerPaths = strings.NewReplacer("{node}", "node-1", "{service}", "svc-1", "{agent_service_name}", "svc-1", "{state}", "any",
	"{entry_kind}", "service-defaults", "{key...}", "bench/key", "{profile}", "heap")

// cost is the cost of the most expensive variant of a request.
type cost struct {
	shape, status string
	cpu           time.Duration
	memory        int // private memory after a variant, the maximum of all
}

// measureStrangers sends requests without a token to each route over 200 concurrent connections, in variants that are
// expensive for a server.
func measureStrangers(ctx context.Context, s *process, r *report) error {
	idle, err := s.memory()
	if err != nil {
		return err
	}
	for _, route := range httpserver.Public((&routes.All{}).Subjects()) {
		var worst cost
		for name, text := range strangeRequests(route) {
			c, err := s.ask(ctx, text)
			if err != nil {
				return fmt.Errorf("%s %s, %s: %w", route.Method, route.Path, name, err)
			}
			worst.memory = max(worst.memory, c.memory)
			if c.cpu >= worst.cpu {
				worst.cpu, worst.shape, worst.status = c.cpu, name, c.status
			}
		}
		r.row(fmt.Sprintf("%s %s without a token, %s: %s", route.Method, route.Path, worst.shape, worst.status), "",
			"%d µs, %d MiB", worst.cpu.Microseconds(), worst.memory>>20)
		if worst.memory > idle+leftBehind {
			if err := s.again(); err != nil {
				return err
			}
		}
	}
	return nil
}

// strangeRequests returns the variants of requests for a route, by name.
func strangeRequests(route httpserver.Route) map[string][]byte {
	path := strangerPaths.Replace(route.Path)
	for start := strings.IndexByte(path, '{'); start >= 0; start = strings.IndexByte(path, '{') {
		path = path[:start] + "x" + path[start+strings.IndexByte(path[start:], '}')+1:]
	}
	text := func(query, body string) []byte {
		return fmt.Appendf(nil, "%s %s?%s HTTP/1.1\r\nHost: bench\r\nContent-Length: %d\r\n\r\n%s", route.Method, path, query, len(body), body)
	}
	if route.Method == http.MethodGet {
		values := ""
		for i := range 250 { // the limit is 256
			values += fmt.Sprintf("%d=%s&", i, strings.Repeat("%61", 60))
		}
		return map[string][]byte{
			"plain":       text("recurse", ""),
			"a pattern":   text("filter="+url.QueryEscape("Node matches `"+strings.Repeat("a?", 2000)+"`"), ""),
			"many values": text(values, ""),
		}
	}
	keys := "{"
	for i := range 1000 { // the limit for a login is 1024
		keys += fmt.Sprintf(`"%d%s":0,`, i, strings.Repeat("k", 50))
	}
	return map[string][]byte{
		"plain":     text("", ""),
		"many keys": text("", keys+`"k":0}`),
		"values":    text("", "["+strings.Repeat("0,", 250_000)+"0]"),
	}
}

// ask repeats a request over all connections concurrently for a while.
func (p *process) ask(ctx context.Context, text []byte) (c cost, err error) {
	began, err := p.cpu()
	if err != nil {
		return c, err
	}
	ctx, cancel := context.WithTimeout(ctx, strangerTime)
	defer cancel()
	var lock sync.Mutex
	var clients sync.WaitGroup
	answers := 0
	for range strangers {
		clients.Go(func() {
			status, n, failed := repeat(ctx, p.addr, text)
			lock.Lock()
			defer lock.Unlock()
			answers += n
			c.status, err = max(c.status, status), errors.Join(err, failed)
		})
	}
	clients.Wait()
	if err != nil {
		return c, err
	}
	ended, err := p.cpu()
	if err != nil {
		return c, err
	}
	c.cpu = (ended - began) / time.Duration(answers)
	c.memory, err = p.memory()
	return c, err
}

// repeat sends a request at least once and until ctx ends, and returns the last status and the number of responses.
func repeat(ctx context.Context, addr string, text []byte) (status string, n int, err error) {
	for n == 0 || ctx.Err() == nil {
		c, err := dial(addr)
		if err != nil {
			return status, n, err
		}
		for open := true; open && (n == 0 || ctx.Err() == nil); n++ {
			if _, err := c.Write(text); err != nil && n > 0 {
				break // the server closes the connection if the body is too long
			}
			res, err := http.ReadResponse(c.in, nil)
			if err != nil {
				status = "closed"
				n++
				break
			}
			status = res.Status
			if _, err = io.Copy(io.Discard, res.Body); err != nil || res.Close {
				open = false
			}
		}
		_ = c.Close()
	}
	return status, n, nil
}
