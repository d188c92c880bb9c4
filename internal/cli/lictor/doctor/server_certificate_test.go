package doctor

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/testkit"
)

// startTwoServers starts two servers with ACLs, of which the second has leaf for its server port. It returns their URLs, and the
// address of that port. The first has the lower ID, so it becomes the leader if it can connect to the second.
func startTwoServers(t *testing.T, leaf x509.Certificate) (urls []string, rejected string) {
	t.Helper()
	authority, err := ca.NewAgentCA(time.Now(), 90*24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := tls.X509KeyPair(authority.Cert, []byte(authority.Key.Reveal()))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	cert, key := testkit.PEM(t, testkit.Certificate(t, leaf, &signer))
	if err := errors.Join(os.WriteFile(file("ca"), authority.Cert, 0o600), os.WriteFile(file("leaf"), []byte(cert+key), 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CONSUL_CACERT", file("ca"))
	t.Setenv("CONSUL_HTTP_TOKEN", localserver.Management)

	server := agentproc.Server{Expect: 2, GossipKey: agentproc.NewGossipKey(), Management: localserver.Management}
	for i, settings := range []string{"", fmt.Sprintf("tls { internal_rpc { cert_file = %[1]q, key_file = %[1]q } }", file("leaf"))} {
		https, rpc, gossip := testkit.FreePort(t), testkit.FreePort(t), testkit.FreePort(t)
		server.Name = fmt.Sprint("server-", i)
		own := file(server.Name)
		server.Files = agentproc.Files{Config: own + ".hcl", Data: own, CA: file("ca"), Cert: own + ".pem", Key: own + ".key"}
		server.More = fmt.Sprintf(`bind_addr = "127.0.0.1"
			node_id = "00000000-0000-0000-0000-00000000000%d"
			ports { http = -1, dns = -1, grpc_tls = -1, https = %d, server = %d, serf_lan = %d }`, i+1, https, rpc, gossip)
		if err := errors.Join(server.WriteCertificate(authority, ca.ServerNames{}, 80*24*time.Hour), server.WriteConfig()); err != nil {
			t.Fatal(err)
		}
		fragments := []string{settings, `performance { rpc_hold_timeout = "10ms" }`}
		localserver.RunAgent(t, config.Sources{Paths: []string{server.Config}, Fragments: fragments}, slog.DiscardHandler)
		server.Join = []string{fmt.Sprint("127.0.0.1:", gossip)}
		urls = append(urls, fmt.Sprint("https://127.0.0.1:", https))
		rejected = fmt.Sprint("127.0.0.1:", rpc)
	}
	return urls, rejected
}

func TestDoctor_RejectedServerCertificate(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for want, leaf := range map[string]x509.Certificate{
		"DNS name server.dc1.consul": {DNSNames: []string{"consul.example"}},
		"usage clientAuth":           {DNSNames: []string{"server.dc1.consul"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}},
	} {
		urls, rejected := startTwoServers(t, leaf)
		for _, url := range urls {
			t.Setenv("CONSUL_HTTP_ADDR", url)
			client, err := api.NewClient(api.DefaultConfig())
			if err != nil {
				t.Fatal(err)
			}
			testkit.Eventually(t, "the server knows the rejected one", func() bool {
				var faults []struct{ Address string }
				_, err := client.Raw().Query("/v1/operator/certificate-faults", &faults, nil)
				return err == nil && len(faults) > 0
			})

			first, others := printedProblems(t)
			first = strings.Join(strings.Fields(first), " ")
			if !strings.Contains(first, want) || !strings.Contains(first, rejected) || strings.Contains(first+others, "reach each other") {
				t.Errorf("the doctor at %s prints\n%s\n%s\nwant %q for %s, and no advice about the network", url, first, others, want, rejected)
			}
		}
	}
}

func TestDoctor_CertificateWithoutServerAuth(t *testing.T) {
	c := newTestTask(t, "api")
	leaf := testkit.Certificate(t, x509.Certificate{
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, nil)
	secure := httptest.NewUnstartedServer(c)
	secure.TLS = &tls.Config{Certificates: []tls.Certificate{*leaf}}
	secure.StartTLS()
	t.Cleanup(secure.Close)
	cert, _ := testkit.PEM(t, leaf)
	c.write("https.pem", cert)
	c.config["consulHTTPAddr"] = secure.URL
	c.config["consulCACertFile"] = filepath.Join(c.dir, "https.pem")

	if _, printed, _ := c.runDoctor(); !strings.Contains(printed, "lacks the extended key usage serverAuth") {
		t.Errorf("the doctor prints %s, want the missing usage", printed)
	}
}

func TestDoctor_ClientAgentCannotForward(t *testing.T) {
	c := newTestTask(t, "api")
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/status/leader" {
			<-r.Context().Done() // the agent holds it for longer than the rest of the check's time
		}
		http.Error(w, "remote error: tls: bad certificate", http.StatusServiceUnavailable)
	}))
	t.Cleanup(agent.Close)
	c.config["consulHTTPAddr"] = agent.URL
	c.args = []string{"-timeout=2s"}

	list, printed, _ := c.runDoctor()
	if !slices.ContainsFunc(list, func(f result) bool { return f.Check == "servers" && strings.Contains(f.What, "bad certificate") }) {
		t.Errorf("the doctor prints %s, want the agent's error", printed)
	}
}
