// Package logqueue keeps a blocked log driver from blocking a task's programs.
package logqueue

import (
	"bytes"
	"context"
	"io"
	"sync"

	"github.com/lictor/lictor/internal/lib/logging"
)

// maxQueued is the number of bytes that may wait for the destination of a Queue.
const maxQueued = 1 << 20

// Queue is a writer that never blocks, for a process that must outlast a blocked log. It passes on each write unchanged and in order,
// or drops it if too many are waiting. It is safe for concurrent use.
type Queue struct {
	out io.Writer

	mu      sync.Mutex // guards the fields below
	waiting [][]byte
	size    int           // of waiting, in bytes
	dropped int           // counts the lines that have not been reported yet
	drained chan struct{} // is closed when drain returns, and nil while it does not run
}

// New returns a queue for out. Call Flush before the process exits.
func New(out io.Writer) *Queue { return &Queue{out: out} }

// Unqueued returns the destination of w if it is a Queue, and otherwise w.
func Unqueued(w io.Writer) io.Writer {
	if q, ok := w.(*Queue); ok {
		return q.out
	}
	return w
}

// Write never fails.
func (q *Queue) Write(text []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.size >= maxQueued {
		q.dropped += bytes.Count(text, []byte("\n"))
		return len(text), nil
	}

	q.waiting = append(q.waiting, bytes.Clone(text))
	q.size += len(text)
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain()
	}
	return len(text), nil
}

// drain writes until nothing is waiting.
func (q *Queue) drain() {
	for {
		writes, dropped := q.take()
		if len(writes) == 0 {
			return
		}
		for _, text := range writes {
			_, _ = q.out.Write(text) // there is no other place to report an error
		}
		if dropped > 0 {
			log, _, _, _ := logging.New(logging.Config{}, q.out) // the zero Config is valid
			log.Warn("dropped lines because the log was blocked or too slow; check the container's log driver", "lines", dropped)
		}
	}
}

// take empties the queue. It returns its writes, and the number of lines that were dropped after them.
func (q *Queue) take() (writes [][]byte, dropped int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	writes, dropped = q.waiting, q.dropped
	q.waiting = nil
	q.size = 0
	q.dropped = 0
	if len(writes) == 0 {
		close(q.drained)
		q.drained = nil
	}
	return writes, dropped
}

// Flush waits until all is written, or until ctx is done.
func (q *Queue) Flush(ctx context.Context) {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-ctx.Done():
	}
}
