package builtinproxy

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

// dial connects to a public listener with client certificates, and returns once data has passed the proxy.
func (a *fakeAgent) dial(t *testing.T, address string, certs ...tls.Certificate) (*tls.Conn, error) {
	t.Helper()
	d := &net.Dialer{Deadline: time.Now().Add(testTimeout)}
	conn, err := tls.DialWithDialer(d, "tcp", address, &tls.Config{InsecureSkipVerify: true, Certificates: certs})
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	_, _ = io.WriteString(conn, "ping")
	if _, err := io.ReadFull(conn, make([]byte, 4)); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// certWith returns a certificate signed by the CA after change, with names that the CA itself would not sign.
func (a *fakeAgent) certWith(change func(*x509.Certificate)) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	a.must(err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(7), NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(time.Hour),
		URIs: []*url.URL{serviceID("web").URI()}, KeyUsage: x509.KeyUsageDigitalSignature, BasicConstraintsValid: true,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	change(template)
	a.mu.Lock()
	defer a.mu.Unlock()
	der, err := a.ca.Sign(a.t.Context(), &a.roots[len(a.roots)-1], template, key.Public())
	a.must(err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func parsed(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil {
		panic(err)
	}
	return u
}

// invalidCerts returns client certificates that must be rejected, by description.
func invalidCerts(t *testing.T, a *fakeAgent) map[string]tls.Certificate {
	web := serviceID("web").URI()
	foreign := serviceID("web")
	foreign.TrustDomain = "ffffffff-0000-4000-8000-000000000001.consul"
	other := newAgent(t)
	return map[string]tls.Certificate{
		"two URIs": a.certWith(func(c *x509.Certificate) { c.URIs = []*url.URL{web, serviceID("admin").URI()} }),
		"the same URI twice": a.certWith(func(c *x509.Certificate) {
			c.URIs = []*url.URL{web, web}
		}),
		"no URI":                           a.certWith(func(c *x509.Certificate) { c.URIs = nil; c.DNSNames = []string{"web.service.consul"} }),
		"a foreign trust domain":           a.certWith(func(c *x509.Certificate) { c.URIs = []*url.URL{foreign.URI()} }),
		"another cluster's CA":             other.certificate(serviceID("web"), time.Hour),
		"another cluster":                  other.certificate(foreign, time.Hour),
		"an expired certificate":           a.certWith(func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Second) }),
		"a certificate of tomorrow":        a.certWith(func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }),
		"a certificate for something else": a.certWith(func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning} }),
		"an agent": a.certWith(func(c *x509.Certificate) {
			c.URIs = []*url.URL{ca.AgentID{TrustDomain: clusterID + ".consul", Datacenter: "dc1", Node: "n1"}.URI()}
		}),
		"the CA":           a.certWith(func(c *x509.Certificate) { c.URIs = []*url.URL{parsed("spiffe://" + clusterID + ".consul")} }),
		"a web page":       a.certWith(func(c *x509.Certificate) { c.URIs = []*url.URL{parsed("https://" + web.Host + web.Path)} }),
		"a longer path":    a.certWith(func(c *x509.Certificate) { c.URIs = []*url.URL{parsed(web.String() + "/svc/admin")} }),
		"a way up":         a.certWith(func(c *x509.Certificate) { c.URIs = []*url.URL{parsed(web.String() + "/../admin")} }),
		"an escaped slash": a.certWith(func(c *x509.Certificate) { c.URIs = []*url.URL{parsed(web.String() + "%2fx")} }),
		"a query":          a.certWith(func(c *x509.Certificate) { c.URIs = []*url.URL{parsed(web.String() + "?x=y")} }),
		"the default partition by name": a.certWith(func(c *x509.Certificate) {
			c.URIs = []*url.URL{parsed("spiffe://" + web.Host + "/ap/default" + web.Path)}
		}),
		"a wildcard": a.certWith(func(c *x509.Certificate) {
			c.URIs = []*url.URL{parsed("spiffe://" + web.Host + "/ns/default/dc/dc1/svc/*")}
		}),
	}
}

func TestCVE_2021_32574_InvalidClientCertificate(t *testing.T) {
	a := newAgent(t)
	in := a.start(Config{Settings: publicFor("api", echo(t, "api"))})
	at := in.at["public listener"]
	for name, cert := range invalidCerts(t, a) {
		t.Run(name, func(t *testing.T) {
			if conn, err := a.dial(t, at, cert); err == nil {
				_ = conn.Close()
				t.Error("it is let in")
			}
		})
	}
	conn, err := a.dial(t, at, a.certificate(serviceID("web"), time.Hour))
	if err != nil {
		t.Fatalf("allowed client: %v", err)
	}
	_ = conn.Close()
}

