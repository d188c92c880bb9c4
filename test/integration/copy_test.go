//go:build ci || release

package integration

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// TestClientAgent_CopiedDataDirectory starts an agent with a copy of the data directory of a running one, and then restarts the
// original at another address, like a container.
func TestClientAgent_CopiedDataDirectory(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	server := testConfig(t)
	start(t, server, nil)
	client := func(addr string) config.Config {
		cfg := testConfig(t)
		cfg.NodeName, cfg.Server, cfg.Bootstrap, cfg.SkipLeaveOnInt = "task1", false, false, true
		cfg.BindAddr, cfg.AdvertiseAddr = addr, addr
		cfg.Ports.SerfLAN = server.Ports.SerfLAN // one port and several addresses, as in production
		cfg.ACL.Tokens.Agent = management
		cfg.RetryJoin = []string{fmt.Sprintf("127.0.0.1:%d", server.Ports.SerfLAN)}
		return cfg
	}
	kill := func(r *running) {
		r.signals <- syscall.SIGTERM // without leaving
		if err := <-r.done; !errors.Is(err, agent.ErrStopped) {
			t.Fatalf("an agent ended with %v", err)
		}
	}
	original := client("127.0.0.2")
	first := start(t, original, nil)
	must(t, original, http.MethodPut, "/v1/agent/service/register", `{"Name": "shop"}`)
	has := func(addr string) bool {
		found := must(t, server, http.MethodGet, "/v1/health/service/shop?passing", "")
		return strings.Count(found, `"Node":{`) == 1 && strings.Contains(found, `"Address":"`+addr+`"`)
	}
	testkit.Eventually(t, "the catalog has the service", func() bool { return has("127.0.0.2") })
	id, err := os.ReadFile(filepath.Join(original.DataDir, "node-id"))
	if err != nil {
		t.Fatal(err)
	}
	for i, tc := range []struct{ name, id, reason, said string }{
		{"task1", string(id), "which is still running. If the data directory was copied", "another agent has the same node ID"},
		{"task2", string(id), "which is still running. If the data directory was copied", "another agent has the same node ID"},
		{"task1", uuid.New(), "Node name task1 is reserved by node", "Node name conflicts with another node"},
	} {
		other := client(fmt.Sprintf("127.0.0.%d", 3+i))
		other.NodeName = tc.name
		if err := os.WriteFile(filepath.Join(other.DataDir, "node-id"), []byte(tc.id), 0o600); err != nil {
			t.Fatal(err)
		}
		second := start(t, other, nil)
		testkit.Eventually(t, "the reason of the conflict in the log of the second agent", func() bool { return strings.Contains(second.log.String(), tc.reason) })
		testkit.Eventually(t, "the conflict in the log of the first agent", func() bool { return strings.Contains(first.log.String(), tc.said) })
		kill(second)
		if found := must(t, server, http.MethodGet, "/v1/catalog/service/shop", ""); strings.Count(found, `"Node":`) != 1 || !strings.Contains(found, `"Address":"127.0.0.2"`) {
			t.Errorf("%s with id %s has changed the catalog: %s", tc.name, tc.id, found)
		}
	}
	kill(first)
	original.BindAddr, original.AdvertiseAddr = "127.0.0.5", "127.0.0.5"
	began := time.Now()
	start(t, original, nil)
	testkit.Eventually(t, "the catalog has the service at the new address", func() bool { return has("127.0.0.5") })
	t.Logf("it is back after %v", time.Since(began).Round(time.Millisecond))
	testkit.Eventually(t, "the new address in gossip", func() bool {
		if !has("127.0.0.5") {
			t.Fatal("it counts as failed while it answers")
		}
		return strings.Contains(must(t, server, http.MethodGet, "/v1/agent/members?filter=Name==task1", ""), `"Addr":"127.0.0.5"`)
	})
	t.Logf("gossip sees it after %v", time.Since(began).Round(time.Millisecond))
}
