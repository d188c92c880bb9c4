//go:build ci || release

package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/consul"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/relay"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	peerCallTimeout = 5 * time.Second
	peerCallers     = 3
)

// peerSide is one of two peered clusters.
type peerSide struct {
	client  *api.Client // of an agent, with the management token
	host    string      // of the agent
	servers []string    // addresses for streams from other clusters
	// proxy runs consul connect proxy with the agent, and returns a function that ends it.
	proxy func(args ...string) (stop func())
}

// peers are two clusters. The service web in the first calls api in the second, through one of two mesh gateways there. The
// service intruder does so too, although an intention denies it. All traffic between the clusters goes through relays.
type peers struct {
	t                 *testing.T
	from, to          *peerSide
	network           []*relay.Relay
	gateways          []func() // start a mesh gateway and return how to end it
	allowed, denied   string   // addresses at which web and intruder call api
	exported          []string // names of services
	intruder, answers atomic.Int64

	mu    sync.Mutex // guards calls
	calls []peerCall
}

// peerCall is the result of a call from web.
type peerCall struct {
	began, ended time.Time
	err          error
}

// newPeers peers two clusters and waits for the first call.
func newPeers(t *testing.T, from, to *peerSide) *peers {
	t.Helper()
	p := &peers{t: t, from: from, to: to}
	var external []string
	for _, server := range to.servers {
		external = append(external, p.relay(server))
	}
	token, _, err := to.client.Peerings().GenerateToken(t.Context(), api.PeeringGenerateTokenRequest{PeerName: "west", ServerExternalAddresses: external}, nil)
	must(t, err)
	_, _, err = from.client.Peerings().Establish(t.Context(), api.PeeringEstablishRequest{PeerName: "east", PeeringToken: token.PeeringToken}, nil)
	must(t, err)
	p.export("api")
	_, _, err = to.client.ConfigEntries().Set(&api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "api", Sources: []*api.SourceIntention{
		{Name: "web", Peer: "west", Action: api.IntentionActionAllow}, {Name: "intruder", Peer: "west", Action: api.IntentionActionDeny},
	}}, nil)
	must(t, err)

	ports, err := freeport.Take(9)
	must(t, err)
	_, port, err := net.SplitHostPort(serveHTTP(t))
	must(t, err)
	application, err := strconv.Atoi(port)
	must(t, err)
	to.register(t, "api", application, ports[0])
	t.Cleanup(to.proxy("-sidecar-for", "api"))
	for i, port := range ports[1:3] {
		id := fmt.Sprint("gateway-", i)
		at := net.JoinHostPort(to.host, strconv.Itoa(port))
		wan, wanPort, err := net.SplitHostPort(p.relay(at))
		must(t, err)
		outside, err := strconv.Atoi(wanPort)
		must(t, err)
		must(t, to.client.Agent().ServiceRegister(&api.AgentServiceRegistration{
			Kind: api.ServiceKindMeshGateway, ID: id, Name: "mesh-gateway", Address: to.host, Port: port,
			TaggedAddresses: map[string]api.ServiceAddress{"wan": {Address: wan, Port: outside}},
			Check:           &api.AgentServiceCheck{TCP: at, Interval: "1s", Timeout: "1s", Status: api.HealthPassing},
		}))
		p.gateways = append(p.gateways, to.proxy("-proxy-id", id))
	}
	t.Cleanup(func() {
		for _, stop := range p.gateways {
			stop()
		}
	})
	upstream := func(port int) api.Upstream {
		return api.Upstream{DestinationName: "api", DestinationPeer: "east", LocalBindAddress: from.host, LocalBindPort: port}
	}
	from.register(t, "web", ports[3], ports[4], upstream(ports[5]))
	from.register(t, "intruder", ports[6], ports[7], upstream(ports[8]))
	t.Cleanup(from.proxy("-sidecar-for", "web"))
	t.Cleanup(from.proxy("-sidecar-for", "intruder"))
	p.allowed, p.denied = net.JoinHostPort(from.host, strconv.Itoa(ports[5])), net.JoinHostPort(from.host, strconv.Itoa(ports[8]))
	await(t, func() error { return callPeer(p.allowed) })
	return p
}

