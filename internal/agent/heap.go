package agent

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// minHeap is the size of the heap below which no garbage is collected. Go collects after the heap has doubled, which for
	// a small state means every few megabytes (BenchmarkHeap_SmallState).
	minHeap = 64 << 20
	// startHeap is minHeap for startTime: reading the state makes much garbage, and each collection then has more to scan.
	startHeap = 128 << 20
	startTime = 10 * time.Second

	// A server without much garbage for releaseAfter returns memory to the system, if it is at least releaseMin and a quarter of
	// the live data: each time costs a collection.
	releaseAfter = 10 * time.Second
	releaseMin   = 16 << 20
)

// manageHeap adapts the garbage collector to the size of the state until stop is called. It does nothing if the
// environment has settings of its own.
func manageHeap() (stop func()) {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	collected, ended := make(chan struct{}, 1), make(chan struct{})
	notifyCollection(collected, ended)
	// A GC ballast counts for the garbage collector but is not resident. A higher GOGC would not be safe: until it is set back, a
	// growing heap could reach a multiple of its live data.
	ballast := make([]byte, startHeap/2)
	go func() {
		started, idle := time.NewTimer(startTime), time.NewTimer(startTime+releaseAfter)
		for {
			select {
			case <-started.C:
				ballast = make([]byte, minHeap/2)
				if worthRelease(unused()) {
					debug.FreeOSMemory()
				}
			case <-collected:
				if len(ballast) > minHeap/2 {
					continue
				}
				if readMetrics("/gc/heap/live:bytes")[0] >= minHeap { // the state alone is large enough
					ballast = nil
				}
				idle.Reset(releaseAfter)
			case <-idle.C:
				if worthRelease(unused()) {
					debug.FreeOSMemory()
				}
			case <-ended:
				started.Stop()
				idle.Stop()
				runtime.KeepAlive(ballast)
				return
			}
		}
	}()
	return func() { close(ended) }
}

// notifyCollection sends to collected after each garbage collection until ended is closed.
func notifyCollection(collected chan<- struct{}, ended <-chan struct{}) {
	runtime.AddCleanup(new([64]byte), func(struct{}) {
		select {
		case <-ended:
			return
		case collected <- struct{}{}:
		default:
		}
		notifyCollection(collected, ended)
	}, struct{}{})
}

// unused returns the memory that a collection could return to the system, and the live data, in bytes.
func unused() (unused, live uint64) {
	m := readMetrics("/memory/classes/heap/free:bytes", "/memory/classes/heap/objects:bytes", "/gc/heap/live:bytes")
	return m[0] + m[1] - min(m[1], m[2]), m[2]
}

func worthRelease(unused, live uint64) bool { return unused >= max(releaseMin, live/4) }

func readMetrics(names ...string) []uint64 {
	samples, values := make([]metrics.Sample, len(names)), make([]uint64, len(names))
	for i, name := range names {
		samples[i].Name = name
	}
	metrics.Read(samples)
	for i, s := range samples {
		values[i] = s.Value.Uint64()
	}
	return values
}
