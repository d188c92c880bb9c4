package e2e

import (
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// The public ECS example for a terminating gateway with transparent proxies: a task without configured upstreams calls
// a service outside of the mesh, with a DNS name as its address, by its virtual name.
func TestEnvoyTerminatingGateway_TransparentProxy(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	for _, kind := range []string{"BuiltIn", "Envoy"} {
		t.Run(kind, func(t *testing.T) {
			executable := []string{"-envoy-executable-path", realenvoy.Path(t)}
			w := newTransparent(t, `default_intention_policy = "deny"`, "iptables", "curl")
			const app, gateway = "external-server-app", "terminating-gateway"
			for _, r := range []*api.CatalogRegistration{
				{Node: app + "_node", Address: "localhost", NodeMeta: map[string]string{"external-node": "true"}, Service: &api.AgentService{ID: app, Service: app, Port: 9090}},
				{Node: gateway, Address: w.addr(apiHost), Service: &api.AgentService{
					Kind: api.ServiceKindTerminatingGateway, ID: gateway, Service: gateway, Address: w.addr(apiHost), Port: 8443,
				}},
			} {
				if _, err := w.api.Catalog().Register(r, nil); err != nil {
					t.Fatal(err)
				}
			}
			intentions := &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: app, Sources: []*api.SourceIntention{{Name: "web", Action: api.IntentionActionAllow}}}
			set := func(all ...api.ConfigEntry) {
				t.Helper()
				for _, e := range all {
					if _, _, err := w.api.ConfigEntries().Set(e, nil); err != nil {
						t.Fatal(err)
					}
				}
			}
			set(&api.MeshConfigEntry{TransparentProxy: api.TransparentProxyMeshConfig{MeshDestinationsOnly: true}}, intentions,
				&api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: gateway, Services: []api.LinkedService{{Name: app}}})
			w.serve(apiHost, "127.0.0.1:9090", "out there")
			w.start(apiHost, "consul-ecs", append([]string{"dataplane", "-addresses", w.addr(serverHost), "-grpc-port", "8502", "-tls-disabled",
				"-proxy-id", gateway, "-proxy-node-name", gateway}, executable...)...)
			if kind == "BuiltIn" {
				executable = nil
			}
			w.task(webHost, "web", executable...)
			const url = "http://" + app + ".virtual.consul"
			w.calls(url, "out there")
			intentions.Sources[0].Action = api.IntentionActionDeny
			set(intentions)
			w.calls(url, "")
		})
	}
}
