//go:build ci || release

package upgrade

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// startServers starts three servers of a release, which take no snapshots by themselves.
func startServers(t *testing.T, release string, env ...string) []*cluster.Agent {
	t.Helper()
	c, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: releasedConsul(t, release), Servers: 3, RaftMultiplier: 2, Env: env})
	must(t, err)
	t.Cleanup(func() {
		c.Close()
		for _, a := range c.Servers {
			if t.Failed() {
				t.Logf("%s printed:\n%s", a.Name, a.Log())
			}
		}
	})
	must(t, c.Start())
	awaitHealthy(t, c.Servers[0])
	return c.Servers
}

// takeSnapshot makes a server take a snapshot after a write, and returns its archive.
func takeSnapshot(t *testing.T, server *cluster.Agent) (archive []byte) {
	t.Helper()
	clientOf(server).awaitWritable(t)
	await(t, "a snapshot of "+server.Name, func() (err error) {
		archive, err = clientOf(server).do(http.MethodGet, "snapshot", "")
		return err
	})
	return archive
}

// awaitEqualStates waits until all servers have the same state, and fails if that took an alarm.
func awaitEqualStates(t *testing.T, servers []*cluster.Agent) {
	t.Helper()
	await(t, "SAFETY: the states of the servers differ", func() error {
		var report struct {
			Equal   bool
			Servers []map[string]any
		}
		err := clientOf(servers[0]).call(http.MethodPost, "operator/raft/verify", "", &report)
		if err == nil && (!report.Equal || len(report.Servers) != len(servers)) {
			err = fmt.Errorf("the report is %+v", report)
		}
		return err
	})
	for _, alarm := range []string{"differs from that of the majority", "none has a majority"} {
		if logged(servers, alarm) {
			t.Errorf("SAFETY: a server has logged %q", alarm)
		}
	}
}

func logged(servers []*cluster.Agent, text string) bool {
	return slices.ContainsFunc(servers, func(a *cluster.Agent) bool { return strings.Contains(a.Log(), text) })
}

// startUpgradedServers returns servers of this commit whose data the last release has written.
func startUpgradedServers(t *testing.T, env ...string) []*cluster.Agent {
	servers := startServers(t, programs.LastRelease, env...)
	takeSnapshot(t, servers[0])
	for _, server := range servers {
		upgrade(t, server)
		awaitHealthy(t, server)
	}
	awaitEqualStates(t, servers)
	return servers
}

// The last release runs on the data of upgraded servers if it has their format. Otherwise it has to refuse the data.
func TestRollback_AfterTheUpgrade(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	servers := startUpgradedServers(t)
	last := servers[2]
	takeSnapshot(t, last)

	if fsm.FormatVersion() > fsm.FormatFloor {
		must(t, last.Stop())
		last.Use(lastBinary(t))
		must(t, last.Launch())
		refusal := fmt.Sprintf("uses data format %d, and this release supports at most %d", fsm.FormatVersion(), fsm.FormatFloor)
		await(t, "SAFETY: the last release runs on the data of this one", func() error {
			if last.PID() != 0 || !strings.Contains(last.Log(), refusal) {
				return errors.New("it has not refused the snapshot and exited")
			}
			return nil
		})
		return
	}

	must(t, clientOf(last).put("kv/up/1", "1"))
	for _, server := range servers {
		must(t, server.Stop())
		server.Use(lastBinary(t))
		must(t, server.Start())
		awaitHealthy(t, server)
		awaitEqualStates(t, servers)
	}
	must(t, findWrites(clientOf(last), []string{"1"}))
}

// The leader removes a server that returns with a release below the format in use.
func TestRollback_OldServerIsRemoved(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	servers := startUpgradedServers(t)
	upgraded, last := servers[:2], servers[2]
	must(t, last.Stop())
	clientOf(upgraded[0]).awaitWritable(t)

	// The old release exits once it reads the format in use. So it starts without a log, and again as under a service manager.
	last.Use(releasedConsul(t, oldRelease))
	await(t, "SAFETY: an old server stays a voter", func() error {
		if last.PID() == 0 {
			must(t, os.RemoveAll(filepath.Join(last.Dir, "data", "raft")))
			must(t, last.Launch())
		}
		if !logged(upgraded, fmt.Sprintf("server %s is too old for data format %d", last.Name, fsm.FormatVersion())) {
			return errors.New("no leader has named it")
		}
		return clientOf(upgraded[0]).count("status/peers", 2)
	})

	last.Kill()
	last.Use(currentBinary())
	must(t, last.Start())
	awaitEqualStates(t, servers)
}
