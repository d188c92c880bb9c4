package gossip

import (
	"context"
	"sync/atomic"
	"testing"
)

// findServers runs FindServers on n until the test ends.
func (n *node) findServers(entries ...string) {
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.FindServers(ctx, entries) }()
	n.t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			n.t.Error(err)
		}
	})
}

// serf does not reconnect to members that have left. Only the agent itself can find such servers again.
func TestFindServers_AllHaveLeft(t *testing.T) {
	t.Parallel()
	t.Run("where they were", func(t *testing.T) {
		t.Parallel()
		server, client := start(t, "server", asServer), start(t, "client")
		client.join(server)
		client.findServers()
		leaveAndAwait(server, client)
		server.restart().awaitEvent(0, Join, "client")
		client.awaitStatuses("client alive, server alive")
	})
	t.Run("at an address of retry_join", func(t *testing.T) {
		t.Parallel()
		server, other, client := start(t, "server", asServer), start(t, "other", asServer), start(t, "client")
		client.join(server)
		client.findServers(closedAddr, other.Addr().String())
		leaveAndAwait(server, client)
		other.awaitEvent(0, Join, "client")
	})
	t.Run("where a cloud says", func(t *testing.T) {
		t.Parallel()
		var found atomic.Value
		server, other := start(t, "server", asServer), start(t, "other", asServer)
		client := start(t, "client", func(c *Config) {
			c.Discover = func(context.Context, string) ([]string, error) { return []string{found.Load().(string)}, nil }
		})
		found.Store(other.Addr().String())
		client.join(server)
		client.findServers("provider=aws tag_key=role")
		leaveAndAwait(server, client)
		other.awaitEvent(0, Join, "client")
	})
	t.Run("that were not there when it began", func(t *testing.T) {
		t.Parallel()
		server, client := start(t, "server", asServer), start(t, "client")
		client.findServers(server.Addr().String())
		server.awaitEvent(0, Join, "client")
	})
}

// leaveAndAwait makes a server leave and waits until client has noticed.
func leaveAndAwait(server, client *node) {
	server.t.Helper()
	if err := server.Leave(); err != nil {
		server.t.Fatal(err)
	}
	server.stop()
	client.awaitEvent(0, Leave, "server")
}
