//go:build ci || release

package faults

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// openTime is how long a server without a response must have kept the connection open to count as accepting it.
const openTime = 500 * time.Millisecond

// The test changes binary, gossip key and CA one server at a time, under load. No request fails.
func TestServers_RollingChanges(t *testing.T) {
	tier.In(t, "ci:faults", "release:long-faults")
	t.Parallel()
	rounds := 1
	if tier.Release.Enabled() {
		rounds = 10
	}
	const versions, otherDate = "github.com/lictor/lictor/internal/lib/version", "2026-02-02T00:00:00Z"
	other := filepath.Join(t.TempDir(), "consul")
	must(t, programs.Build(other, "cmd/consul", "-ldflags", "-X "+versions+".BuildDate="+otherDate))
	c := startCluster(t, 1)
	tr := startTraffic(t, c)
	builds := []struct{ binary, date string }{{other, otherDate}, {consulBinary(), version.BuildDate}}
	for i := range rounds {
		tr.phase("servers to another binary", func(t *testing.T) { rotate(t, c, builds[i%2].binary, builds[i%2].date) })
		tr.phase("gossip key", func(t *testing.T) { changeGossipKey(t, c) })
		tr.phase("CA", func(t *testing.T) { changeCA(t, c) })
	}
	tr.stop()
	tr.verify()
}

// rotate restarts the servers one after the other with a binary, and checks that they report its build date.
func rotate(t *testing.T, c *cluster.Cluster, binary, want string) {
	for _, s := range c.Servers {
		s.Use(binary)
		restart(t, s)
	}
	for _, s := range c.Servers {
		var v struct{ BuildDate time.Time }
		sendRequest(t, s, http.MethodGet, "/v1/agent/version", nil, &v)
		if got := v.BuildDate.Format(time.RFC3339); got != want {
			t.Errorf("%s runs the build of %s, not of %s", s.Name, got, want)
		}
	}
}

// restart restarts a server as in an upgrade, and waits until its listeners are open.
func restart(t *testing.T, s *cluster.Agent) {
	must(t, s.Stop())
	must(t, s.Start())
}

// sendRequest sends an idempotent request.
func sendRequest(t *testing.T, a *cluster.Agent, method, path string, in, out any) {
	t.Helper()
	c := newCaller(a.HTTP, finalAnswer)
	defer c.close()
	again(t, func() error { return c.do(t.Context(), method, path, in, out) })
}

// changeGossipKey rotates the gossip key like an operator, and restarts a server with the old key in the configuration.
func changeGossipKey(t *testing.T, c *cluster.Cluster) {
	type key struct{ Key string }
	const path = "/v1/operator/keyring"
	old, next := c.GossipKey, cluster.NewGossipKey()
	sendRequest(t, c.Servers[0], http.MethodPost, path, key{next}, nil)
	sendRequest(t, c.Servers[1], http.MethodPut, path, key{next}, nil)
	sendRequest(t, c.Servers[2], http.MethodDelete, path, key{old}, nil)
	c.GossipKey = next
	restart(t, c.Servers[0])
	await(t, func() error { // listeners are open before the server has joined
		var rings []struct {
			NumNodes int
			Keys     map[string]int
		}
		sendRequest(t, c.Servers[0], http.MethodGet, path, nil, &rings)
		all := len(c.Servers) + len(c.Clients)
		if len(rings) != 1 || rings[0].NumNodes != all || len(rings[0].Keys) != 1 || rings[0].Keys[next] != all {
			return fmt.Errorf("%d members, and not all have the new key alone: %+v", all, rings)
		}
		return nil
	})
}

// changeCA replaces the CA of all agents: first all agents trust both CAs, then the servers get certificates of the new
// CA, then the old CA is removed.
func changeCA(t *testing.T, c *cluster.Cluster) {
	next, err := cluster.NewCA()
	must(t, err)
	all := append(c.Servers[:len(c.Servers):len(c.Servers)], c.Clients...)
	for _, a := range all {
		must(t, a.Trust(c.CA, next))
		must(t, a.Reload())
	}
	for _, s := range c.Servers {
		must(t, s.Certify(next))
		must(t, s.Reload())
	}
	for _, a := range all {
		must(t, a.Trust(next))
		must(t, a.Reload())
	}
	for _, s := range c.Servers {
		if acceptsServer(t, s, c.CA, next, requestTimeout) {
			t.Errorf("%s still has a certificate of the old CA", s.Name)
		}
		if acceptsServer(t, s, next, c.CA, requestTimeout) {
			t.Errorf("SAFETY: %s takes a server whose certificate is of the old CA", s.Name)
		}
		if !acceptsServer(t, s, next, next, openTime) {
			t.Errorf("%s does not take a server whose certificate is of the new CA", s.Name)
		}
	}
	c.CA = next
	restart(t, c.Servers[1]) // opens new connections to all servers
}

// acceptsServer reports whether the server port accepts a raft connection from a server that trusts one CA and has a
// certificate of another. An accepted connection stays open without data.
func acceptsServer(t *testing.T, s *cluster.Agent, trust, own *ca.AgentCA, silent time.Duration) bool {
	t.Helper()
	pair, err := own.Server(ca.ServerNames{Datacenter: "dc1", Domain: "consul"}, time.Now(), time.Hour)
	must(t, err)
	loaded, err := tls.X509KeyPair(pair.Cert, []byte(pair.Key.Reveal()))
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(trust.Cert)
	conn, err := tls.Dial("tcp", s.Advertised(), &tls.Config{
		RootCAs: roots, ServerName: "server.dc1.consul", Certificates: []tls.Certificate{loaded}, NextProtos: []string{"raft"},
	})
	if err != nil {
		return false
	}
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(silent)))
	_, err = conn.Read(make([]byte, 1)) // no data, or with TLS 1.3 an alert about our certificate
	return errors.Is(err, os.ErrDeadlineExceeded)
}
