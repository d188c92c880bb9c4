package ecsserver

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/ca"
)

func TestRenewCA_EitherCertificateVerifies(t *testing.T) {
	now := time.Now()
	old, err := ca.NewAgentCA(now.Add(-caLife/2-day), caLife)
	if err != nil {
		t.Fatal(err)
	}
	if early, err := renewCA(string(old.Cert), string(old.Key), now.Add(-2*day)); early != "" || err != nil {
		t.Errorf("renewCA before half of the lifetime = %q, %v, want nothing", early, err)
	}
	renewed, err := renewCA(string(old.Cert), string(old.Key), now)
	if err != nil {
		t.Fatal(err)
	}
	authority, err := ca.LoadAgentCA(ca.Pair{Cert: []byte(renewed), Key: old.Key})
	if err != nil {
		t.Fatal(err)
	}
	server, err := authority.Server(ca.ServerNames{Datacenter: "dc1"}, now, serverLife)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(server.Cert, []byte(server.Key))
	if err != nil {
		t.Fatal(err)
	}
	for _, root := range []string{string(old.Cert), renewed} {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(root))
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots}); err != nil {
			t.Error(err)
		}
	}
	if got := (&credentials{caCert: []byte(renewed)}).expiry(); got.Before(now.Add(caLife - day)) {
		t.Errorf("the renewed CA expires at %v, want in ten years", got)
	}
	if got := (&credentials{caCert: []byte(renewed), server: server}).expiry(); !got.Equal(pair.Leaf.NotAfter) {
		t.Errorf("expiry() = %v, want the server's %v", got, pair.Leaf.NotAfter)
	}
}

func TestSumMetrics(t *testing.T) {
	got, err := sumMetrics(strings.NewReader(`consul_acl_authmethod_login_count{method="a",outcome="ok"} 9
consul_acl_authmethod_login_sum{method="a",outcome="denied"} 0.5
consul_acl_authmethod_login_count{method="a",outcome="denied"} 2
consul_acl_authmethod_login_count{method="b",outcome="throttled"} 1
consul_findings{code="revision-withdrawn",severity="error"} 1
consul_findings{code="revision-withdrawn-needs-stop",severity="error"} 1
consul_findings{code="revision-fails",severity="error"} 4
consul_lasting_error{subject="service api"} 1
consul_lasting_errors 1
`))
	if want := (totals{refusedLogins: 3, withdrawnRevisions: 2, lastingErrors: 1}); got != want || err != nil {
		t.Errorf("sumMetrics() = %+v, %v, want %+v", got, err, want)
	}
}
