package relayapi

import (
	"math"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
)

// The clock is simulated, so the times are exact.
func TestLimits_BytesPerSecond(t *testing.T) {
	const perConnection = 20 << 20
	for _, tc := range []struct {
		tokens, connections int
		wantSeconds         float64
	}{
		{tokens: 1, connections: 1, wantSeconds: 2},
		{tokens: 1, connections: 4, wantSeconds: 8},
		{tokens: 2, connections: 1, wantSeconds: 2},
		{tokens: 8, connections: 1, wantSeconds: 8},
	} {
		synctest.Test(t, func(t *testing.T) {
			var l limits
			var downloads sync.WaitGroup
			began := time.Now()
			for n := range tc.tokens * tc.connections {
				s, err := l.acquire(strconv.Itoa(n % tc.tokens))
				if err != nil {
					t.Fatal(err)
				}
				downloads.Go(func() {
					defer s.release()
					for range perConnection / relay.BufferSize {
						s.wait(t.Context(), relay.BufferSize)
					}
				})
			}
			downloads.Wait()
			if got := time.Since(began).Seconds(); math.Abs(got-tc.wantSeconds) > 0.1 || len(l.shares) > 0 {
				t.Errorf("%+v: the downloads took %.2f s, and left %d tokens", tc, got, len(l.shares))
			}
		})
	}
}
