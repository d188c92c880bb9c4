package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/test/support/testkit"
)

func newCA(t *testing.T, name string, parent *tls.Certificate, usages ...x509.ExtKeyUsage) *tls.Certificate {
	t.Helper()
	return testkit.Certificate(t, x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, ExtKeyUsage: usages,
	}, parent)
}

// loadWithCertificate loads an agent that trusts root, and returns its warnings about tls.internal_rpc.
func loadWithCertificate(t *testing.T, settings string, root, issuer *tls.Certificate, leaf x509.Certificate) (Config, string) {
	t.Helper()
	rootPEM, _ := testkit.PEM(t, root)
	issuerPEM, _ := testkit.PEM(t, issuer)
	leafPEM, key := testkit.PEM(t, testkit.Certificate(t, leaf, issuer))
	dir := write(t, map[string]string{"ca.pem": rootPEM, "cert.pem": leafPEM + issuerPEM, "key.pem": key})
	files := fmt.Sprintf(`tls { defaults { ca_file = "%[1]s/ca.pem" cert_file = "%[1]s/cert.pem" key_file = "%[1]s/key.pem" } }`, dir)
	c, warnings := load(t, "-data-dir=/d", "-hcl", files, "-hcl", settings)
	return c, strings.Join(warnings, "\n")
}

// replicates reports whether two servers with the configuration c can exchange a byte on a raft connection.
func replicates(t *testing.T, c Config) bool {
	t.Helper()
	files, err := RPCTLS(c)
	if err != nil {
		t.Fatal(err)
	}
	settings, err := serverport.NewTLS(files)
	if err != nil {
		t.Fatal(err)
	}
	port, err := serverport.Listen("127.0.0.1:0", settings, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	layer := port.Raft(nil)
	go func() {
		if conn, err := layer.Accept(); err == nil {
			conn.Write([]byte{1})
		}
	}()

	conn, err := layer.Dial(raft.ServerAddress(port.Addr().String()), time.Minute)
	if err != nil {
		return false
	}
	defer conn.Close()
	_, err = conn.Read(make([]byte, 1))
	return err == nil
}

const requireTLS = ` tls { internal_rpc { verify_outgoing = true } }`

// A server has a warning about its certificate if and only if raft cannot connect.
func TestLoad_ServerCertificate(t *testing.T) {
	root := newCA(t, "root", nil)
	names := func(names ...string) x509.Certificate { return x509.Certificate{DNSNames: names} }
	usages := func(usages ...x509.ExtKeyUsage) x509.Certificate {
		return x509.Certificate{DNSNames: []string{"server.dc1.consul"}, ExtKeyUsage: usages}
	}
	valid := func(from, to int) x509.Certificate {
		c := usages()
		c.NotBefore, c.NotAfter = time.Now().AddDate(0, 0, from), time.Now().AddDate(0, 0, to)
		return c
	}
	for _, tc := range []struct {
		name, settings, want string
		leaf                 x509.Certificate
		issuer               *tls.Certificate // nil is root
	}{
		{name: "both usages", leaf: usages(x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)},
		{name: "any usage", leaf: usages(x509.ExtKeyUsageAny)},
		{name: "upper case", leaf: names("Server.DC1.consul")},
		{name: "an intermediate", leaf: usages(), issuer: newCA(t, "intermediate", root)},
		{name: "its own domain", settings: `datacenter = "EU" domain = "mesh."`, leaf: names("server.eu.mesh")},
		{name: "no clientAuth", leaf: usages(x509.ExtKeyUsageServerAuth), want: "usage clientAuth"},
		{name: "no serverAuth", leaf: usages(x509.ExtKeyUsageClientAuth), want: "usage serverAuth"},
		{name: "a CA without clientAuth", leaf: usages(), issuer: newCA(t, "web", root, x509.ExtKeyUsageServerAuth), want: "usage clientAuth"},
		{name: "another datacenter", settings: `datacenter = "dc2"`, leaf: usages(), want: "name server.dc2.consul"},
		{name: "another domain", settings: `domain = "mesh"`, leaf: usages(), want: "name server.dc1.mesh"},
		{name: "a wildcard", leaf: names("*.dc1.consul"), want: "only *.dc1.consul"},
		{name: "a client's", leaf: names("client.dc1.consul"), want: "name server.dc1.consul"},
		{name: "a common name", leaf: x509.Certificate{Subject: pkix.Name{CommonName: "server.dc1.consul"}}, want: "common name does not count"},
		{name: "expired", leaf: valid(-2, -1), want: "cert.pem expired at"},
		{name: "not yet valid", leaf: valid(1, 2), want: "is not valid before"},
		{name: "another CA", leaf: usages(), issuer: newCA(t, "other", nil), want: `issuer is "CN=other"`},
		{name: "two faults", leaf: x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}, want: "count), and lacks"},
	} {
		c, got := loadWithCertificate(t, "server = true "+tc.settings+requireTLS, root, cmp.Or(tc.issuer, root), tc.leaf)
		if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%s: the warnings are %q, want %q", tc.name, got, tc.want)
		}
		if works := replicates(t, c); works != (got == "") {
			t.Errorf("%s: replicates() = %t with the warnings %q", tc.name, works, got)
		}
	}

	rootPEM, _ := testkit.PEM(t, root)
	onlyCA := `tls { defaults { ca_file = "` + write(t, map[string]string{"ca.pem": rootPEM}) + `/ca.pem" } }`
	_, got := load(t, "-data-dir=/d", "-server", "-hcl", onlyCA, "-hcl", requireTLS)
	if !strings.Contains(fmt.Sprint(got), "cert_file is missing") {
		t.Errorf("without a certificate the warnings are %q, want one", got)
	}
}

func TestLoad_ClientCertificate(t *testing.T) {
	root := newCA(t, "root", nil)
	for _, tc := range []struct {
		name, settings, want string
		usage                x509.ExtKeyUsage
	}{
		{name: "client.dc1.consul", usage: x509.ExtKeyUsageClientAuth, settings: requireTLS},
		{name: "server.dc1.consul", usage: x509.ExtKeyUsageClientAuth, settings: requireTLS},
		{name: "client.dc1.consul", usage: x509.ExtKeyUsageServerAuth, settings: requireTLS, want: "usage clientAuth"},
		{name: "client.dc2.consul", usage: x509.ExtKeyUsageClientAuth, settings: requireTLS, want: "name client.dc1.consul"},
		{name: "only-for-https.example", usage: x509.ExtKeyUsageServerAuth},
	} {
		leaf := x509.Certificate{DNSNames: []string{tc.name}, ExtKeyUsage: []x509.ExtKeyUsage{tc.usage}}
		if _, got := loadWithCertificate(t, tc.settings, root, root, leaf); (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%s with %v: the warnings are %q, want %q", tc.name, tc.usage, got, tc.want)
		}
	}
}
