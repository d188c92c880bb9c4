//go:build ci || release

package faults

import (
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// minRequests is the number of successful requests required after a fault.
const minRequests = 100

// The test kills and pauses the servers one after the other. Reads through the client agent do not fail. Only a write
// in progress on the affected server may stay without a response, since the result is unknown.
func TestAgentReads_ServersCrash(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	rounds := 1
	if tier.Release.Enabled() {
		rounds = 10
	}
	c := startCluster(t, 1)
	tr := startTraffic(t, c)
	tr.mu.Lock()
	tr.killing = true
	tr.mu.Unlock()
	for range rounds {
		tr.phase("kill each server", func(t *testing.T) {
			for _, s := range c.Servers {
				s.Kill()
				<-time.After(outageTime / 2)
				must(t, s.Start())
				tr.recovered(t, minRequests)
			}
		})
		tr.phase("pause each server", func(t *testing.T) {
			for _, s := range c.Servers {
				must(t, s.Pause())
				<-time.After(outageTime)
				must(t, s.Resume())
				tr.recovered(t, minRequests)
			}
		})
	}
	tr.stop()
	tr.verify()
}
