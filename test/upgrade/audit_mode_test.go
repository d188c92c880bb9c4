//go:build ci || release

package upgrade

import (
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

// Observed pairs survive a killed leader, a restored snapshot and the loss of all memory.
func TestObservedCalls_UpgradeAndFaults(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	t.Parallel()
	servers := startUpgradedServers(t)
	reportCall(t, servers[0], "nightly")
	awaitObserved(t, servers[0], 1)
	archive := takeSnapshot(t, servers[0])
	for _, server := range servers { // the leader among them
		server.Kill()
	}
	for _, server := range servers {
		must(t, server.Launch())
	}
	awaitObserved(t, servers[1], 1)
	reportCall(t, servers[1], "web")
	awaitObserved(t, servers[1], 2)
	await(t, "a restore", func() error { return clientOf(servers[0]).put("snapshot", string(archive)) })
	awaitObserved(t, servers[2], 2) // the pair after the snapshot is still in the memory of an agent
}

func reportCall(t *testing.T, to *cluster.Agent, source string) {
	t.Helper()
	const scope = `"Partition": "default", "Namespace": "default"`
	report := fmt.Sprintf(`{"Service": "api", "Calls": [{"Source": {"Name": %q, %s}, "Destination": {"Name": "api", %[2]s}, "Allowed": 1}]}`,
		source, scope)
	await(t, "a report", func() error { return clientOf(to).put("agent/connect/calls", report) })
}

func awaitObserved(t *testing.T, server *cluster.Agent, pairs int) {
	t.Helper()
	await(t, "SAFETY: all observed pairs", func() error {
		var list observed.List
		if err := clientOf(server).get("connect/intentions/observed", &list); err != nil || len(list.Calls) == pairs {
			return err
		}
		return fmt.Errorf("the pairs are %+v, want %d", list.Calls, pairs)
	})
}
