package e2e

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
)

// callInterval limits the load of a callLog.
const callInterval = 20 * time.Millisecond

// callLog counts the calls that the application of a task makes, one after another.
type callLog struct {
	w      *dataplaneWorld
	client string

	mu      sync.Mutex // guards the fields below
	server  string     // that answered the latest call, "" if it failed
	row     int        // number of the latest calls with the same result
	counted callCounts
	failure error // of the latest failed call
}

// callCounts are the calls of some time.
type callCounts struct {
	all, failed int
	outage      time.Duration // from the first failed call to the end of the last one
	began       time.Time     // of the first failed call
	servers     map[string]int
}

func (c callCounts) String() string {
	text := fmt.Sprintf("%d of %d calls failed", c.failed, c.all)
	if c.failed > 0 {
		text += " within " + c.outage.Round(time.Millisecond).String()
	}
	for _, server := range slices.Sorted(maps.Keys(c.servers)) {
		text += fmt.Sprintf(", %d were answered by %s", c.servers[server], server)
	}
	return text
}

// countCalls makes the application of a task call its upstream until the test ends.
func (w *dataplaneWorld) countCalls(t *testing.T, name string, client *taskrun.Task) *callLog {
	l := &callLog{w: w, client: name}
	ctx, cancel := context.WithCancel(w.ctx)
	done := make(chan struct{})
	t.Cleanup(func() {
		cancel()
		<-done
	})
	go func() {
		defer close(done)
		tick := time.NewTicker(callInterval)
		defer tick.Stop()
		for ctx.Err() == nil {
			began := time.Now()
			server, err := answeredBy(call(ctx, client))
			l.add(server, err, began)
			select {
			case <-tick.C:
			case <-ctx.Done():
			}
		}
	}()
	return l
}

func (l *callLog) add(server string, err error, began time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if server != l.server {
		l.server, l.row = server, 0
	}
	l.row++
	c := &l.counted
	c.all++
	if err == nil {
		if c.servers == nil {
			c.servers = map[string]int{}
		}
		c.servers[server]++
		return
	}
	if c.failed == 0 {
		c.began = began
	}
	c.failed++
	c.outage, l.failure = time.Since(c.began), err
}

// next waits for a number of calls after the last call of next or until, and returns their results.
func (l *callLog) next(t *testing.T, calls int) callCounts {
	t.Helper()
	return l.take(t, fmt.Sprint(l.client, " makes ", calls, " calls"), func() bool { return l.counted.all >= calls })
}

// reaches waits until a server has answered a number of calls since the last call of next, until or reaches, and returns the results of
// all calls since then.
func (l *callLog) reaches(t *testing.T, server string, calls int) callCounts {
	t.Helper()
	return l.take(t, l.client+" reaches "+server, func() bool { return l.counted.servers[server] >= calls })
}

// until waits until a server has answered a number of calls in a row, and returns the results of all calls since the last call of
// next or until.
func (l *callLog) until(t *testing.T, server string, calls int) callCounts {
	t.Helper()
	return l.take(t, l.client+" is answered by "+server, func() bool { return l.server == server && l.row >= calls })
}

func (l *callLog) take(t *testing.T, what string, ready func() bool) (counted callCounts) {
	t.Helper()
	l.w.until(t, what, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if !ready() {
			return fmt.Errorf("%s; the last %d by %q; last failure: %v", l.counted, l.row, l.server, l.failure)
		}
		counted, l.counted = l.counted, callCounts{}
		return nil
	})
	return counted
}
