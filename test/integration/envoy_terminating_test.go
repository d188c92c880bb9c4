//go:build ci || release

package integration

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// terminating registers a terminating gateway and starts its Envoy with a separate token.
func (m *meshAgent) terminating(name string, rules string) sidecar {
	m.Helper()
	port := freePort(m.T)
	m.must(m.client.Agent().ServiceRegister(&api.AgentServiceRegistration{
		Kind: api.ServiceKindTerminatingGateway, ID: name, Name: name, Address: "127.0.0.1", Port: port,
	}))
	_, _, err := m.client.ACL().PolicyCreate(&api.ACLPolicy{Name: name, Rules: rules}, nil)
	m.must(err)
	token, _, err := m.client.ACL().TokenCreate(&api.ACLToken{ServiceIdentities: []*api.ACLServiceIdentity{{ServiceName: name}}, Policies: []*api.ACLLink{{Name: name}}}, nil)
	m.must(err)
	admin := onLoopback(freePort(m.T))
	m.envoy(envoyconfig.Bootstrap{ID: name, Cluster: name, Token: logging.Secret(token.SecretID), Admin: netip.MustParseAddrPort(admin)})
	return sidecar{public: onLoopback(port), admin: admin}
}

// envoy starts an Envoy configured by the agent.
func (m *meshAgent) envoy(b envoyconfig.Bootstrap) {
	m.Helper()
	b.Datacenter, b.Recent = "dc1", true
	if !b.Agent.Addr.IsValid() {
		b.Agent.Addr = netip.MustParseAddrPort(m.grpc)
	}
	if !b.Admin.IsValid() {
		b.Admin = netip.MustParseAddrPort(onLoopback(freePort(m.T)))
	}
	bootstrap, err := b.JSON()
	m.must(err)
	realenvoy.Start(m, bootstrap, "--drain-time-s", m.drainTime)
}

// outside registers a service without a proxy, at an address or a host's name.
func (m *meshAgent) outside(name, address string, port int) {
	m.Helper()
	_, err := m.client.Catalog().Register(&api.CatalogRegistration{
		Node: name + "_node", Address: address, NodeMeta: map[string]string{"external-node": "true"},
		Service: &api.AgentService{ID: name, Service: name, Port: port},
	}, nil)
	m.must(err)
}

func TestEnvoy_TerminatingGateway(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.outside("mail", "localhost", greetingServer(t))
	m.outside("db", "127.0.0.1", greetingServer(t))
	m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "far", ExternalSNI: "Far.example", Destination: &api.DestinationConfig{Addresses: []string{"127.0.0.1"}, Port: greetingServer(t)}})
	m.write(&api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: "out", Services: []api.LinkedService{{Name: "mail"}, {Name: "*"}}})
	m.terminating("out", `service "db" { policy = "write" } service "mail" { policy = "write" } service "far" { policy = "write" }`)
	ports := map[string]int{"mail": freePort(t), "db": freePort(t), "far": freePort(t)}
	var upstreams []api.Upstream
	for name, port := range ports {
		upstreams = append(upstreams, api.Upstream{DestinationName: name, LocalBindPort: port})
	}
	m.sidecar("web", 1, upstreams...)
	for name, port := range ports {
		m.setIntention("web", name, api.IntentionActionAllow)
		var held net.Conn
		testkit.Eventually(t, "web calls "+name, func() bool {
			conn, first := greeting(t, onLoopback(port))
			held = conn
			return first == "hello"
		})
		m.setIntention("web", name, api.IntentionActionDeny)
		testkit.Eventually(t, "the gateway rejects web", func() bool { _, first := greeting(t, onLoopback(port)); return first == "" })
		testkit.Eventually(t, "no connection from web to "+name, func() bool { return !echoes(held) })
	}
}

// pair writes a certificate for the name "*" and its key to files, and returns the certificate.
func pair(t *testing.T, dir, name string, ca *tls.Certificate) *tls.Certificate {
	t.Helper()
	template := x509.Certificate{
		Subject: pkix.Name{CommonName: "*"}, DNSNames: []string{"*"}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}, IsCA: ca == nil, BasicConstraintsValid: true,
	}
	if ca == nil {
		template.KeyUsage |= x509.KeyUsageCertSign
	}
	c := testkit.Certificate(t, template, ca)
	certificate, key := testkit.PEM(t, c)
	for file, text := range map[string]string{name + ".cert": certificate, name + ".key": key} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func TestEnvoy_TerminatingGatewayTLS(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	dir := t.TempDir()
	ca := pair(t, dir, "ca", nil)
	pair(t, dir, "gateway", ca)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Host) }))
	roots := x509.NewCertPool()
	roots.AddCert(ca.Leaf)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{*pair(t, dir, "app", ca)}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: roots}
	s.StartTLS()
	t.Cleanup(s.Close)

	m := startMesh(t)
	m.outside("app", "localhost", s.Listener.Addr().(*net.TCPAddr).Port)
	m.setProtocol("app", "http")
	linked := api.LinkedService{Name: "app", CAFile: dir + "/ca.cert", CertFile: dir + "/gateway.cert", KeyFile: dir + "/gateway.key", SNI: "*"}
	m.write(&api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: "out", Services: []api.LinkedService{linked}})
	m.terminating("out", `service "app" { policy = "write" }`)
	calls := freePort(t)
	m.sidecar("web", 1, api.Upstream{DestinationName: "app", LocalBindPort: calls})
	m.setIntention("web", "app", "", &api.IntentionPermission{Action: api.IntentionActionAllow, HTTP: &api.IntentionHTTPPermission{PathPrefix: "/open"}})
	url, caller := "http://"+onLoopback(calls), &http.Client{Timeout: soon}
	testkit.Eventually(t, "the host name app in web's request", func() bool { return responseOf(caller, url+"/open") == "localhost" })
	if got := httpStatus(url + "/shut"); got != http.StatusForbidden {
		t.Errorf("a path that no intention allows: %d", got)
	}
	linked.DisableAutoHostRewrite = true
	m.write(&api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: "out", Services: []api.LinkedService{linked}})
	testkit.Eventually(t, "web's host name in app's request", func() bool { return responseOf(caller, url+"/open") == onLoopback(calls) })
}
