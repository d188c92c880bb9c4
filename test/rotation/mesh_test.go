//go:build ci || release

package rotation

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
)

const (
	loopback = "127.0.0.1"
	timeout  = 100 * time.Second
	response = "the application's response"
)

// mesh is the cluster west, whose CA rotates, and its peer east. Services use TCP, so that each call needs a TLS handshake.
type mesh struct {
	*testing.T
	consul      string // the program
	west, east  *cluster.Cluster
	application int   // port
	ports       []int // unused
	calls       map[string]func() error

	mu     sync.Mutex     // guards counts
	counts map[string]int // by the names of calls
}

func startMesh(t *testing.T, aws *awslocal.Server) *mesh {
	m := &mesh{T: t, consul: filepath.Join(t.TempDir(), "consul"), calls: map[string]func() error{}, counts: map[string]int{}}
	m.must(programs.Build(m.consul, "cmd/consul"))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, response) }))
	t.Cleanup(server.Close)
	m.application = server.Listener.Addr().(*net.TCPAddr).Port
	m.west, m.east = m.startCluster(3, 2), m.startCluster(1, 0)
	m.startTasks(aws)
	var err error
	m.ports, err = freeport.Take(12)
	m.must(err)
	m.startGateway()
	m.peer()
	client := m.client(m.west.Clients[0])
	m.calls["a client agent with auto_encrypt → servers"] = func() error {
		_, _, err := client.KV().Get("key", nil)
		return err
	}
	for name, call := range m.calls {
		m.await(name, call)
	}
	return m
}

func (m *mesh) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m *mesh) await(what string, try func() error) {
	m.Helper()
	deadline := time.Now().Add(timeout)
	for range time.Tick(200 * time.Millisecond) {
		if err := try(); err == nil {
			return
		} else if time.Now().After(deadline) {
			m.Fatalf("%s: %v", what, err)
		}
	}
}

func (m *mesh) logOnFailure(name string, log func() string) {
	m.Cleanup(func() {
		if text := log(); m.Failed() {
			m.Logf("%s printed:\n%s", name, text[max(0, len(text)-4000):])
		}
	})
}

func (m *mesh) port() (port int) {
	port, m.ports = m.ports[0], m.ports[1:]
	return port
}

func (m *mesh) client(a *cluster.Agent) *api.Client {
	client, err := api.NewClient(&api.Config{Address: a.HTTP, Token: cluster.Management})
	m.must(err)
	return client
}

func (m *mesh) command(a *cluster.Agent, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(m.Context(), m.consul, args...)
	cmd.Env = append(os.Environ(), "CONSUL_HTTP_ADDR="+a.HTTP, "CONSUL_GRPC_ADDR="+a.GRPC, "CONSUL_HTTP_TOKEN="+cluster.Management)
	return cmd
}

func (m *mesh) write(a *cluster.Agent, entry api.ConfigEntry) {
	m.Helper()
	_, _, err := m.client(a).ConfigEntries().Set(entry, nil)
	m.must(err)
}

func (m *mesh) startCluster(servers, clients int, settings ...string) *cluster.Cluster {
	c, err := cluster.New(cluster.Config{
		Dir: m.TempDir(), Binary: m.consul, Servers: servers, Clients: clients, Peering: true, RaftMultiplier: servers + 2,
	})
	m.must(err)
	m.Cleanup(c.Close)
	for _, a := range slices.Concat(c.Servers, c.Clients) {
		m.logOnFailure(a.Name, a.Log)
		m.must(a.Configure(strings.Join(settings, "\n")))
	}
	m.must(c.Start())
	m.await("a root", func() error { _, _, err := m.client(c.Servers[0]).Connect().CAGetConfig(nil); return err })
	return c
}

// addCall adds a call of the application through a listener.
func (m *mesh) addCall(name, address string) {
	client := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	m.calls[name] = func() error {
		res, err := client.Get("http://" + address)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if body, err := io.ReadAll(res.Body); string(body) != response {
			return fmt.Errorf("%s %q, %v", res.Status, body, err)
		}
		return nil
	}
}

// startTasks starts a ring of ECS tasks: both proxies, of this commit and of the last release.
func (m *mesh) startTasks(aws *awslocal.Server) {
	dir, err := os.MkdirTemp("", "lictor-rotation-")
	m.must(err)
	m.Cleanup(func() { os.RemoveAll(dir) })
	m.must(os.Chmod(dir, 0o755)) // sidecars drop root
	m.must(ecstask.SetUp(m.client(m.west.Servers[0])))
	ecs, err := ecstask.New(dir, aws, m.west, 4, 5*time.Second)
	m.must(err)
	m.Cleanup(func() { ecs.Close() })
	m.must(ecs.AddRelease())
	for name, s := range map[string]ecstask.Service{
		"built-in → Envoy":                   {Name: "web", Upstream: "api", Sidecar: true},
		"Envoy → released built-in":          {Name: "api", Upstream: "shop", Sidecar: true, Envoy: realenvoy.Path(m)},
		"released built-in → released Envoy": {Name: "shop", Upstream: "orders", Released: true},
		"released Envoy → built-in":          {Name: "orders", Upstream: "web", Released: true, Envoy: realenvoy.Path(m)},
	} {
		s.Port = m.application
		task, upstream, err := ecs.Run(s, nil)
		m.must(err)
		m.logOnFailure(s.Name, func() string { return task.Log(ecstask.Proxy(task)) })
		m.addCall(name, upstream)
	}
}

