//go:build ci || release

package controlplane

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	// The sessions of strictLock belong to no server and do not expire, so only its holder may end a hold.
	strictLock = "locks/strict"
	// Those of defaultLock have the library's defaults, and end with their server. A hold then ends when the library reports that.
	defaultLock = "locks/default"

	lockNode  = "contenders"
	lockCheck = "alive"
)

// tenure is the time in which a contender works as the holder of a lock.
type tenure struct {
	period
	key, holder string
	requested   time.Time // when Lock was called
}

func (t tenure) String() string { return fmt.Sprintf("%s (%v)", t.holder, t.period) }

// locks are the contenders of a system, with their own record of who has held which lock.
type locks struct {
	*writers
	// While keep is set, no holder releases its lock. It then has to outlast a recovery, while the others try to get it.
	keep atomic.Bool

	mu       sync.Mutex // guards the fields below
	tenures  []*tenure  // in the order of their start
	restores []period
}

// contender calls api.Lock again and again, also after errors.
type contender struct {
	*locks
	name    string
	options api.LockOptions
	client  *api.Client
	rand    *rand.Rand
}

// newLocks registers the node of the sessions.
func (w *writers) newLocks() *locks {
	w.Await("the contenders' node", 0, func() error {
		_, err := w.client.Catalog().Register(&api.CatalogRegistration{
			Node: lockNode, Address: "127.0.0.1", Check: &api.AgentCheck{CheckID: lockCheck, Name: lockCheck, Status: api.HealthPassing},
		}, nil)
		return err
	})
	return &locks{writers: w}
}

func lastingSession(name string) *api.SessionEntry {
	return &api.SessionEntry{Name: name, Node: lockNode, NodeChecks: []string{lockCheck}, LockDelay: time.Millisecond}
}

func (l *locks) createSession(name string) (id string) {
	l.Await("a session", 0, func() (err error) {
		id, _, err = l.client.Session().Create(lastingSession(name), nil)
		return err
	})
	return id
}

func (l *locks) startContenders(seed uint64) {
	contenders := 0
	start := func(name string, options api.LockOptions) {
		options.MonitorRetries, options.MonitorRetryTime = 300, time.Second
		options.LockTryOnce, options.LockWaitTime = true, 3*time.Second
		contenders++
		c := &contender{locks: l, name: name, options: options, client: l.newClient(), rand: rand.New(rand.NewPCG(seed, uint64(contenders)))}
		l.clients.Go(c.run)
	}
	for i := range 2 {
		fixed, own := fmt.Sprint("fixed-session-", i), fmt.Sprint("own-session-", i)
		start(fixed, api.LockOptions{Key: strictLock, Session: l.createSession(fixed)})
		start(own, api.LockOptions{Key: strictLock, SessionOpts: lastingSession(own), SessionTTL: "1h"})
		start(fmt.Sprint("default-session-", i), api.LockOptions{Key: defaultLock})
	}
}

func (c *contender) run() {
	for c.load.Err() == nil {
		c.pause(c.rand)
		lock, err := c.client.LockOpts(new(c.options))
		if err != nil {
			c.t.Error(err)
			return
		}
		requested := time.Now()
		lost, _ := lock.Lock(c.load.Done()) // nil after an error too
		if lost == nil {
			c.destroyOwnSessions()
			continue
		}
		c.work(requested, lost)
		if lock.Unlock() != nil {
			c.releaseFixedSession()
		}
	}
}

// work records a tenure.
func (c *contender) work(requested time.Time, lost <-chan struct{}) {
	c.mu.Lock()
	t := &tenure{period: period{start: time.Now()}, key: c.options.Key, holder: c.name, requested: requested}
	c.tenures = append(c.tenures, t)
	c.mu.Unlock()

	if c.options.Key == strictLock {
		lost = nil
	}
	c.hold(upTo(c.rand, time.Second))
	for !c.mayRelease(lost) {
		c.hold(100 * time.Millisecond)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	t.end = time.Now()
}

func (c *contender) mayRelease(lost <-chan struct{}) bool {
	select {
	case <-lost:
		return true
	case <-c.load.Done():
		return true
	default:
		return !c.keep.Load()
	}
}

// destroyOwnSessions frees the lock if an earlier session of this contender has it, since the library destroys each only once.
func (c *contender) destroyOwnSessions() {
	if c.options.SessionOpts == nil {
		return
	}
	sessions, _, _ := c.client.Session().Node(lockNode, nil) // the next attempt repeats this
	for _, session := range sessions {
		if session.Name == c.name {
			c.client.Session().Destroy(session.ID, nil)
		}
	}
}

// releaseFixedSession repeats a failed release. Otherwise that could take effect after Lock has found the session in the key, with any
// servers.
func (c *contender) releaseFixedSession() {
	pair := &api.KVPair{Key: c.options.Key, Session: c.options.Session, Flags: api.LockFlagValue}
	for pair.Session != "" && c.load.Err() == nil {
		if _, _, err := c.client.KV().Release(pair, nil); err == nil {
			return
		}
		c.pause(c.rand)
	}
}

// excuse exempts the tenures that a restore may rewind: those that have overlapped it, from the call of Lock on. An operator's
// restore takes a lock from its holder by design. All earlier and later tenures still have to exclude each other.
func (l *locks) excuse(restore period) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.restores = append(l.restores, restore)
}

