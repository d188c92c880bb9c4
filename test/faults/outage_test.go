//go:build ci || release

package faults

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/xdsreader"
)

// outageDuration is how long all servers are stopped.
func outageDuration() time.Duration {
	if tier.Release.Enabled() {
		return time.Minute
	}
	return 10 * time.Second // agents retry requests for 7 s
}

// All servers are killed at the same time, twice, while web calls api. The second time they restart with the state of
// the first outage, and so with lower indexes. No call fails, an xDS client always has the instances of web's upstream,
// and later changes arrive.
func TestMesh_ServersCrash(t *testing.T) {
	tier.In(t, "ci:faults", "release:long-faults")
	t.Parallel()
	c := startCluster(t, 2)
	m := startMesh(t, c)
	kept := m.keepsInstances(c.Clients[0])
	stop := m.traffic()
	saved := t.TempDir()
	outage(t, c, func(s *cluster.Agent) { copyDir(t, filepath.Join(s.Dir, "data"), filepath.Join(saved, s.Name)) })
	for i := range 20 {
		m.allow(fmt.Sprint("gone-", i))
	}
	m.awaitChange("an intention after the outage", time.Now(), func(l publicListener) bool { return strings.Contains(l.rules, "gone-19") })
	outage(t, c, func(s *cluster.Agent) {
		must(t, os.RemoveAll(filepath.Join(s.Dir, "data")))
		copyDir(t, filepath.Join(saved, s.Name), filepath.Join(s.Dir, "data"))
	})
	m.allow("rebuilt")
	m.awaitChange("an intention of rebuilt servers", time.Now(), func(l publicListener) bool {
		return strings.Contains(l.rules, "rebuilt") && !strings.Contains(l.rules, "gone-")
	})
	m.pass()
	stop()
	kept()
	m.report()
	m.setIntention("web", api.IntentionActionDeny)
	m.await("api's proxy to refuse web", func() bool { return m.call(&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}) != nil })
}

// outage kills all servers, calls do for each, and starts them again after a while.
func outage(t *testing.T, c *cluster.Cluster, do func(*cluster.Agent)) {
	t.Helper()
	since := c.Elections()
	for _, s := range c.Servers {
		s.Kill()
	}
	back := time.After(outageDuration())
	for _, s := range c.Servers {
		do(s)
	}
	<-back
	for _, s := range c.Servers {
		must(t, s.Launch())
	}
	for _, s := range c.Servers {
		must(t, s.Await(agentproc.Ready, 1)) // a leader can exist before the last server listens
	}
	_, err := c.AwaitLeader(since, nil)
	must(t, err)
}

func copyDir(t *testing.T, from, to string) {
	t.Helper()
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// keepsInstances opens an xDS stream for the sidecar of web. end closes the stream, and fails the test if api ever had
// no healthy instance.
func (m *mesh) keepsInstances(a *cluster.Agent) (end func()) {
	var token *api.ACLToken
	again(m.t, func() (err error) {
		token, _, err = m.client.ACL().TokenCreate(&api.ACLToken{ServiceIdentities: []*api.ACLServiceIdentity{{ServiceName: "web"}}}, nil)
		return err
	})
	conn, err := grpc.NewClient(a.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(m.t, err)
	m.t.Cleanup(func() { _ = conn.Close() })
	reader, err := xdsreader.Open(m.t.Context(), conn, xdsreader.Proxy{ID: "web-sidecar-proxy", Token: token.SecretID})
	must(m.t, err)
	has := func(s xdsreader.State) bool {
		for name, e := range s.Endpoints {
			if all := e.Endpoints[0].LbEndpoints; strings.HasPrefix(name, "api.") {
				return len(all) == 1 && all[0].HealthStatus == core.HealthStatus_HEALTHY
			}
		}
		return false
	}
	_, err = reader.Wait(m.t.Context(), has)
	must(m.t, err)
	ctx, cancel := context.WithCancel(m.t.Context())
	lost := make(chan error, 1)
	go func() {
		_, err := reader.Wait(ctx, func(s xdsreader.State) bool { return !has(s) })
		lost <- err
	}()
	return func() {
		cancel()
		if err := <-lost; err != context.Canceled {
			m.t.Errorf("the instances of an upstream were lost, or the stream: %v", err)
		}
	}
}
