//go:build ci || release

package integration

import (
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/consul/troubleshoot"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func (m *meshAgent) showEnvoy(args ...string) string {
	env := map[string]string{"CONSUL_HTTP_ADDR": m.address, "CONSUL_HTTP_TOKEN": management}
	got := clitest.Environment{Root: troubleshoot.Commands()[0], Env: env}.Run(m.T, append([]string{"envoy"}, args...)...)
	return got.Out + got.Err
}

func TestRejections_OverviewAndCommand(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	s := &brokenService{meshAgent: startMesh(t), kind: "envoy", name: "api", source: "api"}
	r, upstream := s.http().allow().registration(1, s.app(http.StatusOK)), freePort(t)
	r.Service.Proxy.Upstreams = []api.Upstream{{DestinationName: "api", LocalBindPort: upstream}}
	s.run(r)
	testkit.Eventually(t, "a call", func() bool { return httpStatus("http://"+onLoopback(upstream)) == http.StatusOK })
	for args, want := range map[string]string{
		"api": "rq_2xx=1", "API api-1": onLoopback(r.Service.Port), "api arn:task/prod/api-1": "Rejected resources\nnone\n",
		"api 99": "it has api-1", "apii": "did you mean",
	} {
		if got := s.showEnvoy(strings.Fields(args)...); !strings.Contains(got, want) {
			t.Errorf("troubleshoot envoy %s prints\n%s\nwant %q", args, got, want)
		}
	}
	defer func() { t.Log(s.overview()) }()
	check := func(text string, fix func()) {
		t.Helper()
		testkit.Eventually(t, "the rejection "+text, func() bool { return strings.Contains(s.overview(), text) })
		if got := s.showEnvoy("-format=json", "api"); !strings.Contains(got, text) || strings.Contains(got+s.overview(), "PRIVATE") {
			t.Errorf("troubleshoot envoy prints\n%s\nwant %q, and no key", got, text)
		}
		fix()
		testkit.Eventually(t, "the end of the rejection "+text, func() bool { return s.overview() == "" })
	}
	taken, err := net.Listen("tcp", onLoopback(0))
	s.must(err)
	r.Service.Proxy.Upstreams[0].LocalBindPort = taken.Addr().(*net.TCPAddr).Port
	s.register(r)
	check("Address already in use", func() { taken.Close() })

	s.write(`{"Kind":"proxy-defaults","Name":"global","AccessLogs":{"Enabled":true,"Type":"file","Path":"/missing/log"}}`)
	check("/missing/log", func() { s.write(`{"Kind":"proxy-defaults","Name":"global"}`) })

	r.Service.Proxy.Config = map[string]any{"envoy_local_cluster_json": `{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster",
		"name":"local_app","transport_socket":{"name":"alts","typed_config":{
		"@type":"type.googleapis.com/envoy.extensions.transport_sockets.alts.v3.Alts","peer_service_accounts":["PRIVATE"]}}}`}
	s.register(r)
	check("HandshakerService", func() { // Envoy quotes the whole message
		r.Service.Proxy.Config = nil
		s.register(r)
	})
}
