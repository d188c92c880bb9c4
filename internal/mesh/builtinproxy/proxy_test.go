package builtinproxy

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func TestProxy_CallThroughTwoProxies(t *testing.T) {
	p := newProxyPair(t)
	got, err := call(p.web.at["api"], "hello ")
	if err != nil || got != "hello api" {
		t.Fatalf("got %q, %v", got, err)
	}
	for _, line := range []string{
		"[INFO]  Parsed TLS identity: uri=spiffe://" + clusterID + ".consul/ns/default/dc/dc1/svc/api",
		"[INFO]  Proxy loaded config and ready to serve",
		`[INFO]  Starting listener: listener="public listener" bind_addr=127.0.0.1:`,
	} {
		if !strings.Contains(p.api.log.String(), line) {
			t.Errorf("the log lacks %q", line)
		}
	}
	testkit.Eventually(t, "the end of the connection", func() bool {
		return p.web.proxy.connections.count() == 0 && p.api.proxy.connections.count() == 0
	})
}

// The catalog ignores the case of service names; certificates have the name as it was registered.
func TestUpstream_ServiceNameInAnotherCase(t *testing.T) {
	a := newAgent(t)
	web := a.start(Config{Settings: upstreamTo("web", "api")})
	address, got := wrongInstance(t, a.certificate(serviceID("API"), time.Hour))
	a.change(func() { a.instances["api"] = []string{address} })
	testkit.Eventually(t, "a call to arrive", func() bool {
		_, err := call(web.at["api"], "hello")
		return err == nil && strings.Contains(got.String(), "hello")
	})
}

func TestProxy_RebuiltCluster(t *testing.T) {
	p := newProxyPair(t)
	if _, err := call(p.web.at["api"], "hello"); err != nil {
		t.Fatal(err)
	}
	p.agent.change(func() { p.agent.down = true })
	testkit.Eventually(t, "the change in both proxies", func() bool {
		const failure = "the agent is not responding"
		return strings.Contains(p.web.log.String(), failure) && strings.Contains(p.api.log.String(), failure)
	})
	p.agent.rebuildCluster()
	testkit.Eventually(t, "a call to arrive", func() bool {
		got, err := call(p.web.at["api"], "hello ")
		return err == nil && got == "hello api" && strings.Contains(p.api.log.String(), "uri=spiffe://"+p.agent.cluster)
	})
	testkit.Eventually(t, "the log line of the end",
		func() bool { return strings.Contains(p.web.log.String(), "the agent is responding again") })
}

func TestProxy_LargeTransfer(t *testing.T) {
	p := newProxyPair(t)
	sent := make([]byte, 8<<20)
	_, _ = rand.Read(sent)
	got, err := call(p.web.at["api"], string(sent))
	if err != nil || !bytes.Equal([]byte(got), append(sent, "api"...)) {
		t.Fatalf("%d bytes of %d come back, %v", len(got), len(sent), err)
	}
}

func TestProxy_LocalServiceAtUnixSocket(t *testing.T) {
	a := newAgent(t)
	dir := t.TempDir()
	local, err := net.Listen("unix", filepath.Join(dir, "api"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = local.Close() })
	settings := publicFor("api", "")
	settings.Public.Local = Address{Network: "unix", Addr: local.Addr().String()}
	in := a.start(Config{Settings: settings})
	a.change(func() { a.instances["api"] = []string{in.at["public listener"]} })
	s := upstreamTo("web", "api")
	s.Upstreams[0].Bind = Address{Network: "unix", Addr: filepath.Join(dir, "up"), Mode: 0o600}
	a.start(Config{Settings: s})
	conn, err := net.Dial("unix", filepath.Join(dir, "up"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, "ping")
	other, err := local.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	got := make([]byte, 4)
	if _, err := io.ReadFull(other, got); err != nil || string(got) != "ping" {
		t.Fatalf("got %q, %v", got, err)
	}
}

func TestUpstream_RoundRobin(t *testing.T) {
	a := newAgent(t)
	var addresses []string
	for _, name := range []string{"one", "two", "three"} {
		addresses = append(addresses, a.start(Config{Settings: publicFor("api", echo(t, name))}).at["public listener"])
	}
	a.change(func() { a.instances["api"] = addresses })
	web := a.start(Config{Settings: upstreamTo("web", "api")})
	times := map[string]int{}
	for range 9 {
		got, err := call(web.at["api"], "")
		if err != nil {
			t.Fatal(err)
		}
		times[got]++
	}
	if times["one"] != 3 || times["two"] != 3 || times["three"] != 3 {
		t.Errorf("got %v", times)
	}
}

func TestUpstream_UnreachableInstance(t *testing.T) {
	p := newProxyPair(t)
	dead, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = dead.Close()
	p.agent.change(func() { p.agent.instances["api"] = []string{dead.Addr().String(), p.agent.instances["api"][0]} })
	for range 6 {
		if got, err := call(p.web.at["api"], "x"); err != nil || got != "xapi" {
			t.Fatalf("got %q, %v", got, err)
		}
	}
}

func TestUpstream_NoInstance(t *testing.T) {
	a := newAgent(t)
	web := a.start(Config{Settings: upstreamTo("web", "api")})
	if got, err := call(web.at["api"], "x"); err == nil {
		t.Errorf("got %q", got)
	}
}

func TestIntention_ClosesOpenConnections(t *testing.T) {
	p := newProxyPair(t)
	conn, err := net.Dial("tcp", p.web.at["api"])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	ping := func() error {
		if _, err := io.WriteString(conn, "ping"); err != nil {
			return err
		}
		_, err := io.ReadFull(conn, make([]byte, 4))
		return err
	}
	if err := ping(); err != nil {
		t.Fatal(err)
	}
	p.agent.deny("other", true) // an intention for another service
	if err := ping(); err != nil {
		t.Fatal(err)
	}
	p.agent.deny("web", true)
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Fatal("the connection goes on")
	}
	if got, err := call(p.web.at["api"], "x"); err == nil && got != "" {
		t.Errorf("a new connection gets %q", got)
	}
	p.agent.deny("web", false)
	testkit.Eventually(t, "a permitted request", func() bool {
		got, err := call(p.web.at["api"], "x")
		return err == nil && got == "xapi"
	})
}

