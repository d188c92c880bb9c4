package agent_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/testkit"
)

// startClient starts a client agent of server, and returns its log and the address of its HTTPS listener.
func startClient(t *testing.T, server *localserver.Server, dev bool, settings string) (log *testkit.Buffer, addr string) {
	t.Helper()
	https := testkit.FreePort(t)
	common := fmt.Sprintf(`
		server = false
		node_name = "client-%[1]d"
		data_dir = %[2]q
		bind_addr = "127.0.0.1"
		retry_join = ["127.0.0.1:%[3]d"]
		encrypt = %[4]q
		ports { http = -1, dns = -1, grpc = -1, https = %[1]d, grpc_tls = %[5]d, serf_lan = %[6]d, server = %[7]d }
		tls { defaults { ca_file = %[8]q, verify_outgoing = true } }
		acl { enabled = true, default_policy = "deny", tokens { agent = %[9]q } }`,
		https, t.TempDir(), server.Gossip, server.GossipKey.Reveal(), testkit.FreePort(t), testkit.FreePort(t), server.RPC,
		server.Files.CA, localserver.Management)
	log = &testkit.Buffer{}
	awaitReady := localserver.RunAgent(t, config.Sources{Dev: dev, Fragments: []string{common, settings}}, slog.NewTextHandler(log, nil))
	awaitReady()
	return log, fmt.Sprintf("https://127.0.0.1:%d", https)
}

func TestClient_MissingCertificates(t *testing.T) {
	t.Parallel()
	server := localserver.Start(t)
	const autoEncrypt, noHTTPS, noGRPC = "auto_encrypt { tls = true }\n", "HTTPS has no certificate", "gRPC with TLS is disabled"
	for settings, want := range map[string]map[string]bool{
		autoEncrypt: {noHTTPS: false, noGRPC + "; to enable it, set tls.grpc.use_auto_cert": true},
		autoEncrypt + "tls { grpc { use_auto_cert = true } }": {noHTTPS: false, noGRPC: false},
		"auto_config { enabled = true }":                      {noHTTPS: true, noGRPC: true}, // it is not supported
	} {
		log, _ := startClient(t, server, false, settings)
		for message, logged := range want {
			if strings.Contains(log.String(), message) != logged {
				t.Errorf("with %s, logged %q = %t, want %t", settings, message, !logged, logged)
			}
		}
	}
}

func TestClient_Dev(t *testing.T) {
	t.Parallel()
	server := localserver.Start(t)
	_, addr := startClient(t, server, true, "auto_encrypt { tls = true }")
	client, err := api.NewClient(&api.Config{Address: addr, Token: localserver.Management, TLSConfig: api.TLSConfig{InsecureSkipVerify: true}})
	if err != nil {
		t.Fatal(err)
	}

	testkit.Eventually(t, "the client accepts a service", func() bool {
		return client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web"}) == nil
	})
	catalog := server.Client(t).Catalog()
	testkit.Eventually(t, "the server has the service", func() bool {
		instances, _, _ := catalog.Service("web", "", nil)
		return len(instances) == 1
	})
	if _, _, err := client.Agent().ConnectCALeaf("web", nil); err != nil {
		t.Errorf("ConnectCALeaf() = %v", err)
	}
	if peers, err := client.Status().Peers(); err != nil || len(peers) != 1 {
		t.Errorf("Peers() = %v, %v, want only the server", peers, err)
	}
}
