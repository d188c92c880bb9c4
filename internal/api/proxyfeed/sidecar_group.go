package proxyfeed

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"reflect"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/ownstack"
	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
)

// groupSettings returns the part of the registration that the members of a group have in common. Sidecars of all zones share
// a group until their configuration needs the locality.
func (f *Feed) groupSettings() *catalog.Service {
	settings := proxycfg.WithoutInstance(f.authorized)
	if !f.byLocality {
		settings.Locality, settings.Meta = nil, nil
	}
	return settings
}

// settingsHash is a hash of groupSettings.
type settingsHash [sha256.Size]byte

// hashSettings returns the zero value for gateways, and for settings that have no hash.
func hashSettings(settings *catalog.Service) settingsHash {
	if settings.Kind != catalog.KindConnectProxy {
		return settingsHash{}
	}
	text, err := json.Marshal(settings)
	if err != nil {
		return settingsHash{}
	}
	return sha256.Sum256(text)
}

type sidecarKey struct {
	content    <-chan struct{}
	authorizer acl.AuthorizerID
	registrar  acl.AuthorizerID
	settings   settingsHash
}

// sidecarGroup computes the configuration of all sidecars with the same settings and permissions. A change of the rows that
// it depends on wakes one goroutine, which wakes the sidecars only if the configuration differs. The group belongs to its
// members: the first one to join creates it, and the last one to leave closes it.
type sidecarGroup struct {
	key        sidecarKey
	members    int // guarded by Proxies.groupsMu
	proxies    *Proxies
	caller     acl.Caller       // has the permissions of all members; each of them checks its own token
	registrar  *acl.Caller      // likewise; its Uses has the checks of all computations
	registered *catalog.Service // without the fields of an instance
	config     atomic.Pointer[sidecarConfig]

	mu     sync.Mutex     // guards the fields below; held while the configuration is computed
	rows   memdb.WatchSet // read for the configuration
	view   *View          // of the last complete computation
	read   time.Time      // when the rows were read
	stop   func()         // ends the goroutine and waits for it; nil before its start
	closed bool
}

// sidecarConfig is a version of a group's configuration. It is immutable.
type sidecarConfig struct {
	snapshot *proxycfg.Snapshot // nil with err
	common   *proxycfg.Common   // snapshot with its revision
	err      error
	uses     *acl.Uses // permission checks for the snapshot
	// newDenial is set if a permission was denied that the last version did not need. It is recorded for each token at once;
	// allowed checks, such as that of a new task's node, can wait for the next snapshot.
	newDenial     bool
	onlyEndpoints bool          // snapshot has the settings of the last version
	needsLocality bool          // see groupSettings
	replaced      chan struct{} // closed once the group has another version
}

// joinGroup makes the feed a member of the group for its registration and permissions, which is then at least as new as tx. A
// new group continues from the snapshot last, which may be nil.
func (f *Feed) joinGroup(tx *state.Tx, last *proxycfg.Snapshot) {
	defer f.group.leave() // last, so that the group or the results that both share are not computed again
	key := sidecarKey{tx.RestoredCh(), f.caller.Authorizer.ID(), permissionsOf(f.registrar), f.settings}
	f.groupsMu.Lock()
	if f.group = f.groups[key]; f.group == nil {
		if f.groups == nil {
			f.groups = map[sidecarKey]*sidecarGroup{}
		}
		f.group = &sidecarGroup{
			key: key, proxies: f.Proxies, caller: f.caller, registrar: withOwnUses(f.registrar), registered: f.groupSettings(),
		}
		f.groups[key] = f.group
	}
	f.group.members++
	f.groupsMu.Unlock()
	f.group.refresh(last)
}

// leave removes a member from g, which may be nil. After the last one it ends the goroutine and releases the shared results.
func (g *sidecarGroup) leave() {
	if g == nil {
		return
	}
	g.proxies.groupsMu.Lock()
	g.members--
	empty := g.members == 0
	if empty {
		delete(g.proxies.groups, g.key)
	}
	g.proxies.groupsMu.Unlock()
	if !empty {
		return
	}
	g.mu.Lock()
	g.closed = true
	g.view.release()
	stop := g.stop
	g.mu.Unlock()
	if stop != nil {
		stop()
	}
}

// sidecarSnapshot is snapshot for a member of a group.
func (f *Feed) sidecarSnapshot() (*proxycfg.Snapshot, error) {
	c := f.group.config.Load()
	if c.needsLocality && !f.byLocality {
		f.byLocality = true
		f.settings = hashSettings(f.groupSettings())
		ownstack.Run(func() { f.joinGroup(f.Store.Read(), c.snapshot) })
		c = f.group.config.Load()
	}
	f.sidecar = c
	if same, err := f.samePermissions(f.Store.Latest()); !same { // in a state that is at least as new as c
		return nil, err // other permissions also fire f.ws
	}
	if f.registrar != nil {
		registrar, err := f.findRegistrar(f.Store.Latest(), nil)
		if err != nil || permissionsOf(registrar) != f.group.key.registrar {
			return nil, err // likewise, and an expiry ends the wait
		}
		f.registrar.Uses.Add(f.group.registrar.Uses)
	}
	if f.noted != c.uses {
		f.noted = c.uses
		f.uses.Add(c.uses)
	}
	if c.err != nil || f.sentRevision() == c.common.Revision && f.sentTo == f.authorized {
		return nil, c.err
	}
	return c.common.OfInstance(f.authorized), nil
}

