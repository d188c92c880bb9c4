//go:build ci || release

package upgrade

import (
	"testing"

	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// During a rolling upgrade, servers of both releases apply the same commands, and compare the hashes of their data.
func TestStates_EqualWithRelease(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	t.Parallel()
	for leaderName, number := range map[string]int{"this commit leads": 0, "the release leads": 2} {
		t.Run(leaderName, func(t *testing.T) {
			t.Parallel()
			servers := startServers(t, programs.LastRelease)
			upgrade(t, servers[0])
			awaitHealthy(t, servers[0])
			leader := servers[number]
			makeLeader(t, leader)

			send := requestSender(t, startSTS(t), map[string]agent{"server": {client: clientOf(leader)}})
			send("base", "")
			send("in no archive", "")
			awaitObserved(t, leader, 1)
			awaitEqualStates(t, servers)
		})
	}
}
