//go:build ci || release

package integration

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul-server-connection-manager/discovery"
	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/proto-public/pbdataplane"
	"github.com/hashicorp/consul/proto-public/pbdns"
	"github.com/hashicorp/consul/proto-public/pbserverdiscovery"
	"golang.org/x/net/dns/dnsmessage"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/lib/serverchoice"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func (m *meshAgent) as(token string) context.Context {
	return metadata.AppendToOutgoingContext(m.ctx, "x-consul-token", token)
}

func webSidecar() *api.AgentService {
	return &api.AgentService{
		Kind: api.ServiceKindConnectProxy, ID: "web-1-sidecar-proxy", Service: "web-sidecar-proxy", Address: "10.0.0.7", Port: 20000,
		Proxy: &api.AgentServiceConnectProxyConfig{
			DestinationServiceName: "web", DestinationServiceID: "web-1", LocalServicePort: 8080, Config: map[string]any{"bind_port": 20000},
		},
	}
}

func TestDataplane_Bootstrap(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t)
	_, _, err := m.client.ConfigEntries().Set(&api.ProxyConfigEntry{
		Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal, Config: map[string]any{"envoy_prometheus_bind_addr": "0.0.0.0:20200"},
		AccessLogs: &api.AccessLogsConfig{Enabled: true, JSONFormat: `{"status":"%RESPONSE_CODE%"}`},
	}, nil)
	m.must(err)
	planes, token := pbdataplane.NewDataplaneServiceClient(m.conn), m.token()
	features, err := planes.GetSupportedDataplaneFeatures(m.as(token.SecretID), &pbdataplane.GetSupportedDataplaneFeaturesRequest{})
	m.must(err)
	if len(features.SupportedDataplaneFeatures) != 2 {
		t.Errorf("features %v", features)
	}
	ask := func(token, id string) (*pbdataplane.GetEnvoyBootstrapParamsResponse, error) {
		return planes.GetEnvoyBootstrapParams(m.as(token), &pbdataplane.GetEnvoyBootstrapParamsRequest{
			NodeSpec: &pbdataplane.GetEnvoyBootstrapParamsRequest_NodeName{NodeName: taskNode}, ProxyId: id,
		})
	}
	type answer struct {
		params *pbdataplane.GetEnvoyBootstrapParamsResponse
		err    error
	}
	answered := make(chan answer, 1)
	go func() { // a moment before the proxy is registered
		params, err := ask(token.SecretID, "web-1-sidecar-proxy")
		answered <- answer{params, err}
	}()
	m.registerTask(webSidecar())
	got := <-answered
	m.must(got.err)
	config := got.params.Config.AsMap()
	if p := got.params; p.Identity != "web" || p.Namespace != "default" || p.Partition != "default" || p.Datacenter != "dc1" || p.NodeName != taskNode ||
		config["envoy_prometheus_bind_addr"] != "0.0.0.0:20200" || config["bind_port"] != 20000.0 || len(p.AccessLogs) != 1 {
		t.Errorf("got %v", p)
	}
	other, _, err := m.client.ACL().TokenCreate(&api.ACLToken{ServiceIdentities: []*api.ACLServiceIdentity{{ServiceName: "api"}}}, nil)
	m.must(err)
	if _, err := ask(other.SecretID, "web-1-sidecar-proxy"); status.Code(err) != codes.PermissionDenied {
		t.Errorf("somebody else's proxy: %v", err)
	}
	if _, err := ask("", "web-1-sidecar-proxy"); status.Code(err) != codes.PermissionDenied {
		t.Errorf("without a token: %v", err)
	}
	want := onLoopback(webSidecar().Proxy.LocalServicePort)
	testkit.Eventually(t, "the parameters have the address "+want, func() bool { // after the leader has recorded its format
		var header metadata.MD
		_, err := planes.GetEnvoyBootstrapParams(m.as(token.SecretID), &pbdataplane.GetEnvoyBootstrapParamsRequest{
			NodeSpec: &pbdataplane.GetEnvoyBootstrapParamsRequest_NodeName{NodeName: taskNode}, ProxyId: "web-1-sidecar-proxy",
		}, grpc.Header(&header))
		return err == nil && slices.Equal(header.Get(proxycfg.LocalAddressHeader), []string{want})
	})
}

