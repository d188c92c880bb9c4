package callstats

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/model/configentry"
)

// A failure is no longer reported after recoveredAfter calls without it, if at its earlier rate they would have had expectedFailures.
const (
	recoveredAfter   = 20
	expectedFailures = 5
)

// minFailed is the number of failures from which they are more than isolated ones.
const minFailed = 3

// Monitor measures the last minute of one proxy, for its Status. The zero value is empty, and nil ignores all calls.
type Monitor struct {
	Tally *Tally // if set, gets the calls of Inbound too
	// LoadBalancer, if set, is called at the end of each period, and returns Status.LoadBalancer.
	LoadBalancer func(now time.Time) *LoadBalancerCalls

	mu       sync.Mutex // guards the fields below
	current  period
	closed   []period // of the last minute, the oldest first
	trends   map[configentry.Service]*trend
	staying  []Staying
	begin    time.Time
	reported time.Time // of the last report; zero after a failed one
	idle     bool      // the last report had no calls

	// public is set for the calls of a load balancer. One task cannot tell a scanner's client errors from an outage, so it reports only
	// their counts, and the servers compare those with the usual successes.
	public bool
}

// period is the time between two reports. The zero service stands for inbound calls.
type period struct {
	begin, end time.Time
	calls      map[configentry.Service]*periodCalls
	failed     map[failureKey]uint64
}

type periodCalls struct {
	traffic  Traffic
	activity Activity
	rejected uint64
}

type failureKey struct {
	cause    Cause
	upstream configentry.Service
	address  string
}

func (p *period) of(upstream configentry.Service) *periodCalls {
	c := p.calls[upstream]
	if c == nil {
		if c = new(periodCalls); p.calls == nil {
			p.calls = map[configentry.Service]*periodCalls{}
		}
		p.calls[upstream] = c
	}
	return c
}

func (p *period) add(upstream configentry.Service, t *Traffic) {
	if *t != (Traffic{}) {
		p.of(upstream).traffic.Add(t)
	}
}

// count returns the number of calls.
func (p *period) count(upstream configentry.Service) uint64 {
	if c := p.calls[upstream]; c != nil {
		return c.traffic.Requests + c.traffic.Connections + c.rejected
	}
	return 0
}

func (p *period) fail(cause Cause, upstream configentry.Service, n uint64) {
	p.addFailures(failureKey{cause: cause, upstream: upstream}, n)
}

func (p *period) addFailures(key failureKey, n uint64) {
	if n == 0 {
		return
	}
	if p.failed == nil {
		p.failed = map[failureKey]uint64{}
	}
	p.failed[key] += n
}

func (m *Monitor) update(change func(*period)) {
	if m != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		change(&m.current)
	}
}

// Inbound counts allowed calls to the application. cause is that of the errors, apart from missed deadlines.
func (m *Monitor) Inbound(t Traffic, cause Cause) {
	m.update(func(p *period) {
		m.Tally.AddInbound(&t)
		p.add(configentry.Service{}, &t)
		p.fail(Abandoned, configentry.Service{}, t.Abandoned())
		p.fail(cause, configentry.Service{}, less(t.Errors, t.Abandoned()))
	})
}

// Rejected counts inbound calls that the proxy did not pass to the application.
func (m *Monitor) Rejected(cause Cause, n uint64) {
	if n > 0 {
		m.update(func(p *period) {
			p.of(configentry.Service{}).rejected += n
			p.fail(cause, configentry.Service{}, n)
		})
	}
}

// Outbound counts calls to an upstream. cause is that of t.Errors.
func (m *Monitor) Outbound(upstream configentry.Service, t Traffic, cause Cause) {
	m.update(func(p *period) {
		p.add(upstream, &t)
		p.fail(Abandoned, upstream, t.Abandoned())
		p.fail(Truncated, upstream, uint64(t.Codes[CodeTruncated]))
		if p.fail(Errors, upstream, t.Errors); cause != Errors {
			p.fail(cause, upstream, t.Errors)
		}
	})
}

// FailedAttempts counts connections and requests to which the instance at an address has not responded.
func (m *Monitor) FailedAttempts(upstream configentry.Service, address string, n uint64) {
	m.update(func(p *period) { p.addFailures(failureKey{Attempt, upstream, address}, n) })
}

// Exhausted records that the proxy has run out of a resource, such as ProxyFiles.
func (m *Monitor) Exhausted(resource Cause) {
	m.update(func(p *period) { p.fail(resource, configentry.Service{}, 1) })
}

// Observe adds the activity of some connections in the current period. The zero service stands for the application.
func (m *Monitor) Observe(upstream configentry.Service, a Activity) {
	if a.Waiting+a.Opened > 0 || a.Received {
		m.update(func(p *period) { p.of(upstream).activity.add(a) })
	}
}

// Run reports the status of a built-in proxy until ctx ends. It calls observe at the end of each period.
func (m *Monitor) Run(ctx context.Context, observe func(), report func(context.Context, *Status) error) {
	for {
		observe()
		m.flush(ctx, time.Now(), BuiltInProxy, report)
		if !backoff.For(ctx, maxPollInterval) {
			return
		}
	}
}

// flush ends the current period, and reports the status if it is due.
func (m *Monitor) flush(ctx context.Context, now time.Time, proxy string, report func(context.Context, *Status) error) {
	if status := m.status(now, proxy); status != nil && report(ctx, status) != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.reported = time.Time{}
	}
}

