package configapi

import (
	"context"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
)

// Waiting returns how many requests wait for a signing slot.
func (e *Leafs) Waiting() int {
	_, waiting, _ := e.limit.slots.Stats()
	return waiting
}

// Enter takes the turn of a request for a service.
func (e *Leafs) Enter(ctx context.Context, service string) (done func(), err error) {
	_, config, err := caSigner(e.Store.Read(), e.Providers)
	if err != nil {
		return nil, err
	}
	return e.limit.enter(ctx, config, ca.ServiceID{Service: service})
}

// Unshared returns the current snapshot of a registered proxy, computed for this proxy only.
func (e *Proxies) Unshared(caller acl.Caller, p proxycfg.Proxy) (*proxycfg.Snapshot, error) {
	tx, ws := e.Store.Read(), memdb.NewWatchSet()
	registered, err := e.registered(p)(tx, ws)
	if err != nil {
		return nil, err
	}
	return (&proxyView{Proxies: e, tx: tx, ws: ws, caller: caller}).snapshot(registered)
}
