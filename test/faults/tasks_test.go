//go:build ci || release

package faults

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

// startTasks starts web with a sidecar and api with a dataplane, and waits for a successful call.
func startTasks(t *testing.T, c *cluster.Cluster, aws *awslocal.Server) *mesh {
	t.Helper()
	m, ecs := prepareTasks(t, c, aws)
	m.run(ecs, "web")
	return m
}

// prepareTasks creates the ACL objects for logins of tasks, and an intention for calls from web to api.
func prepareTasks(t *testing.T, c *cluster.Cluster, aws *awslocal.Server) (*mesh, *ecstask.ECS) {
	t.Helper()
	client, err := api.NewClient(&api.Config{Address: c.Servers[0].HTTP, Token: cluster.Management})
	must(t, err)
	must(t, ecstask.SetUp(client))
	m := &mesh{t: t, client: client, application: servePort(t)}
	ecs, err := newECS(t, c, aws, m.application)
	must(t, err)
	t.Cleanup(func() { must(t, ecs.Close()) })
	m.allow("web")
	return m, ecs
}

// newECS runs tasks as processes, or as containers if the tests have a Docker engine.
func newECS(t *testing.T, c *cluster.Cluster, aws *awslocal.Server, application int) (*ecstask.ECS, error) {
	if installed.DockerHost() == "" {
		return ecstask.New(t.TempDir(), aws, c, 14, time.Second)
	}
	network, err := taskrun.NewNetwork()
	must(t, err)
	t.Cleanup(func() { must(t, network.Close()) })
	return ecstask.NewInDocker(t.Context(), aws, c, network, application)
}

// servePort starts an application, and returns its port.
func servePort(t *testing.T) int {
	t.Helper()
	_, text, err := net.SplitHostPort(serveHTTP(t))
	must(t, err)
	port, err := strconv.Atoi(text)
	must(t, err)
	return port
}

// run starts both tasks, of which one has a sidecar.
func (m *mesh) run(ecs *ecstask.ECS, withSidecar string) {
	t := m.t
	t.Helper()
	callee, _, err := ecs.Run(ecstask.Service{Name: "api", Port: m.application, Upstream: "web", Sidecar: withSidecar == "api"}, nil)
	must(t, err)
	caller, upstream, err := ecs.Run(ecstask.Service{Name: "web", Port: m.application, Upstream: "api", Sidecar: withSidecar == "web"}, nil)
	must(t, err)
	m.upstream = upstream
	m.tasks = []*taskrun.Task{callee, caller}
	t.Cleanup(func() {
		for _, task := range m.tasks {
			if t.Failed() {
				t.Logf("%s\n%s", task.Log(ecstask.Proxy(task)), task.Log(ecstask.HealthSync))
			}
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*requestTimeout)
	defer cancel()
	for _, task := range m.tasks {
		must(t, task.Await(ctx, ecstask.Proxy(task), taskdef.ConditionHealthy))
	}
	once := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	m.await("the first call", func() bool { return m.call(once) == nil })
	m.end = func() {
		ctx, cancel := context.WithTimeout(t.Context(), 3*requestTimeout)
		defer cancel()
		must(t, ecs.StopAll(ctx, "the test is over"))
		for _, task := range m.tasks {
			must(t, ecstask.Ended(task))
		}
	}
}

// awaitHealthy waits until a service has a passing instance.
func (m *mesh) awaitHealthy(service string) {
	for end := time.Now().Add(3 * requestTimeout); ; <-time.After(time.Second) {
		list, _, err := m.client.Health().Service(service, "", true, nil)
		if err == nil && len(list) > 0 {
			return
		}
		if time.Now().After(end) {
			m.t.Fatalf("%s has no healthy instance: %v", service, err)
		}
	}
}

// All servers restart with a state from before the start of the tasks, without their tokens and services. The tasks log
// in and register again, and no call fails.
func TestTasks_ServersRebuilt(t *testing.T) {
	tier.In(t, "release:faults", "release:containers-faults")
	t.Parallel()
	aws := startAWS(t)
	for _, withSidecar := range []string{"web", "api"} {
		t.Run("the sidecar is in "+withSidecar, func(t *testing.T) {
			t.Parallel()
			rebuildUnderTasks(t, aws, withSidecar)
		})
	}
}

func rebuildUnderTasks(t *testing.T, aws *awslocal.Server, withSidecar string) {
	c := startCluster(t, 0, awsEnv(aws)...)
	m, ecs := prepareTasks(t, c, aws)
	saved := t.TempDir()
	outage(t, c, func(s *cluster.Agent) { copyDir(t, filepath.Join(s.Dir, "data"), filepath.Join(saved, s.Name)) })
	m.run(ecs, withSidecar)
	stop := m.traffic()
	outage(t, c, func(s *cluster.Agent) {
		must(t, os.RemoveAll(filepath.Join(s.Dir, "data")))
		copyDir(t, filepath.Join(saved, s.Name), filepath.Join(s.Dir, "data"))
	})
	m.pass()
	m.awaitHealthy("api-sidecar-proxy")
	m.pass()
	stop()
	m.report()
	m.end()
}
