package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/backoff"
)

const (
	// sidecarCallInterval gives each sidecar figures to report, and leaves the shared cores to the servers.
	sidecarCallInterval = 10 * time.Second
	sidecarConcurrency  = 10 // tasks that start or are replaced at a time
)

// sidecarFleet is a fleet whose tasks each run consul-ecs sidecar with the built-in proxy.
type sidecarFleet struct {
	*fleet
	ports         []int // of the application, which all tasks share, and then realSpec.sharedPorts
	callers       []*callingTask
	calls, failed atomic.Int64
}

// callingTask is a real task that calls its first upstream.
type callingTask struct {
	*realTask
	stopCalls func() // returns after the last call
}

// checkSidecars starts the fleet and replaces all its tasks. It fails after an election or a failed call.
func (f *fleet) checkSidecars() error {
	s := &sidecarFleet{fleet: f, callers: make([]*callingTask, f.size)}
	before := f.servers.elections()
	if err := inOrder(s.startApplication, s.startObservers, s.start, s.measureSteady, s.replaceAll); err != nil {
		return err
	}
	for _, t := range s.callers {
		t.stopCalls()
	}

	if err := f.recordPeakAs("sidecars.memory"); err != nil {
		return err
	}
	elections := f.servers.elections() - before
	f.record("sidecars.elections", float64(elections))
	f.record("sidecars.calls", float64(s.calls.Load()))
	f.record("sidecars.failed", float64(s.failed.Load()))
	if elections > 0 || s.failed.Load() > 0 {
		return fmt.Errorf("%d elections, and %d of %d calls have failed", elections, s.failed.Load(), s.calls.Load())
	}
	return nil
}

func (s *sidecarFleet) startApplication() (err error) {
	if s.ports, err = freeport.Take(2 + groupSize); err != nil {
		return err
	}
	s.background.Go(func() { _ = s.failOn(serveEcho(loopback(s.ports[0]), s.ctx.Done())) })
	return nil
}

// startObservers adds a simulated task to each calling service. It stays critical, and its stream shows which tasks get calls.
// Polling the catalog would cost the servers more than the sidecars do.
func (s *sidecarFleet) startObservers() error {
	for _, service := range s.services[1:] {
		if err := s.newTask(service).start(); err != nil {
			return err
		}
	}
	return nil
}

func (s *sidecarFleet) start() error {
	began := time.Now()
	if err := s.forAll("started", s.startTask); err != nil {
		return err
	}
	s.record("sidecars.start", time.Since(began).Seconds())
	return s.forAll("called from", s.startCalls)
}

func (s *sidecarFleet) measureSteady() error { return s.measureIdleAs("sidecars.steady") }

func (s *sidecarFleet) replaceAll() error {
	u, err := s.measure("replace", func() error {
		var stopping sync.WaitGroup
		defer stopping.Wait()
		return s.forAll("replaced", func(n int) error {
			old := s.callers[n]
			if err := s.startTask(n); err != nil {
				return err
			}
			old.stopCalls()
			stopping.Go(old.stop)
			return s.startCalls(n)
		})
	})
	if err != nil {
		return err
	}
	s.record("sidecars.replace", u.elapsed.Seconds())
	s.recordPerTask("sidecars", u, s.size)
	return nil
}

// forAll calls step with the number of each task.
func (s *sidecarFleet) forAll(verb string, step func(n int) error) error {
	var group errgroup.Group
	group.SetLimit(sidecarConcurrency)
	for n := 0; n < s.size && s.ctx.Err() == nil; n++ {
		if n%smallFleet == 0 {
			s.logf("%s %d of %d tasks", verb, n, s.size)
		}
		group.Go(func() error { return s.failOn(step(n)) })
	}
	return errors.Join(group.Wait(), s.ctx.Err())
}

// startTask returns when the new task gets calls. The tasks of a service begin with different upstreams.
func (s *sidecarFleet) startTask(n int) error {
	service := s.services[n%len(s.services)]
	upstreams := serviceNames(service.upstreams)
	first := n / len(s.services) % max(len(upstreams), 1)
	upstreams = slices.Concat(upstreams[first:], upstreams[:first])
	t, err := s.runReal(realSpec{service: service.name, upstreams: upstreams, sidecar: true, app: s.ports[0], sharedPorts: s.ports[1:]})
	if err != nil {
		return err
	}
	s.callers[n] = &callingTask{realTask: t, stopCalls: func() {}}
	return service.await(s.ctx, func(e endpoints) bool { return e[t.IPv4] })
}

// startCalls counts a task's calls from its first success on, since its application does not wait for the sidecar.
func (s *sidecarFleet) startCalls(n int) error {
	t := s.callers[n]
	if t.upstream == "" {
		return nil
	}
	if err := poll(s.ctx, "the first call", t.callAndClose); err != nil {
		return fmt.Errorf("%w\n%s", err, t.logs())
	}

	ctx, cancel := context.WithCancel(s.ctx)
	done := make(chan struct{})
	t.stopCalls = func() {
		cancel()
		<-done
	}
	s.background.Go(func() {
		defer close(done)
		for wait := rand.N(sidecarCallInterval); backoff.For(ctx, wait); wait = sidecarCallInterval {
			s.calls.Add(1)
			if err := t.callAndClose(); err != nil && s.failed.Add(1) == 1 {
				s.logf("a call has failed: %v\n%s", err, t.logs())
			}
		}
	})
	return nil
}
