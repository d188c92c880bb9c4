package attentionapi

import (
	"context"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// probeTimeout is how long a server may take to respond before it counts as down.
const probeTimeout = time.Second

// Quorum is the state of the servers as one of them finds it now.
type Quorum struct {
	Quorum  bool                      // more than half of the voters respond
	Servers []clusterdiag.ServerState // all raft peers
	Problem *finding.Finding          `json:",omitempty"` // which servers are down or have trouble, the effect, and what to do
}

// quorum handles GET /v1/operator/quorum.
func (a *API) quorum(r *httpserver.Request) (any, error) {
	return r.Answer(a.Quorum(r.Context(), r.Caller))
}

// Quorum contacts every server. It needs operator:read, and no leader.
func (a *API) Quorum(ctx context.Context, caller acl.Caller) (*Quorum, operation.Meta, error) {
	meta, err := a.Block(ctx, caller, operation.Read{Stale: true}, func(caller acl.Caller, _ *state.Tx, _ memdb.WatchSet) (uint64, error) {
		return 1, caller.Require(tenancy.Default, acl.OperatorRead, "")
	})
	if err != nil {
		return nil, meta, err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	q := &Quorum{Servers: a.ProbeServers(ctx)}
	q.Quorum, q.Problem = clusterdiag.Quorum(q.Servers)
	return q, meta, nil
}