// samePermissions reports whether the token has the permissions of f.caller in tx, the latest state. It fails for a revoked token.
//
// The lookup is needed only if f.ws may not show a change yet: a commit is visible before its watches fire, and so is a restored
// state. Store.Latest has a version only once the watches of all commits up to that state have fired.
func (f *Feed) samePermissions(tx *state.Tx) (bool, error) {
	watchesCurrent := tx.Version() != 0 && tx.RestoredCh() == f.content
	if watchesCurrent && unchanged(f.ws) && !f.tokenExpired(&f.caller) {
		f.Resolver.NoteUse(f.caller.Token)
		return true, nil
	}
	now, err := f.Resolver.Refresh(tx, nil, f.caller)
	return err == nil && now.Authorizer.Key == f.caller.Authorizer.Key, err
}

// sentRevision returns 0 unless the last snapshot was that of a group.
func (f *Feed) sentRevision() proxycfg.Revision {
	if f.sent == nil || f.sent.Common == nil {
		return 0
	}
	return f.sent.Common.Revision
}

// start starts the goroutine of the group. g.mu must be held.
func (g *sidecarGroup) start() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { g.watch(ctx) })
	g.stop = func() {
		cancel()
		running.Wait()
	}
}

// watch keeps the configuration up to date until ctx is done.
func (g *sidecarGroup) watch(ctx context.Context) {
	for {
		rows, read := g.refresh(nil)
		if rows.WatchCtx(ctx) != nil {
			return
		}
		if rest := minInterval - time.Since(read); rest > 0 && !backoff.For(ctx, rest) {
			return
		}
	}
}

// refresh computes the configuration unless it is up to date or the group is closed. The first call starts the goroutine. last
// is the snapshot that a new member had before, or nil. It returns the rows that the configuration depends on, and when they
// were read.
func (g *sidecarGroup) refresh(last *proxycfg.Snapshot) (rows memdb.WatchSet, read time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	old := g.config.Load()
	if g.closed || old != nil && unchanged(g.rows) {
		return g.rows, g.read
	}
	g.read = time.Now()
	c := g.compute(old, last)
	g.rows, c.needsLocality = g.view.allRows(), g.view.needsLocality
	switch {
	case c.err != nil:
	case c.onlyEndpoints && c.snapshot != old.snapshot:
		c.common = old.common.WithEndpoints(c.snapshot)
	case old == nil || c.snapshot != old.snapshot:
		c.common = proxycfg.NewCommon(c.snapshot)
	case c.newDenial:
		c.common = old.common
	default:
		return g.rows, g.read
	}
	c.replaced = make(chan struct{})
	g.config.Store(c)
	if old == nil {
		g.start()
	} else {
		close(old.replaced)
	}
	return g.rows, g.read
}

// compute returns the configuration in the current state, with the parts of old that are equal: if all is, it has
// the snapshot of old. g.mu must be held.
func (g *sidecarGroup) compute(old *sidecarConfig, last *proxycfg.Snapshot) (c *sidecarConfig) {
	c = &sidecarConfig{}
	defer func() { // the group's goroutine belongs to no request, so a panic would end the process
		if cause := recover(); cause != nil {
			c.snapshot, c.uses, c.err = nil, &acl.Uses{}, fmt.Errorf("panic in the configuration of a sidecar: %v\n%s", cause, debug.Stack())
		}
	}()
	if old != nil && old.err == nil {
		if c.snapshot, c.uses = g.view.updateEndpoints(old.snapshot, old.uses), old.uses; c.snapshot != nil {
			c.onlyEndpoints = true
			return c
		}
		last = old.snapshot
	}
	c.uses = &acl.Uses{}
	c.uses.At(g.read)
	v := &View{Proxies: g.proxies, tx: g.proxies.Store.Read(), ws: memdb.NewWatchSet(), caller: g.caller, last: last}
	v.registrar = g.registrar
	v.caller.Uses, v.refs, v.upstreams = c.uses, &refcache.Refs{}, &upstreamReads{}
	defer g.view.release() // last, so that unchanged results stay in the caches
	g.view = v
	s, err := v.snapshot(g.registered)
	v.tx, v.last = nil, nil
	if c.err = err; err == nil {
		c.snapshot = s
	}
	if err != nil || old == nil || old.err != nil {
		return c
	}
	if s.ReuseEndpoints(old.snapshot) && reflect.DeepEqual(old.snapshot, s) {
		c.snapshot = old.snapshot
	}
	_, c.newDenial = old.uses.Lacks(c.uses)
	return c
}

// unchanged reports whether no row of a set has changed.
func unchanged(ws memdb.WatchSet) bool {
	for row := range ws {
		select {
		case <-row:
			return false
		default:
		}
	}
	return true
}
