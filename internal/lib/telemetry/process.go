package telemetry

import (
	"runtime"
	"slices"
	"syscall"
	"time"
)

// runtimeMetric is a metric of the Go runtime or the process, named as by other Prometheus exporters in Go. Prefix and
// filter do not apply, because alerts use the same names for all programs.
type runtimeMetric struct {
	name   string
	kind   kind
	value  float64
	labels []Label
}

// runtimeMetrics returns the standard metrics of a Go program.
func runtimeMetrics() []runtimeMetric {
	threads, _ := runtime.ThreadCreateProfile(nil)
	all := []runtimeMetric{
		{"go_goroutines", gauge, float64(runtime.NumGoroutine()), nil},
		{"go_info", gauge, 1, []Label{{"version", runtime.Version()}}},
		{"go_threads", gauge, float64(threads), nil},
	}
	return slices.Concat(all, memory(), process())
}

func memory() []runtimeMetric {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	bytes := func(name string, n uint64) runtimeMetric {
		return runtimeMetric{"go_memstats_" + name + "_bytes", gauge, float64(n), nil}
	}
	total := func(name string, n uint64) runtimeMetric {
		return runtimeMetric{"go_memstats_" + name + "_total", counter, float64(n), nil}
	}
	return []runtimeMetric{
		bytes("alloc", m.Alloc), total("alloc_bytes", m.TotalAlloc), bytes("buck_hash_sys", m.BuckHashSys), total("frees", m.Frees),
		bytes("gc_sys", m.GCSys), bytes("heap_alloc", m.HeapAlloc), bytes("heap_idle", m.HeapIdle), bytes("heap_inuse", m.HeapInuse),
		{"go_memstats_heap_objects", gauge, float64(m.HeapObjects), nil}, bytes("heap_released", m.HeapReleased), bytes("heap_sys", m.HeapSys),
		{"go_memstats_last_gc_time_seconds", gauge, float64(m.LastGC) / 1e9, nil}, total("lookups", m.Lookups), total("mallocs", m.Mallocs),
		bytes("mcache_inuse", m.MCacheInuse), bytes("mcache_sys", m.MCacheSys), bytes("mspan_inuse", m.MSpanInuse), bytes("mspan_sys", m.MSpanSys),
		bytes("next_gc", m.NextGC), bytes("other_sys", m.OtherSys), bytes("stack_inuse", m.StackInuse), bytes("stack_sys", m.StackSys), bytes("sys", m.Sys),
	}
}

// process returns the available metrics of the process.
func process() (all []runtimeMetric) {
	add := func(name string, k kind, value float64) {
		all = append(all, runtimeMetric{"process_" + name, k, value, nil})
	}
	var used syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &used) == nil {
		add("cpu_seconds_total", counter, time.Duration(used.Utime.Nano()+used.Stime.Nano()).Seconds())
	}
	for name, which := range map[string]int{"max_fds": syscall.RLIMIT_NOFILE, "virtual_memory_max_bytes": syscall.RLIMIT_AS} {
		var limit syscall.Rlimit
		if syscall.Getrlimit(which, &limit) == nil {
			add(name, gauge, float64(limit.Cur))
		}
	}
	return append(all, ofSystem()...)
}
