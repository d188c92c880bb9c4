//go:build linux && (ci || release)

package calls

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/lictor/lictor/test/support/harness"
)

// callTimeout is the deadline of every call, direct or through the mesh.
const callTimeout = 5 * time.Second

// drivers are the containers of the caller. A driver makes one call with a library for each POST that it gets, without a retry. The
// query has host, port and timeout, an id for a call that must not be repeated, and a session for calls that share connections.
var drivers = map[string]string{
	"go":     "env " + serveVariable + "=clients /app/go-server",
	"node":   "node /srv/client.js",
	"python": "/usr/bin/python3 /srv/redis_client.py",
}

// library is a client library, and where its driver listens.
type library struct{ name, port, path string }

var (
	goHTTP   = library{"Go", "7000", "/http"}
	grpcGo   = library{"grpc-go", "7000", "/grpc"}
	nodeHTTP = library{"Node", "7001", "/"}
	redisPy  = library{"redis-py", "7002", "/"}
)

// client is a way to make calls from the caller's task.
type client struct {
	library
	keepAlive bool
}

func (c client) String() string {
	if c.keepAlive {
		return c.name + " with keep-alive"
	}
	return c.name + " without keep-alive"
}

// session is a client's pool of connections to one address.
type session struct{ addr, url string }

var driverClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}, Timeout: hangTimeout}

func (c client) open(caller *harness.Task, addr string) *session {
	host, port, _ := net.SplitHostPort(addr)
	query := url.Values{"host": {host}, "port": {port}, "timeout": {fmt.Sprint(callTimeout.Seconds())}}
	if c.keepAlive {
		query.Set("session", rand.Text())
	}
	return &session{addr, "http://" + net.JoinHostPort(caller.IPv4, c.port) + c.path + "?" + query.Encode()}
}

// call makes a POST or a write with an ID, and a GET or a read without one.
func (s *session) call(id string) outcome {
	result := outcome{id: id, addr: s.addr, began: time.Now()}
	result.instance, result.err = fetch(context.Background(), driverClient, http.MethodPost, s.url+"&id="+id, "")
	result.duration = time.Since(result.began)
	return result
}

func (s *session) close() { fetch(context.Background(), driverClient, http.MethodDelete, s.url, "") }

// fetch returns the body of a response with status 200.
func fetch(ctx context.Context, c *http.Client, method, url, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := c.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return "", err
	}
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("status %d: %s", response.StatusCode, strings.TrimSpace(string(text)))
	}
	return string(text), nil
}
