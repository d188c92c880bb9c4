package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	busyCalls    = 750
	busyInterval = time.Second / 30
	busySeconds  = 25
	busyTimeout  = 5 * time.Second // of a call
)

// A task of a quarter core whose application has all of its shares, and uses all the CPU time that it gets.
func TestDocker_CPUShares(t *testing.T) {
	tier.In(t, "release:containers-calls")
	installed.Docker(t)
	all := map[string]taskrun.Image{"app": {Name: "consul"}}
	base := newDatacenter(t, "dc1", 1, "", taskrun.Options{StartInterval: time.Second, Images: all, LimitCPU: true})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	w := &namesWorld{dataplaneWorld: &dataplaneWorld{ecsWorld: base, ctx: ctx, api: base.servers[0].api(), ecsCluster: dataplaneCluster}}
	w.setUp(t, "")
	node := &api.CatalogRegistration{Node: dataplaneNode, Address: "127.0.0.1", NodeMeta: map[string]string{"synthetic-node": "true"}}
	if _, err := w.api.Catalog().Register(node, nil); err != nil {
		t.Fatal(err)
	}
	w.intend(t, [2]string{"web", "api"}, api.IntentionActionAllow)
	caller := w.startBusy(t, w.busyDefinition(t, "web", "-cpu=1024", "-memory=2048", "-upstream=api:9191"))

	direct := func(pooled bool) (timings, time.Duration) {
		plain := w.busyDefinition(t, "api")
		plain.Containers = plain.Containers[:1]
		plain.Containers[0].CPU, plain.Containers[0].DependsOn = 256, nil
		task := w.startBusy(t, plain)
		calls, work := w.whileBusy(t, task, w.newCall(new(net.Dialer).DialContext, task.IPv4+":9090", pooled))
		t.Logf("REPORT: without a sidecar, with a pool %t: %s; the application worked for %v", pooled, calls, work)
		return calls, work
	}
	compare := func(name string, pooled bool, directCalls timings, directWork time.Duration, wantRatio float64) {
		calls, work := w.whileHealthyAndBusy(t, w.newCall(caller.DialContext, "127.0.0.1:9191", pooled))
		ratio := work.Seconds() / directWork.Seconds()
		t.Logf("REPORT: %s: %s; the application worked for %v, %.2f of its time without a sidecar", name, calls, work, ratio)
		if calls.slow() > directCalls.slow() || ratio < wantRatio {
			t.Errorf("%s: %s, and %.2f of the work, want no more slow calls than directly (%s), and %.2f",
				name, calls, ratio, directCalls, wantRatio)
		}
	}

	// This shows that the load is hard enough.
	starved := w.busyDefinition(t, "api")
	for i := range starved.Containers {
		starved.Containers[i].CPU = 0
	}
	starved.Containers[0].CPU = 256
	calls, _ := w.whileBusy(t, w.startBusy(t, starved), w.newCall(caller.DialContext, "127.0.0.1:9191", false))
	t.Logf("REPORT: only the application has shares: %s", calls)
	if calls.slow() <= busyCalls/20 {
		t.Errorf("a sidecar without shares: %s, want more than a twentieth slow", calls)
	}

	calls, work := direct(true)
	compare("a pool", true, calls, work, 0.9)
	calls, work = direct(false)
	compare("a connection for each call", false, calls, work, 0.8) // measured: 0.86

	off := &api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal, Config: map[string]any{"reuse_connections": false}}
	if _, _, err := w.api.ConfigEntries().Set(off, nil); err != nil {
		t.Fatal(err)
	}
	compare("the same without reuse", false, calls, work, 0.7) // measured: 0.76, for the time of the handshakes
}

// whileHealthyAndBusy is whileBusy for a new task with the generated shares. Calls fail while a health check times out.
func (w *namesWorld) whileHealthyAndBusy(t *testing.T, call func() error) (timings, time.Duration) {
	t.Helper()
	d := w.busyDefinition(t, "api")
	for _, c := range d.Containers {
		if c.HealthCheck != nil {
			c.HealthCheck.Retries = 1
		}
	}
	task := w.startBusy(t, d)
	return w.whileBusy(t, task, func() error {
		for _, c := range d.Containers {
			if task.Container(c.Name).Health == awslocal.Unhealthy {
				return fmt.Errorf("%s is unhealthy", c.Name)
			}
		}
		return call()
	})
}

