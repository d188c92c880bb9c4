package forward

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// reuseTime is the minimum time that a client agent uses the same server; up to half of it is added at random, so that
// agents spread over restarted servers.
const reuseTime = 2 * time.Minute

// avoidTime is the time that a client agent prefers other servers after a failure.
const avoidTime = 10 * time.Second

// serverChoice is the server used by a client agent. The zero value has no server.
type serverChoice struct {
	mu     sync.Mutex
	addr   string // "" for none
	until  time.Time
	failed map[string]time.Time // time of the last failure, by server
}

// pick returns the current server if it is still in servers, has not failed, and reuseTime is not over. Otherwise it
// picks a random server without a failure, preferably without a recent one. servers must not be empty.
func (c *serverChoice) pick(servers []string, failed map[string]bool) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.addr != "" && !failed[c.addr] && now.Before(c.until) && slices.Contains(servers, c.addr) {
		return c.addr
	}
	healthy := slices.DeleteFunc(slices.Clone(servers), func(s string) bool { return failed[s] })
	if len(healthy) == 0 {
		healthy = servers
	}
	if preferred := slices.DeleteFunc(slices.Clone(healthy), c.failedRecently); len(preferred) > 0 {
		healthy = preferred
	}
	c.addr = healthy[rand.N(len(healthy))]
	c.until = now.Add(reuseTime + rand.N(reuseTime/2))
	return c.addr
}

// failedRecently reports whether a server has failed within avoidTime. The caller holds mu.
func (c *serverChoice) failedRecently(addr string) bool {
	at, ok := c.failed[addr]
	return ok && time.Since(at) < avoidTime
}

// markFailed records a failure of addr, so that the next calls of pick avoid this server.
func (c *serverChoice) markFailed(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed == nil {
		c.failed = map[string]time.Time{}
	}
	maps.DeleteFunc(c.failed, func(addr string, _ time.Time) bool { return !c.failedRecently(addr) })
	c.failed[addr] = time.Now()
	if c.addr == addr {
		c.addr = ""
	}
}
