//go:build linux

package calls

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/realenvoy"
)

// loopbackMesh is a server with TLS and ACLs, and tasks at 127.0.0.1 whose applications run in the test.
type loopbackMesh struct {
	*datacenter
	ecs *ecstask.ECS
}

func newLoopbackMesh(t *testing.T, services []string) *loopbackMesh {
	m := &loopbackMesh{datacenter: &datacenter{build: current}}
	authority, err := ca.NewAgentCA(time.Now(), certLife)
	must(t, err)
	m.startAWS(t, services, nil)
	m.startServers(t, []string{"127.0.0.1"}, authority)
	must(t, ecstask.SetUp(m.client))
	dir := t.TempDir()
	must(t, os.Chmod(filepath.Dir(dir), 0o755)) // sidecars drop root
	caFile := filepath.Join(dir, "ca.pem")
	must(t, os.WriteFile(caFile, authority.Cert, 0o644))
	m.ecs, err = ecstask.NewTLS(dir, current.dir(), caFile, m.aws, 4*len(services))
	must(t, err)
	t.Cleanup(func() { must(t, m.ecs.Close()) })
	return m
}

// loopbackTask is a task of a loopbackMesh.
type loopbackTask struct {
	*taskrun.Task
	service string
}

func (m *loopbackMesh) startTask(t *testing.T, p proxy, s ecstask.Service) loopbackTask {
	if s.Sidecar, s.Upstream = os.Getenv("LICTOR_TEST_KIND") != "dataplane", "unused"; p.envoy {
		s.Envoy = realenvoy.Path(t)
	}
	started, _, err := m.ecs.Run(s, nil)
	must(t, err)
	return loopbackTask{started, s.Name}
}

// awaitProxy waits until the proxy of a task passes, and returns its public port.
func (m *loopbackMesh) awaitProxy(t *testing.T, k loopbackTask) (port int) {
	await(t, k.service+" passes", func() error {
		entries, _, err := m.client.Health().Connect(k.service, "", true, nil)
		i := slices.IndexFunc(entries, func(e *api.ServiceEntry) bool { return e.Service.Meta["task-id"] == k.ID })
		if k.Reason() != "" {
			t.Fatalf("%s has stopped: %s: %v", k.service, k.Reason(), ecstask.Ended(k.Task))
		} else if i < 0 {
			return fmt.Errorf("%v: %s", err, k.Log(ecstask.Proxy(k.Task)))
		}
		port = entries[i].Service.Port
		return nil
	})
	return port
}