// tenuresOf returns those of a lock that no restore excuses.
func (l *locks) tenuresOf(key string) (tenures []tenure) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.tenures {
		if t.key == key && !slices.ContainsFunc(l.restores, period{t.requested, t.end}.overlaps) {
			tenures = append(tenures, *t)
		}
	}
	return tenures
}

func (l *locks) expectOneHolder() {
	l.t.Helper()
	for _, key := range []string{strictLock, defaultLock} {
		tenures := l.tenuresOf(key)
		for i := 1; i < len(tenures); i++ { // they are sorted, so neighbors overlap if any two do
			if tenures[i].overlaps(tenures[i-1].period) {
				l.t.Errorf("SAFETY: %s has two holders: %v and %v", key, tenures[i-1], tenures[i])
			}
		}
	}
}

// handovers counts how often a lock has gone to another contender.
func (l *locks) handovers(key string) (count int) {
	tenures := l.tenuresOf(key)
	for i := 1; i < len(tenures); i++ {
		if tenures[i].holder != tenures[i-1].holder {
			count++
		}
	}
	return count
}

// heldDuring reports whether a contender has held strictLock from before a period until its end.
func (l *locks) heldDuring(p period) bool {
	return slices.ContainsFunc(l.tenuresOf(strictLock), func(t tenure) bool { return t.start.Before(p.start) && !t.endedBefore(p.end) })
}

// awaitTenure waits until strictLock is acquired again.
func (l *locks) awaitTenure() {
	l.t.Helper()
	before := len(l.tenuresOf(strictLock))
	l.Await("a new holder of the lock", 0, func() error {
		if len(l.tenuresOf(strictLock)) <= before {
			return fmt.Errorf("nobody has acquired %s", strictLock)
		}
		return nil
	})
}

// The leader that has committed an acquisition loses its leadership while it waits for S3. The lock still has to be released:
// otherwise the next call of Lock finds its session in the key, and succeeds.
func TestLock_UnsavedWhenLeaderChanges(t *testing.T) {
	tier.In(t, "release:servers")
	s := newSystem(t)
	s.Create(3)
	w := s.newWriters()
	s.awaitVoters()
	l := w.newLocks()
	first, second := l.fixedLock("first"), l.fixedLock("second")

	s.AWS.SetFault("s3", unavailable)
	var attempt sync.WaitGroup
	var held <-chan struct{}
	attempt.Go(func() { held, _ = first.Lock(nil) })
	s.Await("the acquisition on a server", 0, func() error {
		pair, _, err := s.client.KV().Get(strictLock, &api.QueryOptions{AllowStale: true})
		if err == nil && pair == nil {
			return errors.New("the key does not exist")
		}
		return err
	})
	_, err := s.client.Operator().RaftLeaderTransfer("", nil)
	s.must(err)
	attempt.Wait()
	if held == nil {
		held, err = first.Lock(nil)
		s.logf("the second call of Lock has the error %v", err)
	}

	kill(s.Tasks()...)
	s.AWS.SetFault("s3", awslocal.Fault{})
	s.awaitVoters()
	alsoHeld, err := second.Lock(nil)
	s.must(err)
	if held != nil && alsoHeld != nil {
		t.Error("SAFETY: the lock has two holders")
	}
}

func (l *locks) fixedLock(name string) *api.Lock {
	lock, err := l.newClient().LockOpts(&api.LockOptions{
		Key: strictLock, Session: l.createSession(name), LockTryOnce: true, LockWaitTime: time.Second,
	})
	l.must(err)
	return lock
}
