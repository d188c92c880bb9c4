package connect

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/agent/servers/serverstest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

const clusterID = "0f1e2d3c-0000-4000-8000-000000000001"

// signer simulates servers that sign certificates. Its fields are guarded by the cluster's mu.
type signer struct {
	*serverstest.Cluster
	root   ca.Root
	index  uint64
	forge  func(*caapi.SignAnswer) // modifies responses of the server at forger
	forger string
	tokens []string // tokens of all requests
	woken  chan struct{}
}

func newSigner(t testing.TB) *signer {
	s := &signer{Cluster: serverstest.New(t), woken: make(chan struct{})}
	s.rotate()
	s.Handle = s.serve
	return s
}

// rotate activates a new root.
func (s *signer) rotate() {
	root, err := ca.BuiltIn{}.NewRoot(s.T.Context(), ca.RootSpec{Settings: ca.Settings{Config: ca.DefaultConfig(), ClusterID: clusterID}, Now: time.Now()})
	if err != nil {
		s.T.Fatal(err)
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.root = root
	s.index += 5
	close(s.woken)
	s.woken = make(chan struct{})
}

func (s *signer) list() caapi.CARootList {
	return caapi.CARootList{
		ActiveRootID: s.root.ID, TrustDomain: s.root.TrustDomain,
		Roots: []caapi.CARoot{{ID: s.root.ID, RootCert: s.root.RootCert, Active: true}},
	}
}

func (s *signer) serve(addr string, r *http.Request) *http.Response {
	switch r.URL.Path {
	case serverport.SignPath:
		return s.sign(addr, r)
	case "/v1/connect/ca/roots":
		return s.roots(r)
	}
	return serverstest.Respond(http.StatusNotFound, "no such path")
}

func (s *signer) sign(addr string, r *http.Request) *http.Response {
	var req caapi.SignRequest
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		return serverstest.Respond(http.StatusBadRequest, err.Error())
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.tokens = append(s.tokens, r.Header.Get("X-Consul-Token"))
	id := ca.AgentID{TrustDomain: s.root.TrustDomain, Partition: req.Partition, Datacenter: req.Datacenter, Node: req.NodeName}
	cert, err := ca.Signer{Provider: ca.BuiltIn{}, Root: &s.root}.SignAgent(r.Context(), []byte(req.CSR), ca.AgentNames{ID: id, DNS: req.DNSSAN, IPs: req.IPSAN}, time.Now())
	if err != nil {
		return serverstest.Respond(http.StatusBadRequest, err.Error())
	}
	a := caapi.SignAnswer{Certificate: cert.Chain, Mesh: s.list(), ManualCARoots: []string{"manual"}, VerifyServerHostname: true}
	if s.forge != nil && addr == s.forger {
		s.forge(&a)
	}
	return serverstest.RespondJSON(a)
}

// roots responds to a blocking query.
func (s *signer) roots(r *http.Request) *http.Response {
	for {
		s.Mu.Lock()
		res, index, woken := serverstest.RespondJSON(s.list()), s.index, s.woken
		s.Mu.Unlock()
		res.Header.Set("X-Consul-Index", strconv.FormatUint(index, 10))
		if r.URL.Query().Get("index") != strconv.FormatUint(index, 10) {
			return res
		}
		select {
		case <-woken:
		case <-time.After(rootsWait):
			return res
		case <-r.Context().Done():
			return serverstest.Respond(http.StatusServiceUnavailable, "")
		}
	}
}

// client is an agent with AutoEncrypt.
type client struct {
	*AutoEncrypt
	all  []Certificates // guarded by AutoEncrypt.mu
	log  *testkit.Buffer
	jump atomic.Int64 // offset of the clock in nanoseconds
}

func newClient(s *signer) *client {
	c := &client{log: &testkit.Buffer{}}
	roots := &Roots{Servers: s.Pool(), Log: serverstest.LoggerTo(c.log)}
	c.AutoEncrypt = &AutoEncrypt{
		Client: s, RetryJoin: []string{"10.0.0.1"}, ServerPort: 8300, NodeName: "n1", Datacenter: "dc1",
		DNSSAN: []string{"n1.example.com"}, IPSAN: []net.IP{net.IPv4(10, 0, 0, 7)},
		Token: func() logging.Secret { return "s3cret" },
		Use: func(o Certificates) error {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.all = append(c.all, o)
			return nil
		},
		Roots: roots, Log: serverstest.LoggerTo(c.log),
		Now: func() time.Time { return time.Now().Round(0).Add(time.Duration(c.jump.Load())) },
	}
	return c
}

// got returns all certificates so far.
func (c *client) got() []Certificates {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.all)
}