// status returns nil while the proxy is idle, except for a heartbeat: servers warn of the settings that its kind does not apply.
func (m *Monitor) status(now time.Time, proxy string) *Status {
	s := &Status{Proxy: proxy}
	if m.LoadBalancer != nil {
		s.LoadBalancer = m.LoadBalancer(now)
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	s.Inbound, s.Failures = m.endPeriod(now)
	s.Staying = m.staying
	idle := s.Inbound == Traffic{} && len(s.Failures) == 0 && s.LoadBalancer.idle()
	if idle && m.idle && !m.reported.IsZero() && now.Sub(m.reported) < heartbeat {
		return nil
	}
	m.idle, m.reported = idle, now
	return s
}

// endPeriod returns the inbound calls and all failures of the last minute. m.mu must be held.
func (m *Monitor) endPeriod(now time.Time) (inbound Traffic, failures []Failure) {
	m.current.begin, m.current.end, m.begin = cmp.Or(m.begin, now), now, now
	m.updateTrends(now)
	m.closed = slices.DeleteFunc(append(m.closed, m.current), func(p period) bool { return now.Sub(p.end) >= time.Minute })
	m.current = period{}
	for i := range m.closed {
		if c := m.closed[i].calls[configentry.Service{}]; c != nil {
			inbound.Add(&c.traffic)
		}
	}
	inbound.ResolveRejections(nil)
	inbound.AddCode(codeOK, less(inbound.Requests, inbound.Errors+inbound.Rejected()+inbound.Redirects()))
	if inbound != (Traffic{}) {
		inbound.Seconds = max(now.Sub(m.closed[0].begin).Seconds(), 1)
	}
	return inbound, m.failures()
}

// updateTrends adds the failures to the current period that only a comparison with earlier ones shows. m.mu must be held.
func (m *Monitor) updateTrends(now time.Time) {
	p := &m.current
	if m.trends == nil {
		m.trends = map[configentry.Service]*trend{}
	}
	for upstream := range p.calls {
		m.trends[upstream] = cmp.Or(m.trends[upstream], &trend{responded: now, untried: upstream == configentry.Service{}})
		m.trends[upstream].used = now
	}
	for upstream, t := range m.trends {
		c, silence := cmp.Or(p.calls[upstream], &periodCalls{}), OneWay
		if t.received {
			silence = Silent
		}
		p.fail(silence, upstream, t.unanswered(c.activity))
		p.fail(Stalled, upstream, t.stalled(now, &c.traffic, c.activity))
		p.fail(Slow, upstream, t.slow(now, &c.traffic.Latency))
		if !m.public {
			p.fail(ClientErrors, upstream, t.clientErrors.count(&c.traffic))
		}
		if now.Sub(t.used) > trendMemory {
			delete(m.trends, upstream)
		}
	}
}

// failures returns the failures that have not ended, the most frequent first. m.mu must be held.
func (m *Monitor) failures() (all []Failure) {
	seen := map[failureKey]bool{}
	for _, p := range m.closed {
		for key := range p.failed {
			seen[key] = true
		}
	}
	for key := range seen {
		if f, current := m.failure(key); current {
			all = append(all, f)
		}
	}
	slices.SortFunc(all, func(a, b Failure) int {
		return cmp.Or(min(len(a.Address), 1)-min(len(b.Address), 1), cmp.Compare(b.Failed, a.Failed), cmp.Compare(a.Cause, b.Cause))
	})
	return all[:min(len(all), maxFailures)]
}

// failure returns the failures of the last minute with a key, and whether they continue. m.mu must be held.
func (m *Monitor) failure(key failureKey) (f Failure, current bool) {
	f = Failure{Cause: key.cause, Upstream: key.upstream, Address: key.address}
	var affected, succeeded uint64 // calls in periods with the failure, and after the last of them
	for _, p := range m.closed {
		failed, calls := p.failed[key], p.count(key.upstream)
		if succeeded += calls; failed > 0 {
			affected, succeeded = affected+calls, 0
		}
		if f.Failed, f.Calls = f.Failed+failed, f.Calls+calls; calls > 0 {
			f.All = failed >= calls && f.Failed >= minFailed
		}
	}
	f.Calls = max(f.Calls, f.Failed)
	switch t := cmp.Or(m.trends[key.upstream], &trend{}); key.cause {
	case Attempt:
		return f, true
	case Stalled:
		latest := &m.closed[len(m.closed)-1]
		f.Failed = latest.failed[key]
		f.Calls, f.All = f.Failed, !t.tentative && latest.end.Sub(t.responded) > longestPoll
		f.UsualMs, _ = t.usual.Quantile(0.95)
		return f, f.Failed > 0
	case ClientErrors:
		return f, t.clientErrors.current()
	case ProxyFiles, ProxyPorts:
		f.Calls, f.All = f.Failed, false
		return f, slices.ContainsFunc(m.closed[max(0, len(m.closed)-2):], func(p period) bool { return p.failed[key] > 0 })
	case Silent, OneWay:
		return f, t.silent >= minFailed
	case Slow:
		f.UsualMs, _ = t.usual.Quantile(0.95)
		return f, !t.slowSince.IsZero()
	}
	return f, succeeded < max(recoveredAfter, expectedFailures*affected/f.Failed)
}
