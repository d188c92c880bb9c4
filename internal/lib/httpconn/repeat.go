package httpconn

import (
	"context"
	"hash/maphash"
	"net/http"
	"slices"
	"sync"
)

const (
	maxRepeated  = 32 << 10 // bytes of a response that is kept
	maxCached    = 8 << 20  // bytes of all kept responses with their requests
	unusedTicks  = 30       // after which a response is dropped
	recentHashes = 16384    // more than maxCached has room for, so that requests which arrive in turn are kept too
)

// Current reports whether the response to an earlier request with the same bytes is still the response. It does whatever
// the handler does for each request, such as checking permissions and recording metrics. If it returns false, the handler
// is called. ctx is the context of the connection, and does not end when the client disconnects: Current must not wait for
// long.
type Current func(ctx context.Context) bool

// Repeat allows the server to send the response of w again, to requests with the same bytes as this one, whenever current
// returns true. Other servers ignore it.
func Repeat(w http.ResponseWriter, current Current) {
	for {
		switch outer := w.(type) {
		case *response:
			outer.current = current
			return
		case interface{ Unwrap() http.ResponseWriter }:
			w = outer.Unwrap()
		default:
			return
		}
	}
}

// repeated is a response that can be sent again.
type repeated struct {
	current Current
	text    []byte // with an outdated Date header
	date    int    // its position
	limit   int64  // ticks in which the client has to receive the response, 0 for any
	used    int64  // last tick
}

// responses has responses by the bytes of their requests.
type responses struct {
	mu     sync.Mutex // guards the following fields
	cached map[string]*repeated
	size   int // in bytes

	seed   maphash.Seed
	recent []uint32 // hashes of requests, by their last bits: a response is only kept for the second of two equal requests
}

func (all *responses) find(request []byte, now int64) *repeated {
	all.mu.Lock()
	defer all.mu.Unlock()
	r := all.cached[string(request)]
	if r != nil {
		r.used = now
	}
	return r
}

// isRecent reports whether an equal request was handled not long ago.
func (all *responses) isRecent(request string) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.recent == nil {
		all.seed, all.recent = maphash.MakeSeed(), make([]uint32, recentHashes)
	}
	hash := uint32(maphash.String(all.seed, request))
	last := &all.recent[hash%recentHashes]
	known := *last == hash
	*last = hash
	return known
}

// keep keeps a response, in place of an earlier one to the same request, and of any others if there is no room.
func (all *responses) keep(request string, r *repeated) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.drop(request)
	size := len(request) + len(r.text)
	for other := range all.cached { // in random order
		if all.size+size <= maxCached {
			break
		}
		all.drop(other)
	}
	if all.cached == nil {
		all.cached = map[string]*repeated{}
	}
	all.cached[request] = r
	all.size += size
}

// drop removes the response to a request. The caller holds all.mu.
func (all *responses) drop(request string) {
	if r := all.cached[request]; r != nil {
		all.size -= len(request) + len(r.text)
		delete(all.cached, request)
	}
}

// dropOutdated removes r, unless another connection has already kept a later response to the same request.
func (all *responses) dropOutdated(request []byte, r *repeated) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.cached[string(request)] == r {
		all.drop(string(request))
	}
}

// dropUnused removes the responses that were last sent before a tick.
func (all *responses) dropUnused(before int64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for request, r := range all.cached {
		if r.used < before {
			all.drop(request)
		}
	}
	if len(all.cached) == 0 {
		all.cached = nil // a map never shrinks
	}
}

// keep keeps the complete response to a request, of which nothing was sent yet.
func (w *response) keep(request string) {
	o, limit := w.output, w.conn.busyLimit.Load()
	if w.code != http.StatusOK || w.closing || w.written != w.length || o.date == 0 || len(o.out)+len(o.body) > maxRepeated || !w.conn.server.responses.isRecent(request) {
		return
	}
	now := w.conn.server.now.Load()
	if limit != 0 {
		limit -= now
	}
	w.conn.server.responses.keep(request, &repeated{w.current, slices.Concat(o.out, o.body), o.date, limit, now})
}

// repeat answers a request with the response to an earlier one. It returns false if the request has to be handled.
func (c *conn) repeat(request []byte) (done bool, err error) {
	now := c.server.now.Load()
	r := c.server.responses.find(request, now)
	if r == nil || c.server.stopping.Load() {
		return false, nil
	}
	if !r.isCurrent(c) {
		c.server.responses.dropOutdated(request, r) // the handler may have no response to keep in its place
		return false, nil
	}
	limit := r.limit
	if limit != 0 {
		limit += now
	}
	c.busyLimit.Store(limit)
	o, _ := outputs.Get().(*output)
	defer outputs.Put(o)
	o.out = append(o.out, r.text...)
	copy(o.out[r.date:], *c.server.date.Load())
	_, err = c.Write(o.out)
	o.out = o.out[:0]
	return true, err
}

// isCurrent calls r.current. A panic counts as false: the handler, which is called then, reports it.
func (r *repeated) isCurrent(c *conn) (current bool) {
	defer func() {
		if recover() != nil {
			current = false
		}
	}()
	return r.current(c.ctx)
}
