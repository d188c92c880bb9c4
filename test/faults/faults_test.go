//go:build ci || release

// Package faults tests clusters of real agents under load during crashes, pauses, partitions and rolling changes, and
// verifies all responses.
package faults

import (
	"errors"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/testkit"
)

func TestMain(m *testing.M) {
	if serverID, found := os.LookupEnv(signVariable); found {
		os.Exit(printBearer(serverID))
	}
	testkit.RaiseParallel(5)
	os.Exit(programs.Run(m))
}

func consulBinary() string { return programs.Path("cmd/consul") }

// startCluster starts three servers and some client agents. Their output is logged if the test fails.
func startCluster(t *testing.T, clients int, env ...string) *cluster.Cluster {
	t.Helper()
	return start(t, t.TempDir(), clients, 0, env...)
}

// startStableCluster is startCluster with longer raft timeouts, for tests in which no server crashes or pauses: a busy machine
// causes no election.
func startStableCluster(t *testing.T, clients int, env ...string) *cluster.Cluster {
	t.Helper()
	return start(t, t.TempDir(), clients, 5, env...)
}

func start(t *testing.T, dir string, clients, raftMultiplier int, env ...string) *cluster.Cluster {
	t.Helper()
	return startWith(t, cluster.Config{
		Dir: dir, Binary: consulBinary(), Servers: 3, Clients: clients, RaftMultiplier: raftMultiplier, Env: env,
	})
}

func startWith(t *testing.T, cfg cluster.Config, settingsOfAllAgents ...string) *cluster.Cluster {
	t.Helper()
	c, err := cluster.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Close()
		if t.Failed() {
			for _, a := range append(c.Servers, c.Clients...) {
				t.Logf("%s printed:\n%s", a.Name, a.Log())
			}
		}
	})
	for _, a := range append(c.Servers, c.Clients...) {
		for _, settings := range settingsOfAllAgents {
			must(t, a.Configure(settings))
		}
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return c
}

// await retries until try returns no error, and fails the test after a timeout.
func await(t *testing.T, try func() error) {
	t.Helper()
	tick := time.NewTicker(10 * pace)
	defer tick.Stop()
	for deadline := time.Now().Add(requestTimeout); ; <-tick.C {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// again retries an idempotent request while no server can handle it: on a busy machine an election is possible at any
// time.
func again(t *testing.T, do func() error) {
	t.Helper()
	await(t, func() error {
		err := do()
		if err != nil && !unavailable(err) {
			t.Fatal(err)
		}
		return err
	})
}

// unavailable reports whether a server could not handle the request, or has not responded.
func unavailable(err error) bool {
	var no *statusError
	var answer api.StatusError
	var slow net.Error
	switch {
	case errors.As(err, &no):
		return no.status >= http.StatusInternalServerError
	case errors.As(err, &answer):
		return answer.Code >= http.StatusInternalServerError
	}
	return errors.As(err, &slow) && slow.Timeout()
}

// failedCall names the failure of a call that intentions allow. A proxy denies a call by closing the connection or with a
// status, so only a timeout may be due to a busy machine.
func failedCall(err error) string {
	if slow, ok := errors.AsType[net.Error](err); ok && slow.Timeout() {
		return "an allowed call timed out"
	}
	return "SAFETY: an allowed call failed"
}

// must fails the test after an error of the test setup.
func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func managementClient(t *testing.T, server *cluster.Agent) *api.Client {
	client, err := api.NewClient(&api.Config{Address: server.HTTP, Token: cluster.Management})
	must(t, err)
	return client
}
