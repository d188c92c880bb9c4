package catalogapi

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// registrationTimeout is how long a request for a proxy waits for the registration, which may not have arrived yet.
const registrationTimeout = 10 * time.Second

// ProxyName names a proxy of the catalog.
type ProxyName struct {
	tenancy.Scope
	Node, NodeID string // either one
	ID           string
}

// Proxy returns a proxy merged with config entries. It waits for a missing registration, since consul-dataplane
// requests it only once and exits on an error. It needs service:write on the proxy's service.
func (e *Catalog) Proxy(ctx context.Context, caller acl.Caller, p ProxyName) (*catalog.Instance, error) {
	if p.ID == "" || p.Node == "" && p.NodeID == "" {
		return nil, errs.New(errs.Invalid, "the proxy ID and the node are required")
	}
	if !caller.Authorizer.Any() {
		return nil, caller.Denial(p.Scope, acl.ServiceWrite, "")
	}
	var behind error // ignored if the registration is known
	if e.WaitConsistent != nil {
		behind = e.WaitConsistent(ctx, operation.Read{})
	}
	waiting, cancel := context.WithTimeout(ctx, cmp.Or(e.RegistrationTimeout, registrationTimeout))
	defer cancel()
	for {
		ws := memdb.NewWatchSet()
		ws.Add(e.Store.RestoredCh())
		tx := e.Store.Read()
		caller, err := e.Resolver.Refresh(tx, ws, caller)
		if err != nil {
			return nil, err
		}
		i, err := p.find(tx, ws)
		if err != nil {
			return nil, err
		}
		if i != nil && caller.Allowed(i.Scope, acl.ServiceRead, i.Service.Service) { // a hidden proxy counts as missing
			return e.proxy(tx, caller, i)
		}
		if ws.WatchCtx(waiting) == nil {
			continue
		}
		if err := cmp.Or(ctx.Err(), behind, operation.RequireReadAll(caller, p.Scope, acl.ServiceReadPrefix)); err != nil {
			return nil, err
		}
		return nil, errs.Errorf(errs.NotFound, "no proxy %q is registered on node %q", p.ID, p.Node+p.NodeID)
	}
}

func (p *ProxyName) find(tx *state.Tx, ws memdb.WatchSet) (*catalog.Instance, error) {
	node := p.Node
	if node == "" {
		n, err := tx.NodeByID(ws, p.Partition, p.NodeID)
		if n == nil || err != nil {
			return nil, err
		}
		node = n.Node
	}
	return tx.Instance(ws, p.Scope, node, p.ID)
}

func (e *Catalog) proxy(tx *state.Tx, caller acl.Caller, i *catalog.Instance) (*catalog.Instance, error) {
	if i.Identity() == "" {
		return nil, errs.Errorf(errs.Invalid, "service instance %q is not a proxy: use the ID of a sidecar proxy or gateway", i.ID)
	}
	if err := caller.Require(i.Scope, acl.ServiceWrite, i.Identity()); err != nil {
		return nil, err
	}
	return (&view{Find: &Find{Scope: i.Scope, Central: true}, caller: caller, tx: tx}).central(i)
}
