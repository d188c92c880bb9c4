//go:build ci || release

package integration

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/tier"
)

// Requests in progress are completed when the agent stops.
func TestStop_RequestInProgress(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	r := start(t, cfg, nil)
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(cfg.Ports.HTTP))
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const body = `{"Name": "late"}`
	fmt.Fprintf(conn, "PUT /v1/acl/policy HTTP/1.1\r\nHost: a\r\nX-Consul-Token: %s\r\nContent-Length: %d\r\nExpect: 100-continue\r\n\r\n", management, len(body))
	answers := bufio.NewReader(conn)
	if line, err := answers.ReadString('\n'); err != nil || !strings.Contains(line, "100 Continue") {
		t.Fatalf("%q, %v", line, err)
	}
	if _, err := answers.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	r.signals <- syscall.SIGTERM
	for refused := false; !refused; { // the agent is stopping once it rejects new connections
		other, err := net.Dial("tcp", addr)
		if refused = err != nil; !refused {
			other.Close()
		}
	}
	if _, err := io.WriteString(conn, body); err != nil {
		t.Fatal(err)
	}
	resp, err := http.ReadResponse(answers, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK || err != nil {
		t.Errorf("%s: %s, %v", resp.Status, text, err)
	}
	if err := <-r.done; !errors.Is(err, agent.ErrStopped) {
		t.Errorf("the agent ended with %v", err)
	}
}

func newAuthority(t *testing.T) *ca.AgentCA {
	t.Helper()
	authority, err := ca.NewAgentCA(time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return authority
}

// http_config limits the time for a body, and between two requests.
func TestHTTP_Timeouts(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	cfg.HTTP.ReadTimeout, cfg.HTTP.IdleTimeout = 2*time.Second, 2*time.Second
	start(t, cfg, nil)
	for _, tc := range []struct{ name, request, want string }{
		{"a body that does not end", "PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nX-Consul-Token: " + management + "\r\nContent-Length: 9\r\n\r\nx", "400 Bad Request"},
		{"no further request", "GET /v1/status/leader HTTP/1.1\r\nHost: a\r\n\r\n", "200 OK"},
	} {
		conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(cfg.Ports.HTTP)))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(conn, tc.request); err != nil {
			t.Fatal(err)
		}
		if text, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(text), "HTTP/1.1 "+tc.want) {
			t.Errorf("%s: %q, %v", tc.name, text, err)
		}
	}
}