func TestAttack_NoClientCertificate(t *testing.T) {
	a := newAgent(t)
	in := a.start(Config{Settings: publicFor("api", echo(t, "api"))})
	if conn, err := a.dial(t, in.at["public listener"]); err == nil {
		_ = conn.Close()
		t.Error("it is let in")
	}
}

func TestAttack_OldTLS(t *testing.T) {
	a := newAgent(t)
	in := a.start(Config{Settings: publicFor("api", echo(t, "api"))})
	conn, err := tls.Dial("tcp", in.at["public listener"], &tls.Config{
		InsecureSkipVerify: true, MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11,
		Certificates: []tls.Certificate{a.certificate(serviceID("web"), time.Hour)},
	})
	if err == nil {
		_ = conn.Close()
		t.Error("it is let in")
	}
}

func TestAttack_PlaintextClient(t *testing.T) {
	a := newAgent(t)
	address, got := plainSink(t)
	in := a.start(Config{Settings: publicFor("api", address)})
	tooLong := strings.Repeat("x", meshtls.MaxHandshakeSize+1)
	for _, text := range []string{"GET / HTTP/1.1\r\nHost: api\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "\x00", tooLong} {
		if response, err := call(in.at[PublicListener], text); err == nil && strings.Contains(response, "HTTP/1.1 200") {
			t.Errorf("%.20q is answered: %q", text, response)
		}
	}
	if err := in.stop(); err != nil {
		t.Error(err)
	}
	if got.String() != "" {
		t.Errorf("the service gets %q", got)
	}
}

// A leaf expires with the removal of the signing root.
func TestAttack_LeafOfRemovedRoot(t *testing.T) {
	a := newAgent(t)
	in := a.start(Config{Settings: publicFor("api", echo(t, "api"))})
	old := a.certificate(serviceID("web"), time.Hour)
	letIn := func(cert tls.Certificate) bool {
		conn, err := a.dial(t, in.at[PublicListener], cert)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	}
	a.rotate()
	if !letIn(old) {
		t.Error("an old leaf is refused while its root counts")
	}
	a.change(func() { a.roots = a.roots[1:] })
	testkit.Eventually(t, "the old leaf is rejected", func() bool { return !letIn(old) })
	if !letIn(a.certificate(serviceID("web"), time.Hour)) {
		t.Error("a leaf of the new root is refused")
	}
}

// A cached verification is valid only as long as the certificates.
func TestAttack_CachedLeafExpires(t *testing.T) {
	now := &clock{}
	a := newAgent(t)
	in := a.start(Config{Settings: publicFor("api", echo(t, "api")), Now: now.now})
	letIn := func(cert tls.Certificate) bool {
		conn, err := a.dial(t, in.at[PublicListener], cert)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	}
	web := a.certificate(serviceID("web"), time.Hour)
	for range 2 {
		if !letIn(web) {
			t.Fatal("SAFETY: an allowed client is denied")
		}
	}
	server := a.certWith(func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })
	id := in.proxy.identity
	state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{parseDER(t, server.Certificate[0])}}
	if err := id.ClientTLS(serviceID("web"), "", "").VerifyConnection(state); err != nil {
		t.Fatal(err)
	}
	if err := id.ServerTLS().VerifyConnection(state); err == nil {
		t.Error("what is good for one use is good for the other")
	}
	now.advance(2 * time.Hour)
	if letIn(web) {
		t.Error("an expired leaf is let in that was verified before")
	}
}

func parseDER(t *testing.T, der []byte) *x509.Certificate {
	t.Helper()
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// The certificate of a service does not authenticate any other: neither without the private key, nor with another
// server name in TLS.
func TestAttack_LeafOfAnotherService(t *testing.T) {
	a := newAgent(t)
	a.deny("job", true)
	in := a.start(Config{Settings: publicFor("api", echo(t, "api"))})
	job, web := a.certificate(serviceID("job"), time.Hour), a.certificate(serviceID("web"), time.Hour)
	stolen := tls.Certificate{Certificate: web.Certificate, PrivateKey: job.PrivateKey}
	after := tls.Certificate{Certificate: append(slices.Clone(job.Certificate), web.Certificate...), PrivateKey: job.PrivateKey}
	for name, cert := range map[string]tls.Certificate{
		"its own, which is denied": job, "another's, without its key": stolen, "its own, followed by another's": after,
	} {
		if conn, err := a.dial(t, in.at[PublicListener], cert); err == nil {
			_ = conn.Close()
			t.Errorf("%s: it is let in", name)
		}
	}
	before := tls.Certificate{Certificate: append(slices.Clone(web.Certificate), job.Certificate...), PrivateKey: job.PrivateKey}
	if conn, err := a.dial(t, in.at[PublicListener], before); err == nil {
		_ = conn.Close()
		t.Error("another's, followed by its own: it is let in")
	}
	if conn, err := a.dial(t, in.at[PublicListener], web); err != nil {
		t.Errorf("allowed client: %v", err)
	} else {
		_ = conn.Close()
	}
}

// wrongInstance starts a listener with a certificate at the address of an expected instance, and records the received
// data.
func wrongInstance(t *testing.T, cert tls.Certificate) (address string, got *testkit.Buffer) {
	t.Helper()
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequestClientCert})
	if err != nil {
		t.Fatal(err)
	}
	got = &testkit.Buffer{}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_ = conn.SetDeadline(time.Now().Add(testTimeout))
			_, _ = io.Copy(got, conn)
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() {
		_ = l.Close()
		<-ended
	})
	return l.Addr().String(), got
}