// busyDefinition returns what lictor task-definition writes for an application with all shares of its task.
func (w *namesWorld) busyDefinition(t *testing.T, service string, args ...string) *taskdef.Definition {
	t.Helper()
	role := "arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/" + service
	return w.decoratedFile(t, "app-with-cpu.json", append(args, "-kind=sidecar", "-proxy=builtin", "-service", service, "-task-role", role)...)
}

// startBusy starts a task, and waits until all its health checks have passed.
func (w *namesWorld) startBusy(t *testing.T, d *taskdef.Definition) *taskrun.Task {
	t.Helper()
	task := w.task(t, d, "app")
	for _, c := range d.Containers {
		condition := taskdef.ConditionStart
		if c.HealthCheck != nil {
			condition = taskdef.ConditionHealthy
		}
		if err := task.Await(w.ctx, c.Name, condition); err != nil {
			t.Fatal(err)
		}
	}
	return task
}

// whileBusy makes calls while loops run in the application's container, and then stops the task. It returns the loops' CPU time.
func (w *namesWorld) whileBusy(t *testing.T, task *taskrun.Task, call func() error) (timings, time.Duration) {
	t.Helper()
	w.until(t, "the task serves a call", call)

	// Shares count only on a core that both containers want, so each core gets a loop. Fields 16 and 17 are the children's ticks.
	loops := fmt.Sprintf(`for i in $(seq %d); do timeout %d sh -c 'while :; do :; done' & done; wait; cut -d' ' -f16,17 /proc/$$/stat`,
		2*runtime.NumCPU(), busySeconds)
	var calls timings
	var load sync.WaitGroup
	load.Go(func() { calls = timeEach(busyCalls, busyInterval, call) })
	out, err := task.Exec(w.ctx, "app", "sh", "-c", loops)
	load.Wait()
	var user, system time.Duration
	if _, scanErr := fmt.Sscan(out, &user, &system); err != nil || scanErr != nil {
		t.Fatalf("run the loops: %v: %s", errors.Join(err, scanErr), out)
	}

	task.KillContainer("app")
	stopped(t, task, lifeTime)
	return calls, (user + system) * 10 * time.Millisecond
}

// newCall returns a function that makes one call. Without a pool, each has a new connection.
func (w *namesWorld) newCall(dial func(context.Context, string, string) (net.Conn, error), addr string, pooled bool) func() error {
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: !pooled, MaxIdleConnsPerHost: busyCalls}
	client := http.Client{Timeout: busyTimeout, Transport: transport}
	return func() error {
		request, err := http.NewRequestWithContext(w.ctx, http.MethodGet, "http://"+addr, nil)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		_, err = io.Copy(io.Discard, response.Body)
		return err
	}
}

// timings has the sorted durations of the successful calls.
type timings struct {
	durations []time.Duration
	failed    int
}

// timeEach starts calls at a fixed rate, also while earlier ones wait.
func timeEach(count int, interval time.Duration, call func() error) (result timings) {
	var mu sync.Mutex
	var calls sync.WaitGroup
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for range count {
		<-tick.C
		calls.Go(func() {
			start := time.Now()
			err := call()
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				result.failed++
			} else {
				result.durations = append(result.durations, time.Since(start).Round(time.Millisecond))
			}
		})
	}
	calls.Wait()
	slices.Sort(result.durations)
	return result
}

// slow returns the number of calls that failed or took over a second.
func (r timings) slow() int {
	fast, _ := slices.BinarySearch(r.durations, time.Second)
	return r.failed + len(r.durations) - fast
}

func (r timings) String() string {
	text := fmt.Sprintf("%d of %d slow, %d of them failed", r.slow(), len(r.durations)+r.failed, r.failed)
	if n := len(r.durations); n > 0 {
		text += fmt.Sprintf(", median %v, longest %v", r.durations[n/2], r.durations[n-1])
	}
	return text
}
