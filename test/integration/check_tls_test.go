//go:build ci || release

package integration

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/check"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// A service accepts only clients with a certificate of the agents' CA, and has such a certificate itself.
func TestChecks_WithTheAgentsCertificate(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	authority := newAuthority(t)
	for _, tc := range []struct {
		name string
		on   bool
		want string
	}{
		{"enable_agent_tls_for_checks", true, `"Status":"passing"`},
		{"without it", false, "certificate signed by unknown authority"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			cfg := testConfig(t)
			cfg.TLS.InternalRPC, cfg.AgentTLSForChecks = writeRPC(t, t.TempDir(), authority, authority), tc.on
			pair, err := config.KeyPair(cfg.TLS.InternalRPC)
			if err != nil {
				t.Fatal(err)
			}
			clients := x509.NewCertPool()
			clients.AppendCertsFromPEM(authority.Cert)
			service := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			service.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: clients, ClientAuth: tls.RequireAndVerifyClientCert}
			service.StartTLS()
			defer service.Close()
			cfg.Checks = []check.Definition{{Name: "service", HTTP: service.URL, TLSServerName: "server.dc1.consul", Interval: time.Second}}
			start(t, cfg, nil)
			testkit.Eventually(t, tc.want, func() bool {
				_, body := call(t, cfg, http.MethodGet, "/v1/agent/checks", "")
				return strings.Contains(body, tc.want)
			})
		})
	}
}
