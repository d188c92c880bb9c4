//go:build ci || release

package integration

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/mesh/builtinproxy"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// builtIn registers a service on a port with a sidecar, and starts the sidecar as a built-in proxy.
func (m *meshAgent) builtIn(name string, port int, upstreams ...api.Upstream) {
	m.Helper()
	m.must(m.client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: name, Port: port, Connect: &api.AgentServiceConnect{
		SidecarService: &api.AgentServiceRegistration{
			Address: "127.0.0.1", Port: freePort(m.T), Checks: api.AgentServiceChecks{{Name: "lives", AliasService: name}},
			Proxy: &api.AgentServiceConnectProxyConfig{Upstreams: upstreams},
		},
	}}))
	m.runBuiltIn(name+"-sidecar-proxy", name)
}

// runBuiltIn runs the built-in proxy for a registered sidecar of a service, or a mesh gateway.
func (m *meshAgent) runBuiltIn(id, name string) {
	m.Helper()
	registered, _, err := m.client.Agent().Service(id, nil)
	m.must(err)
	settings, err := builtinproxy.FromRegistration(registered)
	m.must(err)
	report := func(_ context.Context, counts []callstats.Counts) error {
		_, err := m.client.Raw().Write("/v1/agent/connect/calls", callstats.Report{Service: name, Scope: tenancy.Default, Calls: counts}, nil, nil)
		return err
	}
	status := func(_ context.Context, s *callstats.Status) error {
		s.ID = id
		body := callstats.Report{Service: name, Scope: tenancy.Default, Proxy: s}
		_, err := m.client.Raw().Write("/v1/agent/connect/calls", body, nil, nil)
		return err
	}
	agent := func(ctx context.Context, csr string) (io.ReadCloser, error) {
		request := proxycfg.Request{ID: id, CSR: csr}
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.address+"/v1/agent/connect/proxy?"+request.Query().Encode(), nil)
		if err != nil {
			return nil, err
		}
		r.Header.Set("X-Consul-Token", management)
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			return nil, err
		}
		return answer.Body, nil
	}
	log := slog.New(slog.NewTextHandler(m.log, nil)).With("proxy", name)
	p := builtinproxy.New(builtinproxy.Config{
		Settings: settings, Drain: time.Millisecond, Log: log, Report: report, Agent: agent, ReportStatus: status,
	})
	ctx, stop := context.WithCancel(m.ctx)
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	m.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			m.Errorf("the proxy of %s: %v", name, err)
		}
	})
}

// deniesWeb allows web and job to call db, denies web, and checks that this ends web's connection alone. before is called between.
func (m *meshAgent) deniesWeb(callers map[string]int, before func()) {
	m.Helper()
	connections := map[string]net.Conn{}
	for name, port := range callers {
		m.setIntention(name, "db", api.IntentionActionAllow)
		testkit.Eventually(m.T, name+" connects", func() bool {
			conn, first := greeting(m.T, onLoopback(port))
			connections[name] = conn
			return first == "hello"
		})
	}
	before()
	m.setIntention("web", "db", api.IntentionActionDeny)
	began := time.Now()
	testkit.Eventually(m.T, "the denied connection ends", func() bool { return !echoes(connections["web"]) })
	m.Logf("it ended after %v", time.Since(began))
	if !echoes(connections["job"]) {
		m.Error("an allowed connection has ended")
	}
}

func TestProxy_DeregisteredServiceClosesDeniedConnections(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t)
	m.builtIn("db", greetingServer(t))
	callers := map[string]int{"web": freePort(t), "job": freePort(t)}
	for name, port := range callers {
		m.builtIn(name, 1, api.Upstream{DestinationName: "db", LocalBindPort: port})
	}
	m.deniesWeb(callers, func() {
		m.must(m.client.Agent().ServiceDeregister("db-sidecar-proxy"))
		m.must(m.client.Agent().ServiceDeregister("db"))
	})
}

func TestEnvoy_TerminatingGatewayClosesConnectionsOfBuiltInProxies(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	for _, link := range []string{"db", "*"} {
		for _, gone := range []bool{false, true} {
			t.Run(fmt.Sprintf("linked by %s, deregistered %v", link, gone), func(t *testing.T) {
				m := startMesh(t)
				m.outside("db", "127.0.0.1", greetingServer(t))
				m.write(&api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: "out", Services: []api.LinkedService{{Name: link}}})
				m.terminating("out", `service "db" { policy = "write" }`)
				callers := map[string]int{"web": freePort(t), "job": freePort(t)}
				for name, port := range callers {
					m.builtIn(name, 1, api.Upstream{DestinationName: "db", LocalBindPort: port})
				}
				m.deniesWeb(callers, func() {
					if gone {
						_, err := m.client.Catalog().Deregister(&api.CatalogDeregistration{Node: "db_node"}, nil)
						m.must(err)
					}
				})
			})
		}
	}
}

func TestAgent_RefusesLongServiceNames(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t)
	name := strings.Repeat("n", 64)
	refused := func(what string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "400") || !strings.Contains(err.Error(), "at most 63") {
			t.Errorf("%s: %v", what, err)
		}
	}
	register := func() error {
		return m.client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: name, Port: 1})
	}
	refused("by the agent", register())
	_, err := m.client.Catalog().Register(&api.CatalogRegistration{Node: "n", Address: "127.0.0.1", Service: &api.AgentService{Service: name}}, nil)
	refused("by the catalog", err)
	_, _, err = m.client.ConfigEntries().Set(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: name}, nil)
	refused("as a config entry", err)
}

func TestProxy_AccessLogsOfOneService(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	for _, name := range []string{"api", "web"} {
		entry := map[string]any{"Kind": "service-defaults", "Name": name, "AccessLogs": map[string]any{"Enabled": true}}
		_, err := m.client.Raw().Write("/v1/config", entry, nil, nil)
		m.must(err)
	}
	m.builtIn("api", greetingServer(t))
	ports := map[string]int{"web": freePort(t), "quiet": freePort(t)}
	for _, name := range []string{"quiet", "web"} {
		m.builtIn(name, 1, api.Upstream{DestinationName: "api", LocalBindPort: ports[name]})
		inbound := regexp.MustCompile(`"connection closed" proxy=api direction=inbound source=\S+/` + name + ` .* bytes_sent=[1-9]`)
		testkit.Eventually(t, "a line about a connection from "+name, func() bool {
			if c, _ := greeting(t, onLoopback(ports[name])); c != nil {
				c.Close()
			}
			return inbound.MatchString(m.log.String())
		})
	}
	testkit.Eventually(t, "the line of web", func() bool {
		return strings.Contains(m.log.String(), `"connection closed" proxy=web direction=outbound destination=api`)
	})
	if strings.Contains(m.log.String(), `"connection closed" proxy=quiet`) {
		t.Error("a service without AccessLogs logs connections")
	}
}