// A leaf is valid days longer than its token; the connections of the proxy must not be.
func TestToken_DeniedClosesConnections(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	for _, service := range []string{"web", "api"} { // the client and the server side
		t.Run(service, func(t *testing.T) {
			p := newProxyPair(t)
			conn, err := net.Dial("tcp", p.web.at["api"])
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(testTimeout))
			ping := func() error {
				if _, err := io.WriteString(conn, "ping"); err != nil {
					return err
				}
				_, err := io.ReadFull(conn, make([]byte, 4))
				return err
			}
			if err := ping(); err != nil {
				t.Fatal(err)
			}
			proxy := map[string]*runningProxy{"web": p.web, "api": p.api}[service]
			const outage = "Permission denied: token with AccessorID 'primary-dc-down' lacks permission 'service:write'"
			p.agent.refuse(service, outage)
			testkit.Eventually(t, "the change in the proxy", func() bool { return strings.Contains(proxy.log.String(), "primary-dc-down") })
			if err := ping(); err != nil {
				t.Errorf("while the token cannot be verified: %v", err)
			}
			p.agent.refuse(service, acl.ErrLost.Error())
			testkit.Eventually(t, "the second change in the proxy", func() bool { return strings.Contains(proxy.log.String(), acl.ErrLost.Error()) })
			if err := ping(); err != nil {
				t.Errorf("servers have lost the token: %v", err)
			}
			p.agent.refuse(service, "ACL not found")
			if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the connection goes on: %v", err)
			}
			if got, err := call(p.web.at["api"], "x"); err == nil && got != "" {
				t.Errorf("a new connection gets %q", got)
			}
			p.agent.refuse(service, "")
			testkit.Eventually(t, "the token is valid again", func() bool {
				got, err := call(p.web.at["api"], "x")
				return err == nil && got == "xapi"
			})
		})
	}
}

func TestIntention_OpenConnectionsDuringOutage(t *testing.T) {
	p := newProxyPair(t)
	if _, err := call(p.web.at["api"], "x"); err != nil {
		t.Fatal(err)
	}
	p.agent.setDown(true)
	testkit.Eventually(t, "the change in the proxy",
		func() bool { return strings.Contains(p.api.log.String(), "the agent is not responding") })
	if got, err := call(p.web.at["api"], "x"); err != nil || got != "xapi" {
		t.Errorf("SAFETY: a client allowed before gets %q, %v", got, err)
	}
}

