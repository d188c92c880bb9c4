package proxyfeed

import (
	"context"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/ownstack"
	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
)

// minInterval is the minimum time between two snapshots: frequent changes are combined.
const minInterval = 20 * time.Millisecond

// Feed is the configuration stream of a proxy. It is not safe for concurrent use.
type Feed struct {
	*Proxies
	caller     acl.Caller
	token      *acl.Token // of the stream, also after its deletion; nil without ACLs
	registered registration
	authorize  func(catalog.Service) error
	node       string                     // of the registration
	acks       *proxycfg.Acks             // nil if the proxy sends none
	source     atomic.Pointer[feedSource] // nil before the registration

	ws         memdb.WatchSet   // rows read for the last snapshot, without those of group; nil before the first
	watch      *rowWatch        // of ws; nil until the next wait
	content    <-chan struct{}  // identifies the state that ws was read from, see state.Tx.RestoredCh
	read       time.Time        // when ws was read
	stale      <-chan struct{}  // closed when this server may be out of date; of the last snapshot
	authorized *catalog.Service // the last authorized registration; nil before the first
	settings   settingsHash     // of authorized
	byLocality bool             // see groupSettings
	sent       *proxycfg.Snapshot
	sentTo     *catalog.Service // authorized at the time of sent
	refs       *refcache.Refs   // the shared results in the last snapshot, without a group
	group      *sidecarGroup    // of a sidecar; otherwise nil
	sidecar    *sidecarConfig   // the last version of the group's configuration that was seen
	noted      *acl.Uses        // the group's permission checks that were last added to uses
	uses       *acl.Uses        // of the token, as long as the stream is open
	endUses    func()           // nil before uses is opened

	registrationToken logging.Secret // see proxycfg.Registration; kept after a deregistration
	registrar         *acl.Caller    // see registrar.go
	endRegistrarUses  func()         // set with registrar
}

var errStale = errs.New(errs.Unavailable, "this server's data may be out of date: connect to another server")

// Next waits for a snapshot that differs from the last one. It needs service:write on the proxy's service and
// intention:read, checked for each snapshot. It returns proxycfg.ErrNoProxy for an instance that is not a proxy,
// errs.Unavailable if this server may be out of date, and ctx's error when ctx is done.
func (f *Feed) Next(ctx context.Context) (*proxycfg.Snapshot, error) {
	if err := f.next(ctx, func(*proxycfg.Snapshot) {}); err != nil {
		return nil, err
	}
	return f.sent, nil
}

// Close leaves the proxy's group and releases what the feed shares with others. Next must not be called afterwards.
func (f *Feed) Close() {
	if _, listed := f.feeds.LoadAndDelete(f); listed && f.authorized != nil {
		f.ends.add(f.Store.Read(), f.streamEnd())
	}
	f.stopWatch()
	f.group.leave()
	f.refs.Release()
	if f.endUses != nil {
		f.endUses()
	}
	f.closeRegistrar()
	f.group, f.endUses = nil, nil
}

// next is Next, and calls send with the snapshot.
func (f *Feed) next(ctx context.Context, send func(*proxycfg.Snapshot)) error {
	if f.ws == nil {
		if f.Off {
			return ca.ErrNoMesh
		}
		if f.endUses == nil {
			f.uses, f.endUses = f.caller.Uses.Open()
		}
		if f.WaitConsistent != nil {
			if err := f.WaitConsistent(ctx, operation.Read{}); err != nil {
				return err
			}
		}
	}
	for {
		if f.ws != nil {
			if err := f.wait(ctx); err != nil {
				return err
			}
		}
		if err := f.Resolver.EnsureRenewal(ctx, f.caller); err != nil {
			return err
		}
		if f.registrar != nil {
			if err := f.Resolver.EnsureRenewal(ctx, *f.registrar); err != nil {
				return err
			}
		}
		s, err := f.snapshot()
		if err != nil {
			return err
		}
		f.publish(s)
		if s != nil && ctx.Err() == nil {
			f.sent, f.sentTo = s, f.authorized
			send(s)
			return nil
		}
	}
}

// snapshot returns the current snapshot, nil if it equals the last one and before the first registration. It fails once the
// token is revoked, which ends the stream.
func (f *Feed) snapshot() (*proxycfg.Snapshot, error) {
	if f.group != nil && unchanged(f.ws) && !f.tokenExpired(f.registrar) { // only the shared configuration has changed
		return f.sidecarSnapshot()
	}
	f.stopWatch()
	f.read = time.Now()
	var s *proxycfg.Snapshot
	var err error
	ownstack.Run(func() { s, err = f.newSnapshot() })
	return s, err
}

// newSnapshot is snapshot after a change of the proxy's own rows.
func (f *Feed) newSnapshot() (*proxycfg.Snapshot, error) {
	f.ws, f.stale = memdb.NewWatchSet(), f.Stale()
	f.ws.Add(f.stale)
	f.ws.Add(f.Store.RestoredCh())
	tx := f.Store.Read()
	f.content = tx.RestoredCh()
	now, token, err := f.registered(tx, f.ws)
	if err != nil {
		return nil, err
	}
	if f.caller, err = f.Resolver.Refresh(tx, f.ws, f.caller); err != nil {
		return nil, err
	}
	f.caller.Uses = f.uses
	if now == nil {
		now = f.authorized // after its deregistration a proxy may still have open connections, and intentions apply to them
	} else {
		f.registrationToken = token
	}
	if now == nil {
		return nil, nil
	}
	if now.Identity() == "" {
		return nil, proxycfg.ErrNoProxy
	}
	if err := operation.RequireProxy(f.caller, now); err != nil {
		return nil, err
	}
	if f.authorized == nil || !reflect.DeepEqual(f.authorized, now) {
		if err := f.authorize(*now); err != nil {
			return nil, err
		}
		f.authorized = now
		f.settings = hashSettings(f.groupSettings())
	}
	if err := f.refreshRegistrar(tx); err != nil {
		return nil, err
	}
	defer f.refs.Release() // last, so that unchanged results stay in the caches
	f.refs = nil
	if f.settings != (settingsHash{}) {
		// The group checks this too, but its error would name the token of its first member.
		if err := f.caller.Require(now.Scope, acl.IntentionRead, now.Identity()); err != nil {
			return nil, err
		}
		f.joinGroup(tx, f.sent)
		return f.sidecarSnapshot()
	}
	f.group.leave()
	f.group, f.sidecar, f.refs = nil, nil, &refcache.Refs{}
	v := &View{Proxies: f.Proxies, tx: tx, ws: f.ws, caller: f.caller, registrar: f.registrar, refs: f.refs, last: f.sent}
	s, err := v.snapshot(now)
	if err != nil || reflect.DeepEqual(s, f.sent) {
		return nil, err
	}
	return s, nil
}
