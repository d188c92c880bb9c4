package lifecycle

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/probe"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
	"github.com/lictor/lictor/test/support/testkit"
)

// startingTask returns health-sync of a task, and the closed ports of its proxy and its application.
func startingTask(t *testing.T, more string) (w *tasktest.World, s *Task, ready, app int) {
	t.Helper()
	w, _ = tasktest.NewLocal(t)
	ports, err := freeport.Take(2)
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf(`,"proxy":{"healthCheckPort":%d},"service":{"name":"shop","port":%d}%s`, ports[0], ports[1], more)
	s = resumed(w, w.DataplaneConfig(config))
	return w, s, ports[0], ports[1]
}

func TestHealthSync_Observe(t *testing.T) {
	const synced = `,"healthSyncContainers":["app"]`
	for _, tc := range []struct {
		name, config, proxy, app string // the ECS health of the containers; "" without a health check
		open                     string
		passing                  bool
	}{
		{"before the first health check", "", "UNKNOWN", "", "ready app", true},
		{"an agent that omits UNKNOWN", "", "", "", "ready app", true},
		{"the proxy is not ready", "", "UNKNOWN", "", "app", false},
		{"the application does not listen", "", "HEALTHY", "", "ready", false},
		{"ECS overrides the port", "", "UNHEALTHY", "", "ready app", false},
		{"the application's health check has no result", synced, "UNKNOWN", "UNKNOWN", "ready app", false},
		{"the application is healthy", synced, "UNKNOWN", "HEALTHY", "ready app", true},
		{"healthy without its port", synced, "HEALTHY", "HEALTHY", "ready", false},
		{"its health check is not synced", "", "HEALTHY", "UNKNOWN", "ready", true},
		{"not synced, and the metadata may be incomplete", "", "UNKNOWN", "UNKNOWN", "ready", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w, s, ready, app := startingTask(t, tc.config)
			w.Set(taskenv.DataplaneContainer, tc.proxy)
			w.Set("app", tc.app)
			for name, port := range map[string]int{"ready": ready, "app": app} {
				if strings.Contains(tc.open, name) {
					tasktest.Listen(t, "tcp", "127.0.0.1", port)
				}
			}
			if err := s.ReadTask(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := s.observe(t.Context(), s.Task, probe.New(s.Env)); s.passing(got) != tc.passing {
				t.Errorf("observe() = %+v, want passing: %v", got, tc.passing)
			}
		})
	}
}

// On EC2 the metadata lacks the application until its image is pulled, which begins when the proxy is ready.
func TestHealthSync_ApplicationIsNotCreatedYet(t *testing.T) {
	w, s, _, _ := startingTask(t, "")
	w.Set(taskenv.DataplaneContainer, "HEALTHY")
	w.Set("consul-ecs-ready", "")
	w.Set("metrics", "HEALTHY")
	if err := s.ReadTask(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := s.observe(t.Context(), s.Task, probe.New(s.Env)); s.passing(got) {
		t.Errorf("observe() = %+v, want critical without the application", got)
	}
}

func TestHealthSync_FirstUpdate(t *testing.T) {
	for _, tc := range []struct {
		name        string
		age         time.Duration // since mesh-init
		proxy, want string
	}{
		{"a new task is reported when it passes", time.Second, "UNKNOWN", "passing"},
		{"a failure is reported at once", time.Second, "UNHEALTHY", "critical"},
		{"health-sync was restarted", 61 * time.Second, "UNKNOWN", "critical"},
		{"the clock was set back", -time.Hour, "UNKNOWN", "critical"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w, s, ready, app := startingTask(t, "")
			w.Set(taskenv.DataplaneContainer, tc.proxy)
			w.Answer = func(*http.Request, string) (int, any) { return 200, `{}` }
			file, written := filepath.Join(s.Config.BootstrapDir, taskenv.DataplaneFile), time.Now().Add(-tc.age)
			if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chtimes(file, written, written)); err != nil {
				t.Fatal(err)
			}
			s.waits, s.checkInterval = backoff.Backoff{First: time.Millisecond, Last: time.Millisecond}, 0
			if err := s.Resume(t.Context(), t.Context()); err != nil {
				t.Fatal(err)
			}
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { s.reportHealth(t.Context(), probe.New(s.Env)) })
			if tc.want == "passing" {
				for range 4 { // each round reads the checks
					if got := w.Next(); !tasktest.IsRead(got) {
						t.Fatalf("the starting task has sent %s", got)
					}
				}
				tasktest.Listen(t, "tcp", "127.0.0.1", ready)
				tasktest.Listen(t, "tcp", "127.0.0.1", app)
			}
			tasktest.ExpectWrites(t, w, fmt.Sprintf("PUT /v1/catalog/register consul-dataplane=%[1]s sidecar-proxy-consul-dataplane=%[1]s", tc.want))
			if second := w.RequestList()[1]; tc.want == "critical" && tasktest.IsRead(second) {
				t.Errorf("second request = %s, want the update in the first round", tasktest.Summarize(second))
			}
		})
	}
}

