package proxymetrics

import (
	"sync/atomic"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

// RequestCounts counts the HTTP/1 requests on connections.
type RequestCounts struct {
	Open     atomic.Int64                                   // open connections with requests
	byClass  [6]atomic.Int64                                // responses by the first digit of the status
	latency  [len(callstats.LatencyBounds) + 1]atomic.Int64 // responses by latency, as in callstats.Latencies
	duration atomic.Int64                                   // sum of the latencies in nanoseconds
}

// Add counts a request. Every failed one counts as status 5xx.
func (c *RequestCounts) Add(r *callmeter.Result) {
	class := r.Status / 100
	if r.Errors > 0 || class < 1 || class >= len(c.byClass) {
		class = 5
	}
	c.byClass[class].Add(1)
	for i, n := range r.Latency {
		if n > 0 {
			c.latency[i].Add(int64(n))
			c.duration.Add(int64(r.Took))
		}
	}
}

// within returns the number of responses within the latency bound at an index, and all after the last bound.
func (c *RequestCounts) within(bound int) (sum int64) {
	for i := range bound + 1 {
		sum += c.latency[i].Load()
	}
	return sum
}

// total returns the number of requests.
func (c *RequestCounts) total() (sum int64) {
	for i := range c.byClass {
		sum += c.byClass[i].Load()
	}
	return sum
}
