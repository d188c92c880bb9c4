package callstats

import (
	"context"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	reportDelay = 2 * time.Second // calls are collected for this time before a report
	maxPending  = 1024            // callers waiting for the next report; further ones count as Unidentified
)

// LastReportTimeout is how long a proxy that stops waits for its last report.
const LastReportTimeout = time.Second

// Report is a proxy's report to the agent.
type Report struct {
	Service string // the service represented by the proxy
	tenancy.Scope
	Calls []Counts // since the last report
	// Proxy is sent in a report of its own.
	Proxy *Status `json:",omitempty"`
	// OldPaths is sent in a report of its own too, and only to servers.
	OldPaths *OldPaths `json:",omitempty"`
	// Sockets is sent like OldPaths. A server responds to it with an object, whose content is internal.
	Sockets *Sockets `json:",omitempty"`
	// Requests has exact statuses, and the paths of failing requests. Only over gRPC is it sent together with other fields.
	Requests *requeststats.Report `json:",omitempty"`
}

// IsFrom reports whether s is the service of the reporting proxy.
func (r *Report) IsFrom(s configentry.Service) bool {
	return s.Peer == "" && s.Scope == r.Scope && tenancy.SameName(s.Name, r.Service)
}

// Counter collects the counts of a proxy between two reports. It is idle while there are no calls.
type Counter struct {
	mu      sync.Mutex // guards pending
	pending map[Pair]*Counts
	began   time.Time // when pending had its first call
	wake    chan struct{}
}

// NewCounter returns an empty Counter.
func NewCounter() *Counter {
	return &Counter{pending: map[Pair]*Counts{}, wake: make(chan struct{}, 1)}
}

// Add counts calls.
func (t *Counter) Add(f Counts) {
	t.mu.Lock()
	defer t.mu.Unlock()
	outbound := f.Made > 0 || f.Traffic.Seconds > 0 // limited by the upstreams
	if !outbound && len(t.pending) >= maxPending && t.pending[f.Pair] == nil {
		f.Source = Unidentified
	}
	t.at(f.Pair).Add(&f)
}

// AddTraffic counts measured calls of the proxy's service.
func (t *Counter) AddTraffic(p Pair, now time.Time, calls Traffic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := t.at(p)
	calls.Seconds = reportDelay.Seconds()
	at.Traffic.Add(&calls)
	at.Last = now
}

// at returns the pending counts of a pair. t.mu must be held.
func (t *Counter) at(p Pair) *Counts {
	if at := t.pending[p]; at != nil {
		return at
	}
	at := &Counts{Pair: p}
	t.pending[p] = at
	if len(t.pending) == 1 {
		t.began = time.Now()
		select {
		case t.wake <- struct{}{}:
		default:
		}
	}
	return at
}

func (t *Counter) take() (all []Counts, began time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all = make([]Counts, 0, len(t.pending))
	for _, f := range t.pending {
		if f.Traffic.Seconds > 0 {
			f.Traffic.Seconds = max(f.Traffic.Seconds, time.Since(t.began).Seconds())
		}
		all = append(all, *f)
	}
	clear(t.pending)
	return all, t.began
}

// restore adds counts again that could not be reported.
func (t *Counter) restore(all []Counts, began time.Time) {
	for _, f := range all {
		t.Add(f)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.began = began
}

// Run reports the counts until ctx ends, and then the remaining ones: a job may end right after its only call. After an error,
// the counts are included in the next report.
func (t *Counter) Run(ctx context.Context, report func(context.Context, []Counts) error) {
	defer func() {
		if all, _ := t.take(); len(all) > 0 {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), LastReportTimeout)
			defer cancel()
			_ = report(ctx, all) // there is no next report
		}
	}()
	pause := backoff.Backoff{First: reportDelay, Last: time.Minute}
	for {
		select {
		case <-t.wake:
		case <-ctx.Done():
			return
		}
		if !backoff.For(ctx, reportDelay) {
			return
		}
		all, began := t.take()
		if err := report(ctx, all); err == nil {
			pause.Reset()
			continue
		}
		t.restore(all, began)
		pause.Wait(ctx)
	}
}
