package agent

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/agent/connect"
	"github.com/lictor/lictor/internal/agent/servers"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
)

// serverMesh implements the service mesh on a server, which signs certificates and also serves its own proxies.
type serverMesh struct {
	leafs      *connect.Leafs
	signs      *caapi.Leafs
	authorizes *configapi.ConnectAuthorizes
	proxies    *proxyfeed.Proxies
	calls      *trafficapi.Calls
	observer   *trafficapi.Observer
	*connect.Proxies
}

func (s *server) openMesh(backend *operation.Backend, intentions *configapi.Intentions) {
	off := !s.cfg.MeshEnabled()
	s.roots = &caapi.CARoots{Backend: backend, Datacenter: s.cfg.Datacenter, Off: off}
	s.mesh = &serverMesh{
		signs:      &caapi.Leafs{Backend: backend, Signers: s.signers, Datacenter: s.cfg.Datacenter, Off: off},
		authorizes: &configapi.ConnectAuthorizes{Intentions: intentions, Off: off, PeeringOff: !s.cfg.PeeringEnabled},
		calls:      s.knownCalls(),
	}
	s.mesh.observer = &trafficapi.Observer{
		Graph: trafficapi.Graph{Intentions: intentions}, Collect: s.mesh.calls.OfAgents, Retention: s.cfg.ObservedCallsRetention, Log: s.log,
		Members: s.mesh.calls.Members,
	}
	s.mesh.leafs = &connect.Leafs{
		Roots: s.roots, Resolve: backend.Resolver.Resolve, Changed: s.changes.Changed, Datacenter: s.cfg.Datacenter,
		Sign: func(ctx context.Context, token logging.Secret, req caapi.LeafRequest) (*caapi.LeafAnswer, error) {
			caller, err := backend.Resolver.Resolve(ctx, token)
			if err != nil {
				return nil, err
			}
			return s.mesh.signs.Sign(ctx, caller, req)
		},
	}
}

// streamsTimeout is the timeout for the proxy streams of the other servers.
const streamsTimeout = 5 * time.Second

// otherStreams implements proxyfeed.Proxies.OtherStreams.
func (s *server) otherStreams(ctx context.Context) (all []proxycfg.SyncStatus) {
	ctx, cancel := context.WithTimeout(ctx, streamsTimeout)
	defer cancel()
	var mu sync.Mutex
	s.eachOtherServer(func(address string) {
		streams, _ := s.forward.SyncStatuses(ctx, address) // after an error, its proxies count as disconnected
		mu.Lock()
		defer mu.Unlock()
		all = append(all, streams...)
	})
	return all
}

// openProxies creates the source of proxy configurations.
func (m *serverMesh) openProxies(log *slog.Logger) {
	m.Proxies = &connect.Proxies{Servers: m.proxies, Leafs: m.leafs, Log: log}
}

// Leaf implements caapi.LeafCache.
func (m *serverMesh) Leaf(ctx context.Context, q caapi.LeafRead) (caapi.Leaf, time.Duration, bool, error) {
	if m.signs.Off {
		return caapi.Leaf{}, 0, false, ca.ErrNoMesh
	}
	return m.leafs.Leaf(ctx, q)
}

// run updates the leaf certificates of this agent after changes of the roots.
func (m *serverMesh) run(ctx context.Context) error {
	if m.signs.Off {
		return nil
	}
	return m.leafs.Run(ctx)
}

// Authorize implements configapi.ConnectionAuthorizer.
func (m *serverMesh) Authorize(ctx context.Context, caller acl.Caller, _ logging.Secret, c configapi.ConnectAuthorize) (*configapi.ConnectDecision, error) {
	return m.authorizes.Authorize(ctx, caller, c)
}

// clientMesh implements the service mesh on a client agent, which sends signing and authorization requests to servers.
type clientMesh struct {
	connect.Mesh
	leafs *connect.Leafs
	*connect.Proxies
}

func newClientMesh(c *client, servers servers.Pool) *clientMesh {
	m := &clientMesh{Mesh: connect.Mesh{Servers: servers}}
	m.leafs = &connect.Leafs{Sign: m.SignLeaf, Roots: c.roots, Resolve: c.resolver.Resolve, Changed: c.resolver.Changed, Datacenter: c.cfg.Datacenter}
	return m
}

// Leaf implements caapi.LeafCache.
func (m *clientMesh) Leaf(ctx context.Context, q caapi.LeafRead) (caapi.Leaf, time.Duration, bool, error) {
	return m.leafs.Leaf(ctx, q)
}
