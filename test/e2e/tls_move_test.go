package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/test/support/tier"
)

// The settings of Consul's guide for a cluster without TLS, in its three steps.
const (
	guideServersOptional = `verify_incoming = false
verify_outgoing = false
verify_server_hostname = false
ca_file = "consul-agent-ca.pem"
cert_file = "dc1-server-consul-0.pem"
key_file = "dc1-server-consul-0-key.pem"
auto_encrypt {
  allow_tls = true
}
`
	guideClients = `verify_incoming = false
verify_outgoing = true
verify_server_hostname = true
ca_file = "consul-agent-ca.pem"
auto_encrypt = {
  tls = true
}
`
	guideServersRequired = `verify_incoming = true
verify_outgoing = true
verify_server_hostname = true
ca_file = "consul-agent-ca.pem"
cert_file = "dc1-server-consul-0.pem"
key_file = "dc1-server-consul-0-key.pem"
auto_encrypt {
  allow_tls = true
}
`
)

// A cluster without TLS gets it with the commands of Consul's guide, while every agent receives writes and has a blocking
// query open. No write fails, except that clients of an agent that restarts use another one.
func TestTLS_GuideForRunningCluster(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	m := newTLSMove(t)
	m.createCertificates()
	m.run(func() {
		for _, p := range m.leaderLast() {
			m.file(p, guideServersOptional)
			m.restart(p)
		}
		for _, p := range m.agents {
			m.file(p, guideClients)
			m.restart(p)
		}
		for _, p := range m.servers { // a new certificate, before TLS is required
			m.distribute(p)
			m.reload(p)
			if !p.acceptsPlaintext() {
				t.Errorf("%s requires TLS too early", p.name)
			}
		}
		for _, p := range m.servers {
			m.file(p, guideServersRequired)
			m.reload(p)
			if p.acceptsPlaintext() {
				t.Errorf("%s accepts plaintext", p.name)
			}
		}
	})
	m.verify()
}

// tlsMove is a cluster that moves to TLS under load.
type tlsMove struct {
	t       *testing.T
	cluster *cluster
	servers []*testHost
	agents  []*testHost
	issued  int // server certificates

	step             int64
	seen             [5]atomic.Int64 // last step in a blocking query, by host
	writes, repeated atomic.Int64

	mu       sync.Mutex
	written  map[string]bool // acknowledged keys
	failures []string
}

func newTLSMove(t *testing.T) *tlsMove {
	t.Helper()
	c := &cluster{t: t, dir: t.TempDir(), network: newNetwork(t, 5), key: agentproc.NewGossipKey().Reveal()}
	m := &tlsMove{t: t, cluster: c, written: map[string]bool{}}
	for i := range 5 {
		name, role := fmt.Sprintf("server%d", i+1), "server = true\nbootstrap_expect = 3\n"+stableServers
		if i >= 3 {
			name, role = fmt.Sprintf("agent%d", i-2), ""
		}
		h := c.newHost(i+1, name)
		h.config = filepath.Join(h.dir, "consul.d")
		if err := os.Mkdir(h.config, 0o755); err != nil {
			t.Fatal(err)
		}
		if i < 3 {
			c.servers, m.servers = append(c.servers, h), append(m.servers, &testHost{host: h})
		} else {
			c.agents, m.agents = append(c.agents, h), append(m.agents, &testHost{host: h, agent: true})
		}
		h.file("role.hcl", role)
	}
	for _, p := range m.all() {
		role, err := os.ReadFile(filepath.Join(p.dir, "role.hcl"))
		if err != nil {
			t.Fatal(err)
		}
		p.file("consul.d/consul.hcl", fmt.Sprintf("data_dir = %q\nclient_addr = %q\nretry_join = %s\nretry_interval = \"1s\"\nencrypt = %q\n%s",
			filepath.Join(p.dir, "data"), c.network.local(p.number), c.serverAddrs(), c.key, role))
	}
	c.start(append(c.servers, c.agents...)...)
	for _, p := range m.all() {
		m.awaitHealthy(p)
	}
	return m
}

func (m *tlsMove) all() []*testHost { return append(m.servers[:3:3], m.agents...) }

// createCertificates creates the CA, and a certificate for each server.
func (m *tlsMove) createCertificates() {
	m.t.Helper()
	m.workstation("tls", "ca", "create")
	for _, p := range m.servers {
		m.distribute(p)
	}
	for _, p := range m.agents {
		m.copy("consul-agent-ca.pem", p, "consul-agent-ca.pem")
	}
}

