//go:build ci || release

package faults

import (
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

// The settings of the public guide for TLS in a running cluster, with auto_encrypt and without.
const (
	serverFiles = `
ca_file = "consul-agent-ca.pem"
cert_file = "dc1-server-consul-0.pem"
key_file = "dc1-server-consul-0-key.pem"
`
	acceptBoth = `
verify_incoming = false
verify_outgoing = false
verify_server_hostname = false
` + serverFiles
	requireTLS = `
verify_incoming = true
verify_outgoing = true
verify_server_hostname = true
` + serverFiles
	signForAgents = `
auto_encrypt {
  allow_tls = true
}
`
	callWithTLS = `
verify_incoming = false
verify_outgoing = true
verify_server_hostname = true
ca_file = "consul-agent-ca.pem"
`
	requestCertificate = `
auto_encrypt = {
  tls = true
}
`
	agentFiles = `
cert_file = "dc1-client-consul-0.pem"
key_file = "dc1-client-consul-0-key.pem"
`
)

// A cluster in plaintext moves to TLS by the public guide, and back in the opposite order, under load: after each change
// of an agent another server leads. Servers keep few log entries, so that a restarted one receives a snapshot. No request
// fails.
func TestTransition_PublicGuide(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	for _, way := range []struct{ name, server, agent string }{
		{"auto_encrypt", signForAgents, requestCertificate},
		{"certificates from the operator", "", agentFiles},
	} {
		t.Run(way.name, func(t *testing.T) {
			c := startPlaintextCluster(t, 2)
			tr := startTraffic(t, c)
			tr.mu.Lock()
			tr.restarting = true
			tr.mu.Unlock()
			apply := func(agents []*cluster.Agent, settings string, use func(*testing.T, *cluster.Agent)) func(*testing.T) {
				return func(t *testing.T) {
					for _, a := range agents {
						must(t, c.ConfigureTLS(a, settings))
						use(t, a)
						if a.Server {
							sendRequest(t, a, http.MethodPost, "/v1/operator/raft/transfer-leader", nil, nil)
						}
						tr.recovered(t, 50)
					}
				}
			}
			reload := func(t *testing.T, a *cluster.Agent) { must(t, a.Reload()) }
			tr.phase("servers accept both", apply(c.Servers, acceptBoth+way.server, restart))
			tr.phase("client agents use TLS", apply(c.Clients, callWithTLS+way.agent, restart))
			tr.phase("servers require TLS", apply(c.Servers, requireTLS+way.server, reload))
			for _, s := range c.Servers {
				if takesPlaintext(t, s) {
					t.Errorf("%s still accepts plaintext", s.Name)
				}
			}
			tr.phase("restart with TLS", apply(c.Servers, requireTLS+way.server, restart))
			tr.phase("servers accept both again", apply(c.Servers, acceptBoth+way.server, reload))
			tr.phase("client agents without TLS", apply(c.Clients, "", restart))
			tr.phase("servers without TLS", apply(c.Servers, "", restart))
			tr.stop()
			tr.verify()
		})
	}
}

// startPlaintextCluster starts three servers and some client agents without TLS, and creates the certificates of the guide.
func startPlaintextCluster(t *testing.T, clients int) *cluster.Cluster {
	t.Helper()
	c, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 3, Clients: clients, RaftMultiplier: 5,
		Settings: "raft_snapshot_threshold = 100\nraft_snapshot_interval = \"1s\"\nraft_trailing_logs = 10\n"})
	must(t, err)
	t.Cleanup(func() {
		c.Close()
		if t.Failed() {
			for _, a := range append(c.Servers, c.Clients...) {
				t.Logf("%s printed:\n%s", a.Name, a.Log())
			}
		}
	})
	dir := t.TempDir()
	for _, command := range []string{"tls ca create", "tls cert create -server -dc dc1", "tls cert create -client -dc dc1"} {
		create := exec.Command(consulBinary(), strings.Fields(command)...)
		create.Dir = dir
		if out, err := create.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	for _, a := range append(c.Servers[:len(c.Servers):len(c.Servers)], c.Clients...) {
		must(t, os.CopyFS(a.Dir, os.DirFS(dir)))
		must(t, c.ConfigureTLS(a, ""))
	}
	must(t, c.Start())
	return c
}

// takesPlaintext reports whether a server answers plaintext HTTP/2.
func takesPlaintext(t *testing.T, s *cluster.Agent) bool {
	t.Helper()
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	client := http.Client{Transport: &http.Transport{Protocols: protocols}, Timeout: requestTimeout}
	defer client.CloseIdleConnections()
	answer, err := client.Get("http://" + s.Advertised() + "/v1/status/leader")
	if err == nil {
		answer.Body.Close()
	}
	return err == nil
}
