package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Nodes of a peer are no members of this cluster. They and their virtual addresses are kept, also when a member of the
// same name has left.
func TestReconcile_NodesOfPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, p := startReconciler(t)
		defer s.stop()
		s.write(fsm.PeeringSet{Peering: peering.Peering{ID: "p", Name: "dc2", Scope: tenancy.Default, State: peering.Active}})
		s.write(fsm.ImportSet{
			Peering: "p", Import: peering.Import{Name: "web", Scope: tenancy.Default},
			Nodes:     []catalog.Node{{Node: "web", Address: "10.0.0.1"}, {Node: "far", Address: "10.0.0.2"}},
			Instances: []catalog.Instance{{Node: "web", Service: catalog.Service{ID: "web", Service: "web"}}, {Node: "far", Service: catalog.Service{ID: "web", Service: "web"}}},
			Checks:    []catalog.Check{{Node: "web", CheckID: catalog.SerfHealth, Status: "passing"}, {Node: "far", CheckID: catalog.SerfHealth, Status: "passing"}},
		})
		p.update(member("web", gossip.Left))
		time.Sleep(time.Hour)
		s.wantCatalog("an hour later", "srv1+consul=passing")
		of, tx := tenancy.Default.Imported("dc2"), s.state.Read()
		if rows, err := tx.ServiceInstances(nil, of, "web"); err != nil || len(rows) != 2 {
			t.Errorf("%d instances are left, %v", len(rows), err)
		}
		if ip, err := tx.VirtualIP(nil, of, "web"); err != nil || ip == nil {
			t.Errorf("the virtual address has gone: %v", err)
		}
	})
}
