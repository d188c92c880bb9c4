package readcache

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
)

const (
	blockingTime  = 5 * time.Minute
	blockingSlack = time.Minute // for the response, and for what servers add to the time
	firstRetry    = 100 * time.Millisecond
	lastRetry     = 5 * time.Second
)

// refresh starts to update e with blocking queries, of which the first returns responses with another index than the given one.
// c.mu must be held.
func (c *Cache) refresh(q *query, e *entry, index uint64) {
	ctx, cancel := context.WithCancel(context.Background())
	e.stop = cancel
	c.refreshes.Go(func() {
		defer cancel()
		c.runRefresh(ctx, q, e, index)
	})
}

// restart starts the refresh of an entry again while no server responds.
func (c *Cache) restart(q *query) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[q.key]; e != nil && e.stop == nil && q.refreshed {
		c.refresh(q, e, 0)
	}
}

func (c *Cache) runRefresh(ctx context.Context, q *query, e *entry, index uint64) {
	retry := backoff.Backoff{First: firstRetry, Last: lastRetry}
	limit := pace{perSecond: c.FetchRate, burst: c.FetchBurst}
	for limit.wait(ctx) {
		v, err := c.poll(ctx, q, index)
		if !c.apply(ctx, q, e, v, err) {
			return
		}
		if err != nil {
			index = 0 // servers may be restored, with lower indexes
			retry.Wait(ctx)
			continue
		}
		index = v.index
		retry.Reset()
	}
}

// errFinal is returned for a read that cannot be cached any more, for example since its token was deleted.
var errFinal = errors.New("the response cannot be cached")

// poll sends a blocking query to one server.
func (c *Cache) poll(ctx context.Context, q *query, index uint64) (*response, error) {
	ctx, cancel := context.WithTimeout(ctx, blockingTime+blockingSlack)
	defer cancel()
	req := q.request.Clone(ctx)
	if index > 0 {
		req.URL.RawQuery += fmt.Sprintf("&index=%d&wait=%s", index, blockingTime)
	}
	res, err := c.Servers.Fetch(req, true)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }()
	switch {
	case isTemporary(res):
		return nil, fmt.Errorf("status %d", res.StatusCode)
	case res.StatusCode != http.StatusOK:
		return nil, errFinal
	}
	v, err := readResponse(res)
	if err == nil && (v == nil || v.index == 0) {
		return nil, errFinal
	}
	return v, err
}

// isTemporary reports whether another server, or a later request, can return another response.
func isTemporary(res *http.Response) bool {
	return res.StatusCode >= http.StatusInternalServerError || res.StatusCode == http.StatusTooManyRequests
}

// apply applies the result of poll to e. It returns false if the refresh has ended.
func (c *Cache) apply(ctx context.Context, q *query, e *entry, v *response, err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case ctx.Err() != nil: // e was removed, or is not used
		return false
	case errors.Is(err, errFinal):
		c.remove(q.key)
		return false
	case err != nil:
		c.Metrics.Count("cache.fetch_error", 1)
		if e.outdated.IsZero() {
			e.outdated = time.Now()
		}
		return true
	}
	c.Metrics.Count("cache.fetch_success", 1)
	e.outdated = time.Time{}
	changed := !v.equal(e.response)
	c.bytes += len(v.body) - len(e.body)
	e.response = v
	if changed {
		e.changed.Notify()
	}
	if !c.makeRoom(q.key.token, 0) {
		c.remove(q.key)
	}
	return true
}

// pace limits the rate of requests. The zero value has no limit.
type pace struct {
	perSecond float64
	burst     int
	due       time.Time // when the next request is due at the average rate
}

// wait waits until the next request may be sent. It returns false if ctx ends first.
func (p *pace) wait(ctx context.Context) bool {
	if p.perSecond <= 0 {
		return ctx.Err() == nil
	}
	interval := time.Duration(float64(time.Second) / p.perSecond)
	now := time.Now()
	if p.due.Before(now) {
		p.due = now
	}
	early := p.due.Sub(now) - time.Duration(max(p.burst, 1)-1)*interval
	p.due = p.due.Add(interval)
	return early <= 0 && ctx.Err() == nil || early > 0 && backoff.For(ctx, early)
}
