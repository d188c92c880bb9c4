//go:build ci || release

package faults

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/dev/oneconn"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/xdsreader"
)

const (
	meshCallers = 3
	meshTick    = 20 * time.Millisecond // interval between the calls of a client
	meshTimeout = 30 * time.Second
	changeLimit = time.Second // limit for a change to reach a proxy, in a release run
)

// mesh is the service web, which calls api through two built-in proxies. Each proxy is a process with a separate client
// agent.
type mesh struct {
	t        *testing.T
	client   *api.Client // with the management token
	public   string      // address of the public listener of api's proxy
	upstream string      // address of web's upstream listener for api
	calls    atomic.Int64
	failed   atomic.Int64
	reader   *xdsreader.Reader        // an xDS client for a proxy of api
	seen     map[string]time.Duration // maximum time until the reader received a change, by kind of change
	end      func()                   // stops tasks without a client agent; otherwise nil
	tasks    []*taskrun.Task          // those tasks

	application int           // port of the application of all tasks
	interval    time.Duration // between the calls of a client, if longer than meshTick
}

// rotations is the number of root rotations of the mesh CA.
func rotations() int {
	if tier.Release.Enabled() {
		return 12
	}
	return 3
}

// The test rotates the root of the mesh CA while web calls api over new connections and over an open one. No call
// fails. An xDS client receives each new root, its leaf certificate, and a changed intention soon after the response to
// the change.
func TestMeshCA_Rotations(t *testing.T) {
	tier.In(t, "ci:faults", "release:long-faults")
	t.Parallel()
	m := startMesh(t, startStableCluster(t, 2))
	stop := m.traffic()
	for round := range rotations() {
		root := m.rotate(round)
		began := time.Now()
		m.awaitChange(fmt.Sprintf("root %d", round+1), began, func(l publicListener) bool { return l.trusts(root) })
		m.awaitChange(fmt.Sprintf("the leaf of root %d", round+1), began, func(l publicListener) bool { return l.signedBy(root) })
		name := fmt.Sprint("job", round)
		m.allow(name)
		began = time.Now()
		m.awaitChange("an intention", began, func(l publicListener) bool { return strings.Contains(l.rules, name) })
		m.await("api's proxy to present a leaf of the new root", func() bool { return m.presents(root) })
		m.pass()
	}
	stop()
	m.report()
}

// The agents of both proxies and the leader are killed while web calls api. The proxies keep their configuration, and
// no call fails.
func TestMesh_AgentsCrash(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	// On a busy machine a restart takes longer than the 4 s after which gossip fails the agent's services, as it should.
	c := startWith(t, cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 3, Clients: 2}, "gossip_lan { suspicion_mult = 60 }")
	m := startMesh(t, c)
	stop := m.traffic()
	for _, a := range c.Clients {
		a.Kill()
		m.pass()
		must(t, a.Start())
		m.pass()
	}
	since := c.Elections()
	leader := leaderOf(t, c)
	leader.Kill()
	m.pass()
	_, err := c.AwaitLeader(since, leader)
	must(t, err)
	must(t, leader.Start())
	m.pass()
	stop()
	m.report()
}

// pass waits for some more calls.
func (m *mesh) pass() {
	m.t.Helper()
	before := m.calls.Load()
	m.await("calls", func() bool { return m.calls.Load() > before+100 })
}

// report fails the test if a call has failed, and logs the results.
func (m *mesh) report() {
	m.t.Helper()
	if m.failed.Load() > 0 {
		m.t.Errorf("%d of %d calls failed", m.failed.Load(), m.calls.Load())
	}
	m.t.Logf("%d calls, %d failed", m.calls.Load(), m.failed.Load())
	for _, what := range slices.Sorted(maps.Keys(m.seen)) {
		m.t.Logf("%s: seen after %v", what, m.seen[what].Round(time.Millisecond))
	}
}

// publicListener is the configuration of a public listener.
type publicListener struct {
	roots []*x509.Certificate
	leaf  *x509.Certificate
	rules string
}

func (l publicListener) trusts(root *x509.Certificate) bool {
	return slices.ContainsFunc(l.roots, root.Equal)
}

