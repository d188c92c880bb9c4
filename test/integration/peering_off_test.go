//go:build ci || release

package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// After a restart with peering.enabled = false a stored peering has no effect, and can be deleted.
func TestPeering_TurnedOff(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	east := startPeered(t, "east")
	cfg := testConfig(t)
	cfg.ConnectEnabled, cfg.PeeringEnabled, cfg.Ports.GRPC = true, true, freePort(t)
	s := &server{cfg: cfg}
	options := agent.Options{Inspect: func(parts agent.ServerParts) { s.ServerParts = parts }}
	first := startWith(t, cfg, options)
	shop := &peeredMesh{meshAgent: dialMesh(t, cfg, first.log), name: "shop", server: s, gateway: freePort(t)}
	shop.must(shop.client.Agent().ServiceRegister(&api.AgentServiceRegistration{
		Kind: api.ServiceKindMeshGateway, Name: "mesh-gateway", Address: "127.0.0.1", Port: shop.gateway,
	}))
	shop.intend("api", fromPeer("east", "web", api.IntentionActionAllow))
	shop.exports([]string{"east"}, "api")
	shop.builtIn("api", greetingServer(t))
	shop.startGateway(true)
	shop.knows(east)
	shop.imports(east, "db", "tcp", catalog.Passing)
	east.knows(shop)
	east.imports(shop, "api", "tcp", catalog.Passing)
	at := east.caller(true, "web", shop, "api", "")
	testkit.Eventually(t, "the peer calls", func() bool { _, hello := greeting(t, at); return hello == "hello" })
	open, _ := greeting(t, at)

	first.signals <- syscall.SIGTERM
	<-first.done
	cfg.PeeringEnabled = false
	startWith(t, cfg, options)
	testkit.Eventually(t, "the peer's connection is closed", func() bool { return !echoes(open) })
	testkit.Eventually(t, "the peer's calls are denied", func() bool { _, hello := greeting(t, at); return hello == "" })
	roots, _, err := east.client.Connect().CARoots(nil)
	shop.must(err)
	decision, err := shop.client.Agent().ConnectAuthorize(&api.AgentAuthorizeParams{
		Target: "api", ClientCertURI: "spiffe://" + roots.TrustDomain + "/ns/default/dc/dc1/svc/web",
	})
	if err != nil || decision.Authorized {
		t.Errorf("SAFETY: ConnectAuthorize() = %+v, %v, want a denial", decision, err)
	}
	testkit.Eventually(t, "the imported instance is critical", func() bool {
		found, _, err := shop.client.Health().Service("db", "", false, &api.QueryOptions{Peer: "east"})
		return err == nil && len(found) == 1 && found[0].Checks.AggregatedStatus() == api.HealthCritical
	})
	var attention any
	_, err = shop.client.Raw().Query("/v1/operator/attention", &attention, nil)
	if text := fmt.Sprint(attention); err != nil || !strings.Contains(text, "peering.enabled = true") {
		t.Errorf("attention = %s, %v, want the setting as the remedy", text, err)
	}
	_, err = shop.client.Peerings().Delete(shop.ctx, "east", nil)
	shop.must(err)
	testkit.Eventually(t, "the peering is removed", func() bool {
		p, err := s.Store.Read().Peering(nil, "default", "east")
		return err == nil && p == nil
	})
}
