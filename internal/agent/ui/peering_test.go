package ui_test

import (
	"context"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestPeerings(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	expectPage(t, s.get("/ui/peerings"), 200, "There are no peers that you may view.")
	p := peering.Peering{ID: "1", Name: "dc2", State: peering.Failing, Scope: tenancy.Default, Remote: peering.Remote{Datacenter: "east"}}
	if _, err := s.Raft.Propose(context.Background(), fsm.PeeringSet{Peering: p}); err != nil {
		t.Fatal(err)
	}
	expectPage(t, s.get("/ui/peerings"), 200, `<a href="/ui/peering?name=dc2">dc2</a>`, `<span class="status critical">FAILING</span>`)
	expectPage(t, s.get("/ui/peering?name=dc2"), 200, "east", "The peer exports no service to this cluster.")
	expectPage(t, s.get("/ui/peering?name=dc3"), 404)
	expectPage(t, s.get("/ui/"), 200, "peer has a problem", "Peer dc2 does not answer")
}