// newClientWithCertificate returns a client with its first certificate and running tasks.
func newClientWithCertificate(t testing.TB, s *signer) (c *client, stop func()) {
	t.Helper()
	c = newClient(s)
	if err := c.RequestCertificate(t.Context()); err != nil {
		t.Fatal(err)
	}
	one, two := serverstest.Run(t, c.Roots.Run), serverstest.Run(t, c.Run)
	synctest.Wait()
	return c, func() { one(); two() }
}

func TestAutoEncrypt_RequestCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSigner(t)
		c := newClient(s)
		if err := c.RequestCertificate(t.Context()); err != nil {
			t.Fatal(err)
		}
		got := c.got()[0]
		if string(got.ManualRoots[0]) != "manual" || string(got.MeshRoots[0]) != s.root.RootCert || !got.VerifyServerHostname {
			t.Errorf("got %+v", got)
		}
		if !got.NotAfter.Equal(time.Now().Add(72 * time.Hour)) {
			t.Errorf("valid until %v", got.NotAfter)
		}
		if !slices.Equal(s.tokens, []string{"s3cret"}) {
			t.Errorf("sent tokens %q", s.tokens)
		}
		const released = `msg="automatically upgraded to TLS` // tools search for these words directly after the module
		if text := c.log.String(); !strings.Contains(text, released) || strings.Contains(text, "s3cret") {
			t.Errorf("the log says %s", text)
		}
	})
}

func TestAutoEncrypt_MissingNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(newSigner(t))
		if err := c.RequestCertificate(t.Context()); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(c.log.String(), "lacks names") {
			t.Errorf("the log says %s", c.log.String())
		}
		leaf := &x509.Certificate{DNSNames: []string{"localhost", "n1"}, IPAddresses: []net.IP{net.IPv4(10, 0, 0, 1)}}
		c.DNSSAN, c.IPSAN = []string{"n1", "n2"}, []net.IP{net.IPv4(10, 0, 0, 1), net.IPv4(10, 0, 0, 2)}
		c.scheduleRenewal(leaf, caapi.CARootList{})
		if !strings.Contains(c.log.String(), `names="[n2 10.0.0.2]"`) {
			t.Errorf("the log says %s", c.log.String())
		}
	})
}

func TestAutoEncrypt_Retries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSigner(t)
		s.Down[""] = true
		c := newClient(s)
		done := make(chan error)
		go func() { done <- c.RequestCertificate(t.Context()) }()
		backoff.For(t.Context(), time.Hour)
		synctest.Wait()
		tries := s.Count(serverport.SignPath)
		if tries < 60 || tries > 200 {
			t.Errorf("%d tries in an hour", tries)
		}
		for _, line := range []string{
			`msg="AutoEncrypt.Sign RPC failed" addr=10.0.0.1:8300 error="connection refused"`,
			`msg="No servers successfully responded to the auto-encrypt request; retrying"`,
		} {
			if !strings.Contains(c.log.String(), line) {
				t.Errorf("the log does not say %s", line)
			}
		}
		s.With(func(c *serverstest.Cluster) { c.Down[""] = false })
		if err := <-done; err != nil || len(c.got()) != 1 {
			t.Errorf("got %v, %d certificates", err, len(c.got()))
		}
	})
}

