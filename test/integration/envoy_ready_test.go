//go:build ci || release

package integration

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func logsTo(path string) *api.AccessLogsConfig {
	return &api.AccessLogsConfig{Enabled: true, Type: api.FileLogSinkType, Path: path}
}

// A task is ready only if its Envoy has accepted all of its first configuration. Envoy itself is ready in each case.
func TestEnvoy_ReadyWithoutRejections(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	missing := filepath.Join(t.TempDir(), "missing", "file")
	taken := greetingServer(t)
	withProxy := func(name string, proxy api.AgentServiceConnectProxyConfig) sidecar {
		return m.sidecarAt(name, 1, freePort(t), proxy)
	}
	calling := func(u api.Upstream) api.AgentServiceConnectProxyConfig {
		u.DestinationName = "db"
		return api.AgentServiceConnectProxyConfig{Upstreams: []api.Upstream{u}}
	}
	m.outside("mail", "127.0.0.1", taken)
	m.write(&api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: "out", Services: []api.LinkedService{
		{Name: "mail", CAFile: missing},
	}})
	m.write(&api.FileSystemCertificateConfigEntry{Kind: api.FileSystemCertificate, Name: "site", Certificate: missing, PrivateKey: missing})
	m.write(&api.APIGatewayConfigEntry{Kind: api.APIGateway, Name: "edge", Listeners: []api.APIGatewayListener{{
		Name: "https", Port: freePort(t), Protocol: "http",
		TLS: api.APIGatewayTLSConfiguration{Certificates: []api.ResourceReference{{Kind: api.FileSystemCertificate, Name: "site"}}},
	}}})
	takenOnIPv6 := freePort(t)
	if other, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv6loopback, Port: takenOnIPv6}); err == nil {
		defer other.Close()
	}
	cases := []struct {
		name  string
		envoy sidecar
		want  string // a part of the error; "" is ready
	}{
		{"the access log of HTTP", withProxy("a", api.AgentServiceConnectProxyConfig{
			AccessLogs: logsTo(missing), Config: map[string]any{"protocol": "http"},
		}), missing},
		{"the access log of TCP", withProxy("b", api.AgentServiceConnectProxyConfig{AccessLogs: logsTo(missing)}), "public_listener"},
		{"a port in use", withProxy("c", calling(api.Upstream{LocalBindPort: taken})), "another process listens on the port of listener db:"},
		{"a cluster", m.terminating("out", `service "mail" { policy = "write" }`), "cluster_manager.cds"},
		{"a certificate", m.gateway(api.ServiceKindAPIGateway, "edge"), "sds.certificate"},
		{"a rejection that the server corrects", withProxy("d", calling(api.Upstream{LocalBindPort: takenOnIPv6})), ""},
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*soon)
	defer cancel()
	results := make([]chan error, len(cases))
	for i, c := range cases {
		results[i] = make(chan error, 1)
		go func() { results[i] <- dataplane.EnvoyAdmin(c.envoy.admin).AwaitReady(ctx) }()
	}
	for i, c := range cases {
		if err := <-results[i]; (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: AwaitReady() = %v, want %q", c.name, err, c.want)
		}
	}
}

// An Envoy that rejects an update serves as before, and the ready port of its task, which reads /ready, stays up.
func TestEnvoy_RejectedUpdate(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("api", "http")
	toAPI, toDB := freePort(t), freePort(t)
	all := []sidecar{m.sidecar("api", helloServer(t)), m.sidecar("db", greetingServer(t)), m.sidecar("web", 1,
		api.Upstream{DestinationName: "api", LocalBindPort: toAPI}, api.Upstream{DestinationName: "db", LocalBindPort: toDB})}
	calls := func() bool {
		_, first := greeting(t, onLoopback(toDB))
		return first == "hello" && httpStatus("http://"+onLoopback(toAPI)) == http.StatusOK
	}
	testkit.Eventually(t, "calls", calls)
	m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", AccessLogs: logsTo(filepath.Join(t.TempDir(), "missing", "file"))})
	for _, s := range all {
		testkit.Eventually(t, "a rejection", func() bool {
			return strings.Contains(s.stats(t, "update_rejected$&usedonly"), "update_rejected")
		})
		if got := httpStatus("http://" + s.admin + "/ready"); got != http.StatusOK {
			t.Errorf("/ready has status %d after a rejected update", got)
		}
	}
	testkit.Eventually(t, "a second rejection", func() bool { return !strings.HasSuffix(all[0].stats(t, "lds.update_rejected"), ": 1\n") })
	if !calls() {
		t.Error("SAFETY: calls fail after a rejected update")
	}
}

// The server replaces a custom cluster that Envoy rejects. The task is ready, and can find out that it has to warn.
func TestEnvoy_ReadyWithoutCustomCluster(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	ctx, cancel := context.WithTimeout(t.Context(), 4*soon)
	defer cancel()
	for name, address := range map[string]string{"valid": "127.0.0.1", "invalid": "notanip"} {
		admin := dataplane.EnvoyAdmin(m.sidecarAt(name, 1, freePort(t), api.AgentServiceConnectProxyConfig{Config: map[string]any{
			"envoy_local_cluster_json": `{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"local_app","type":"STATIC",
				"load_assignment":{"cluster_name":"local_app","endpoints":[{"lb_endpoints":[{"endpoint":{"address":{
				"socket_address":{"address":"` + address + `","port_value":1}}}}]}]}}`,
		}}).admin)
		if err := admin.AwaitReady(ctx); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := admin.HasRejected(ctx); got != (name == "invalid") {
			t.Errorf("%s: HasRejected() = %v", name, got)
		}
	}
}