func TestCVE_2021_32574_InvalidServerCertificate(t *testing.T) {
	a := newAgent(t)
	now := &clock{}
	web := a.start(Config{Settings: upstreamTo("web", "api"), Now: now.now})
	impostors := invalidCerts(t, a)
	elsewhere := func(change func(*ca.ServiceID)) tls.Certificate {
		id := serviceID("api")
		change(&id)
		return a.certificate(id, time.Hour)
	}
	impostors["another service"] = a.certificate(serviceID("db"), time.Hour)
	impostors["another namespace"] = elsewhere(func(id *ca.ServiceID) { id.Scope = tenancy.Scope{Partition: "default", Namespace: "team"} })
	impostors["another partition"] = elsewhere(func(id *ca.ServiceID) { id.Scope = tenancy.Scope{Partition: "east", Namespace: "default"} })
	impostors["another datacenter"] = elsewhere(func(id *ca.ServiceID) { id.Datacenter = "dc2" })
	for name, cert := range impostors {
		t.Run(name, func(t *testing.T) {
			address, got := wrongInstance(t, cert)
			a.change(func() { a.instances["api"] = []string{address} })
			testkit.Eventually(t, "a connection from the proxy to the new server", func() bool {
				now.advance(time.Second) // after which one more line may be logged
				text, err := call(web.at["api"], "secret")
				if err == nil {
					t.Fatalf("it answers %q", text)
				}
				return strings.Contains(web.log.String(), address)
			})
			if got.String() != "" {
				t.Errorf("it gets %q", got)
			}
		})
	}
}

// With TLS 1.3 the handshake is complete for the client before the proxy has verified its certificate: no data may be
// forwarded until then.
func TestAttack_DataBeforeAuthorization(t *testing.T) {
	a := newAgent(t)
	a.deny("web", true)
	address, got := plainSink(t)
	in := a.start(Config{Settings: publicFor("api", address)})
	if _, err := a.dial(t, in.at["public listener"], a.certificate(serviceID("web"), time.Hour)); err == nil {
		t.Error("it is let in")
	}
	if err := in.stop(); err != nil {
		t.Error(err)
	}
	if got.String() != "" {
		t.Errorf("the service gets %q", got)
	}
}

// plainSink starts a service that only reads.
func plainSink(t *testing.T) (string, *testkit.Buffer) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	got := &testkit.Buffer{}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.Copy(got, conn)
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String(), got
}

func TestAttack_SlowHandshake(t *testing.T) {
	a := newAgent(t)
	s := publicFor("api", echo(t, "api"))
	s.Public.HandshakeTimeout = 50 * time.Millisecond
	in := a.start(Config{Settings: s})
	conn, err := net.Dial("tcp", in.at["public listener"])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	_, _ = conn.Write([]byte{22, 3, 1}) // the start of a TLS record
	if _, err := io.Copy(io.Discard, conn); err != nil && strings.Contains(err.Error(), "timeout") {
		t.Error(err)
	}
}

func TestAttack_LongHandshake(t *testing.T) {
	a := newAgent(t)
	in := a.start(Config{Settings: publicFor("api", echo(t, "api"))})
	huge := a.certWith(func(c *x509.Certificate) {
		c.ExtraExtensions = append(c.ExtraExtensions, extension(bytes.Repeat([]byte{1}, meshtls.MaxHandshakeSize)))
	})
	if _, err := a.dial(t, in.at["public listener"], huge); err == nil {
		t.Error("it is let in")
	}
	testkit.Eventually(t, "the reason in the proxy's log", func() bool { return strings.Contains(in.log.String(), "exceeds the size limit") })
}

func extension(value []byte) pkix.Extension {
	return pkix.Extension{Id: []int{1, 3, 6, 1, 4, 1, 99999, 1}, Value: value}
}
