package memlimit

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// A sidecar's heap is so small that with SidecarGCPercent it is collected after every few TLS handshakes, which takes almost as much
// CPU time as they do. While it allocates busyRate, it may therefore have busyGarbage.
const (
	busyRate    = 2 << 20 // bytes a second, or about 20 new connections
	busyGarbage = 8 << 20
)

// releaseInterval is how often a sidecar that is not busy returns its garbage. The end of a connection allocates nothing, so Go would
// collect what a burst has left only after two minutes, and return it later still.
const releaseInterval = 20 * time.Second

// TuneSidecarGC sets GOGC and returns unused memory for the rest of the process's life, unless the environment sets GOGC.
func TuneSidecarGC() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(SidecarGCPercent)
		go followAllocations()
	}
}

func followAllocations() {
	tuner := gcTuner{windowStart: time.Now(), allocatedBefore: readHeap().allocated}
	current := SidecarGCPercent
	release := time.Tick(releaseInterval)
	for {
		var recheck <-chan time.Time // an idle process has no collections
		if tuner.busy {
			recheck = time.After(time.Second)
		}
		due := tuner.busy
		select {
		case <-nextCollection():
		case <-recheck:
		case <-release:
			due = true
		}
		if next := tuner.percent(time.Now(), readHeap()); next != current {
			current = next
			debug.SetGCPercent(next)
		}
		if due && !tuner.busy {
			debug.FreeOSMemory()
		}
	}
}

// nextCollection returns a channel that is closed after the next collection.
func nextCollection() <-chan struct{} {
	done := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(done chan struct{}) { close(done) }, done) // objects without pointers can share an allocation
	return done
}

type heapSizes struct {
	allocated uint64 // since the start
	live      uint64 // with stacks and globals, as GOGC counts it
}

func readHeap() heapSizes {
	samples := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"},
	}
	metrics.Read(samples)
	sizes := heapSizes{allocated: samples[0].Value.Uint64()}
	for _, s := range samples[1:] {
		sizes.live += s.Value.Uint64()
	}
	return sizes
}

// gcTuner chooses GOGC from the rate of allocations.
type gcTuner struct {
	windowStart     time.Time
	allocatedBefore uint64
	busy            bool // in the last window
}

func (t *gcTuner) percent(now time.Time, heap heapSizes) int {
	seconds := now.Sub(t.windowStart).Seconds()
	allocated := float64(heap.allocated - t.allocatedBefore)
	if seconds >= 1 || allocated >= busyRate {
		*t = gcTuner{windowStart: now, allocatedBefore: heap.allocated, busy: allocated >= busyRate*seconds}
	}
	if !t.busy {
		return SidecarGCPercent
	}
	// The result is rounded down, since each change stops the world. Go also scales its minimum heap of 4 MiB by it.
	const maxPercent = 200
	percent := int(min(100*busyGarbage/max(heap.live, 1), maxPercent))
	return max(SidecarGCPercent, percent-percent%SidecarGCPercent)
}
