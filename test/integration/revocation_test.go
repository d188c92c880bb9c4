//go:build ci || release

package integration

import (
	"crypto/tls"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func (m *meshAgent) revokeNow(service string) {
	m.Helper()
	_, err := m.client.Raw().Write(revocation.Path+"/service/"+service, revocation.Options{Now: true, Force: true}, nil, nil)
	m.must(err)
}

// Leaves without a mark, as those of earlier releases, are revoked with their service wherever intentions let them pass.
func TestEnvoy_RevokedLeaf(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.drainTime = "600"
	roots, _, err := m.client.Agent().ConnectCARoots(nil)
	m.must(err)
	sni := "db.default.dc1.internal." + roots.TrustDomain
	m.outside("db", "127.0.0.1", greetingServer(t))
	m.write(&api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: "out", Services: []api.LinkedService{{Name: "db"}}})
	for _, name := range []string{"builtin", "envoy"} {
		_, err = m.client.Raw().Write("/v1/config", map[string]any{
			"Kind": api.ServiceIntentions, "Name": name, "Mode": "audit", "Sources": []any{map[string]any{"Name": "*", "Action": "deny"}},
		}, nil, nil)
		m.must(err)
	}
	m.builtIn("builtin", greetingServer(t))
	builtIn, _, err := m.client.Agent().Service("builtin-sidecar-proxy", nil)
	m.must(err)
	const withBuiltIn, draining = "the built-in proxy in audit mode", "a replaced filter chain"
	targets := map[string]string{
		withBuiltIn:             onLoopback(builtIn.Port),
		"Envoy in audit mode":   m.sidecar("envoy", greetingServer(t)).public,
		"a terminating gateway": m.terminating("out", `service "db" { policy = "write" }`).public,
		draining:                m.sidecar("changing", greetingServer(t)).public,
	}
	copied, other := m.caller("Web", ""), m.caller("shop", "")
	revoked, kept := map[string]openTCP{}, map[string]openTCP{}
	for name, at := range targets {
		testkit.Eventually(t, name+" serves", func() bool { revoked[name] = copied.connect(at, sni); return revoked[name].works() })
		kept[name] = other.connect(at, sni)
	}
	m.setProtocol("changing", "http")
	testkit.Eventually(t, "the filter chain is replaced", func() bool { return speaksHTTP(other, targets[draining]) })

	m.revokeNow("web")
	for name, at := range targets {
		if name != withBuiltIn && realenvoy.Version(t) < "1.38.2" { // it gets no filter
			if !kept[name].works() {
				t.Errorf("%s has closed the connection of another service", name)
			}
			continue
		}
		_ = revoked[name].SetDeadline(time.Now().Add(soon))
		if _, err := revoked[name].Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s keeps an idle connection of a revoked leaf: %v", name, err)
		}
		if !kept[name].works() {
			t.Errorf("%s has closed the connection of another service", name)
		}
		if name == draining {
			continue
		}
		if copied.connect(at, sni).works() {
			t.Errorf("%s accepts a revoked leaf", name)
		}
		testkit.Eventually(t, name+" accepts the agent's new leaf", func() bool { return m.caller("Web", "").connect(at, sni).works() })
	}
}

// speaksHTTP reports whether a public listener negotiates HTTP.
func speaksHTTP(c *caller, address string) bool {
	conn, err := c.dial(address, "", "http/1.1")
	if err != nil {
		return false
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().NegotiatedProtocol != ""
}

func TestRevocation_NativeApplication(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	check := func(leaf *api.LeafCert, serial string, want bool) {
		t.Helper()
		got, err := m.client.Agent().ConnectAuthorize(&api.AgentAuthorizeParams{
			Target: "db", ClientCertURI: leaf.ServiceURI, ClientCertSerial: serial,
		})
		if m.must(err); got.Authorized != want || strings.Contains(got.Reason, "revoked") == want {
			t.Errorf("authorize(%s, %q) = %+v, want %t", leaf.Service, serial, got, want)
		}
	}
	next := func(service string, index uint64) *api.LeafCert {
		leaf, _, err := m.client.Agent().ConnectCALeaf(service, &api.QueryOptions{WaitIndex: index, WaitTime: soon})
		m.must(err)
		return leaf
	}
	leaf, other := next("web", 0), next("shop", 0)
	for range 2 {
		m.revokeNow("web")
		check(leaf, leaf.SerialNumber, false)
		leaf = next("web", leaf.ModifyIndex)
		check(leaf, leaf.SerialNumber, true)
		check(leaf, "", false)
		check(other, "", true)
	}
	if next("shop", 0).SerialNumber != other.SerialNumber {
		t.Error("the leaf of another service was replaced")
	}
}
