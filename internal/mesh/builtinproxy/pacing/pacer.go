// Package pacing queues handshakes, so that a proxy that is short of CPU still completes them in time.
package pacing

import (
	"container/list"
	"context"
	"runtime"
	"sync"
	"time"
)

const (
	// maxOvertaken is how often all slots of a pacer can be used again before an earlier holder loses its own.
	maxOvertaken = 8
	// stallChecks is the number of steps in which a stall is measured. A process with a CPU limit is paused for most of each 100 ms,
	// and so are the holders. Such a pause counts as one step.
	stallChecks = 5
)

// Pacer lets few connections be established at a time, so that each is quick even if the CPU cannot keep up with all.
//
// Slots go to the newest waiter, and at intervals to the oldest. In the order of arrival, an overloaded proxy would serve only clients
// that are about to time out, and their retries would keep it overloaded. With the newest alone, the others would starve.
//
// A holder that waits for a frozen, silent or distant peer loses its slot, and continues without one.
type Pacer struct {
	slots       int
	stall       time.Duration // all holders lose their slots if none has finished for so long
	oldestEvery int           // the oldest waiter gets one of so many turns

	mu       sync.Mutex // guards the fields below
	waiting  list.List  // of *pacedConn, the oldest first
	holders  list.List  // the same
	finished int        // counts the holders that have returned their slots
	turns    int        // counts the admissions
	watching bool       // a check for a stall is scheduled
}

// pacedConn is a connection in one of the lists of a pacer.
type pacedConn struct {
	admitted       chan struct{}
	element        *list.Element
	finishedBefore int // pacer.finished at the admission
}

// NewPacer returns a pacer whose holders lose their slots if none has finished for the time stall. The oldest waiter gets one of
// oldestEvery turns.
func NewPacer(slots int, stall time.Duration, oldestEvery int) *Pacer {
	return &Pacer{slots: slots, stall: stall, oldestEvery: oldestEvery}
}

// NewHandshakePacer returns a pacer for work that takes about a millisecond of CPU time.
func NewHandshakePacer(oldestEvery int) *Pacer {
	return NewPacer(max(8, 4*runtime.GOMAXPROCS(0)), 10*time.Millisecond, oldestEvery)
}

// Enter waits for a slot or the end of ctx. In both cases leave has to be called.
func (p *Pacer) Enter(ctx context.Context) (leave func(), waited bool) {
	c := &pacedConn{admitted: make(chan struct{})}
	p.mu.Lock()
	c.element = p.waiting.PushBack(c)
	p.admit()
	waited = p.waiting.Len() > 0
	p.mu.Unlock()

	if waited {
		select {
		case <-c.admitted:
		case <-ctx.Done():
		}
	}
	return func() { p.leave(c) }, waited
}

func (p *Pacer) leave(c *pacedConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	held := p.holders.Len()
	p.waiting.Remove(c.element) // a list ignores an element that it does not have
	p.holders.Remove(c.element)
	p.finished += held - p.holders.Len()

	first := p.holders.Front()
	if first != nil && p.finished-first.Value.(*pacedConn).finishedBefore > maxOvertaken*p.slots {
		p.holders.Remove(first)
	}
	p.admit()
}

// admit hands out the free slots. p.mu must be held.
func (p *Pacer) admit() {
	for p.waiting.Len() > 0 && p.holders.Len() < p.slots {
		next := p.waiting.Back()
		p.turns++
		if p.turns%p.oldestEvery == 0 {
			next = p.waiting.Front()
		}

		c := p.waiting.Remove(next).(*pacedConn)
		c.element = p.holders.PushBack(c)
		c.finishedBefore = p.finished
		close(c.admitted)
	}
	if p.waiting.Len() > 0 && !p.watching {
		p.watching = true
		p.checkStallLater(stallChecks)
	}
}

// checkStallLater schedules the next of the checks that are left. p.mu must be held.
func (p *Pacer) checkStallLater(left int) {
	finishedBefore := p.finished
	time.AfterFunc(p.stall/stallChecks, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		stalled := p.finished == finishedBefore
		if stalled && left > 1 {
			p.checkStallLater(left - 1)
			return
		}

		for stalled && p.holders.Len() > 0 {
			p.holders.Remove(p.holders.Front())
		}
		p.watching = false
		p.admit()
	})
}

// Full reports whether a connection would have to wait.
func (p *Pacer) Full() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.holders.Len() >= p.slots
}
