//go:build ci || release

package integration

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// A rejected connection gets an error, and is logged for the operator.
func TestConnections_Rejected(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	cfg.ConnectEnabled, cfg.Ports.GRPC = true, freePort(t)
	cfg.Limits.HTTPMaxConnsPerClient = 5
	r := start(t, cfg, nil)
	fill(t, cfg.Ports.HTTP)
	fill(t, cfg.Ports.GRPC)
	var text string
	testkit.Eventually(t, "a free slot in the quota", func() bool {
		resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/v1/agent/metrics?format=prometheus&token=%s", cfg.Ports.HTTP, management))
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		text = string(body)
		return err == nil && resp.StatusCode == http.StatusOK // 429 until the server has seen the end of the others
	})
	for _, protocol := range []string{"http", "grpc", "server"} {
		metric := fmt.Sprintf("\nconsul_conns_refused{protocol=%q} ", protocol)
		if _, count, ok := strings.Cut(text, metric); !ok || strings.HasPrefix(count, "0") != (protocol == "server") {
			t.Errorf("%s: counted %t %.5q", protocol, ok, count)
		}
		if said := strings.Contains(r.log.String(), "protocol="+protocol+" peer=127.0.0.1:"); said != (protocol != "server") {
			t.Errorf("%s: logged %t:\n%s", protocol, said, r.log)
		}
	}
}

// fill opens connections to a port until a connection is rejected, and then closes all.
func fill(t *testing.T, port int) {
	t.Helper()
	for range 10 {
		conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	last, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		t.Fatal(err)
	}
	defer last.Close()
	if err := last.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(last, make([]byte, 1)); err == nil {
		t.Errorf("port %d takes every connection", port)
	}
}
