package peerstream

import (
	"testing"
	"testing/synctest"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Certificates of a peer must not be valid for the services of this cluster or of another peer.
func TestOwnsIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "dc1")
		defer c.stop()
		c.propose(fsm.CARootSet{Root: ca.Root{ID: "r", TrustDomain: "own.consul", RootCert: "own", Active: true}})
		for id, root := range map[string]string{"a": "A", "b": "B"} {
			c.propose(fsm.PeeringSet{Peering: peering.Peering{ID: id, Name: id, State: peering.Pending, Scope: tenancy.Default, Remote: peering.Remote{TrustDomain: id + ".consul", Roots: []string{root}}}})
		}
		for _, tc := range []struct {
			name string
			r    peering.Remote
			owns bool
		}{
			{"its own", peering.Remote{TrustDomain: "a.consul", Roots: []string{"A2"}}, true},
			{"a new one", peering.Remote{TrustDomain: "c.consul", Roots: []string{"C"}}, true},
			{"that of this cluster", peering.Remote{TrustDomain: "OWN.consul", Roots: []string{"A"}}, false},
			{"that of another peer", peering.Remote{TrustDomain: "b.consul", Roots: []string{"A"}}, false},
			{"a cluster with two peerings, during a rotation", peering.Remote{TrustDomain: "b.consul", Partition: "team", Roots: []string{"B2", "B"}}, true},
			{"that of another peer, beside its root", peering.Remote{TrustDomain: "b.consul", Partition: "default", Roots: []string{"A", "B"}}, false},
		} {
			if owns, err := ownsIdentity(c.store.Read(), &peering.Peering{ID: "a", Scope: tenancy.Default}, &tc.r); err != nil || owns != tc.owns {
				t.Errorf("%s: %v, %v", tc.name, owns, err)
			}
		}
	})
}

// Names of another cluster are parts of SPIFFE IDs: with a slash they would be those of a third cluster.
func TestCheckRemote(t *testing.T) {
	for _, tc := range []struct {
		r     peering.Remote
		valid bool
	}{
		{peering.Remote{}, true},
		{peering.Remote{TrustDomain: "11111111-2222-3333-4444-555555555555.consul", Partition: "team", PeerName: "us"}, true},
		{peering.Remote{TrustDomain: "b.consul/ap/team"}, false},
		{peering.Remote{TrustDomain: "b.consul", Partition: "*"}, false},
		{peering.Remote{TrustDomain: "b.consul", Partition: "default@x"}, false},
		{peering.Remote{TrustDomain: "b.consul", PeerName: "a.b"}, false},
	} {
		if err := checkRemote(&tc.r); (err == nil) != tc.valid {
			t.Errorf("%+v: %v", tc.r, err)
		}
	}
}
