package callstats

import (
	"slices"
	"time"
)

// Traffic has the measurements of the source's proxies for the calls of a pair in a period. The zero value means that
// no proxy measures the calls.
type Traffic struct {
	Seconds     float64   `json:",omitempty"` // length of the period
	Requests    uint64    `json:",omitempty"` // HTTP requests
	Connections uint64    `json:",omitempty"` // connections with another protocol
	Errors      uint64    `json:",omitempty"` // requests with a server error or without a response, and connections that failed
	Latency     Latencies `json:",omitzero"`  // requests by latency: up to 1, 5, 10, 25, 50, 100, 250, 500 ms, 1, 2.5, 5, 10 s, more
	Codes       Codes     `json:",omitzero"`  // errors by status or result, such as "abandoned"; also 404 and the like, not in Errors
	Waiting     uint64    `json:",omitempty"` // calls that wait for a service that has stopped responding
	Slow        uint64    `json:",omitempty"` // requests that took much longer than usual

	// Replaced is the part of Errors that a server has added: client errors and redirects in place of the usual successes.
	Replaced uint64 `json:"-"`
	// Learned is the part of Errors that counts only because it is unusual. It includes Replaced.
	Learned uint64 `json:"-"`
	// Declared is set once a server has applied a service-alarm entry to Errors. Codes stays as the proxies have counted.
	Declared Declared `json:"-"`
}

// Latencies counts requests by latency. LatencyBounds has the upper bounds in milliseconds; the last element counts the
// slower ones.
type Latencies [13]uint32

// LatencyBounds are the upper bounds of Latencies in milliseconds. They are bounds of Envoy's histograms too.
var LatencyBounds = [len(Latencies{}) - 1]float64{1, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10000}

// Add adds n requests that took at most ms milliseconds.
func (l *Latencies) Add(ms float64, n uint64) {
	at, _ := slices.BinarySearch(LatencyBounds[:], ms)
	l[at] += uint32(n)
}

// Quantile returns the q-quantile of the latency in milliseconds, interpolated between the bounds. The maximum is the
// last bound. ok is false without requests.
func (l *Latencies) Quantile(q float64) (ms float64, ok bool) {
	var total float64
	for _, n := range l {
		total += float64(n)
	}
	if total == 0 {
		return 0, false
	}
	rank, lower := q*total, 0.0
	for i, upper := range LatencyBounds {
		if n := float64(l[i]); n > 0 && rank <= n {
			return lower + (upper-lower)*rank/n, true
		}
		rank -= float64(l[i])
		lower = upper
	}
	return lower, true
}

// Add adds the traffic of other proxies in the same period.
func (t *Traffic) Add(o *Traffic) {
	t.Seconds = max(t.Seconds, o.Seconds)
	t.Requests += o.Requests
	t.Connections += o.Connections
	t.Errors += o.Errors
	t.Waiting += o.Waiting
	t.Slow += o.Slow
	t.Replaced += o.Replaced
	t.Learned += o.Learned
	t.Declared.Expected |= o.Declared.Expected
	t.Declared.Failed |= o.Declared.Failed
	for i, n := range o.Codes {
		t.Codes[i] += n
	}
	for i, n := range o.Latency {
		t.Latency[i] += n
	}
}

// until returns the traffic in the first part of the period, if it was constant. A part of 1 returns exactly t.
func (t *Traffic) until(part float64) Traffic {
	scale := func(n uint64) uint64 { return uint64(float64(n) * part) }
	s := Traffic{Requests: scale(t.Requests), Connections: scale(t.Connections), Errors: scale(t.Errors)}
	for i, n := range t.Latency {
		s.Latency[i] = uint32(scale(uint64(n)))
	}
	for i, n := range t.Codes {
		s.Codes[i] = uint32(scale(uint64(n)))
	}
	return s
}

func (t *Traffic) subtract(o *Traffic) {
	t.Requests -= o.Requests
	t.Connections -= o.Connections
	t.Errors -= o.Errors
	for i, n := range o.Codes {
		t.Codes[i] -= n
	}
	for i, n := range o.Latency {
		t.Latency[i] -= n
	}
}

// A trafficWindow keeps the traffic of the last minute by slot. The window ends one slot before the current one, because
// proxies report the traffic of up to maxPollInterval at once.
const (
	slot        = maxPollInterval
	windowSlots = int64(time.Minute / slot)
	slots       = windowSlots + 2
)

type trafficWindow [slots]struct {
	number int64 // of the slot since 1970
	Traffic
}

// add adds traffic that was measured until now. The part from before the window is omitted.
func (w *trafficWindow) add(now time.Time, t *Traffic) {
	end := now.UnixNano()
	length := max(int64(min(t.Seconds, Retention.Seconds())*float64(time.Second)), 1)
	begin := end - length
	first := max(begin/int64(slot), end/int64(slot)-windowSlots)
	before := t.until(float64(max(first*int64(slot)-begin, 0)) / float64(length))
	for n := first; n <= end/int64(slot); n++ {
		sum := t.until(float64(min((n+1)*int64(slot), end)-begin) / float64(length))
		part := sum
		part.subtract(&before)
		before = sum
		at := &w[n%slots]
		if at.number != n {
			at.number, at.Traffic = n, Traffic{}
		}
		at.Traffic.Add(&part)
	}
}

// sum returns the traffic of the window.
func (w *trafficWindow) sum(now time.Time) Traffic {
	all := Traffic{Seconds: time.Minute.Seconds()}
	current := now.UnixNano() / int64(slot)
	for i := range w {
		if n := w[i].number; n < current-1 && n >= current-1-windowSlots {
			all.Add(&w[i].Traffic)
		}
	}
	return all
}
