// Package proxyfeed computes the configuration of each proxy from the state, and follows its changes. Its layers and their
// owners are described in docs/contributing/proxy-configuration.md.
package proxyfeed

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Proxies computes the configuration of proxies, without leaf certificates. Each proxy has a watch on this server's
// state, and reads with its own token or that of its registration. All fields are required.
type Proxies struct {
	*operation.Backend
	Intentions *configapi.Intentions
	Datacenter string
	Catalog    interface {
		// Endpoints returns the mesh addresses of a service's instances in a subset, filtered by the permissions of
		// caller. It adds the rows read to ws, and holds the result in refs.
		Endpoints(
			caller acl.Caller, tx *state.Tx, ws memdb.WatchSet, refs *refcache.Refs, s configentry.Service, subset configentry.ResolverSubset,
		) (*proxycfg.Endpoints, error)
		// MeshGatewayEndpoints is DirectEndpoints for the instances that are mesh gateways.
		MeshGatewayEndpoints(
			caller acl.Caller, tx *state.Tx, ws memdb.WatchSet, refs *refcache.Refs, s configentry.Service,
		) (*proxycfg.Endpoints, error)
		// DirectEndpoints is Endpoints for where the service itself listens, outside the mesh.
		DirectEndpoints(
			caller acl.Caller, tx *state.Tx, ws memdb.WatchSet, refs *refcache.Refs, s configentry.Service,
		) (*proxycfg.Endpoints, error)
	}
	Node  string                 // of this agent
	Local proxycfg.Services      // services registered with this agent
	Stale func() <-chan struct{} // closed when this server may be out of date
	Off   bool                   // the service mesh is off, so there is no CA

	PeeringOff bool // stored peerings have no effect

	// OtherStreams returns Streams of the other servers that respond. It may be nil.
	OtherStreams func(context.Context) []proxycfg.SyncStatus

	feeds sync.Map // has the *Feed of each open stream of a proxy as a key
	ends  streamEnds

	recovery recoveryPeriod

	// Results that groups and gateways share. Each is held by the views that have read it.
	sharedRules    refcache.Cache[rulesKey, *proxycfg.Rules]
	sharedCallable refcache.Cache[callableKey, callable]
	sharedChains   refcache.Cache[chainKey, *proxyChain]
	sharedUsed     refcache.Cache[listKey, []proxycfg.Endpoint]

	sharedRevocations refcache.Cache[stateKey, watchedRevocations]

	groupsMu sync.Mutex // guards groups and their numbers of members
	groups   map[sidecarKey]*sidecarGroup
}

// Follow calls send with a snapshot of p, without a leaf, once it is complete, and after each change. It waits until p
// is registered; after a deregistration it continues with the last registration, so that intentions apply to
// connections that are still open. authorize is called with the registration, and again after each change of the
// registration, before the next snapshot. Follow returns nil when ctx is done, otherwise the error of authorize or of
// Feed.Next.
func (e *Proxies) Follow(ctx context.Context, p proxycfg.Proxy, authorize func(catalog.Service) error, send func(*proxycfg.Snapshot)) error {
	caller, err := e.Resolver.Resolve(ctx, p.Token)
	if err != nil {
		return err
	}
	f := e.newFeed(caller, e.registered(p))
	defer f.Close()
	f.authorize, f.acks, f.node = authorize, p.Acks, cmp.Or(p.Node, e.Node)
	if !p.WithoutLeaf && !operation.IsPersonProxy(caller, p.Service) { // nothing may wait for a laptop
		e.feeds.Store(f, nil)
	}
	for {
		err := f.next(ctx, send)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, ca.ErrNoRoot): // wait for the first root
		case err != nil:
			return err
		}
	}
}

// Open returns the configuration stream of a proxy that is registered as r with the agent of another node. acks has the proxy's
// acknowledgements, and is nil if it sends none. The caller has to close the feed.
func (e *Proxies) Open(caller acl.Caller, r proxycfg.Registration, node string, acks *proxycfg.Acks) *Feed {
	f := e.newFeed(caller, func(*state.Tx, memdb.WatchSet) (*catalog.Service, logging.Secret, error) {
		return &r.Service, r.Token, nil
	})
	f.node, f.acks = node, acks
	e.feeds.Store(f, nil)
	return f
}

func (e *Proxies) newFeed(caller acl.Caller, registered registration) *Feed {
	return &Feed{
		Proxies: e, caller: caller, token: caller.Token, registered: registered, authorize: func(catalog.Service) error { return nil },
	}
}

// registration returns the registration of a proxy, nil if it is not registered, and adds a watch for changes to ws. The
// secret is proxycfg.Registration.Token; the catalog has none.
type registration func(tx *state.Tx, ws memdb.WatchSet) (*catalog.Service, logging.Secret, error)

func (e *Proxies) registered(p proxycfg.Proxy) registration {
	if p.Node != "" && (p.Scope.Partition != tenancy.DefaultName || !tenancy.SameName(p.Node, e.Node)) { // servers are in the default partition
		return func(tx *state.Tx, ws memdb.WatchSet) (*catalog.Service, logging.Secret, error) {
			i, err := tx.Instance(ws, p.Scope, p.Node, p.ID)
			if i == nil {
				return nil, "", err
			}
			s, err := withNodeLocality(tx, ws, i)
			return s, "", err
		}
	}
	return func(_ *state.Tx, ws memdb.WatchSet) (*catalog.Service, logging.Secret, error) {
		ws.Add(e.Local.Changed())
		r, err := p.Registration(e.Local)
		if errs.KindOf(err) == errs.NotFound {
			return nil, "", nil
		}
		return &r.Service, r.Token, err
	}
}