func TestDataplane_LoggedErrors(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	for _, verify := range []bool{true, false} {
		cfg := testConfig(t)
		cfg.Ports.GRPCTLS = freePort(t)
		cfg.TLS.GRPC, _ = certFiles(t, t.TempDir())
		cfg.TLS.GRPC.CAFile, cfg.TLS.GRPC.VerifyIncoming = cfg.TLS.GRPC.CertFile, verify
		log := start(t, cfg, nil).log.String()
		if strings.Contains(log, "tls.grpc.verify_incoming = false") != verify {
			t.Errorf("verify_incoming = %v: %s", verify, log)
		}
	}
}

func TestDataplane_DNS(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t)
	question := dnsmessage.Question{Name: dnsmessage.MustNewName("web.virtual.consul."), Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET}
	asked := dnsmessage.Message{Header: dnsmessage.Header{ID: 7, RecursionDesired: true}, Questions: []dnsmessage.Question{question}}
	text, err := asked.Pack()
	m.must(err)
	for _, c := range []struct {
		name, token string
		text        []byte
		code        dnsmessage.RCode
		questions   int
	}{
		{"a question", management, text, dnsmessage.RCodeNameError, 1},
		{"of a deleted token", "00000000-0000-4000-8000-00000000dead", text, dnsmessage.RCodeRefused, 1},
		{"half a question", management, text[:20], dnsmessage.RCodeFormatError, 0},
		{"nothing", management, nil, dnsmessage.RCodeFormatError, 0},
	} {
		answer, err := pbdns.NewDNSServiceClient(m.conn).Query(m.as(c.token), &pbdns.QueryRequest{Msg: c.text, Protocol: pbdns.Protocol_PROTOCOL_UDP})
		m.must(err)
		var got dnsmessage.Message
		m.must(got.Unpack(answer.Msg))
		if !got.Response || got.RCode != c.code || len(got.Questions) != c.questions || c.questions > 0 && got.ID != 7 {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}

func TestDataplane_WatchServers(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfgs := threeServers(t)
	for i := range cfgs {
		cfgs[i].Ports.GRPC, cfgs[i].ConnectEnabled = freePort(t), true
		cfgs[i].GossipLAN = gossip.Timing{ProbeInterval: 200 * time.Millisecond, ProbeTimeout: 200 * time.Millisecond, SuspicionMult: 10} // stopped servers fail after 2 s
	}
	all := startAll(t, cfgs)
	m := dialMesh(t, cfgs[0], nil)
	watch := func() grpc.ServerStreamingClient[pbserverdiscovery.WatchServersResponse] {
		stream, err := pbserverdiscovery.NewServerDiscoveryServiceClient(m.conn).WatchServers(m.as(management), &pbserverdiscovery.WatchServersRequest{})
		m.must(err)
		return stream
	}
	stream := watch()
	seen := func(want int) {
		t.Helper()
		for {
			got, err := stream.Recv()
			if status.Code(err) == codes.Unavailable { // once, when the server becomes stale
				stream = watch()
				got, err = stream.Recv()
			}
			m.must(err)
			for _, s := range got.Servers {
				if s.Id == "" || s.Address != "127.0.0.1" || s.Version == "" {
					t.Errorf("server %v", s)
				}
			}
			if len(got.Servers) == want {
				return
			}
		}
	}
	seen(3)
	earlier := watch()
	for i, stopped := range all[1:] { // the last server has no leader
		stopped.signals <- syscall.SIGTERM
		<-stopped.done
		seen(2 - i)
	}
	var err error
	for err == nil {
		_, err = earlier.Recv()
	}
	if status.Code(err) != codes.Unavailable {
		t.Errorf("without a leader the stream ends with %v, want Unavailable", err)
	}

	// A later stream stays open.
	ctx := metadata.AppendToOutgoingContext(m.as(management), serverchoice.HeartbeatHeader, "true")
	stream, err = pbserverdiscovery.NewServerDiscoveryServiceClient(m.conn).WatchServers(ctx, &pbserverdiscovery.WatchServersRequest{})
	m.must(err)
	seen(1)
	if heartbeat, err := stream.Recv(); err != nil || len(heartbeat.Servers) > 0 {
		t.Errorf("Recv() = %v, %v, want a heartbeat", heartbeat, err)
	}
}

func TestDataplane_BusyServer(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfgs := threeServers(t)
	for i := range cfgs {
		cfgs[i].Ports.GRPC, cfgs[i].ConnectEnabled = freePort(t), true
	}
	cfgs[0].Limits.GRPCMaxStreams = 1
	startAll(t, cfgs)
	watch := func(m *meshAgent) error {
		stream, err := pbserverdiscovery.NewServerDiscoveryServiceClient(m.conn).WatchServers(m.as(management), &pbserverdiscovery.WatchServersRequest{})
		m.must(err)
		_, err = stream.Recv()
		return err
	}
	full, other := dialMesh(t, cfgs[0], nil), dialMesh(t, cfgs[1], nil)
	if err := watch(full); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "a denial of the full server, once it has found capacity on another", func() bool {
		return status.Code(watch(full)) == codes.ResourceExhausted
	})
	if err := watch(other); err != nil {
		t.Errorf("another one: %v", err)
	}
}

