package proxyfeed

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
)

// Unshared returns the current snapshot of a registered proxy, computed for this proxy only.
func (e *Proxies) Unshared(caller acl.Caller, p proxycfg.Proxy) (*proxycfg.Snapshot, error) {
	tx, ws := e.Store.Read(), memdb.NewWatchSet()
	registered, _, err := e.registered(p)(tx, ws)
	if err != nil {
		return nil, err
	}
	return (&View{Proxies: e, tx: tx, ws: ws, caller: caller}).snapshot(registered)
}

// Woken reports whether the changes so far wake the feed of a sidecar.
func (f *Feed) Woken() bool {
	f.group.refresh(nil)
	return !unchanged(f.ws) || f.group.config.Load() != f.sidecar
}

// Held returns the number of groups and cached results.
func (e *Proxies) Held() int {
	e.groupsMu.Lock()
	defer e.groupsMu.Unlock()
	return len(e.groups) + e.sharedRules.Len() + e.sharedCallable.Len() + e.sharedChains.Len() + e.sharedUsed.Len() + e.sharedRevocations.Len()
}

// Watch identifies the goroutine that watches the feed's own rows.
func (f *Feed) Watch() any { return f.watch }
