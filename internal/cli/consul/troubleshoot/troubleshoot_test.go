package troubleshoot

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func TestMain(m *testing.M) { clitest.Main(m, Commands) }

func TestPorts(t *testing.T) {
	open, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	free, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	port := open.Addr().(*net.TCPAddr).Port
	list := fmt.Sprintf("%d, %d", port, free[0])
	want := fmt.Sprintf("TCP: Port %d on 127.0.0.1 is open.\n"+
		"TCP: Port %d on 127.0.0.1 is closed, unreachable, or the connection timed out.\n  -> connection refused\n", port, free[0])
	for _, c := range []struct {
		env  string
		args []string
	}{
		{"", []string{"-ports", list}},
		{"10.0.0.1:8500", []string{"-host", "127.0.0.1", "-ports", list}},
		{"127.0.0.1", []string{"-ports", list}},
		{"127.0.0.1:8500", []string{"-ports", list}},
		{"https://127.0.0.1:8501/consul", []string{"-ports", list}},
		{"unix:///run/consul.sock", []string{"-ports", list}},
	} {
		w := clitest.Environment{Env: map[string]string{"CONSUL_HTTP_ADDR": c.env}}
		if got := w.Run(t, append([]string{"troubleshoot", "ports"}, c.args...)...); got.Code != 0 || got.Out != want || got.Err != "" {
			t.Errorf("%q %q: %+v", c.env, c.args, got)
		}
	}
	for list, complaint := range map[string]string{
		"http": `65535, not "http"`, "0": `65535, not "0"`, "65536": `65535, not "65536"`,
		"80,": `65535, not ""`, strings.Repeat("80,", maxPorts) + "80": "100 ports, got 101",
	} {
		if got := (clitest.Environment{}).Run(t, "troubleshoot", "ports", "-ports", list); got.Code != 1 || got.Out != "" || !strings.Contains(got.Err, complaint) {
			t.Errorf("%q: %+v", list, got)
		}
	}
}

func TestPorts_Defaults(t *testing.T) {
	all, err := portList("")
	if err != nil || len(all) != len(serverPorts) || all[0] != 8300 {
		t.Errorf("%v, %v", all, err)
	}
}

func TestProxy_RequiresUpstream(t *testing.T) {
	for _, args := range []string{"", "-upstream-ip 240.0.0.1 -upstream-envoy-id api"} {
		got := clitest.Environment{}.Run(t, append([]string{"troubleshoot", "proxy"}, strings.Fields(args)...)...)
		if got.Code != 1 || got.Out != "" || !strings.HasPrefix(got.Err, "Either -upstream-envoy-id or -upstream-ip is required\n\nUsage: ") {
			t.Errorf("%q: %+v", args, got)
		}
	}
	got := clitest.Environment{}.Run(t, "troubleshoot", "upstreams", "-nosuch")
	if got.Code != 1 || !strings.HasPrefix(got.Err, "Failed to parse args: flag provided but not defined: -nosuch\n") {
		t.Errorf("%+v", got)
	}
}

// selfSigned returns a certificate of service web and its key, valid for one hour from a time.
func selfSigned(t *testing.T, from time.Time) (chain, key string) {
	t.Helper()
	return testkit.PEM(t, testkit.Certificate(t, x509.Certificate{
		NotBefore: from, NotAfter: from.Add(time.Hour),
		URIs: []*url.URL{{Scheme: "spiffe", Host: "11111111-2222-3333-4444-555555555555.consul", Path: "/ns/default/dc/dc1/svc/web"}},
	}, nil))
}

func TestProxy_CertificateNotValid(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	type object = map[string]any
	const now = -time.Minute
	for _, c := range []struct {
		name     string
		from, ca time.Duration // start of the validity relative to now; it lasts one hour
		want     string
	}{
		{"expired", -2 * time.Hour, now, " ! Certificates are not valid\n   -> the certificate of web expired at "},
		{"not yet valid", time.Hour, now, " ! Certificates are not valid\n   -> the certificate of web is not valid before "},
		{"of an expired CA", now, -2 * time.Hour, " ! Certificates are not valid\n   -> the mesh CA certificate expired at "},
		{"valid", now, now, " ✓ Certificates are valid\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ports, err := freeport.Take(1)
			if err != nil {
				t.Fatal(err)
			}
			chain, key := selfSigned(t, time.Now().Add(c.from))
			root, _ := selfSigned(t, time.Now().Add(c.ca))
			text := func(s string) object { return object{"inline_string": s} }
			bootstrap, err := json.Marshal(object{
				"admin": object{"address": object{"socket_address": object{"address": "127.0.0.1", "port_value": ports[0]}}},
				"static_resources": object{"clusters": []any{object{
					"name": "api", "type": "STATIC", "transport_socket": object{"name": "tls", "typed_config": object{
						"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
						"common_tls_context": object{
							"tls_certificates":   []any{object{"certificate_chain": text(chain), "private_key": text(key)}},
							"validation_context": object{"trusted_ca": text(root)},
						},
					}},
				}}},
			})
			if err != nil {
				t.Fatal(err)
			}
			realenvoy.Start(t, bootstrap)
			admin := "127.0.0.1:" + strconv.Itoa(ports[0])
			tick := time.NewTicker(50 * time.Millisecond)
			defer tick.Stop()
			for end := time.Now().Add(time.Minute); ; <-tick.C {
				if r, err := http.Get("http://" + admin + "/ready"); err == nil {
					_ = r.Body.Close()
					break
				} else if time.Now().After(end) {
					t.Fatal(err)
				}
			}
			got := clitest.Environment{}.Run(t, "troubleshoot", "proxy", "-envoy-admin-endpoint", admin, "-upstream-envoy-id", "api")
			if got.Code != 0 || !strings.HasPrefix(got.Out, "==> Validation\n"+c.want) {
				t.Errorf("%+v", got)
			}
		})
	}
}