func (l publicListener) signedBy(root *x509.Certificate) bool {
	return l.leaf != nil && l.leaf.CheckSignatureFrom(root) == nil
}

// publicOf returns the configuration of the public listener in s.
func publicOf(s xdsreader.State) (out publicListener) {
	out.roots, out.rules = certificates(s.Roots()), s.Callers()
	if leaf := certificates(s.Leaf()); len(leaf) > 0 {
		out.leaf = leaf[0]
	}
	return out
}

// certificates parses PEM.
func certificates(text string) (all []*x509.Certificate) {
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return all
		}
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, cert)
		}
	}
}

// awaitChange waits until the reader has received a change. In a release run, which has the machine for itself, the limit is a
// second.
func (m *mesh) awaitChange(what string, began time.Time, enough func(publicListener) bool) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), meshTimeout)
	defer cancel()
	if _, err := m.reader.Wait(ctx, func(s xdsreader.State) bool { return enough(publicOf(s)) }); err != nil {
		m.t.Fatalf("%s: %v", what, err)
	}
	took := time.Since(began)
	m.seen[what] = max(m.seen[what], took)
	if tier.Release.Enabled() && took > changeLimit {
		m.t.Errorf("%s is seen after %v", what, took)
	}
}

// read opens an xDS stream for the sidecar of api.
func (m *mesh) read(a *cluster.Agent, token string) {
	conn, err := grpc.NewClient(a.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(m.t, err)
	m.t.Cleanup(func() { _ = conn.Close() })
	m.reader, err = xdsreader.Open(m.t.Context(), conn, xdsreader.Proxy{ID: "api-sidecar-proxy", Token: token})
	must(m.t, err)
	_, err = m.reader.Wait(m.t.Context(), func(s xdsreader.State) bool { return len(s.Listeners) > 0 })
	must(m.t, err)
}

// allow creates an intention that allows a service to call api.
func (m *mesh) allow(source string) { m.setIntention(source, api.IntentionActionAllow) }

// setIntention creates an intention for calls from a service to api.
func (m *mesh) setIntention(source string, action api.IntentionAction) {
	again(m.t, func() error {
		_, err := m.client.Connect().IntentionUpsert(&api.Intention{
			SourceName: source, DestinationName: "api", SourceType: api.IntentionSourceConsul, Action: action,
		}, nil)
		return err
	})
}

// startMesh starts both services with their proxies and waits for a successful call.
func startMesh(t *testing.T, c *cluster.Cluster) *mesh {
	t.Helper()
	client := func(a *cluster.Agent, token string) *api.Client {
		made, err := api.NewClient(&api.Config{Address: a.HTTP, Token: token})
		must(t, err)
		return made
	}
	host := func(a *cluster.Agent) string { h, _, _ := net.SplitHostPort(a.HTTP); return h }
	web, app := c.Clients[0], c.Clients[1]
	ports, err := freeport.Take(2)
	must(t, err)
	public, upstream := ports[0], ports[1]
	m := &mesh{
		t: t, seen: map[string]time.Duration{}, client: client(c.Servers[0], cluster.Management),
		public: net.JoinHostPort(host(app), fmt.Sprint(public)), upstream: net.JoinHostPort(host(web), fmt.Sprint(upstream)),
	}
	service := serveHTTP(t)
	m.allow("web")
	for _, s := range []struct {
		at   *cluster.Agent
		name string
		as   *api.AgentServiceConnectProxyConfig
	}{
		{app, "api", &api.AgentServiceConnectProxyConfig{Config: map[string]any{"local_service_address": service}}},
		{web, "web", &api.AgentServiceConnectProxyConfig{Upstreams: []api.Upstream{
			{DestinationName: "api", LocalBindAddress: host(web), LocalBindPort: upstream},
		}}},
	} {
		var token *api.ACLToken
		again(t, func() (err error) {
			token, _, err = m.client.ACL().TokenCreate(&api.ACLToken{ServiceIdentities: []*api.ACLServiceIdentity{{ServiceName: s.name}}}, nil)
			return err
		})
		must(t, client(s.at, token.SecretID).Agent().ServiceRegister(&api.AgentServiceRegistration{
			Name: s.name, Port: 8080,
			Connect: &api.AgentServiceConnect{SidecarService: &api.AgentServiceRegistration{
				Address: host(s.at), Port: public, Proxy: s.as,
				Check: &api.AgentServiceCheck{TTL: "1h", Status: api.HealthPassing},
			}},
		}))
		startProxy(t, s.at, s.name, token.SecretID)
		if s.name == "api" {
			m.read(s.at, token.SecretID)
		}
	}
	once := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // the end of the test waits for open connections
	m.await("the first call", func() bool { return m.call(once) == nil })
	return m
}

// startProxy runs consul connect proxy until the test ends. The proxy has to exit after SIGTERM.
func startProxy(t *testing.T, a *cluster.Agent, service, token string) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.Command(consulBinary(), "connect", "proxy", "-sidecar-for", service, "-http-addr", a.HTTP, "-token", token)
	cmd.Stdout, cmd.Stderr = &out, &out
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		err := cmd.Wait()
		if err != nil || !strings.Contains(out.String(), "==> Consul Connect proxy shutdown") {
			t.Errorf("the proxy of %s ended: %v", service, err)
		}
		if t.Failed() {
			t.Logf("the proxy of %s printed:\n%s", service, out.String())
		}
	})
}

