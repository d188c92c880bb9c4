//go:build linux && (ci || release)

package calls

import (
	"sync"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/harness"
)

// The services of the tasks from which calls are made.
const (
	viaBuiltin   = "from-builtin"
	viaEnvoyHTTP = "from-envoy-http"
	viaEnvoyTCP  = "from-envoy-tcp"
	viaGateway   = "from-gateway"
)

// viaLoadBalancer stands for the customers of a service with ecsSpec.balanced.
const viaLoadBalancer = "from-load-balancer"

// startCallers creates a caller for each way, which can reach each of the services. It does not wait for them.
// The services get the protocol http; createService starts their tasks.
func startCallers(t *testing.T, system *harness.System, services ...string) {
	t.Helper()
	listener := api.IngressListener{Port: ingressPort, Protocol: "http"}
	for _, name := range services {
		system.Write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: name, Protocol: "http"})
		setIntention(t, system, name, api.IntentionActionAllow)
		listener.Services = append(listener.Services, api.IngressService{Name: name, Hosts: []string{name}})
	}
	asTCP := &api.UpstreamConfiguration{Defaults: &api.UpstreamConfig{Protocol: "tcp"}}
	system.Write(t,
		&api.IngressGatewayConfigEntry{Kind: api.IngressGateway, Name: viaGateway, Listeners: []api.IngressListener{listener}},
		&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: viaEnvoyTCP, UpstreamConfig: asTCP},
	)

	for _, name := range []string{viaBuiltin, viaEnvoyHTTP, viaEnvoyTCP} {
		system.Create(t, idleCaller(name, proxy{envoy: name != viaBuiltin}, services...))
	}
	system.Create(t, harness.IngressGateway(viaGateway, nil))
}

// sideBySide runs subtests in their order, some at a time.
func sideBySide(t *testing.T, atOnce int, names []string, test func(t *testing.T, index int)) {
	slots := make(chan struct{}, atOnce)
	var running sync.WaitGroup
	for i, name := range names {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) {
				delay := harness.WatchScheduler(t.Context())
				defer func() { t.Logf("the scheduling delay is %v", delay()) }()
				test(t, i)
			})
		})
	}
	running.Wait()
}