func (m *mesh) startGateway() {
	agent, port := m.west.Clients[0], m.port()
	m.write(agent, &api.APIGatewayConfigEntry{
		Kind: api.APIGateway, Name: "edge", Listeners: []api.APIGatewayListener{{Name: "tcp", Port: port, Protocol: "tcp"}},
	})
	m.write(agent, &api.TCPRouteConfigEntry{
		Kind: api.TCPRoute, Name: "web", Services: []api.TCPService{{Name: "web"}},
		Parents: []api.ResourceReference{{Kind: api.APIGateway, Name: "edge"}},
	})
	m.must(m.client(agent).Agent().ServiceRegister(&api.AgentServiceRegistration{
		Kind: api.ServiceKindAPIGateway, Name: "edge", Address: loopback, Port: m.port(),
	}))
	bootstrap, err := m.command(agent, "connect", "envoy", "-bootstrap", "-gateway", "api", "-proxy-id", "edge",
		"-admin-bind", fmt.Sprint(loopback, ":", m.port())).Output()
	m.must(err)
	realenvoy.Start(m, bootstrap)
	m.addCall("API gateway → built-in", fmt.Sprint(loopback, ":", port))
}

// peer lets a service of each cluster call one of the other, through mesh gateways.
func (m *mesh) peer() {
	west, east := m.west.Clients[0], m.east.Servers[0]
	request := api.PeeringGenerateTokenRequest{PeerName: "east"}
	for _, server := range m.west.Servers {
		request.ServerExternalAddresses = append(request.ServerExternalAddresses, server.GRPCTLS)
	}
	token, _, err := m.client(west).Peerings().GenerateToken(m.Context(), request, nil)
	m.must(err)
	_, _, err = m.client(east).Peerings().Establish(m.Context(),
		api.PeeringEstablishRequest{PeerName: "west", PeeringToken: token.PeeringToken}, nil)
	m.must(err)
	m.callPeer(west, "billing", "east", "stock")
	m.callPeer(east, "stock", "west", "api")
}

// callPeer allows all calls to the agent's cluster, and starts a mesh gateway and a service with an upstream in the peer.
func (m *mesh) callPeer(a *cluster.Agent, service, peer, upstream string) {
	m.write(a, &api.ExportedServicesConfigEntry{
		Name: "default", Services: []api.ExportedService{{Name: "*", Consumers: []api.ServiceConsumer{{Peer: peer}}}},
	})
	m.write(a, &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "*", Sources: []*api.SourceIntention{
		{Name: "*", Action: api.IntentionActionAllow}, {Name: "*", Peer: peer, Action: api.IntentionActionAllow},
	}})
	port := m.port()
	m.must(m.client(a).Agent().ServiceRegister(&api.AgentServiceRegistration{Name: service, Address: loopback, Port: m.application}))
	m.startProxy(a, &api.AgentServiceRegistration{Kind: api.ServiceKindMeshGateway, Name: "mesh-gateway"})
	m.startProxy(a, &api.AgentServiceRegistration{
		Kind: api.ServiceKindConnectProxy, Name: service + "-sidecar-proxy",
		Proxy: &api.AgentServiceConnectProxyConfig{
			DestinationServiceName: service, DestinationServiceID: service, LocalServicePort: m.application,
			Upstreams: []api.Upstream{{DestinationName: upstream, DestinationPeer: peer, LocalBindPort: port}},
		},
	})
	m.addCall(service+" → the peer "+peer, fmt.Sprint(loopback, ":", port))
}

func (m *mesh) startProxy(a *cluster.Agent, proxy *api.AgentServiceRegistration) {
	proxy.Address, proxy.Port = loopback, m.port()
	m.must(m.client(a).Agent().ServiceRegister(proxy))
	cmd, log := m.command(a, "connect", "proxy", "-proxy-id", proxy.Name), new(testkit.Buffer)
	cmd.Stdout, cmd.Stderr = log, log
	m.must(cmd.Start())
	m.Cleanup(func() { cmd.Wait() })
	m.logOnFailure(proxy.Name, log.String)
}

// callConstantly repeats each call until stop. A failed call fails the test.
func (m *mesh) callConstantly() (stop func()) {
	done := make(chan struct{})
	var callers sync.WaitGroup
	for name, call := range m.calls {
		callers.Go(func() {
			for tick, failures := time.Tick(100*time.Millisecond), 0; ; {
				select {
				case <-done:
					return
				case <-tick:
				}
				if err := call(); err != nil && failures < 5 {
					failures++
					m.Errorf("SAFETY: %s failed at %s: %v", name, time.Now().Format(time.StampMilli), err)
				}
				m.mu.Lock()
				m.counts[name]++
				m.mu.Unlock()
			}
		})
	}
	return func() {
		close(done)
		callers.Wait()
		m.Logf("calls: %v", m.counts)
	}
}

// awaitCalls waits for ten more of each call.
func (m *mesh) awaitCalls() {
	m.mu.Lock()
	before := maps.Clone(m.counts)
	m.mu.Unlock()
	m.await("more calls", func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		for name := range m.calls {
			if m.counts[name] < before[name]+10 {
				return fmt.Errorf("%s has stopped", name)
			}
		}
		return nil
	})
}
