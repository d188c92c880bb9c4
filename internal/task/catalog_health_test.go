package task

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// startingTask returns health-sync of a task, and the closed ports of its proxy and its application.
func startingTask(t *testing.T, more string) (w *tasktest.World, s *catalogSync, ready, app int) {
	t.Helper()
	w, _ = portWorld(t)
	ports, err := freeport.Take(2)
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf(`,"proxy":{"healthCheckPort":%d},"service":{"name":"shop","port":%d}%s`, ports[0], ports[1], more)
	s = newCatalogSync(taskWith(t, w, w.DataplaneConfig(config)))
	if err := s.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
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
					listen(t, "tcp", loopback, port)
				}
			}
			if err := s.ReadTask(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := s.observe(t.Context(), s.Task, s.newPortProbe()); got.passing() != tc.passing {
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
	if got := s.observe(t.Context(), s.Task, s.newPortProbe()); got.passing() {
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
			file, written := filepath.Join(s.Config.BootstrapDir, dataplaneFile), time.Now().Add(-tc.age)
			if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chtimes(file, written, written)); err != nil {
				t.Fatal(err)
			}
			s.waits, s.checkInterval = backoff.Backoff{First: time.Millisecond, Last: time.Millisecond}, 0
			s.detectStart()
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { s.reportHealth(t.Context()) })
			if tc.want == "passing" {
				for range 4 { // each round reads the checks
					if got := w.Next(); !isRead(got) {
						t.Fatalf("the starting task has sent %s", got)
					}
				}
				listen(t, "tcp", loopback, ready)
				listen(t, "tcp", loopback, app)
			}
			expectWrites(t, w, fmt.Sprintf("PUT /v1/catalog/register consul-dataplane=%[1]s sidecar-proxy-consul-dataplane=%[1]s", tc.want))
			if second := w.RequestList()[1]; tc.want == "critical" && isRead(second) {
				t.Errorf("second request = %s, want the update in the first round", summarizeRequest(second))
			}
		})
	}
}

func TestAwaitProxy(t *testing.T) {
	w, port := portWorld(t)
	run := func(signals chan os.Signal, addr string) int {
		return command.Run(t.Context(), w.Env("", signals), Root(), []string{"await-proxy", addr})
	}
	addr, terminated := fmt.Sprint(loopback, ":", port), make(chan os.Signal, 1)
	terminated <- syscall.SIGTERM
	if code := run(terminated, addr); code != 1 {
		t.Errorf("exit code after SIGTERM = %d, want 1", code)
	}
	if code := run(nil, "22000"); code != 1 || !strings.Contains(w.Log.String(), "is not host:port") {
		t.Errorf("exit code without a host = %d, want 1: %s", code, w.Log)
	}
	done := make(chan int)
	go func() { done <- run(nil, addr) }()
	listen(t, "tcp", loopback, port)
	if code := <-done; code != 0 {
		t.Errorf("exit code with a ready proxy = %d, want 0", code)
	}
}