func TestAutoEncrypt_Interrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSigner(t)
		s.Down[""] = true
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		err := newClient(s).RequestCertificate(ctx)
		if !errors.Is(err, ErrInterrupted) || err.Error() != "interrupted during retrieval of auto-encrypt certificates" {
			t.Errorf("got %v", err)
		}
	})
}

func TestAutoEncrypt_ServerAddresses(t *testing.T) {
	c := newClient(newSigner(t))
	c.ServerPort = 7300
	c.Lookup = func(_ context.Context, name string) ([]netip.Addr, error) {
		if name == "servers.example.com" {
			return []netip.Addr{netip.MustParseAddr("10.1.0.1"), netip.MustParseAddr("::ffff:10.1.0.2"), netip.MustParseAddr("fd00::1")}, nil
		}
		return nil, errors.New("no such host")
	}
	c.Discover = func(_ context.Context, entry string) ([]string, error) {
		if entry == "provider=aws tag_key=role" {
			return []string{"10.2.0.1", "10.2.0.2"}, nil
		}
		return nil, errors.New("discover: unknown provider bogus")
	}
	tests := []struct {
		entry string
		want  []string
	}{
		{"10.0.0.1", []string{"10.0.0.1:7300"}},
		{"10.0.0.1:8301", []string{"10.0.0.1:7300"}},
		{"fd00::7", []string{"[fd00::7]:7300"}},
		{"[fd00::7]", []string{"[fd00::7]:7300"}},
		{"[fd00::7]:8301", []string{"[fd00::7]:7300"}},
		{"servers.example.com", []string{"10.1.0.1:7300", "10.1.0.2:7300", "[fd00::1]:7300"}},
		{"servers.example.com:8301", []string{"10.1.0.1:7300", "10.1.0.2:7300", "[fd00::1]:7300"}},
		{"provider=aws tag_key=role", []string{"10.2.0.1:7300", "10.2.0.2:7300"}},
		{"provider=bogus", nil},
		{"nowhere.example.com", nil},
	}
	for _, tc := range tests {
		t.Run(tc.entry, func(t *testing.T) {
			c.RetryJoin = []string{tc.entry, tc.entry}
			got := c.addrs(t.Context())
			slices.Sort(got)
			if !slices.Equal(got, tc.want) {
				t.Errorf("got %q", got)
			}
		})
	}
	c.Servers = func() []string { return []string{"10.9.0.1:8300"} }
	c.RetryJoin = []string{"10.0.0.1"}
	if got := c.addrs(t.Context()); !slices.Equal(got, []string{"10.9.0.1:8300", "10.0.0.1:7300"}) {
		t.Errorf("with gossip: %q", got)
	}
	c.Discover, c.RetryJoin = nil, []string{"provider=aws x=y"}
	c.addrs(t.Context())
	if !strings.Contains(c.log.String(), `error="discover: unknown provider aws"`) {
		t.Errorf("the log says %s", c.log)
	}
}

func TestAutoEncrypt_RenewalTime(t *testing.T) {
	tier.In(t, "ci:long")
	synctest.Test(t, func(t *testing.T) {
		s := newSigner(t)
		c, stop := newClientWithCertificate(t, s)
		defer stop()
		for n := 1; n <= 2; n++ {
			left := c.untilRenewal()
			if left < 41*time.Hour || left > 48*time.Hour {
				t.Fatalf("certificate %d is renewed in %v", n, left)
			}
			backoff.For(t.Context(), left-time.Second)
			synctest.Wait()
			if len(c.got()) != n {
				t.Fatalf("%d certificates before the time of number %d", len(c.got()), n+1)
			}
			backoff.For(t.Context(), 2*time.Second)
			synctest.Wait()
			if len(c.got()) != n+1 {
				t.Fatalf("%d certificates after it", len(c.got()))
			}
		}
	})
}