func TestDataplane_PublishedClientWithTLS(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	cfg.Ports.GRPCTLS = freePort(t)
	cfg.TLS.GRPC, _ = certFiles(t, t.TempDir())
	start(t, cfg, nil)
	roots := x509.NewCertPool()
	if pem, err := os.ReadFile(cfg.TLS.GRPC.CertFile); err != nil || !roots.AppendCertsFromPEM(pem) {
		t.Fatal(err)
	}
	w, err := discovery.NewWatcher(t.Context(), discovery.Config{
		Addresses: "127.0.0.1", GRPCPort: cfg.Ports.GRPCTLS, TLS: &tls.Config{RootCAs: roots, ServerName: "localhost"},
		Credentials: discovery.Credentials{Type: discovery.CredentialsTypeStatic, Static: discovery.StaticTokenCredential{Token: management}},
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	go w.Run()
	defer w.Stop()
	state, err := w.State()
	if err != nil || !state.DataplaneFeatures["DATAPLANE_FEATURES_WATCH_SERVERS"] {
		t.Errorf("%+v, %v", state, err)
	}
}

// A task registers at one server, and its dataplane connects to another at once.
func TestDataplane_ProxyOnEveryServer(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfgs := threeServers(t)
	for i := range cfgs {
		cfgs[i].Ports.GRPC, cfgs[i].ConnectEnabled = freePort(t), true
	}
	startAll(t, cfgs)
	var all []*meshAgent
	for _, cfg := range cfgs {
		all = append(all, dialMesh(t, cfg, nil))
	}
	for i := range 10 {
		sidecar := webSidecar()
		sidecar.ID = fmt.Sprintf("web-%d-sidecar-proxy", i)
		all[i%3].registerTask(sidecar)
		for _, m := range all {
			got, err := pbdataplane.NewDataplaneServiceClient(m.conn).GetEnvoyBootstrapParams(m.as(management), &pbdataplane.GetEnvoyBootstrapParamsRequest{
				NodeSpec: &pbdataplane.GetEnvoyBootstrapParamsRequest_NodeName{NodeName: taskNode}, ProxyId: sidecar.ID,
			})
			if err != nil || got.Identity != "web" {
				t.Errorf("%s: %v, %v", sidecar.ID, got, err)
			}
		}
	}
}
