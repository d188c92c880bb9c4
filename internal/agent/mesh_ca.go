package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/auth/caprovider"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/cluster/leader"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// openMeshCA creates the parts of the mesh CA. It returns those for the leader, nil if the mesh is off.
func (s *server) openMeshCA() *leader.MeshCA {
	initial := s.cfg.MeshCA
	if initial.Provider == "" {
		initial.Config = ca.DefaultConfig()
	}
	s.signers = &meshca.Signers{
		Store: s.store, Open: caprovider.Open, CatchUp: s.consistency.CatchUp, Call: s.forward.Call, Log: logging.Named(s.log, "server"),
		Datacenter: s.cfg.Datacenter,
		Others: func() []autopilot.Member {
			return slices.DeleteFunc(s.servers(), func(m autopilot.Member) bool { return m.ID == s.nodeID || m.Status != autopilot.Alive })
		},
	}
	s.rotations = &meshca.Rotations{Signers: s.signers, Raft: s.raft, Node: s.cfg.NodeName, Initial: initial, Behind: s.behindRoots}
	if !s.cfg.MeshEnabled() {
		return nil
	}
	return &leader.MeshCA{Initial: initial, Rotate: s.rotations.Run}
}

// behindRoots implements meshca.Rotations.Behind.
func (s *server) behindRoots(ctx context.Context, tx *state.Tx) ([]meshca.Straggler, error) {
	stored, err := tx.CAState(nil)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, root := range stored.Roots {
		ids = append(ids, root.ID)
	}
	all, err := s.peersBehind(tx, ids)
	if err != nil {
		return nil, err
	}
	missing := "has not acknowledged the current roots"
	if stored.Phase() == ca.Renewing {
		missing = "has not acknowledged a certificate of the new root"
	}
	for _, m := range s.gossip.Members() {
		if m.Server || m.Status != gossip.Alive || m.HasRenewed(stored.Active().ID, ids) || stored.Phase() != ca.Renewing && m.HasRoots(ids) {
			continue
		}
		all = append(all, meshca.Straggler{Kind: meshca.KindAgent, Name: m.Name, Reason: missing})
	}
	reasons := map[proxycfg.SyncState]string{
		proxycfg.Stale: missing, proxycfg.Disconnected: "is registered, but not connected to a server",
		proxycfg.Unknown: "sends no acknowledgements",
	}
	proxies, err := s.mesh.proxies.AllUnsynced(ctx)
	for _, p := range proxies {
		name := strings.TrimSpace(p.ID + " of " + p.Service)
		if p.Node != "" {
			name += " on " + p.Node
		}
		if !p.IsDefault() {
			name += " in " + p.String()
		}
		all = append(all, meshca.Straggler{Kind: meshca.KindProxy, Name: name, Reason: reasons[p.State]})
	}
	return all, err
}

// peersBehind returns the peers that have not acknowledged the roots with these sorted IDs.
func (s *server) peersBehind(tx *state.Tx, ids []string) (all []meshca.Straggler, err error) {
	peerings, err := tx.AllPeerings(nil)
	for _, p := range peerings {
		if s.peerings == nil || p.DeletedAt != nil || p.State == peering.Terminated || p.Remote.Datacenter == "" {
			continue
		}
		peer := meshca.Straggler{Kind: meshca.KindPeer, Name: p.Name}
		if p.Partition != tenancy.DefaultName {
			peer.Name += " in " + p.Partition
		}
		switch ack := s.peerings.RootsAck(p.ID); {
		case ack != nil && slices.Equal(ack.IDs, ids):
			if ack.Behind == 0 {
				continue
			}
			peer.Reason = fmt.Sprintf("waits for %d of its proxies: consul connect ca rotation in that cluster lists them", ack.Behind)
		case p.State != peering.Active:
			peer.Reason = "is not connected"
		default:
			peer.Reason = "has not acknowledged the current roots"
		}
		all = append(all, peer)
	}
	return all, err
}

// observeSigning updates the gauges about this server's signing under the active root.
func (s *server) observeSigning(root *ca.Root) {
	signing, left, healthy := s.signers.Signing(root), 0.0, 0.0
	if !signing.Until.IsZero() {
		left = time.Until(signing.Until).Seconds()
	}
	if signing.Error == "" && left > 0 {
		healthy = 1
	}
	s.metrics.Gauge("mesh.active-signing-ca.expiry", left)
	s.metrics.Gauge("mesh.ca-provider.healthy", healthy)
}
