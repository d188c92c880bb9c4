//go:build ci || release

package upgrade

import (
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

// A server of the last release stores the pairs and gaps that a client agent of this commit reports. They stay after its upgrade.
func TestObservedGaps_WithRelease(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	t.Parallel()
	c, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: lastBinary(t), Servers: 1, Clients: 1})
	must(t, err)
	t.Cleanup(c.Close)
	server, agent := c.Servers[0], c.Clients[0]
	agent.Use(currentBinary())
	must(t, c.Start())
	clientOf(server).awaitWritable(t)
	const report = `{"Service": "api", "Calls": [{"Source": {"Name": "*", "Namespace": "*"},
		"Destination": {"Name": "api", "Partition": "default", "Namespace": "default"}, "Checks": [{"Requests": 1}]}]}`
	await(t, "a report", func() error { return clientOf(agent).put("agent/connect/calls", report) })
	reportCall(t, agent, "nightly")
	awaitObserved(t, server, 1)

	awaitGap := func() {
		await(t, "SAFETY: the pair and the gap", func() error {
			var list observed.List
			err := clientOf(server).get("connect/intentions/observed", &list)
			if err != nil || len(list.Gaps) == 1 && len(list.Calls) == 1 && list.Calls[0].Count == 1 {
				return err
			}
			return fmt.Errorf("the list is %+v", list)
		})
	}
	awaitGap()
	upgrade(t, server)
	awaitGap()
	agent.Kill()
	server.Kill()
	must(t, server.Launch())
	awaitGap()
}