// relay adds an address to the network between the clusters.
func (p *peers) relay(to string) string {
	r, err := relay.Start("127.0.0.1:0", func() string { return to })
	must(p.t, err)
	p.t.Cleanup(r.Close)
	p.network = append(p.network, r)
	return r.Addr()
}

// export exports another service to the first cluster.
func (p *peers) export(name string) {
	p.t.Helper()
	p.exported = append(p.exported, name)
	e := &api.ExportedServicesConfigEntry{Name: "default"}
	for _, name := range p.exported {
		e.Services = append(e.Services, api.ExportedService{Name: name, Consumers: []api.ServiceConsumer{{Peer: "west"}}})
	}
	again(p.t, func() error {
		_, _, err := p.to.client.ConfigEntries().Set(e, nil)
		return err
	})
}

// exportAnother registers and exports a service, and returns the name.
func (p *peers) exportAnother() string {
	p.t.Helper()
	name := fmt.Sprint("another-", len(p.exported))
	again(p.t, func() error {
		return p.to.client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: name, Port: 80})
	})
	p.export(name)
	return name
}

// imported waits until the first cluster has healthy instances of a service, and returns how long that took.
func (p *peers) imported(name string) time.Duration {
	p.t.Helper()
	began := time.Now()
	await(p.t, func() error {
		list, _, err := p.from.client.Health().Service(name, "", true, &api.QueryOptions{Peer: "east"})
		if err == nil && len(list) == 0 {
			err = fmt.Errorf("%s is not imported", name)
		}
		return err
	})
	return time.Since(began)
}

func (s *peerSide) register(t *testing.T, name string, port, proxyPort int, upstreams ...api.Upstream) {
	t.Helper()
	must(t, s.client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: name, Port: port, Connect: &api.AgentServiceConnect{
		SidecarService: &api.AgentServiceRegistration{
			Address: s.host, Port: proxyPort, Proxy: &api.AgentServiceConnectProxyConfig{LocalServiceAddress: "127.0.0.1", LocalServicePort: port, Upstreams: upstreams},
			Check: &api.AgentServiceCheck{TTL: "1h", Status: api.HealthPassing},
		},
	}}))
}

