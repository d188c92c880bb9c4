package connect

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
)

const (
	// leafJitter spreads renewals after a change of the roots, which reaches all agents at the same time. Servers
	// additionally limit the rate, and rejected callers wait longer.
	leafJitter = 500 * time.Millisecond

	checkInterval   = time.Minute      // for callers waiting for a leaf
	leafTimeout     = 10 * time.Second // for callers without MinIndex, while servers cannot sign
	leafSignTimeout = 10 * time.Second // for a single attempt
	unusedLeafTTL   = 72 * time.Hour   // time until an unused leaf is removed
	maxLeafs        = 4096
)

// Leafs provides the leafs of services to authorized callers. It generates the private keys, which otherwise never
// leave the agent, and caches each leaf by its leafKey. Leafs are only signed on request, with the token
// of a caller. Set the fields before the first use.
type Leafs struct {
	// Sign requests a signature from a server with a caller's token.
	Sign func(ctx context.Context, token logging.Secret, req caapi.LeafRequest) (*caapi.LeafAnswer, error)
	// Roots returns the roots of the mesh CA and waits for changes.
	Roots interface {
		List(ctx context.Context, caller acl.Caller, r operation.Read) (caapi.CARootList, operation.Meta, error)
	}
	// Resolve returns the caller for a token.
	Resolve func(ctx context.Context, token logging.Secret) (acl.Caller, error)
	// Changed returns a channel closed after the next change of a token's permissions; nil means no notifications.
	Changed    func(accessor string) <-chan struct{}
	Datacenter string
	Now        func() time.Time // nil means time.Now

	mu         sync.Mutex // guards the fields below and the entries
	roots      latestRoots
	rootsKnown chan struct{} // closed when the first roots are received; may be nil
	checked    time.Time     // last time read from Now
	entries    map[leafKey]*leafEntry

	generations map[uint64]uint64 // see caapi.CARootList.Generations
}

// latestRoots describes the last roots received.
type latestRoots struct {
	active, trustDomain string
	index               uint64
}

// Run watches the roots until ctx is done, and renews leafs of inactive roots.
func (l *Leafs) Run(ctx context.Context) error {
	var clock sync.WaitGroup
	defer clock.Wait()
	clock.Go(func() { l.watchClock(ctx) })
	pause := backoff.Backoff{First: 200 * time.Millisecond, Last: 20 * time.Second}
	for index := uint64(0); ctx.Err() == nil; {
		list, meta, err := l.Roots.List(ctx, acl.Caller{}, operation.Read{MinIndex: index, Stale: true})
		if err != nil {
			pause.Wait(ctx)
			continue
		}
		pause.Reset()
		index = meta.Index
		l.setRoots(list, index)
	}
	return nil
}

// watchClock notifies waiting callers after a step of the clock or a sleep of the machine, which their timers do not
// notice.
func (l *Leafs) watchClock(ctx context.Context) {
	for backoff.For(ctx, clockInterval) {
		l.mu.Lock()
		before := l.checked
		if now := l.checkClock(); !before.IsZero() && now.Sub(before) > clockStep {
			for _, e := range l.entries {
				e.changed.Notify()
			}
		}
		l.mu.Unlock()
	}
}

// checkClock returns the time. After a backward step of the clock it shifts the times of all leafs and renews them
// soon, since their age is not certain any more. l.mu must be held.
func (l *Leafs) checkClock() time.Time {
	now := l.now()
	back := l.checked.Sub(now)
	l.checked = now
	if back <= 0 {
		return now
	}
	for _, e := range l.entries {
		for _, t := range []*time.Time{&e.received, &e.renewAt, &e.expires, &e.lastUsed, &e.retry} {
			*t = t.Add(-back)
		}
		if back > clockStep {
			l.scheduleRenewal(e)
		}
	}
	return now
}

func (l *Leafs) setRoots(list caapi.CARootList, index uint64) {
	if list.ActiveRootID == "" {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.roots = latestRoots{active: list.ActiveRootID, trustDomain: list.TrustDomain, index: index}
	if l.rootsKnown != nil {
		close(l.rootsKnown)
		l.rootsKnown = nil
	}
	l.generations = list.Generations
	for _, e := range l.entries {
		l.renewRevoked(e)
		if e.rootID != list.ActiveRootID {
			l.scheduleRenewal(e)
		}
	}
}

// scheduleRenewal schedules a renewal with jitter. l.mu must be held.
func (l *Leafs) scheduleRenewal(e *leafEntry) {
	if soon := l.now().Add(rand.N(leafJitter)); e.leaf != nil && soon.Before(e.renewAt) {
		e.renewAt, e.retry = soon, time.Time{}
		e.pause.Reset()
		e.changed.Notify()
	}
}

// trustDomain returns the trust domain of the cluster, after the first roots were received.
func (l *Leafs) trustDomain(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, leafTimeout)
	defer cancel()
	for {
		l.mu.Lock()
		domain := l.roots.trustDomain
		if l.rootsKnown == nil {
			l.rootsKnown = make(chan struct{})
		}
		rootsKnown := l.rootsKnown
		l.mu.Unlock()
		if domain != "" {
			return domain, nil
		}
		select {
		case <-rootsKnown:
		case <-ctx.Done():
			return "", errs.New(errs.Unavailable, "this agent has not received the mesh CA roots from the servers yet; try again")
		}
	}
}

func (l *Leafs) now() time.Time {
	if l.Now == nil {
		return time.Now().Round(0) // without the monotonic clock reading, so that steps of the clock are visible
	}
	return l.Now()
}
