// Package serverchoice decides which server a client agent or a task uses: it resolves the servers' addresses, orders
// them, and tries them without waiting long for any one.
package serverchoice

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// reuseTime is the minimum time for which the same server stays first; up to half of it is added at random, so that
// clients spread over restarted servers. A failure is remembered for the same time.
const reuseTime = 2 * time.Minute

// Choice orders servers by preference: the current server, then those without a recent failure in random order, then
// the others, the latest failure last. The zero value is ready, and safe for concurrent use.
type Choice struct {
	mu       sync.Mutex // guards the fields below
	current  string     // "" for none
	until    time.Time  // when another server is chosen
	failures []failure  // oldest first, one for each server
}

type failure struct {
	addr string
	time time.Time
}

// Order returns servers by preference, without duplicates. The first becomes the current server.
func (c *Choice) Order(servers []string) []string {
	order := slices.Compact(slices.Sorted(slices.Values(servers)))
	if len(order) == 0 {
		return nil
	}
	rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.failures = slices.DeleteFunc(c.failures, func(f failure) bool { return now.Sub(f.time) >= reuseTime })
	if !now.Before(c.until) {
		c.current = ""
	}
	rank := func(addr string) int {
		if addr == c.current {
			return -2
		}
		return slices.IndexFunc(c.failures, func(f failure) bool { return f.addr == addr })
	}
	slices.SortStableFunc(order, func(a, b string) int { return rank(a) - rank(b) })
	if order[0] != c.current {
		c.current, c.until = order[0], now.Add(reuseTime+rand.N(reuseTime/2)) //nolint:gosec // jitter
	}
	return order
}

// Failed moves a server to the end of the order.
func (c *Choice) Failed(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.failures = slices.DeleteFunc(c.failures, func(f failure) bool { return f.addr == addr || now.Sub(f.time) >= reuseTime })
	c.failures = append(c.failures, failure{addr, now})
	if c.current == addr {
		c.current = ""
	}
}