// serveHTTP starts the service api.
func serveHTTP(t *testing.T) (address string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "api") })}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	return l.Addr().String()
}

// call calls api.
func (m *mesh) call(c *http.Client) error {
	ctx, cancel := context.WithTimeout(m.t.Context(), meshTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.upstream, nil)
	if err != nil {
		return err
	}
	return answerOfAPI(c.Do(req))
}

// answerOfAPI returns an error unless api has answered.
func answerOfAPI(resp *http.Response, err error) error {
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && string(body) != "api" {
		err = fmt.Errorf("%s: %q", resp.Status, body)
	}
	return err
}

// traffic calls api until stop is called. One client uses a persistent connection.
func (m *mesh) traffic() (stop func()) {
	kept := &http.Client{Transport: &oneconn.Transport{}}
	passing := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	end := make(chan struct{})
	var work sync.WaitGroup
	for i := range meshCallers {
		client := passing
		if i == 0 {
			client = kept
		}
		work.Go(func() {
			tick := time.NewTicker(max(meshTick, m.interval))
			defer tick.Stop()
			for {
				select {
				case <-end:
					return
				case <-tick.C:
				}
				if err := m.call(client); err != nil {
					m.failed.Add(1)
					m.t.Errorf("%s: %v", failedCall(err), err)
					if i == 0 {
						return // closes the connection
					}
				}
				m.calls.Add(1)
			}
		})
	}
	stop = sync.OnceFunc(func() {
		close(end)
		work.Wait()
		kept.CloseIdleConnections()
	})
	m.t.Cleanup(stop) // runs before the called service stops
	return stop
}

// rotate creates a new root with another key type and returns it.
func (m *mesh) rotate(round int) *x509.Certificate {
	config, _, err := m.client.Connect().CAGetConfig(nil)
	must(m.t, err)
	config.Config["PrivateKeyType"] = "ec"
	config.Config["PrivateKeyBits"] = []int{384, 256, 521}[round%3]
	again(m.t, func() error {
		_, err := m.client.Connect().CASetConfig(config, nil)
		return err
	})
	after, _, err := m.client.Connect().CARoots(nil)
	must(m.t, err)
	if len(after.Roots) != round+2 {
		m.t.Fatalf("there are %d roots", len(after.Roots))
	}
	i := slices.IndexFunc(after.Roots, func(r *api.CARoot) bool { return r.Active })
	return certificates(after.Roots[i].RootCertPEM)[0]
}

// presents reports whether api's proxy presents a leaf certificate of this root.
func (m *mesh) presents(root *x509.Certificate) bool {
	conn, err := tls.Dial("tcp", m.public, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return false
	}
	defer conn.Close()
	return bytes.Equal(conn.ConnectionState().PeerCertificates[0].AuthorityKeyId, root.SubjectKeyId)
}

// await waits until ok returns true.
func (m *mesh) await(what string, ok func() bool) {
	m.t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for late := time.After(meshTimeout); !ok(); {
		select {
		case <-tick.C:
		case <-late:
			m.t.Fatalf("waited for %s", what)
		}
	}
}