// During an outage of the servers, decisions use the last known intentions, also for services that never connected
// before.
func TestIntention_NewConnectionsDuringOutage(t *testing.T) {
	a := newAgent(t)
	a.deny("job", true)
	in := a.start(Config{Settings: publicFor("api", echo(t, "api"))})
	a.setDown(true)
	for name, allowed := range map[string]bool{"web": true, "job": false} {
		conn, err := a.dial(t, in.at[PublicListener], a.certificate(serviceID(name), time.Hour))
		if err == nil {
			_ = conn.Close()
		}
		if (err == nil) != allowed {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// clock is the real time plus an offset.
type clock struct{ ahead atomic.Int64 }

func (c *clock) now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

func (c *clock) advance(d time.Duration) { c.ahead.Add(int64(d)) }

func TestTLS_MeshEntrySettings(t *testing.T) {
	p := newProxyPair(t)
	web := p.agent.certificate(serviceID("web"), time.Hour)
	speaks := func(maxVersion uint16, suites ...uint16) bool {
		conn, err := tls.Dial("tcp", p.api.at[PublicListener], &tls.Config{
			InsecureSkipVerify: true, Certificates: []tls.Certificate{web}, MaxVersion: maxVersion, CipherSuites: suites,
		})
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	}
	calls := func() bool {
		got, err := call(p.web.at["api"], "x")
		return err == nil && got == "xapi"
	}
	bound := func(in, out *configentry.DirectionalTLS) {
		p.agent.change(func() {
			p.agent.mesh = &configentry.Mesh{TLS: &configentry.MeshTLS{Incoming: in, Outgoing: out}}
		})
	}
	if !speaks(tls.VersionTLS12) {
		t.Error("TLS 1.2 is refused without bounds")
	}
	bound(&configentry.DirectionalTLS{TLSMinVersion: "TLSv1_3"}, nil)
	testkit.Eventually(t, "a rejected TLS 1.2 connection", func() bool { return !speaks(tls.VersionTLS12) })
	if !speaks(tls.VersionTLS13) || !calls() {
		t.Error("TLS 1.3 is refused too")
	}
	bound(&configentry.DirectionalTLS{TLSMinVersion: "TLSv1_3"}, &configentry.DirectionalTLS{TLSMaxVersion: "TLSv1_2"})
	testkit.Eventually(t, "upstream calls with TLS 1.2 only", func() bool { return !calls() })
	bound(&configentry.DirectionalTLS{TLSMinVersion: "TLSv1_0", CipherSuites: []string{"ECDHE-ECDSA-AES256-GCM-SHA384"}}, nil)
	testkit.Eventually(t, "an accepted TLS 1.2 connection", func() bool { return speaks(tls.VersionTLS12) && calls() })
	if speaks(tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256) {
		t.Error("a suite is taken that is none of the entry's")
	}
	if speaks(tls.VersionTLS11) {
		t.Error("TLS 1.1 is taken where the entry allows it")
	}
}

func TestAgent_TooOld(t *testing.T) {
	unknown := func(context.Context, string) (io.ReadCloser, error) {
		return nil, api.StatusError{Code: http.StatusNotFound, Body: "Invalid URL path: not a recognized HTTP API endpoint"}
	}
	p := New(Config{Agent: unknown, Settings: publicFor("api", "127.0.0.1:1"), Log: discard()})
	if err := p.Run(t.Context()); !errors.Is(err, errAgentTooOld) {
		t.Errorf("got %v", err)
	}
}

func TestCertificates_RenewedDuringTransfer(t *testing.T) {
	p := newProxyPair(t)
	steady, err := net.Dial("tcp", p.web.at["api"])
	if err != nil {
		t.Fatal(err)
	}
	defer steady.Close()
	var calls, failed atomic.Int64
	stop := make(chan struct{})
	var work sync.WaitGroup
	for range 3 {
		work.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if got, err := call(p.web.at["api"], "x"); err != nil || got != "xapi" {
					failed.Add(1)
					t.Errorf("got %q, %v", got, err)
				}
				calls.Add(1)
			}
		})
	}
	serial := func(r *runningProxy) string {
		cert, _ := r.proxy.identity.ServerTLS().GetCertificate(nil)
		return cert.Leaf.SerialNumber.String()
	}
	for range 3 {
		web, api, before := serial(p.web), serial(p.api), calls.Load()
		p.agent.rotate()
		testkit.Eventually(t, "both to have a leaf of the new root, and some calls", func() bool {
			return serial(p.web) != web && serial(p.api) != api && calls.Load() > before+10
		})
	}
	close(stop)
	work.Wait()
	_ = steady.SetDeadline(time.Now().Add(testTimeout))
	_, _ = io.WriteString(steady, "ping")
	if _, err := io.ReadFull(steady, make([]byte, 4)); err != nil {
		t.Errorf("the connection from before: %v", err)
	}
	t.Logf("%d calls, %d failed", calls.Load(), failed.Load())
}

func TestDrain_OpenConnectionFinishes(t *testing.T) {
	p := newProxyPair(t)
	conn, err := net.Dial("tcp", p.web.at["api"])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	_, _ = io.WriteString(conn, "ping")
	if _, err := io.ReadFull(conn, make([]byte, 4)); err != nil {
		t.Fatal(err)
	}
	p.web.cancel()
	p.api.cancel()
	testkit.Eventually(t, "the listeners to close", func() bool {
		other, err := net.Dial("tcp", p.api.at["public listener"])
		if err == nil {
			_ = other.Close()
		}
		return err != nil
	})
	_, _ = io.WriteString(conn, "last words ")
	_ = conn.(*net.TCPConn).CloseWrite()
	if got, err := io.ReadAll(conn); err != nil || string(got) != "last words api" {
		t.Errorf("got %q, %v", got, err)
	}
	if err := errors.Join(p.web.stop(), p.api.stop()); err != nil {
		t.Error(err)
	}
}

