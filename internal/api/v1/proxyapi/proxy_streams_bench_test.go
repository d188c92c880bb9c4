package proxyapi_test

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// BenchmarkXDS measures the time and the processor time until a changed intention has reached all sidecars of a service, and
// the memory of a stack and of the heap for each sidecar. All include the clients.
func BenchmarkXDS(b *testing.B) {
	const proxies = 500
	s := serveXDS(b)
	s.instance("n1", "10.0.0.1", "api", catalog.Passing)
	before := memoryInUse()
	updated := make(chan error, proxies)
	for i := range proxies {
		e := s.connect(fmt.Sprint("web-", i), 20000+i)
		go func() {
			for {
				all, err := e.next()
				if err != nil {
					return
				}
				if all["callers"] != nil {
					updated <- nil
				}
			}
		}()
	}
	for range proxies {
		<-updated
	}
	size, spent := memoryInUse()-before, processorTime()
	for n := 0; b.Loop(); n++ {
		s.Put(configentry.Service{Name: "web", Scope: tenancy.Default}, configentry.Source{Name: "*", Action: []configentry.Action{configentry.Allow, configentry.Deny}[n%2]})
		for range proxies {
			<-updated
		}
	}
	b.ReportMetric(float64((processorTime()-spent).Microseconds())/float64(b.N)/proxies, "µs/proxy")
	b.ReportMetric(float64(size)/proxies/1024, "KiB/proxy")
}

func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// memoryInUse returns the size of objects and stacks in bytes.
func memoryInUse() uint64 {
	for range 3 { // each collection halves unused stacks
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc + m.StackInuse
}