// workstation runs consul in the directory with the CA.
func (m *tlsMove) workstation(args ...string) {
	m.t.Helper()
	if out, code := (&host{cluster: m.cluster, number: 1, dir: m.cluster.dir}).command(nil, args...); code != 0 {
		m.t.Fatalf("consul %v: %s", args, out)
	}
}

// distribute creates a certificate for a server, and copies it to the name in the guide.
func (m *tlsMove) distribute(p *testHost) {
	m.t.Helper()
	m.workstation("tls", "cert", "create", "-server", "-dc", "dc1")
	for _, kind := range []string{"", "-key"} {
		m.copy(fmt.Sprintf("dc1-server-consul-%d%s.pem", m.issued, kind), p, "dc1-server-consul-0"+kind+".pem")
	}
	m.issued++
	m.copy("consul-agent-ca.pem", p, "consul-agent-ca.pem")
}

func (m *tlsMove) copy(from string, p *testHost, to string) {
	m.t.Helper()
	text, err := os.ReadFile(filepath.Join(m.cluster.dir, from))
	if err != nil {
		m.t.Fatal(err)
	}
	p.file(to, string(text))
}

// file writes the settings for TLS into the configuration directory, and validates the directory.
func (m *tlsMove) file(p *testHost, settings string) {
	m.t.Helper()
	p.file("consul.d/tls.hcl", settings)
	if out, code := p.command(nil, "validate", "consul.d"); code != 0 {
		m.t.Fatalf("%s: %s", p.name, out)
	}
}

// leaderLast returns the servers in the order for restarts.
func (m *tlsMove) leaderLast() []*testHost {
	m.t.Helper()
	leader, err := m.cluster.leader(m.cluster.servers)
	if err != nil {
		m.t.Fatal(err)
	}
	var order []*testHost
	var last *testHost
	for _, p := range m.servers {
		if p.host == leader {
			last = p
		} else {
			order = append(order, p)
		}
	}
	return append(order, last)
}

// restart restarts an agent like systemctl restart, and waits until the cluster is healthy.
func (m *tlsMove) restart(p *testHost) {
	m.t.Helper()
	p.faults.Add(1)
	_, err := p.running().signal("TERM")
	if err == nil {
		err = p.start()
	}
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", p.name, err, p.running().Log())
	}
	m.awaitHealthy(p)
	p.faults.Add(1)
	m.endStep()
}

func (m *tlsMove) reload(p *testHost) {
	m.t.Helper()
	if out, code := p.command(nil, "reload"); code != 0 {
		m.t.Fatalf("%s: %s", p.name, out)
	}
	m.awaitHealthy(p)
	m.endStep()
}

// awaitHealthy waits until the agent reports all servers as healthy.
func (m *tlsMove) awaitHealthy(p *testHost) {
	m.t.Helper()
	err := retry(50*time.Millisecond, func(ctx context.Context) error {
		status, answer, err := p.ask(ctx, http.MethodGet, "/v1/operator/autopilot/health", "", "")
		if err == nil && status != http.StatusOK {
			err = fmt.Errorf("status %d: %s", status, answer)
		}
		return err
	})
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", p.name, err, p.running().Log())
	}
}

// endStep waits for a number of writes, and until every blocking query has returned the number of this step.
func (m *tlsMove) endStep() {
	m.t.Helper()
	m.step++
	until := m.writes.Load() + 100
	m.write(0, "step", strconv.FormatInt(m.step, 10))
	err := retry(20*time.Millisecond, func(context.Context) error {
		if now := m.writes.Load(); now < until {
			return fmt.Errorf("%d of %d writes", now, until)
		}
		for i, p := range m.all() {
			if seen := m.seen[i].Load(); seen != m.step {
				return fmt.Errorf("the blocking query of %s has returned step %d, not %d", p.name, seen, m.step)
			}
		}
		return nil
	})
	if err != nil {
		m.t.Error(err)
	}
}

