//go:build ci || release

package integration

import (
	"fmt"
	"math"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// With many tasks that all report to one server, the figures by instance add at most a tenth to its memory. The time of the
// overview is logged. A release run has 5,000 tasks.
func TestDiagnosis_ManyTasks(t *testing.T) {
	tier.In(t, "release:load")
	const services = 40
	tasks := 400
	if tier.Release.Enabled() {
		tasks = 5000
	}
	m := startMesh(t, func(c *config.Config) { c.UIEnabled, c.UIPath = true, "/ui/" })
	name := func(n int) string { return fmt.Sprint("service-", n%services) }
	id := func(n int) string { return fmt.Sprintf("%s-%032x", name(n), n) }
	each := func(do func(n int) error) {
		var workers sync.WaitGroup
		for w := range 16 {
			workers.Go(func() {
				for n := w; n < tasks && !t.Failed(); n += 16 {
					if err := do(n); err != nil {
						t.Error(err)
					}
				}
			})
		}
		workers.Wait()
	}
	each(func(n int) error {
		meta := map[string]string{"task-id": id(n), "task-arn": taskNode + "/" + id(n), "task-revision": "7", "source": "consul-ecs"}
		for _, s := range []*api.AgentService{{ID: id(n), Service: name(n)}, {
			Kind: api.ServiceKindConnectProxy, ID: id(n) + "-sidecar-proxy", Service: name(n) + "-sidecar-proxy",
			Proxy: &api.AgentServiceConnectProxyConfig{
				DestinationServiceName: name(n), DestinationServiceID: id(n), LocalServicePort: 8080,
				Upstreams: []api.Upstream{{DestinationName: name(n + 1), LocalBindPort: 9191}},
			},
		}} {
			s.Address, s.Port, s.Meta = "127.0.0.1", 20000, meta
			check := &api.HealthCheck{CheckID: s.ID, Name: "health", ServiceID: s.ID, Status: api.HealthPassing}
			r := &api.CatalogRegistration{Node: taskNode, Address: "127.0.0.1", Service: s, Checks: api.HealthChecks{check}}
			if _, err := m.client.Catalog().Register(r, nil); err != nil {
				return err
			}
		}
		return nil
	})
	// A round of the leader holds more memory for about a second, so only the lowest of many samples is what the server keeps.
	heap := func() float64 {
		lowest := uint64(math.MaxUint64)
		for range 40 {
			var stats runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&stats)
			lowest = min(lowest, stats.HeapAlloc)
		}
		return float64(lowest) / (1 << 20)
	}
	before := heap()
	each(func(n int) error {
		status := &callstats.Status{ID: id(n) + "-sidecar-proxy", Node: taskNode, Proxy: callstats.BuiltInProxy}
		status.Inbound = callstats.Traffic{Seconds: 60, Requests: 600, Latency: callstats.Latencies{100, 400, 100}}
		if n%services < 4 { // a tenth of the tasks have failing calls
			upstream := configentry.Service{Name: name(n + 1), Scope: tenancy.Default}
			status.Failures = []callstats.Failure{{Cause: callstats.Unreachable, Upstream: upstream, Failed: 600, Calls: 600}}
		}
		body := callstats.Report{Service: name(n), Scope: tenancy.Default, Proxy: status}
		_, err := m.client.Raw().Write("/v1/agent/connect/calls", body, nil, nil)
		return err
	})
	added := heap() - before
	t.Logf("the live heap is %.1f MiB, and the figures add %.1f MiB (%.1f %%)", before, added, 100*added/before)
	if added > before/10 {
		t.Errorf("the figures add %.1f MiB to %.1f MiB, want at most a tenth", added, before)
	}
	jar, err := cookiejar.New(nil)
	m.must(err)
	browser := &http.Client{Jar: jar}
	res, err := browser.PostForm("http://"+m.address+"/ui/login", url.Values{"secret": {management}})
	m.must(err)
	m.must(res.Body.Close())
	cpuTime := func() time.Duration {
		var usage syscall.Rusage
		m.must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	began, used := time.Now(), cpuTime()
	// No proxy is connected, which explains the failing calls once it has lasted for its delay.
	status, page := get(t, browser, "http://"+m.address+"/ui/", "")
	if !strings.Contains(page, "the destination proxy does not accept connections") && !strings.Contains(page, "Affected: ") {
		t.Errorf("the overview has status %d and lacks the failing calls:\n%s", status, page)
	}
	t.Logf("the overview of %d tasks takes %v, with %v of CPU time", tasks, time.Since(began), cpuTime()-used)
}
