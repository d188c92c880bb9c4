//go:build ci || release

package faults

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/cluster"
)

const (
	agentWorkers  = 6 // for each client agent
	serverWorkers = 2 // for each server
	agentWatchers = 2 // blocking queries for each client agent
	serverTimeout = 20 * time.Second
	watchWait     = "5s"
	blocking      = "blocking query"
	writing       = "write"
)

// traffic is a set of workers that write and read, with the results. Each worker has a separate register, and therefore
// an expected value.
type traffic struct {
	t       *testing.T
	cluster *cluster.Cluster
	end     context.CancelFunc
	working sync.WaitGroup
	workers []*worker

	mu                           sync.Mutex
	more                         *sync.Cond // condition on mu, signalled after each request
	throughAgent, throughServers requestCounts
	failures                     []string
	killing                      bool     // servers are being killed, so that writes may stay without a response
	restarting                   bool     // client agents are being restarted, so that requests to them are repeated as those to servers
	lost                         []string // writes without a response although no server was killed
}

// requestCounts counts requests.
type requestCounts struct {
	requests, failed int
	open             int           // writes with an unknown result, since the leader was killed or deposed
	again            int           // repeated after a connection error, or after a request to a stopping server
	slowest          time.Duration // without blocking queries
}

// worker writes and reads one register through one agent.
type worker struct {
	*traffic
	agent  *cluster.Agent
	caller *caller
	own    register
	last   string // last acknowledged value
	open   string // later value, written without a response
}

func startTraffic(t *testing.T, c *cluster.Cluster) *traffic {
	t.Helper()
	tr := &traffic{t: t, cluster: c}
	tr.more = sync.NewCond(&tr.mu)
	var ctx context.Context
	ctx, tr.end = context.WithCancel(context.Background())
	t.Cleanup(tr.stop)
	for _, a := range c.Servers {
		for range serverWorkers {
			tr.add(ctx, a, (*worker).work)
		}
	}
	for _, a := range c.Clients {
		for range agentWorkers {
			tr.add(ctx, a, (*worker).work)
		}
		for i := range agentWatchers {
			watched := tr.workers[i].own
			tr.add(ctx, a, func(w *worker, ctx context.Context) { w.watch(ctx, watched) })
		}
	}
	return tr
}

// add starts a worker.
func (tr *traffic) add(ctx context.Context, a *cluster.Agent, work func(*worker, context.Context)) {
	w := &worker{traffic: tr, agent: a, caller: newCaller(a.HTTP, serverTimeout)}
	w.last = "first"
	w.own = w.caller.mustCreate(tr.t, fmt.Sprintf("worker-%d", len(tr.workers)), w.last)
	tr.workers = append(tr.workers, w)
	tr.working.Go(func() {
		defer w.caller.close()
		work(w, ctx)
	})
}

// stop ends all workers after their current request.
func (tr *traffic) stop() {
	tr.end()
	tr.working.Wait()
}

// work writes and reads until ctx ends.
func (w *worker) work(ctx context.Context) {
	tick := time.NewTicker(pace)
	defer tick.Stop()
	for n := 0; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		value := fmt.Sprintf("v%d", n)
		if !w.request(writing, func() error { return w.caller.write(context.Background(), w.own, value) }) {
			w.open = value
			continue
		}
		w.last, w.open = value, ""
		for _, mode := range []string{byDefault, byConsistent} {
			w.request("read "+mode, func() error { return w.readOwn(mode) })
		}
	}
}

func (w *worker) readOwn(mode string) error {
	got, err := w.caller.read(context.Background(), w.own, mode)
	if err == nil && got != w.last {
		return &statusError{200, fmt.Sprintf("read %q, not %q which was acknowledged", got, w.last)}
	}
	return err
}

// watch waits for changes of a register with blocking queries until ctx ends.
func (w *worker) watch(ctx context.Context, watched register) {
	index := "0"
	for ctx.Err() == nil {
		w.request(blocking, func() error {
			var p policy
			next, err := w.caller.block(ctx, "/v1/acl/policy/"+watched.id+"?wait="+watchWait+"&index="+index, &p)
			if err == nil {
				index = next
			}
			if ctx.Err() != nil {
				return nil
			}
			return err
		})
	}
}

