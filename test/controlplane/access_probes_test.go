//go:build ci || release

package controlplane

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	probePace     = 500 * time.Millisecond
	fastPace      = 5 * time.Millisecond
	requestTime   = 5 * time.Second // after which a request to the servers counts as no decision
	settleTimeout = 2 * time.Minute
)

// errNoDecision is a result that neither gives nor refuses access, such as that of a login without a leader.
var errNoDecision = errors.New("no decision")

// model is who should have access. Its keys are in the lists of probes.
type model struct {
	granted map[string]bool // what a restore replaces: intentions, tokens, and the roles of people
	revoked map[string]bool // what no restore gives back
	exempt  map[string]bool // what may fail for now
}

// probe tries one kind of access for the rest of the test.
type probe struct {
	name   string
	grants []string // it needs all of these
	keys   []string // any of these can revoke or exempt it
	writes bool     // a success is stored, so it is tried once for each change while it is allowed
	fast   bool     // it is tried at fastPace while it is refused during a restore
	try    func() error

	mu     sync.Mutex           // held during try
	want   atomic.Pointer[bool] // whether it is allowed; nil while either result is right
	failed atomic.Bool          // it has been reported, and is no longer tried
}

// expect returns whether a probe is allowed, and nil if it may fail. Nothing exempts a probe from a refusal.
func (m *model) expect(p *probe) *bool {
	switch {
	case slices.ContainsFunc(p.grants, func(key string) bool { return !m.granted[key] }),
		slices.ContainsFunc(p.keys, func(key string) bool { return m.revoked[key] }):
		return new(false)
	case slices.ContainsFunc(p.keys, func(key string) bool { return m.exempt[key] }):
		return nil
	}
	return new(true)
}

// addProbe starts a probe. The next change waits for its first right result.
func (a *access) addProbe(p *probe) {
	a.probes = append(a.probes, p)
	a.clients.Go(func() {
		for a.load.Err() == nil && !p.failed.Load() {
			want, pace := p.want.Load(), probePace
			if want != nil && (!*want || !p.writes) {
				_ = a.attempt(p) // it reports a wrong result
			}
			if p.fast && want != nil && !*want && a.restoring.Load() {
				pace = fastPace
			}
			a.hold(pace)
		}
	})
}

// attempt tries a probe, and reports a result that contradicts what was expected from its start to its end.
func (a *access) attempt(p *probe) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	want := p.want.Load()
	err := p.try()
	if want == nil || want != p.want.Load() || a.load.Err() != nil || errors.Is(err, errNoDecision) {
		return err
	}
	a.checked.Add(1)
	if *want && err != nil {
		a.report(p, fmt.Sprintf("is allowed, but has failed: %v", err))
	} else if !*want && err == nil {
		a.report(p, "was refused, and works again")
	}
	return err
}

func (a *access) report(p *probe, problem string) {
	if !p.failed.Swap(true) {
		a.t.Errorf("SAFETY: at %s %s %s", time.Now().Format(time.TimeOnly), p.name, problem)
	}
}

// change runs the command for what the caller has changed in the model. The affected probes may have either result until they first
// have the new one, and all others must keep theirs.
func (a *access) change(command func() error) {
	a.t.Helper()
	var affected []*probe
	for _, p := range a.probes {
		before, after := p.want.Load(), a.expect(p)
		if before != nil && (after == nil || *before != *after) {
			p.want.Store(nil)
			affected = append(affected, p)
		}
	}
	if err := command(); err != nil {
		a.t.Error(err)
		for _, p := range affected {
			p.failed.Store(true)
		}
	}
	a.awaitProbes()
}

// awaitProbes waits until each probe has the result of the model.
func (a *access) awaitProbes() {
	var waiting sync.WaitGroup
	for _, p := range a.probes {
		want := a.expect(p)
		if want != nil && (*want || p.want.Load() == nil) { // a refusal can take a timeout, so only the first is awaited
			waiting.Go(func() { a.awaitProbe(p, want) })
		}
	}
	waiting.Wait()
}

func (a *access) awaitProbe(p *probe, want *bool) {
	for deadline := time.Now().Add(settleTimeout); !p.failed.Load(); a.hold(probePace) {
		err := a.attempt(p)
		undecided := errors.Is(err, errNoDecision) && p.want.Load() == nil && !a.exempt["sts"]
		if *want == (err == nil) && !undecided {
			p.want.CompareAndSwap(nil, want)
			return
		}
		if time.Now().After(deadline) {
			a.report(p, fmt.Sprintf("still returns %v after %v, want allowed = %t", err, settleTimeout, *want))
		}
	}
}