func TestHealthSync_FollowsThePort(t *testing.T) {
	for kind, config := range map[string]func(*tasktest.World, string) string{
		"with an agent":    func(_ *tasktest.World, service string) string { return `{"bootstrapDir":"/c"` + service + `}` },
		"without an agent": (*tasktest.World).DataplaneConfig,
	} {
		t.Run(kind, func(t *testing.T) {
			w, port := tasktest.NewLocal(t)
			w.Set(taskenv.DataplaneContainer, "HEALTHY")
			s := resumed(w, config(w, fmt.Sprintf(`,"service":{"port":%d}`, port)))
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { s.reportHealth(t.Context(), probe.New(s.Env)) })
			expect := func(status string) {
				t.Helper()
				got := w.Next()
				for strings.HasPrefix(got, "PUT /v1/agent/service/register") {
					got = w.Next()
				}
				closed := strings.Contains(got, "does not accept connections")
				if !strings.Contains(got, `"Status":"`+status) || closed != (status == api.HealthCritical) {
					t.Fatalf("request = %s, want the status %s", got, status)
				}
			}
			expect(api.HealthCritical)
			stop := tasktest.Listen(t, "tcp", "127.0.0.1", port)
			expect(api.HealthPassing)
			stop()
			expect(api.HealthCritical)
		})
	}
}

// ECS signals a sidecar after its application, so the sidecar reads the stop from the metadata.
func TestSidecar_NoticesTheStop(t *testing.T) {
	w, s, ready, app := startingTask(t, "")
	s.Config.Sidecar = true
	tasktest.Listen(t, "tcp", "127.0.0.1", ready)
	tasktest.Listen(t, "tcp", "127.0.0.1", app)
	serveInBackground(t, s)
	const update = "PUT /v1/catalog/register consul-dataplane=%[1]s sidecar-proxy-consul-dataplane=%[1]s"
	tasktest.ExpectWrites(t, w, fmt.Sprintf(update, "passing"))
	w.Mu.Lock()
	w.Desired = taskmeta.Stopped
	w.Mu.Unlock()
	tasktest.ExpectWrites(t, w, fmt.Sprintf(update, "critical"))
	w.AwaitLog("status=STOPPING")
}

// A task that the mesh would never call must not look healthy to ECS, which would stop the good ones.
func TestSidecar_CheckApplication(t *testing.T) {
	w, s, ready, app := startingTask(t, `,"healthSyncContainers":["ap"]`)
	s.Config.Sidecar, s.quietUntil = true, time.Now()
	expect := func(s *Task, want string) {
		t.Helper()
		if err := s.CheckApplication(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("CheckApplication() = %v, want %q", err, want)
		}
	}
	expect(resumed(w, w.DataplaneConfig("")), "CONSUL_ECS_PORT")
	expect(s, "does not listen")
	tasktest.Listen(t, "tcp", "127.0.0.1", ready)
	tasktest.Listen(t, "tcp", "127.0.0.1", app)
	serveInBackground(t, s)
	w.AwaitLog("container=ap listed_by_ecs=false")
	expect(s, "CONSUL_ECS_HEALTH_SYNC")
	w.Set("ap", taskmeta.Healthy)
	testkit.Eventually(t, "a passing check", func() bool { return s.CheckApplication(t.Context()) == nil })
}