// request sends and counts a request. Requests to a server are repeated after a connection error, and after an error of
// a stopping server, since servers may be down.
func (w *worker) request(what string, send func() error) bool {
	began := time.Now()
	err := send()
	again := 0
	if w.agent.Server || w.repeats() {
		tick := time.NewTicker(5 * pace)
		defer tick.Stop()
		for ; isServerStopping(err) && time.Since(began) < serverTimeout; again++ {
			<-tick.C
			err = send()
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	of := &w.throughAgent
	if w.agent.Server {
		of = &w.throughServers
	}
	of.requests++
	w.more.Broadcast()
	of.again += again
	if what != blocking {
		of.slowest = max(of.slowest, time.Since(began))
	}
	if err == nil {
		return true
	}
	var no *statusError
	report := fmt.Sprintf("%v +%v %s through %s: %v",
		began.Format("15:04:05.000"), time.Since(began).Round(time.Millisecond), what, w.agent.Name, err)
	if what == writing && errors.As(err, &no) && no.status == http.StatusServiceUnavailable {
		of.open++
		if !w.killing {
			w.lost = append(w.lost, report)
		}
		return false
	}
	of.failed++
	if len(w.failures) < 40 {
		w.failures = append(w.failures, report)
	}
	return false
}

func (tr *traffic) repeats() bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.restarting
}

// isServerStopping reports whether err is a refused or closed connection, or an error of a stopping server. Timeouts and errors
// of running servers are not.
func isServerStopping(err error) bool {
	var no *statusError
	if errors.As(err, &no) {
		return no.text == "request cancelled"
	}
	if err == nil {
		return false
	}
	var slow net.Error
	return !errors.As(err, &slow) || !slow.Timeout()
}

// phase applies a change under load and reports the effect on the requests.
func (tr *traffic) phase(name string, change func(t *testing.T)) {
	tr.t.Run(name, func(t *testing.T) {
		tr.mu.Lock()
		tr.throughAgent, tr.throughServers, tr.failures, tr.lost = requestCounts{}, requestCounts{}, nil, nil
		tr.mu.Unlock()
		stalls, began := tr.stalls(), time.Now()
		change(t)
		for end := time.Now().Add(requestTimeout); !tr.hasEnoughLoad() && time.Now().Before(end); {
			<-time.After(pace) // a reload can be over before that
		}
		enough := tr.hasEnoughLoad()
		tr.mu.Lock()
		defer tr.mu.Unlock()
		a, s := tr.throughAgent, tr.throughServers
		t.Logf("%v; through the client agent %d requests, %d failed, %d writes open, slowest %v; through servers %d requests, %d failed, %d sent again after an error of the connection or the end of a server, slowest %v",
			time.Since(began).Round(time.Millisecond), a.requests, a.failed, a.open, a.slowest.Round(time.Millisecond),
			s.requests, s.failed, s.again, s.slowest.Round(time.Millisecond))
		if len(tr.failures) > 0 {
			t.Errorf("%d requests failed:\n%s", a.failed+s.failed, strings.Join(tr.failures, "\n"))
		}
		// A stall explains only the writes that were in progress, of which each worker has one.
		if limit := (tr.stalls() - stalls) * len(tr.workers); len(tr.lost) > limit {
			t.Errorf("%d writes were given up, and stalls of agents explain at most %d:\n%s", len(tr.lost), limit, strings.Join(tr.lost, "\n"))
		}
		if !enough {
			t.Errorf("too little load to say anything")
		}
	})
}

func (tr *traffic) hasEnoughLoad() bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.throughAgent.requests >= 50 && tr.throughServers.requests >= 50
}

// stalls counts the signs of an overloaded machine: leaders that stepped down because followers did not respond in time, and agents that
// stood still for so long that a ping can time out. The result of a write in progress is then unknown, and it must not be sent again.
func (tr *traffic) stalls() (n int) {
	for _, a := range slices.Concat(tr.cluster.Servers, tr.cluster.Clients) {
		log := a.Log()
		n += strings.Count(log, "failed to contact quorum of nodes, stepping down") + strings.Count(log, "this agent has stalled")
	}
	return n
}

// recovered waits until the client agent has handled some more requests.
func (tr *traffic) recovered(t *testing.T, requests int) {
	t.Helper()
	late := false
	timer := time.AfterFunc(serverTimeout, func() {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		late = true
		tr.more.Broadcast()
	})
	defer timer.Stop()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for target := tr.throughAgent.requests + requests; tr.throughAgent.requests < target; tr.more.Wait() {
		if late {
			t.Fatalf("the client agent does not answer after %v", serverTimeout)
		}
	}
}

// verify checks that each server has all acknowledged values.
func (tr *traffic) verify() {
	tr.t.Helper()
	for _, s := range tr.cluster.Servers {
		c := newCaller(s.HTTP, finalAnswer)
		for _, w := range tr.workers {
			var got string
			again(tr.t, func() (err error) {
				got, err = c.read(tr.t.Context(), w.own, byConsistent)
				return err
			})
			if got != w.last && (w.open == "" || got != w.open) {
				tr.t.Errorf("SAFETY: %s: %s is %q, not %q which was acknowledged", s.Name, w.own.name, got, w.last)
			}
		}
		c.close()
	}
}