func TestAutoEncrypt_ClockStep(t *testing.T) {
	tests := []struct {
		name    string
		jump    time.Duration
		renewed bool
	}{
		{"over the end of the certificate", 100 * time.Hour, true},
		{"over the time to renew", 50 * time.Hour, true},
		{"a little ahead", 10 * time.Hour, false},
		{"a little back", -30 * time.Second, false},
		{"an hour back", -time.Hour, true},
		{"to before the certificate", -1000 * time.Hour, true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSigner(t)
				c, stop := newClientWithCertificate(t, s)
				backoff.For(t.Context(), 3*time.Hour)
				stop()
				c.jump.Store(int64(tc.jump))
				defer serverstest.Run(t, c.Run)()
				backoff.For(t.Context(), 2*clockInterval)
				synctest.Wait()
				want := 1
				if tc.renewed {
					want = 2
				}
				if len(c.got()) != want {
					t.Errorf("%d certificates, want %d", len(c.got()), want)
				}
				backoff.For(t.Context(), time.Hour)
				if len(c.got()) != want {
					t.Errorf("%d certificates an hour later: clocks that differ renew for ever", len(c.got()))
				}
			})
		})
	}
}

// Timers stop while a machine sleeps: the certificate is renewed by the time of day, within seconds.
func TestAutoEncrypt_RenewsWhenTheMachineWakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stop := newClientWithCertificate(t, newSigner(t))
		defer stop()
		backoff.For(t.Context(), time.Hour)
		c.jump.Store(int64(100 * time.Hour)) // no timer has expired
		backoff.For(t.Context(), 2*time.Second)
		synctest.Wait()
		if n := len(c.got()); n != 2 {
			t.Errorf("%d certificates two seconds after the machine woke", n)
		}
	})
}

func TestAutoEncrypt_ExpiredDuringOutage(t *testing.T) {
	tier.In(t, "ci:long")
	synctest.Test(t, func(t *testing.T) {
		s := newSigner(t)
		c, stop := newClientWithCertificate(t, s)
		defer stop()
		s.With(func(c *serverstest.Cluster) { c.Down[""] = true })
		backoff.For(t.Context(), 75*time.Hour)
		if len(c.got()) != 1 {
			t.Fatalf("%d certificates", len(c.got()))
		}
		s.With(func(c *serverstest.Cluster) { c.Down[""] = false })
		backoff.For(t.Context(), 2*maxRetryWait)
		synctest.Wait()
		if len(c.got()) != 2 || !c.got()[1].NotAfter.After(time.Now().Add(71*time.Hour)) {
			t.Errorf("%d certificates", len(c.got()))
		}
	})
}

func TestAutoEncrypt_RootChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSigner(t)
		c, stop := newClientWithCertificate(t, s)
		defer stop()
		backoff.For(t.Context(), time.Hour)
		s.rotate()
		backoff.For(t.Context(), renewalJitter+time.Second)
		synctest.Wait()
		if len(c.got()) != 2 || string(c.got()[1].MeshRoots[0]) != s.root.RootCert {
			t.Errorf("%d certificates", len(c.got()))
		}
		backoff.For(t.Context(), time.Hour)
		if len(c.got()) != 2 {
			t.Errorf("%d certificates an hour later", len(c.got()))
		}
	})
}

func TestAutoEncrypt_RejectedCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSigner(t)
		c, stop := newClientWithCertificate(t, s)
		defer stop()
		c.Roots.recordRejection(serverstest.ErrRefused) // a refused TCP connection is not a rejected certificate
		synctest.Wait()
		if len(c.got()) != 1 {
			t.Fatalf("%d certificates after an outage", len(c.got()))
		}
		c.Roots.recordRejection(&net.OpError{Op: "remote error", Err: errors.New("tls: expired certificate")})
		synctest.Wait()
		if len(c.got()) != 2 {
			t.Errorf("%d certificates after a refusal", len(c.got()))
		}
	})
}