// acceptsPlaintext reports whether the server port answers a client of HTTP/2 without TLS.
func (p *testHost) acceptsPlaintext() bool {
	conn, err := p.dial(context.Background(), "tcp", net.JoinHostPort(p.addr(), "8300"))
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(processTimeout))
	_, err = io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00") // with empty SETTINGS
	if err != nil {
		return false
	}
	frame := make([]byte, 9)
	_, err = io.ReadFull(conn, frame)
	return err == nil && frame[3] == 4 // SETTINGS
}

// run calls steps while each agent has a writer and a blocking query.
func (m *tlsMove) run(steps func()) {
	m.write(0, "step", "0")
	ctx, cancel := context.WithCancel(context.Background())
	var load sync.WaitGroup
	defer load.Wait()
	defer cancel()
	for i, p := range m.all() {
		load.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				m.write(i, fmt.Sprintf("load/%s/%d", p.name, n), "v")
			}
		})
		load.Go(func() { m.watch(ctx, p, &m.seen[i]) })
	}
	m.endStep()
	steps()
	m.endStep()
}

// write writes a key through an agent. If that is restarting, the next one gets the write.
func (m *tlsMove) write(through int, key, value string) {
	places := m.all()
	for range places {
		p := places[through%len(places)]
		through++
		before := p.faults.Load()
		status, answer, err := p.ask(context.Background(), http.MethodPut, "/v1/kv/"+key, "", value)
		if err == nil && (status != http.StatusOK || answer != "true") {
			err = fmt.Errorf("status %d: %s", status, answer)
		}
		if err == nil {
			m.writes.Add(1)
			m.mu.Lock()
			m.written[key] = true
			m.mu.Unlock()
			return
		}
		if before%2 == 0 && p.faults.Load() == before {
			m.fail("write through %s: %v", p.name, err)
			return
		}
		m.repeated.Add(1)
	}
	m.fail("no agent accepts %s", key)
}

// watch follows the key "step" with blocking queries.
func (m *tlsMove) watch(ctx context.Context, p *testHost, seen *atomic.Int64) {
	index := "0"
	for ctx.Err() == nil {
		before := p.faults.Load()
		value, next, err := m.nextStep(ctx, p, index)
		switch {
		case err == nil:
			index = next
			seen.Store(value)
		case ctx.Err() != nil:
		case before%2 == 0 && p.faults.Load() == before:
			m.fail("blocking query of %s: %v", p.name, err)
			return
		default:
			index = "0"
			m.awaitEnd(ctx, p)
		}
	}
}

func (m *tlsMove) nextStep(ctx context.Context, p *testHost, after string) (value int64, index string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.http+"/v1/kv/step?raw&wait=10m&index="+after, nil)
	if err != nil {
		return 0, "", err
	}
	res, err := p.client.Do(req)
	if err != nil {
		return 0, "", err
	}
	text, err := io.ReadAll(res.Body)
	if err = errors.Join(err, res.Body.Close()); err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", res.Status, text)
	}
	if err == nil {
		value, err = strconv.ParseInt(string(text), 10, 64)
	}
	return value, res.Header.Get("X-Consul-Index"), err
}

// awaitEnd waits until the agent has restarted.
func (m *tlsMove) awaitEnd(ctx context.Context, p *testHost) {
	_ = retry(20*time.Millisecond, func(context.Context) error {
		if p.faulty() && ctx.Err() == nil {
			return errors.New("restarting")
		}
		return nil
	})
}

func (m *tlsMove) fail(format string, args ...any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.failures) < 20 {
		m.failures = append(m.failures, time.Now().UTC().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
	}
}

// verify reports the failures, and reads all acknowledged writes from each agent.
func (m *tlsMove) verify() {
	m.t.Helper()
	for _, p := range m.all() {
		keys, _, err := p.api().KV().Keys("", "", nil)
		if err != nil {
			m.t.Fatal(err)
		}
		found := map[string]bool{}
		for _, key := range keys {
			found[key] = true
		}
		for key := range m.written {
			if !found[key] {
				m.t.Errorf("%s does not have %s", p.name, key)
				break
			}
		}
	}
	for _, f := range m.failures {
		m.t.Error(f)
	}
	if m.t.Failed() {
		for _, p := range m.all() {
			m.t.Logf("log of %s:\n%s", p.name, p.running().Log())
		}
	}
	m.t.Logf("%d writes, %d failures, %d attempts repeated at another agent during a restart; %d steps; %s",
		m.writes.Load(), len(m.failures), m.repeated.Load(), m.step, m.cluster.network.name())
}
