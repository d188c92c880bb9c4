package e2e

import (
	"context"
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
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	busyCalls    = 150
	busyInterval = 100 * time.Millisecond
	busyTimeout  = 5 * time.Second // of a call, and by default of a health check on ECS
)

// A task of a quarter core whose application uses all the CPU time that it gets. Each call has a new connection.
func TestDocker_CPUShares(t *testing.T) {
	tier.In(t, "release:containers-calls")
	installed.Docker(t)
	all := map[string]taskrun.Image{"app": {Name: "consul"}}
	base := newDatacenter(t, "dc1", 1, "", taskrun.Options{StartInterval: time.Second, Images: all, LimitCPU: true})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	w := &namesWorld{dataplaneWorld: &dataplaneWorld{ecsWorld: base, ctx: ctx, api: base.servers[0].api(), ecsCluster: dataplaneCluster}}
	w.setUp(t, "")
	node := &api.CatalogRegistration{Node: dataplaneNode, Address: "127.0.0.1", NodeMeta: map[string]string{"synthetic-node": "true"}}
	if _, err := w.api.Catalog().Register(node, nil); err != nil {
		t.Fatal(err)
	}
	w.intend(t, [2]string{"web", "api"}, api.IntentionActionAllow)
	caller := w.startWithCPU(t, "web", 0, "-cpu=1024", "-memory=2048", "-upstream=api:9191")

	for _, c := range []struct {
		name            string
		appCPU, meshCPU int
		wantSlow        bool
	}{
		{name: "only the application has cpu", appCPU: 256, wantSlow: true},
		{name: "the advised numbers", appCPU: 128, meshCPU: 128},
		{name: "no container has cpu"},
	} {
		task := w.startWithCPU(t, "api", c.appCPU, fmt.Sprint("-mesh-cpu=", c.meshCPU))
		meshCall := func() error { return w.getOnce(caller.DialContext, "127.0.0.1:9191") }
		directCall := func() error { return w.getOnce(new(net.Dialer).DialContext, task.IPv4+":9090") }
		w.until(t, "web calls api", meshCall)

		// Shares count only on a core that both containers want, so each core gets a loop.
		loops := fmt.Sprintf("for i in $(seq %d); do while :; do :; done >/dev/null 2>&1 & done", 2*runtime.NumCPU())
		if out, err := task.Exec(ctx, "app", "sh", "-c", loops); err != nil {
			t.Fatalf("start the loops: %v: %s", err, out)
		}
		healthCheck := func(container string, args ...string) func() error {
			return func() error {
				ctx, cancel := context.WithTimeout(ctx, busyTimeout)
				defer cancel()
				_, err := task.Exec(ctx, container, append([]string{"consul-ecs", "health"}, args...)...)
				return err
			}
		}
		var mesh, direct, sidecar, drain timings
		var load sync.WaitGroup
		load.Go(func() { mesh = timeEach(busyCalls, busyInterval, meshCall) })
		load.Go(func() { direct = timeEach(busyCalls, busyInterval, directCall) })
		load.Go(func() { sidecar = timeEach(1, 3*time.Second, healthCheck(ecsconfig.SidecarContainer)) })
		load.Go(func() { drain = timeEach(1, 8*time.Second, healthCheck(ecsconfig.DrainContainer, "-application")) })
		load.Wait()
		t.Logf("REPORT: %s: through the mesh %s; directly %s", c.name, mesh, direct)
		t.Logf("REPORT: %s: health of the sidecar %s; of the drain %s", c.name, sidecar, drain)

		if slow := mesh.slow(); (slow > busyCalls/20) != c.wantSlow {
			t.Errorf("%s: %d of %d calls took over a second, want more than a twentieth: %t", c.name, slow, busyCalls, c.wantSlow)
		}
		if failed := sidecar.failed + drain.failed; (failed > 0) != c.wantSlow {
			t.Errorf("%s: %d health checks failed, want a failure: %t", c.name, failed, c.wantSlow)
		}
		task.KillContainer("app")
		stopped(t, task, lifeTime)
	}
}

// startWithCPU starts a task with a sidecar, and with cpu for its application's container.
func (w *namesWorld) startWithCPU(t *testing.T, service string, cpu int, args ...string) *taskrun.Task {
	t.Helper()
	role := "arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/" + service
	d := w.decorated(t, append(args, "-kind=sidecar", "-proxy=builtin", "-health-sync=none", "-service", service, "-task-role", role)...)
	app := &d.Containers[0]
	app.Command = []string{"lictor", "demo-service", ":9090"}
	app.HealthCheck = nil
	app.CPU = cpu
	task := w.task(t, d, ecsconfig.SidecarContainer)
	if err := task.Await(w.ctx, ecsconfig.DrainContainer, taskdef.ConditionStart); err != nil {
		t.Fatal(err)
	}
	return task
}

// getOnce makes one call on a new connection.
func (w *namesWorld) getOnce(dial func(ctx context.Context, network, addr string) (net.Conn, error), addr string) error {
	request, err := http.NewRequestWithContext(w.ctx, http.MethodGet, "http://"+addr, nil)
	if err != nil {
		return err
	}
	client := http.Client{Timeout: busyTimeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err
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
