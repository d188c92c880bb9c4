//go:build ci || release

package controlplane

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/lictor/lictor/internal/task/ecsserver"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/tier"
)

// ECS rolls back a deployment that skips the previous release. The way of docs/operate/upgrades.md, a stop of all servers, works.
func TestOldServers_Deployment(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	const (
		oldRelease = "d40a413" // 0.5.0
		remedy     = "upgrade all servers to 0.7.0 first, or stop all older servers"
	)
	s := newReleasedSystem(t, oldRelease)
	s.Create(3)
	s.Await("the secrets", 0, func() (err error) {
		s.client, err = s.Client(nil)
		return err
	})
	s.clients.Go(func() { s.write(s.load, cloudMap, s.client, 200*time.Millisecond) })
	s.settle()

	upgrade := func(_ *ecsserver.PlaneConfig, server *types.ContainerDefinition) {
		server.Image = new(controlplane.Image)
	}
	began := time.Now()
	s.expectRollback(upgrade)
	s.settle()
	s.logf("rolled back; writes paused for at most %v", s.longestPause(began))
	if !slices.ContainsFunc(slices.Collect(maps.Values(s.Logs())), func(log string) bool { return strings.Contains(log, remedy) }) {
		t.Errorf("no task has logged %q", remedy)
	}

	s.Scale(0)
	s.AwaitSteady()
	s.Deploy(upgrade)
	s.Scale(3)
	s.settle()
	s.expectNoRecovery()
	s.logf("%d acknowledged writes are stored", len(s.writes.list()))
}
