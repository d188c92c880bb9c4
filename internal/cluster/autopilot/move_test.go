package autopilot

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestMove_ExchangedAddresses gives servers new addresses, or exchanges addresses of servers. raft rejects duplicate
// addresses, even temporarily.
func TestMove_ExchangedAddresses(t *testing.T) {
	const servers = 5
	for seed := range uint64(300) {
		chance := rand.New(rand.NewPCG(seed, 0))
		now := chance.Perm(2 * servers) // address of each server
		gone := chance.IntN(3)          // the last servers have not restarted
		address := address
		if seed%2 == 1 { // all servers on one machine
			address = func(id string) string { return "10.0.0.1:830" + id[1:] }
		}
		var peers []Peer
		var members []Member
		for i := range servers {
			peers = append(peers, Peer{ID: fmt.Sprint("s", i), Address: address(fmt.Sprint("s", i)), Voter: true})
			if i < servers-gone {
				members = append(members, Member{ID: peers[i].ID, Address: address(fmt.Sprint("s", now[i])), Status: Alive})
			}
		}
		stats := map[string]Stats{}
		for _, m := range members {
			stats[m.ID] = Stats{LastTerm: 1, LastIndex: 10}
		}
		for steps := 0; ; steps++ {
			s := Default().Evaluate(View{Now: noon, Leader: "s0", Peers: peers, Members: members, Stats: stats}, State{})
			step, due := Default().Next(s, peers)
			if !due {
				break
			}
			if _, has := peerAt(peers, step.Peer.Address); has || step.Action != Move || steps > 2*servers {
				t.Fatalf("seed %d: step %d: %v %+v of %+v", seed, steps, step.Action, step.Peer, peers)
			}
			for i := range peers {
				if peers[i].ID == step.Peer.ID {
					peers[i] = step.Peer
				}
			}
		}
		for i, m := range members {
			if peers[i].Address != m.Address {
				t.Errorf("seed %d: %s is at %s, not at %s", seed, m.ID, m.Address, peers[i].Address)
			}
		}
	}
}
