//go:build ci || release

package integration

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// The called proxy is the built-in one. Only the call with which it finds the full backlog has to wait, unless there is no other instance.
func TestEnvoy_FrozenApplicationBehindBuiltIn(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	for _, protocol := range []string{"http", "tcp"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			const calls = 12
			m := openMesh(t, map[string]string{"half": protocol, "only": protocol})
			var waited atomic.Int64
			halfPort, resumeHalf := frozenApp(t, &waited)
			onlyPort, resumeOnly := frozenApp(t, &waited)
			m.addInstance("half-1", halfPort, withBuiltIn)
			m.addInstance("only-1", onlyPort, withBuiltIn)
			web, at := m.webCalls(map[string]int{"half": 1, "only": 1})
			var work sync.WaitGroup
			t.Cleanup(work.Wait)
			start := func(service, want string) {
				work.Go(func() {
					if got := post("http://"+at[service], "Connection", "close"); got != want {
						t.Errorf("a call to %s = %q, want %q", service, got, want)
					}
				})
			}
			for service := range at {
				start(service, "200 resumed")
				web.awaitStat(t, service, "handshake", 1)
			}
			working := newCountingApp(t, "works")
			m.addInstance("half-2", working.port, withEnvoy)
			web.awaitStat(t, "half", "membership_healthy", 2)

			for range calls {
				start("half", "200 works")
			}
			start("only", "200 resumed") // alone, it gets all rejections
			testkit.Eventually(t, "all calls at the working instance", func() bool { return working.requests.Load() == calls })
			web.awaitStat(t, "only", "handshake", 2)
			resumeHalf()
			resumeOnly()
			work.Wait()
			if n := waited.Load(); n != 3 {
				t.Errorf("SAFETY: the frozen applications got %d requests, want 3", n)
			}
		})
	}
}
