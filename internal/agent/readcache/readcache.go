// Package readcache is the cache of a client agent for reads with ?cached: it responds without a server, also while none
// is reachable.
package readcache

import (
	"context"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/forward"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/acl"
)

const (
	maxBytes     = 8 << 20  // of all entries
	maxBody      = 1 << 20  // larger responses are not cached
	entryBytes   = 16 << 10 // of an entry without its request and body: its refresh has a goroutine and an HTTP/2 stream
	idleTime     = 15 * time.Minute
	cleanupDelay = time.Minute
)

// Cache has the last responses to reads with ?cached. An entry belongs to one token, and is served only while the token has the
// permissions that the response was made for. Entries of most routes are updated with blocking queries until nobody has
// used them for idleTime; the response stays for httpserver.MaxCacheAge.
type Cache struct {
	Servers *forward.Forwarder
	Metrics *telemetry.Metrics
	// FetchRate is the maximum number of updates of an entry per second, after FetchBurst at once; 0 is unlimited.
	FetchRate  float64
	FetchBurst int

	mu        sync.Mutex // guards the fields below and all entries
	entries   map[key]*entry
	fetches   map[key]*fetching
	bytes     int
	closed    bool
	refreshes sync.WaitGroup
}

// key identifies an entry.
type key struct {
	token   logging.Secret
	request string // see newQuery
}

// entry is the last response to a read.
type entry struct {
	*response
	overhead int                // bytes besides those of the body
	outdated time.Time          // since when changes may be missing; zero while a server reports them
	used     time.Time          // last request
	waiting  int                // number of blocking queries
	changed  notify.Signal      // when the response changes, or the entry is removed
	stop     context.CancelFunc // ends the refresh; nil without one
}

func (e *entry) bytes() int { return e.overhead + len(e.body) }

// Run removes old entries, and ends all refreshes when ctx is done.
func (c *Cache) Run(ctx context.Context) error {
	tick := time.NewTicker(cleanupDelay)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.cleanUp()
		case <-ctx.Done():
			c.mu.Lock()
			c.closed = true
			for k := range c.entries {
				c.remove(k)
			}
			c.mu.Unlock()
			c.refreshes.Wait()
			return nil
		}
	}
}

// Len returns the number of entries.
func (c *Cache) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.entries)
}

// cleanUp ends the refresh of unused entries, and removes those that are too old.
func (c *Cache) cleanUp() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for k, e := range c.entries {
		if e.stop != nil && now.Sub(e.used) > idleTime {
			e.stop()
			e.stop = nil
			if e.outdated.IsZero() {
				e.outdated = now
			}
		}
		if e.age(now) > httpserver.MaxCacheAge {
			c.remove(k)
			c.Metrics.Count("cache.evict_expired", 1)
		}
	}
}

// age returns how long changes may have been missed.
func (e *entry) age(now time.Time) time.Duration {
	if e.outdated.IsZero() {
		return 0
	}
	return now.Sub(e.outdated)
}

// found is an entry at the time of a request.
type found struct {
	*response // nil without one for the caller
	age       time.Duration
	refreshed bool            // there is a refresh
	changed   <-chan struct{} // see entry
	hit       bool            // the response was stored before the request
}

// find returns the entry for a request.
func (c *Cache) find(q *query, r *httpserver.Request) found {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, now := c.entries[q.key], time.Now()
	if e == nil || e.age(now) > httpserver.MaxCacheAge || !q.isVisible(e.response, r) {
		return found{}
	}
	e.used = now
	return found{e.response, e.age(now), e.stop != nil, e.changed.Next(), true}
}

// isVisible reports whether the permissions of the caller are those that the response was made for.
func (q *query) isVisible(v *response, r *httpserver.Request) bool {
	if q.public || r.Caller.Authorizer == acl.AllowAll() {
		return true
	}
	return v.authorizer != "" && v.authorizer == r.Caller.Authorizer.Key
}

// put stores the response of a server, and starts its refresh. It returns false if there is no room.
func (c *Cache) put(q *query, v *response) (found, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	e := &entry{response: v, overhead: entryBytes + 4*len(q.key.request) + len(q.key.token), used: now}
	c.remove(q.key)
	if c.closed || !c.makeRoom(q.key.token, e.bytes()) {
		return found{}, false
	}
	if c.entries == nil {
		c.entries = map[key]*entry{}
	}
	c.entries[q.key] = e
	c.bytes += e.bytes()
	if q.refreshed {
		c.refresh(q, e, v.index)
	} else {
		e.outdated = now
	}
	return found{response: v, changed: e.changed.Next()}, true
}

// remove removes an entry, if it exists. c.mu must be held.
func (c *Cache) remove(k key) {
	e := c.entries[k]
	if e == nil {
		return
	}
	if e.stop != nil {
		e.stop()
	}
	e.changed.Notify()
	c.bytes -= e.bytes()
	delete(c.entries, k)
}

// makeRoom removes entries until n more bytes fit, for an entry of token. Callers with many reads lose entries of their
// own: those of the token with the most bytes are removed first, beginning with the one unused for longest. A token does
// not replace entries for which its blocking queries wait, since these would come again at once; then makeRoom returns
// false. c.mu must be held.
func (c *Cache) makeRoom(token logging.Secret, n int) bool {
	for c.bytes+n > maxBytes {
		bytes := map[logging.Secret]int{token: n}
		for k, e := range c.entries {
			bytes[k.token] += e.bytes()
		}
		most := token
		for t, n := range bytes {
			if n > bytes[most] {
				most = t
			}
		}
		var next *key
		for k, e := range c.entries {
			if k.token == most && (most != token || e.waiting == 0) && (next == nil || e.isRemovedBefore(c.entries[*next])) {
				next = &k
			}
		}
		if next == nil {
			return false
		}
		c.remove(*next)
	}
	return true
}

func (e *entry) isRemovedBefore(other *entry) bool {
	if (e.waiting == 0) != (other.waiting == 0) {
		return e.waiting == 0
	}
	return e.used.Before(other.used)
}