// Responses for another agent are rejected, and the next server is used.
func TestAttack_CertificateOfAnotherAgent(t *testing.T) {
	other, err := ca.BuiltIn{}.NewRoot(t.Context(), ca.RootSpec{Settings: ca.Settings{Config: ca.DefaultConfig(), ClusterID: "ffffffff-0000-4000-8000-000000000001"}, Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	signed := func(t *testing.T, root ca.Root, node string) string {
		csr, _, err := ca.NewCSR()
		if err != nil {
			t.Fatal(err)
		}
		id := ca.AgentID{TrustDomain: root.TrustDomain, Datacenter: "dc1", Node: node}
		cert, err := ca.Signer{Provider: ca.BuiltIn{}, Root: &root}.SignAgent(t.Context(), csr, ca.AgentNames{ID: id}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return cert.Chain
	}
	tests := map[string]func(*testing.T, *signer, *caapi.SignAnswer){
		"nothing":         func(_ *testing.T, _ *signer, a *caapi.SignAnswer) { *a = caapi.SignAnswer{} },
		"no certificate":  func(_ *testing.T, _ *signer, a *caapi.SignAnswer) { a.Certificate = "hello" },
		"another's key":   func(t *testing.T, s *signer, a *caapi.SignAnswer) { a.Certificate = signed(t, s.root, "n1") },
		"no roots":        func(_ *testing.T, _ *signer, a *caapi.SignAnswer) { a.Mesh.Roots = nil },
		"foreign roots":   func(_ *testing.T, _ *signer, a *caapi.SignAnswer) { a.Mesh.Roots[0].RootCert = other.RootCert },
		"foreign domain":  func(_ *testing.T, _ *signer, a *caapi.SignAnswer) { a.Mesh.TrustDomain = other.TrustDomain },
		"the root itself": func(_ *testing.T, s *signer, a *caapi.SignAnswer) { a.Certificate = s.root.RootCert },
	}
	for name, forge := range tests {
		t.Run(name, func(t *testing.T) {
			s := newSigner(t)
			s.forger = "10.0.0.1:8300"
			s.forge = func(a *caapi.SignAnswer) { forge(t, s, a) }
			c := newClient(s)
			if c.attempt(t.Context()) || len(c.got()) > 0 || !strings.Contains(c.log.String(), "does not match the request") {
				t.Fatalf("it was taken: %s", c.log)
			}
			c.RetryJoin = []string{"10.0.0.1", "10.0.0.2"}
			if !c.attempt(t.Context()) || len(c.got()) != 1 {
				t.Errorf("the other server was not asked: %s", c.log)
			}
		})
	}
}

func TestAutoEncrypt_UseFails(t *testing.T) {
	s := newSigner(t)
	c := newClient(s)
	c.Use = func(Certificates) error { return errors.New("no") }
	if c.attempt(t.Context()) || !c.renewAt.IsZero() {
		t.Error("it was taken")
	}
}

func TestRoots_FollowServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSigner(t)
		r := &Roots{Servers: s.Pool(), Log: serverstest.LoggerTo(&testkit.Buffer{})}
		if _, _, err := r.List(t.Context(), acl.Caller{}, operation.Read{}); err == nil {
			t.Error("roots before any server was asked")
		}
		defer serverstest.Run(t, r.Run)()
		synctest.Wait()
		list, m, err := r.List(t.Context(), acl.Caller{}, operation.Read{})
		if err != nil || list.ActiveRootID != s.root.ID || m.Index != 5 {
			t.Fatalf("got %+v, %+v, %v", list, m, err)
		}
		began := time.Now()
		if _, _, err := r.List(t.Context(), acl.Caller{}, operation.Read{MinIndex: 5, MaxWait: time.Minute}); err != nil || time.Since(began) != time.Minute {
			t.Errorf("a wait for nothing took %v, %v", time.Since(began), err)
		}
		go s.rotate()
		list, m, err = r.List(t.Context(), acl.Caller{}, operation.Read{MinIndex: 5})
		if err != nil || list.ActiveRootID != s.root.ID || m.Index != 10 {
			t.Errorf("got %+v, %+v, %v", list, m, err)
		}
		backoff.For(t.Context(), 24*time.Hour)
		if n := s.Count("/v1/connect/ca/roots"); n > 24*14 {
			t.Errorf("%d questions in a day", n)
		}
	})
}
