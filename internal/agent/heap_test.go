package agent

import (
	"runtime"
	"testing"

	"github.com/lictor/lictor/test/support/testkit"
)

func TestHeap_MinimumSize(t *testing.T) {
	defer manageHeap()()
	runtime.GC()
	testkit.Eventually(t, "a later collection", func() bool { return readMetrics("/gc/heap/goal:bytes")[0] >= minHeap*8/10 })
}

// A collection of a large state costs much, so it needs much garbage, however long the last one ago.
func TestHeap_WorthRelease(t *testing.T) {
	for _, tc := range []struct {
		unused, live uint64
		want         bool
	}{
		{unused: 15 << 20, live: 5 << 20},
		{unused: 20 << 20, live: 50 << 20, want: true},
		{unused: 20 << 20, live: 1 << 30},
	} {
		if got := worthRelease(tc.unused, tc.live); got != tc.want {
			t.Errorf("%d MiB unused of %d: got %v", tc.unused>>20, tc.live>>20, got)
		}
	}
}

// A heap that grows fast may not reach a multiple of its live data before the collector has another setting.
func TestHeap_Growth(t *testing.T) {
	defer manageHeap()()
	runtime.GC()
	var state [][]*[64]byte
	for range 100 { // a MiB each
		part := make([]*[64]byte, 1<<14)
		for i := range part {
			part[i] = new([64]byte)
		}
		state = append(state, part)
		if m := readMetrics("/gc/heap/goal:bytes", "/gc/heap/live:bytes"); m[0] > 3*m[1]+minHeap {
			t.Fatalf("the next collection is at %d MiB with %d MiB of live data", m[0]>>20, m[1]>>20)
		}
	}
	runtime.KeepAlive(state)
}

var kept []byte

// BenchmarkHeap_SmallState allocates like requests to a server with a small state.
func BenchmarkHeap_SmallState(b *testing.B) {
	for _, managed := range []bool{false, true} {
		b.Run(map[bool]string{false: "default", true: "managed"}[managed], func(b *testing.B) {
			if managed {
				defer manageHeap()()
			}
			state := make([]*[64]*byte, 16_000) // 8 MB
			for i := range state {
				state[i] = new([64]*byte)
			}
			runtime.GC()
			b.ResetTimer()
			for b.Loop() {
				kept = make([]byte, 16<<10)
			}
			runtime.KeepAlive(state)
		})
	}
}
