//go:build ci || release

package upgrade

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// 1353c8e mixes up these failovers, so its snapshot differs from its log.
const resolver = `{"Kind": "service-resolver", "Name": "api", "Subsets": {"v1": {}, "v2": {}},
	"Failover": {"v1": {"Datacenters": ["dc2"]}, "v2": {"Datacenters": ["dc3"]}}}`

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

func TestRollback_AfterTheUpgrade(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	testRollbacks(t, startUpgradedServers(t, programs.LastRelease), programs.LastRelease)
}

// startUpgradedServers returns servers of this commit whose data a release has written.
func startUpgradedServers(t *testing.T, release string) []*cluster.Agent {
	servers := startServers(t, release)
	await(t, "the resolver", func() error { return clientOf(servers[0]).put("config", resolver) })
	takeSnapshot(t, servers[0])
	for _, server := range servers {
		upgrade(t, server)
		awaitHealthy(t, server)
	}
	awaitEqualStates(t, servers)
	return servers
}

// testRollbacks starts releases on the data of an upgraded server. Each has to refuse it, unless it has the format of this commit.
func testRollbacks(t *testing.T, servers []*cluster.Agent, commits ...string) {
	last := servers[2]
	takeSnapshot(t, last)
	must(t, last.Stop())
	for _, release := range commits {
		last.Use(releasedConsul(t, release))
		if formats[release] == fsm.FormatVersion() {
			must(t, last.Start())
			awaitEqualStates(t, servers)
			must(t, last.Stop())
			continue
		}

		refusal := "unknown record kind 140"
		if format, ok := formats[release]; ok {
			refusal = fmt.Sprintf("uses data format %d, and this release supports at most %d", fsm.FormatVersion(), format)
		}
		refusals := strings.Count(last.Log(), refusal)
		must(t, last.Launch())
		await(t, "SAFETY: "+release+" runs on the data of this release", func() error {
			if last.PID() != 0 || strings.Count(last.Log(), refusal) == refusals {
				return errors.New("it has not refused the snapshot and exited")
			}
			return nil
		})
	}
	last.Use(currentBinary())
	must(t, last.Start())
	awaitEqualStates(t, servers)
}

// While a server of 033c1a6 remains, snapshots have to be readable for it, and so are for 1353c8e.
func TestRollback_DuringTheUpgrade(t *testing.T) {
	tier.In(t, "release:older-formats")
	t.Parallel()
	servers := startServers(t, "033c1a6")
	upgraded, last := servers[:2], servers[2]
	for _, server := range upgraded {
		upgrade(t, server)
		awaitHealthy(t, server)
	}
	must(t, last.Stop()) // an upgraded server leads from now on
	archive := takeSnapshot(t, upgraded[0])
	must(t, last.Start())
	awaitHealthy(t, upgraded[0])
	await(t, "a restore, which sends the snapshot to all followers", func() error {
		return clientOf(upgraded[0]).put("snapshot", string(archive))
	})
	must(t, last.Await("Installed remote snapshot", 1))

	takeSnapshot(t, last)
	must(t, last.Stop())
	last.Use(releasedConsul(t, "1353c8e"))
	must(t, last.Launch())
	await(t, "SAFETY: a server of 1353c8e stays a voter", func() error {
		if !logged(upgraded, "server "+last.Name+" is too old for data format 130") {
			return errors.New("no leader has named it")
		}
		return clientOf(upgraded[0]).count("status/peers", 2)
	})
	upgrade(t, last)
	awaitEqualStates(t, servers)
}

// While a server of da3bcf4 remains, the tables that came with it have to be in snapshots as it reads them. Afterwards they are in
// envelopes, so that the command line of d7b552c saves again.
func TestSnapshots_DuringTheUpgrade(t *testing.T) {
	tier.In(t, "release:older-formats")
	t.Parallel()
	servers := startServers(t, "da3bcf4")
	first, last := servers[0], servers[2]
	await(t, "a revocation", func() error { return clientOf(first).put("connect/revocations/service/stolen", `{"Force": true}`) })
	for _, server := range servers[:2] {
		upgrade(t, server)
		awaitHealthy(t, server)
	}
	must(t, last.Stop()) // an upgraded server leads from now on
	archive := takeSnapshot(t, first)
	await(t, "snapshot save of da3bcf4", func() error { return saveWith(t, releasedConsul(t, "da3bcf4"), first) })
	must(t, last.Start())
	awaitHealthy(t, first)
	await(t, "a restore, which sends the snapshot to all followers", func() error { return clientOf(first).put("snapshot", string(archive)) })
	must(t, last.Await("Installed remote snapshot", 1))
	awaitText(t, last, "connect/revocations?stale", "stolen")

	upgrade(t, last)
	awaitEqualStates(t, servers)
	await(t, "snapshot save of d7b552c", func() error { return saveWith(t, releasedConsul(t, "d7b552c"), first) })
}
