package limit

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"
)

// Defaults of a Queue.
const (
	DefaultSlots   = 64
	DefaultWaiting = 2048
	DefaultWait    = 10 * time.Second
)

// How long, and for how many sources, a queue keeps results.
const (
	acceptedTTL = time.Minute
	refusedTTL  = 10 * time.Second
	maxRecords  = 4096
)

// Queue limits concurrent operations, such as logins, and lets other callers wait. A free slot goes to the source with
// the fewest slots in use, and within a source to the identity with the fewest. For equal numbers, the identity with
// the fewest in total is next, then the source or identity not served for the longest time, then the first in the
// queue. The source is verified by the connection, but the identity is only claimed. So an identity counts less than a
// source, and a false claim from another source takes no slots away.
//
// An unknown source can use at most an eighth of the slots, and an accepted source three quarters. All refused sources
// together share an eighth. A queue without calls of SetResult and with less than 16 Slots allows a single slot per source.
//
// If the queue is full, the newest waiter of the source with the most waiters is refused. Only What is required. Set
// the fields before the first use.
type Queue struct {
	What    string        // the operations in the plural, for error messages: "logins are being verified"
	Slots   int           // concurrent operations; 0 means DefaultSlots
	Waiting int           // maximum number of waiting callers; 0 means DefaultWaiting
	MaxWait time.Duration // 0 means DefaultWait

	mu            sync.Mutex // guards the fields below
	running       int
	refusedBefore int       // running callers whose source was refused before they started
	round         uint64    // sequence number for round robin
	waiting       []*waiter // in order of arrival
	clients       map[clientKey]*clientStats
	records       map[string]record // by source
	lastCleanup   time.Time         // time of the last removal of expired records
	refused       uint64
}

// record is the last known result of a source, with its expiry.
type record struct {
	accepted bool
	until    time.Time
}

// clientKey identifies a source, an identity, or an identity at a source; the unused field is empty.
type clientKey struct{ source, identity string }

// noIdentity stands for an empty identity, whose clientKey would be that of its source.
const noIdentity = "\x00"

// clientStats counts the callers of a source or identity.
type clientStats struct {
	key              clientKey
	running, waiting int
	record           record // only for sources
	round            uint64 // round of the next slot, if all clients take turns
}

// waiter is a waiting or running caller.
type waiter struct {
	source, identity, sourceIdentity *clientStats
	refusedBefore                    bool      // the source was refused before the slot was assigned
	slot                             chan bool // receives one value: true for a slot, false if refused
}

// Enter waits for a slot and returns a function that releases it. It returns *ThrottledError if the queue is full or after
// MaxWait, and the error of ctx if ctx ends first.
func (q *Queue) Enter(ctx context.Context, source, identity string) (leave func(), err error) {
	w := q.enqueue(source, identity)
	if w == nil {
		return nil, q.throttledError()
	}
	timeout := time.NewTimer(orElse(q.MaxWait, DefaultWait))
	defer timeout.Stop()
	select {
	case own := <-w.slot:
		if !own {
			return nil, q.throttledError()
		}
		return sync.OnceFunc(func() { q.leave(w) }), nil
	case <-timeout.C:
		err = q.throttledError()
	case <-ctx.Done():
		err = ctx.Err()
	}
	q.cancel(w)
	return nil, err
}

// SetResult records whether the last request of a source was accepted or refused. Sources with only refused requests get few
// slots, while other clients at the same source are still served.
func (q *Queue) SetResult(source string, accepted bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	r, known := q.records[source]
	switch {
	case known && accepted && r.refused(now):
		return // the refused result stays until it expires
	case !known && len(q.records) >= maxRecords:
		if now.Sub(q.lastCleanup) >= sweepInterval {
			q.lastCleanup = now
			maps.DeleteFunc(q.records, func(_ string, r record) bool { return !now.Before(r.until) })
		}
		if len(q.records) >= maxRecords {
			return
		}
	case q.records == nil:
		q.records = map[string]record{}
	}
	r = record{accepted, now.Add(refusedTTL)}
	if accepted {
		r.until = now.Add(acceptedTTL)
	}
	q.records[source] = r
	if p := q.clients[clientKey{source: source}]; p != nil {
		p.record = r
	}
}

func (r record) refused(now time.Time) bool { return !r.accepted && now.Before(r.until) }

// maxSlots returns the number of slots available for a source with this record.
func (r record) maxSlots(slots int, now time.Time) int {
	if r.accepted && now.Before(r.until) {
		return max(1, slots-slots/4)
	}
	return minShare(slots)
}

// minShare returns the number of slots for an unknown source, and for all refused sources together.
func minShare(slots int) int { return max(1, slots/8) }

// Stats returns the numbers of running and waiting callers, and of all refused callers so far.
func (q *Queue) Stats() (running, waiting int, refused uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.running, len(q.waiting), q.refused
}

