package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"
)

// phase is a measurement with servers and tasks of its own.
type phase struct {
	name, help string
	size       func(*options) int // number of tasks
	once       bool               // the baseline skips it: it has no figures, or measures both builds itself
	run        func(*fleet) error
}

var phases = []phase{
	{name: "small", help: "a deployment among 100 tasks", size: smallSize, run: (*fleet).measureSize},
	{name: "builtin", help: "the same with the stream of the built-in proxy", size: smallSize, run: (*fleet).measureBuiltin},
	{name: "memory", help: "the memory of a real task", size: smallSize, run: (*fleet).measureTaskMemory},
	{name: "sidecar", help: "a sidecar's memory, and the time to its first call", size: smallSize, run: (*fleet).measureSidecar},
	{name: "calls", help: "the cost of a call; needs -envoy, wrk, nginx and haproxy", size: smallSize, run: (*fleet).measureCalls},
	{name: "proxy", help: "the same for the built-in proxy, in turns with -against", size: smallSize, once: true, run: (*fleet).measureProxy},
	{name: "names", help: "the same for Envoy by name, in turns with -against", size: smallSize, once: true, run: (*fleet).measureNames},
	{name: "alb", help: "the cost of a load balancer's call", size: smallSize, once: true, run: (*fleet).measureLoadBalancer},
	{name: "against", help: "a call through sidecars, in turns with -against", size: smallSize, once: true, run: (*fleet).measureAgainst},
	{name: "paths", help: "the cost of request_paths, against its limits", size: smallSize, once: true, run: (*fleet).measureRequestPaths},
	{name: "fleet", help: "deployments and real tasks among -n tasks", size: fleetSize, run: (*fleet).measureAll},
	{name: "sidecars", help: "start and replace -n real sidecars; 100 need a core", size: fleetSize, run: (*fleet).checkSidecars},
	{name: "outage", help: "-n tasks report failing paths", size: fleetSize, once: true, run: (*fleet).measureOutage},
	{name: "waits", help: "a first call, apply, doctor and the map, with 40 and 400 services", size: smallSize, run: (*fleet).measureWaits},
	{name: "large", help: "start and replace -large tasks without an election or a failed call", size: largeSize, run: (*fleet).checkLarge},
	{name: "failover", help: "the same, and kill the leader during each", size: largeSize, once: true, run: (*fleet).checkFailover},
}

func smallSize(*options) int   { return smallFleet }
func fleetSize(o *options) int { return o.tasks }
func largeSize(o *options) int { return o.large }

// sizes returns the sizes of the fleets in the selected phases, in ascending order.
func (o *options) sizes() (sizes []int) {
	for _, p := range o.phases {
		sizes = append(sizes, p.size(o))
	}
	slices.Sort(sizes)
	return slices.Compact(sizes)
}

func (o *options) runPhase(ctx context.Context, p phase, b *build, dir string, logf func(string, ...any)) error {
	dir, err := os.MkdirTemp(dir, p.name+"-")
	if err != nil {
		return err
	}
	if o.keep == "" {
		defer os.RemoveAll(dir)
	}
	f := &fleet{options: o, build: b, dir: dir, size: p.size(o), logf: logf}
	f.ctx, f.fail = context.WithCancelCause(ctx)
	defer f.close()
	// A deadline of the context would reach the servers with each gRPC call.
	timeout := time.AfterFunc(o.timeout, func() { f.fail(fmt.Errorf("not finished within -timeout %v", o.timeout)) })
	defer timeout.Stop()
	logf("starting three servers")
	if err = f.open(); err == nil {
		err = p.run(f)
	}
	if cause := context.Cause(f.ctx); cause != nil {
		return cause
	}
	return err
}

// inOrder runs steps until one fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// measureSize measures the figures that every size of fleet has.
func (f *fleet) measureSize() error {
	return inOrder(f.measureStart, f.measureIdle, f.measureOrdinary, f.recordPeak)
}

func (f *fleet) measureAll() error {
	return inOrder(f.measureStart, f.measureIdle, f.measureOrdinary, f.measureCommon, f.recordPeak, f.measureReal)
}

func (f *fleet) measureStart() error {
	elections := f.servers.elections()
	u, err := f.measure("start", func() error { return f.startAll(nil) })
	if err != nil {
		return err
	}
	f.record("start.seconds", u.elapsed.Seconds())
	f.record("start.cpu", milliseconds(u.cpu)/float64(f.size))
	f.record("start.elections", float64(f.servers.elections()-elections))
	return nil
}

func (f *fleet) measureIdle() error { return f.measureIdleAs("idle.cpu") }

func (f *fleet) measureIdleAs(name string) error {
	f.logf("idle")
	if err := f.sleep(f.idle / 5); err != nil { // the garbage of the start is collected
		return err
	}
	u, err := f.measure("idle", func() error { return f.sleep(f.idle) })
	if err != nil {
		return err
	}
	f.idleCores = u.cpu.Seconds() / u.elapsed.Seconds()
	f.record(name, 1000*f.idleCores)
	return nil
}

// ordinaryServices are deployed side by side. With one alone, changes of the idle CPU would outweigh the cost of its tasks.
func (f *fleet) ordinaryServices() []*service { return f.services[1:4] }

func (f *fleet) measureOrdinary() error { return f.measureDeployment("ordinary", f.ordinaryServices()) }
func (f *fleet) measureCommon() error   { return f.measureDeployment("common", f.services[:1]) }

// measureBuiltin needs no large fleet: the messages for a task depend only on its service and the callers.
func (f *fleet) measureBuiltin() error {
	f.builtin = true
	if err := f.startAll(nil); err != nil {
		return err
	}
	return f.measureDeployment("builtin", f.ordinaryServices())
}

func (f *fleet) recordPeak() error { return f.recordPeakAs("leader.memory") }

func (f *fleet) recordPeakAs(name string) error {
	leader, err := f.servers.leader(f.ctx)
	if err == nil {
		f.record(name, float64(leader.peak.Load())/mebibyte)
	}
	return err
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