// callPeer calls api over a new connection.
func callPeer(address string) error {
	client := http.Client{Timeout: peerCallTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	return answerOfAPI(client.Get("http://" + address))
}

// traffic calls api from both services until stop is called.
func (p *peers) traffic() (stop func()) {
	end := make(chan struct{})
	var work sync.WaitGroup
	repeat := func(call func()) {
		work.Go(func() {
			tick := time.NewTicker(meshTick)
			defer tick.Stop()
			for {
				select {
				case <-end:
					return
				case <-tick.C:
					call()
				}
			}
		})
	}
	for range peerCallers {
		repeat(func() {
			c := peerCall{began: time.Now()}
			c.err = callPeer(p.allowed)
			c.ended = time.Now()
			p.mu.Lock()
			defer p.mu.Unlock()
			p.calls = append(p.calls, c)
		})
	}
	repeat(func() {
		p.intruder.Add(1)
		if callPeer(p.denied) == nil {
			p.answers.Add(1)
		}
	})
	stop = sync.OnceFunc(func() {
		close(end)
		work.Wait()
	})
	p.t.Cleanup(stop)
	return stop
}

// count returns the number of finished calls, and of those at the end that succeeded without a failure in between.
func (p *peers) count() (all, lately int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range slices.Backward(p.calls) {
		if c.err != nil {
			break
		}
		lately++
	}
	return len(p.calls), lately
}

// phase applies a fault during the calls, waits until calls succeed again, and returns from the first to the last failure.
func (p *peers) phase(name string, fault func()) (outage time.Duration) {
	p.t.Helper()
	const some = 100
	first, _ := p.count()
	fault()
	after, _ := p.count()
	await(p.t, func() error {
		if all, lately := p.count(); all < after+some || lately < some {
			return fmt.Errorf("%s: of %d calls the last %d have succeeded", name, all-first, lately)
		}
		return nil
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	var failed []peerCall
	var slowest time.Duration
	for _, c := range p.calls[first:] {
		if c.err != nil {
			failed = append(failed, c)
		} else {
			slowest = max(slowest, c.ended.Sub(c.began))
		}
	}
	if len(failed) > 0 {
		begin := slices.MinFunc(failed, func(a, b peerCall) int { return a.began.Compare(b.began) }).began
		end := slices.MaxFunc(failed, func(a, b peerCall) int { return a.ended.Compare(b.ended) }).ended
		outage = end.Sub(begin)
		p.t.Logf("%s: the first failure: %v", name, failed[0].err)
	}
	p.t.Logf("%s: %d of %d calls failed, within %v; the slowest of the others took %v",
		name, len(failed), len(p.calls)-first, outage.Round(10*time.Millisecond), slowest.Round(time.Millisecond))
	return outage
}

// interrupt stops all traffic between the clusters for a time, in which another service is exported.
func (p *peers) interrupt(duration time.Duration) {
	p.t.Helper()
	for _, r := range p.network {
		r.Interrupt()
	}
	end := time.After(duration)
	name := p.exportAnother()
	<-end
	for _, r := range p.network {
		r.Restore()
	}
	p.t.Logf("a service that was exported meanwhile is imported after %v", p.imported(name).Round(time.Millisecond))
}

// report checks that no denied call has succeeded.
func (p *peers) report() {
	p.t.Helper()
	if n := p.answers.Load(); n > 0 || p.intruder.Load() == 0 {
		p.t.Errorf("SAFETY: %d of %d denied calls were answered", n, p.intruder.Load())
	}
	p.t.Logf("%d denied calls, none answered", p.intruder.Load())
}

// Two servers in this process are peered. Calls continue after a second without a network, and through the other gateway
// when one ends.
func TestPeers_Network(t *testing.T) {
	tier.In(t, "ci:faults")
	p := newPeers(t, localPeer(t), localPeer(t))
	stop := p.traffic()
	p.phase("a second without a network", func() { p.interrupt(time.Second) })
	if outage := p.phase("a mesh gateway ends", p.gateways[0]); outage > time.Second {
		t.Errorf("calls failed for %v, although there was another gateway", outage)
	}
	stop()
	p.report()
}

// localPeer starts a server in this process.
func localPeer(t *testing.T) *peerSide {
	t.Helper()
	s := localserver.Start(t)
	env := map[string]string{"CONSUL_HTTP_ADDR": s.URL(), "CONSUL_CACERT": s.Files.CA, "CONSUL_HTTP_TOKEN": localserver.Management}
	proxy := func(args ...string) func() {
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			e := &command.Env{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Getenv: func(name string) string { return env[name] }}
			if code := command.Run(ctx, e, consul.Root(), append([]string{"connect", "proxy"}, args...)); code != 0 {
				t.Errorf("the proxy %v ended with %d", args, code)
			}
		}()
		return sync.OnceFunc(func() {
			cancel()
			<-ended
		})
	}
	return &peerSide{client: s.Client(t), host: "127.0.0.1", servers: []string{net.JoinHostPort("127.0.0.1", strconv.Itoa(s.GRPC))}, proxy: proxy}
}

// Two clusters are peered. Calls from one to the other continue while the leaders of both, and a mesh gateway, are killed, and
// after 30 s without a network.
func TestPeers_Faults(t *testing.T) {
	tier.In(t, "ci:faults", "release:long-faults")
	t.Parallel()
	west, east := peerCluster(t), peerCluster(t)
	p := newPeers(t, clusterPeer(t, west), clusterPeer(t, east))
	stop := p.traffic()
	for name, c := range map[string]*cluster.Cluster{"the caller's": west, "the other": east} {
		outage := p.phase("the leader of "+name+" cluster is killed", func() {
			since, leader := c.Elections(), leaderOf(t, c)
			leader.Kill()
			_, err := c.AwaitLeader(since, leader)
			must(t, err)
			must(t, leader.Start())
		})
		if outage > 0 {
			t.Errorf("calls failed for %v", outage)
		}
	}
	p.phase("a mesh gateway is killed", p.gateways[0])
	if outage := p.phase("all servers are killed", func() { p.killServers(west, east) }); outage > 0 {
		t.Errorf("calls failed for %v", outage)
	}
	if tier.Release.Enabled() {
		p.withoutStream()
	}
	if outage := p.phase("30 s without a network", func() { p.interrupt(30 * time.Second) }); outage > 30*time.Second+2*peerCallTimeout {
		t.Errorf("calls failed for %v", outage)
	}
	stop()
	p.report()
}

// killServers kills all servers of clusters, and starts them after some calls.
func (p *peers) killServers(clusters ...*cluster.Cluster) {
	p.t.Helper()
	for _, c := range clusters {
		for _, s := range c.Servers {
			s.Kill()
		}
	}
	before, _ := p.count()
	await(p.t, func() error {
		if all, _ := p.count(); all < before+100 {
			return errors.New("the calls have stopped")
		}
		return nil
	})
	for _, c := range clusters {
		since := c.Elections()
		for _, s := range c.Servers {
			must(p.t, s.Launch())
		}
		_, err := c.AwaitLeader(since, nil)
		must(p.t, err)
	}
	p.t.Logf("a service that is exported then is imported after %v", p.imported(p.exportAnother()).Round(time.Millisecond))
}

// withoutStream interrupts the streams between servers until the peering fails. The mesh gateways stay reachable, and no
// call fails.
func (p *peers) withoutStream() {
	p.t.Helper()
	if outage := p.phase("the stream between the clusters is lost", func() {
		streams := p.network[:len(p.to.servers)]
		for _, r := range streams {
			r.Interrupt()
		}
		p.t.Logf("the peering fails after %v", p.awaitState(api.PeeringStateFailing).Round(time.Second))
		await(p.t, func() error {
			list, _, err := p.from.client.Health().Service("api", "", true, &api.QueryOptions{Peer: "east"})
			if err == nil && len(list) > 0 {
				err = errors.New("imported instances are still healthy")
			}
			return err
		})
		for _, r := range streams {
			r.Restore()
		}
		p.t.Logf("it is active again after %v, and imported instances are healthy after %v more",
			p.awaitState(api.PeeringStateActive).Round(10*time.Millisecond), p.imported("api").Round(10*time.Millisecond))
	}); outage > 0 {
		p.t.Errorf("calls failed for %v", outage)
	}
}

// awaitState waits for a state of the peering in the first cluster, and returns how long that took.
func (p *peers) awaitState(state api.PeeringState) time.Duration {
	p.t.Helper()
	began := time.Now()
	for end := began.Add(3 * time.Minute); ; <-time.After(10 * pace) {
		found, _, err := p.from.client.Peerings().Read(p.t.Context(), "east", nil)
		if err == nil && found != nil && found.State == state {
			return time.Since(began)
		}
		if time.Now().After(end) {
			p.t.Fatalf("the peering is not %s: %+v, %v", state, found, err)
		}
	}
}

func peerCluster(t *testing.T) *cluster.Cluster {
	t.Helper()
	return startWith(t, cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 3, Clients: 1, Peering: true})
}

// clusterPeer returns a cluster whose services are registered with its client agent.
func clusterPeer(t *testing.T, c *cluster.Cluster) *peerSide {
	t.Helper()
	agent := c.Clients[0]
	client, err := api.NewClient(&api.Config{Address: agent.HTTP, Token: cluster.Management})
	must(t, err)
	host, _, err := net.SplitHostPort(agent.HTTP)
	must(t, err)
	side := &peerSide{client: client, host: host}
	for _, s := range c.Servers {
		side.servers = append(side.servers, s.GRPCTLS)
	}
	side.proxy = func(args ...string) func() {
		proxy := []string{"connect", "proxy", "-http-addr", agent.HTTP, "-token", cluster.Management}
		cmd := exec.Command(consulBinary(), append(proxy, args...)...)
		must(t, cmd.Start())
		return sync.OnceFunc(func() {
			_ = cmd.Process.Signal(syscall.SIGKILL)
			var exit *exec.ExitError
			if err := cmd.Wait(); !errors.As(err, &exit) {
				t.Errorf("the proxy %v had ended: %v", args, err)
			}
		})
	}
	return side
}