// enqueue adds a caller to the queue. It returns nil if the queue is full, and no other source has more waiters.
func (q *Queue) enqueue(source, identity string) *waiter {
	identity = cmp.Or(identity, noIdentity)
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) >= orElse(q.Waiting, DefaultWaiting) && !q.makeRoom(source, identity) {
		return nil
	}
	w := &waiter{
		source: q.client(clientKey{source: source}), identity: q.client(clientKey{identity: identity}),
		sourceIdentity: q.client(clientKey{source, identity}), slot: make(chan bool, 1),
	}
	q.waiting = append(q.waiting, w)
	w.count(0, 1)
	q.assignSlots()
	return w
}

func (q *Queue) client(key clientKey) *clientStats {
	p := q.clients[key]
	if p == nil {
		if q.clients == nil {
			q.clients = map[clientKey]*clientStats{}
		}
		p = &clientStats{key: key, round: q.round}
		if key.identity == "" {
			p.record = q.records[key.source]
		}
		q.clients[key] = p
	}
	return p
}

func (w *waiter) clients() [3]*clientStats {
	return [...]*clientStats{w.source, w.identity, w.sourceIdentity}
}

func (w *waiter) count(running, waiting int) {
	for _, p := range w.clients() {
		p.running += running
		p.waiting += waiting
	}
}

// removeIdle removes the counters of w without any callers.
func (q *Queue) removeIdle(w *waiter) {
	for _, p := range w.clients() {
		if p.running == 0 && p.waiting == 0 {
			delete(q.clients, p.key)
		}
	}
}

// assignSlots assigns free slots to waiters.
func (q *Queue) assignSlots() {
	slots, now := orElse(q.Slots, DefaultSlots), time.Now()
	for q.running < slots {
		best, refusedFull := -1, q.refusedBefore >= minShare(slots)
		for i, w := range q.waiting {
			if r := w.source.record; w.source.running >= r.maxSlots(slots, now) || refusedFull && r.refused(now) {
				continue
			}
			if best < 0 || w.before(q.waiting[best]) {
				best = i
			}
		}
		if best < 0 {
			return
		}
		w := q.remove(best)
		w.count(1, -1)
		q.round = max(q.round, w.source.round)
		w.source.round, w.sourceIdentity.round = q.round+1, max(q.round, w.sourceIdentity.round)+1
		q.running++
		if w.refusedBefore = w.source.record.refused(now); w.refusedBefore {
			q.refusedBefore++
		}
		w.slot <- true
	}
}

// before reports whether w is served before other, which arrived earlier.
func (w *waiter) before(other *waiter) bool {
	if a, b := w.source.running, other.source.running; a != b {
		return a < b
	}
	own, others := w.source, other.source
	if own == others {
		own, others = w.sourceIdentity, other.sourceIdentity
		if a, b := own.running, others.running; a != b {
			return a < b
		}
	}
	if a, b := w.identity.running, other.identity.running; a != b {
		return a < b
	}
	return own.round < others.round
}

func (q *Queue) remove(i int) *waiter {
	w := q.waiting[i]
	q.waiting = append(q.waiting[:i], q.waiting[i+1:]...)
	return w
}

// makeRoom refuses the newest waiter of the source with the most waiters. It returns false if the new caller has the
// most.
func (q *Queue) makeRoom(source, identity string) bool {
	last := -1
	for i, w := range q.waiting {
		if last < 0 || w.dropsBefore(q.waiting[last]) {
			last = i
		}
	}
	w := q.waiting[last]
	own, same := q.clients[clientKey{source: source}], q.clients[clientKey{source, identity}]
	if own != nil && (own.waiting > w.source.waiting || own == w.source && same != nil && same.waiting >= w.sourceIdentity.waiting) {
		return false
	}
	q.remove(last)
	w.count(0, -1)
	q.removeIdle(w)
	w.slot <- false
	return true
}

// dropsBefore reports whether w is refused before other, which arrived earlier.
func (w *waiter) dropsBefore(other *waiter) bool {
	if a, b := w.source.waiting, other.source.waiting; a != b {
		return a > b
	}
	return w.sourceIdentity.waiting >= other.sourceIdentity.waiting
}

// leave releases a slot.
func (q *Queue) leave(w *waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running--
	if w.refusedBefore {
		q.refusedBefore--
	}
	w.count(-1, 0)
	q.removeIdle(w)
	q.assignSlots()
}

// cancel removes a waiter, or releases its slot if one was assigned in the meantime.
func (q *Queue) cancel(w *waiter) {
	q.mu.Lock()
	for i, other := range q.waiting {
		if other == w {
			q.remove(i)
			w.count(0, -1)
			q.removeIdle(w)
			q.mu.Unlock()
			return
		}
	}
	q.mu.Unlock()
	if <-w.slot {
		q.leave(w)
	}
}

// throttledError counts a refusal. The suggested retry time increases with the length of the queue.
func (q *Queue) throttledError() *ThrottledError {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.refused++
	spread := 4*time.Second + time.Duration(len(q.waiting))*10*time.Millisecond
	return newRefused("too many "+q.What+": try again later", time.Second, min(spread, 30*time.Second))
}

func orElse[T int | time.Duration](value, fallback T) T {
	if value > 0 {
		return value
	}
	return fallback
}