func TestDrain_Timeout(t *testing.T) {
	a := newAgent(t)
	in := a.start(Config{Settings: publicFor("api", echo(t, "api")), Drain: time.Millisecond})
	conn, err := a.dial(t, in.at["public listener"], a.certificate(serviceID("web"), time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := in.stop(); err != nil {
		t.Error(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Error("the connection goes on")
	}
	if !strings.Contains(in.log.String(), "connections closed after the drain timeout") {
		t.Error("no log line about it")
	}
}

func TestRelay_ResetIsForwarded(t *testing.T) {
	local, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = local.Close() })
	a := newAgent(t)
	in := a.start(Config{Settings: publicFor("api", local.Addr().String())})
	a.change(func() { a.instances["api"] = []string{in.at["public listener"]} })
	web := a.start(Config{Settings: upstreamTo("web", "api")})
	conn, err := net.Dial("tcp", web.at["api"])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	service, err := local.Accept()
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(service, "half of it")
	_ = service.(*net.TCPConn).SetLinger(0)
	got := make([]byte, 10)
	if _, err := io.ReadFull(conn, got); err != nil {
		t.Fatal(err)
	}
	_ = service.Close()
	if _, err := io.ReadAll(conn); err == nil {
		t.Error("it looks complete")
	}
}

func TestSettings_RegistrationChanges(t *testing.T) {
	a := newAgent(t)
	service := &catalog.Service{
		Kind: catalog.KindConnectProxy, ID: "api-sidecar-proxy", Service: "api-sidecar-proxy", Address: "127.0.0.1", Scope: tenancy.Default,
		Proxy: catalog.Proxy{DestinationServiceName: "api", LocalServicePort: 1},
	}
	a.registered = service
	s, err := FromSnapshot(&proxycfg.Snapshot{Proxy: *service})
	if err != nil {
		t.Fatal(err)
	}
	r := a.start(Config{Settings: s})
	changed := *service
	ports, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	changed.Proxy.Upstreams = []catalog.Upstream{{DestinationName: "db", LocalBindPort: ports[0]}}
	a.change(func() { a.registered = &changed })
	r.awaitListeners(1)
	if r.at["db"] == "" {
		t.Fatal("the new upstream has no listener")
	}
	a.change(func() { a.registered = service })
	testkit.Eventually(t, "the upstream's listener to close", func() bool {
		conn, err := net.Dial("tcp", r.at["db"])
		if err == nil {
			_ = conn.Close()
		}
		return err != nil
	})
}

func TestRun_AddressInUse(t *testing.T) {
	a := newAgent(t)
	s := publicFor("api", "127.0.0.1:1")
	s.Public.Bind.Addr = echo(t, "")
	r := &runningProxy{t: t, log: &testkit.Buffer{}, ended: make(chan error, 1)}
	p := New(Config{Agent: a.stream(s), Settings: s, Fixed: true, Log: discard()})
	r.ended <- p.Run(t.Context())
	if err := <-r.ended; err == nil || !strings.HasPrefix(err.Error(), "failed to start public listener: ") {
		t.Errorf("got %v", err)
	}
}

func TestUpstream_OtherNamespaceAndDatacenter(t *testing.T) {
	own := tenancy.Scope{Partition: "east", Namespace: "team"}
	u, err := parseUpstream(&api.Upstream{DestinationName: "db", LocalBindPort: 1}, own)
	if err != nil || u.Scope != own {
		t.Errorf("got %+v, %v", u, err)
	}
	u, err = parseUpstream(&api.Upstream{DestinationName: "db", LocalBindPort: 1, DestinationNamespace: "data", DestinationPartition: "west", Datacenter: "dc2"}, own)
	if err != nil || u.Scope != (tenancy.Scope{Partition: "west", Namespace: "data"}) || u.Datacenter != "dc2" {
		t.Errorf("got %+v, %v", u, err)
	}
}

func TestUpstream_FailureNamesItsTarget(t *testing.T) {
	settings := upstreamTo("web", "api")
	settings.Upstreams[0].Datacenter, settings.Upstreams[0].Port = "tcp", "http"
	web := newAgent(t).start(Config{Settings: settings})
	if got, err := call(web.at["api"], "x"); err == nil {
		t.Fatalf("a call without an instance returns %q, want an error", got)
	}
	_, line, _ := strings.Cut(web.log.String(), "failed to connect to any instance") // it precedes the reset
	if line, _, _ = strings.Cut(line, "\n"); !strings.Contains(line, "datacenter=tcp") || !strings.Contains(line, "port_name=http") {
		t.Errorf("the failed call logs %q, want its datacenter and port name", line)
	}
}
