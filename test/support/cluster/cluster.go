package cluster

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/ca"
)

// Management is the secret of the cluster's management token.
const Management = "5c1f0b4e-9a3d-4c55-8f0e-1d2c3b4a5968"

const certLife = time.Hour

// Config configures a Cluster.
type Config struct {
	Dir     string // directory for the files of all agents
	Binary  string // path of consul
	Servers int
	Clients int // client agents with certificates from auto_encrypt

	Env []string // additional environment variables of all agents

	// RaftMultiplier is performance.raft_multiplier, a factor for raft timeouts. 0 is the default of the binary.
	RaftMultiplier int
	// RaftMultipliers replace RaftMultiplier for the first servers.
	RaftMultipliers []int

	Peering  bool   // servers accept streams from other clusters at Agent.GRPCTLS
	Settings string // additional configuration of servers
	Moves    int    // maximum number of calls of Move: client agents know all these addresses, as from a DNS name

	FirstStreams int // gRPC streams that the first server accepts while other servers have capacity; 0 is the default
}

// Cluster is a set of servers and client agents with a common CA and gossip key.
type Cluster struct {
	Ports     Ports
	Net       *Network
	Servers   []*Agent
	Clients   []*Agent
	CA        *ca.AgentCA
	GossipKey string // base64

	moves      int
	news       *agentproc.Notifier
	settings   string
	laterMoves int
	hosts      string // file with the servers' addresses
}

// New writes the files of all agents and starts the Network. No agent is started.
func New(cfg Config) (*Cluster, error) {
	ports, err := newPorts()
	if err != nil {
		return nil, err
	}
	c := &Cluster{
		Ports: ports, Net: newNetwork(ports), GossipKey: NewGossipKey(), news: agentproc.NewNotifier(),
		settings: cfg.Settings, laterMoves: cfg.Moves, hosts: filepath.Join(cfg.Dir, "servers"),
	}
	if c.CA, err = NewCA(); err != nil {
		return nil, err
	}
	for i := range cfg.Servers {
		c.Servers = append(c.Servers, c.agent(cfg, fmt.Sprintf("srv%d", i+1), serverHost(0, i), true))
		c.Servers[i].multiplier = cfg.RaftMultiplier
		if i < len(cfg.RaftMultipliers) {
			c.Servers[i].multiplier = cfg.RaftMultipliers[i]
		}
	}
	for i := range cfg.Clients {
		c.Clients = append(c.Clients, c.agent(cfg, fmt.Sprintf("task%d", i+1), 50+i, false))
	}
	for _, a := range c.agents() {
		if err := c.prepare(a); err != nil {
			c.Net.Close()
			return nil, err
		}
	}
	if err := c.writeHosts(); err != nil {
		c.Net.Close()
		return nil, err
	}
	return c, nil
}

func (c *Cluster) agents() []*Agent {
	return append(c.Servers[:len(c.Servers):len(c.Servers)], c.Clients...)
}

func (c *Cluster) agent(cfg Config, name string, at int, server bool) *Agent {
	a := &Agent{Name: name, ports: c.Ports, Dir: filepath.Join(cfg.Dir, name), Server: server, news: c.news, env: cfg.Env}
	c.place(a, at)
	a.GRPC = net.JoinHostPort(a.bind, strconv.Itoa(c.Ports.GRPC))
	if server && cfg.Peering {
		a.GRPCTLS = net.JoinHostPort(a.bind, strconv.Itoa(c.Ports.grpcTLS))
	}
	if server {
		a.GRPC = net.JoinHostPort(a.advertise, strconv.Itoa(c.Ports.GRPC))
	}
	if name == "srv1" {
		a.streams = cfg.FirstStreams
	}
	a.ConfigFiles = []string{a.files().Config}
	a.Use(cfg.Binary)
	return a
}

func (c *Cluster) place(a *Agent, at int) {
	a.bind, a.advertise = c.Ports.addr(at), c.Ports.addr(100+at)
	a.HTTP = net.JoinHostPort(a.bind, strconv.Itoa(c.Ports.HTTP))
}

// serverHost returns the host number of a server after some moves.
func serverHost(moves, server int) int { return 10*(1+moves) + server }

// Move changes the addresses of all servers, like a restart of containers. All servers must be stopped. It can be
// called three times.
func (c *Cluster) Move() error {
	c.moves++
	for i, s := range c.Servers {
		c.place(s, serverHost(c.moves, i))
	}
	for _, s := range c.Servers {
		if err := c.prepare(s); err != nil {
			return err
		}
	}
	return c.writeHosts()
}

// prepare writes the files of an agent and adds the agent to the network.
func (c *Cluster) prepare(a *Agent) error {
	if err := os.MkdirAll(a.Dir, 0o700); err != nil {
		return err
	}
	if err := a.Trust(c.CA); err != nil {
		return err
	}
	if err := c.configure(a); err != nil {
		return err
	}
	return c.Net.add(&host{
		name: a.Name, bind: netip.MustParseAddr(a.bind), advertise: netip.MustParseAddr(a.advertise), server: a.Server, pid: a.PID,
	})
}

// configure writes an agent's configuration, and a server's certificate.
func (c *Cluster) configure(a *Agent) error {
	if !a.Server {
		return os.WriteFile(a.files().Config, []byte(c.clientConfig(a)), 0o600)
	}
	if err := a.Certify(c.CA); err != nil {
		return err
	}
	s := agentproc.Server{
		Name: a.Name, Files: a.files(), Expect: len(c.Servers), Join: c.join(),
		GossipKey: logging.Secret(c.GossipKey), Management: Management, RaftMultiplier: a.multiplier, More: c.places(a) + c.settings,
	}
	return s.WriteConfig()
}

// places returns the settings for an agent's addresses.
func (c *Cluster) places(a *Agent) string {
	http, grpc, grpcTLS := a.bind, a.bind, -1
	if a.GRPCTLS != "" {
		grpcTLS = c.Ports.grpcTLS
	}
	if a.Server { // advertised addresses
		http, grpc = a.bind+" "+a.advertise, a.advertise
	}
	streams := "" // the first release does not have the setting
	if a.streams > 0 {
		streams = fmt.Sprintf("grpc_max_streams = %d", a.streams)
	}
	return fmt.Sprintf(`bind_addr = %q
advertise_addr = %q
client_addr = %q
addresses {
  http = %q
  grpc = %q
}
limits {
  http_max_conns_per_client = 4096
  %s
}
ports { http = %d grpc = %d server = %d serf_lan = %d grpc_tls = %d serf_wan = -1 dns = -1 }
`, a.bind, a.advertise, a.bind, http, grpc, streams, c.Ports.HTTP, c.Ports.GRPC, c.Ports.server, c.Ports.serf, grpcTLS)
}

// Hosts returns the servers' addresses for tasks without a client agent: a command that prints them. Ports.HTTP and
// Ports.GRPC are open there. After Move the command prints the new addresses.
func (c *Cluster) Hosts() string { return "exec=cat " + c.hosts }

// FixedHosts is Hosts for another user, who cannot read the directory of a test. It does not follow Move.
func (c *Cluster) FixedHosts() string { return "exec=echo " + strings.Join(c.join(), " ") }

func (c *Cluster) writeHosts() error {
	return atomicfile.Write(c.hosts, 0o600, false, strings.NewReader(strings.Join(c.join(), "\n")))
}

func (c *Cluster) join() (addrs []string) {
	for _, s := range c.Servers {
		addrs = append(addrs, s.advertise)
	}
	return addrs
}

func (c *Cluster) clientConfig(a *Agent) string {
	var join []string
	for _, addr := range c.join() {
		join = append(join, strconv.Quote(addr))
	}
	for move := range c.laterMoves {
		for i := range c.Servers {
			join = append(join, strconv.Quote(c.Ports.addr(100+serverHost(1+move, i))))
		}
	}
	return c.places(a) + fmt.Sprintf(`
node_name = %q
data_dir = %q
retry_join = [%s]
retry_interval = "1s"
encrypt = %q
leave_on_terminate = true
tls {
  defaults {
    ca_file = "ca.pem"
    verify_outgoing = true
  }
}
auto_encrypt {
  tls = true
  ip_san = [%q]
}
acl {
  enabled = true
  default_policy = "deny"
  down_policy = "async-cache"
  tokens { agent = %q }
}
`, a.Name, a.files().Data, strings.Join(join, ", "), c.GossipKey, a.bind, Management)
}

// Start starts all agents and waits until their listeners are open.
func (c *Cluster) Start() error {
	for _, a := range c.Servers {
		if err := a.Launch(); err != nil {
			return err
		}
	}
	for _, a := range c.Servers {
		if err := a.Await(agentproc.Ready, 1); err != nil {
			return fmt.Errorf("%w:\n%s", err, a.Log())
		}
	}
	for _, a := range c.Clients {
		if err := a.Start(); err != nil {
			return fmt.Errorf("%w:\n%s", err, a.Log())
		}
	}
	return nil
}

// Elections counts how often each server has become the leader.
type Elections map[*Agent]int

// leads is the log line of a new leader.
const leads = "cluster leadership acquired"

// Elections returns the current counts, for AwaitLeader.
func (c *Cluster) Elections() Elections {
	e := Elections{}
	for _, a := range c.Servers {
		e[a] = a.count(leads)
	}
	return e
}

// AwaitLeader returns the new leader, which is any server except the given one (or nil).
func (c *Cluster) AwaitLeader(since Elections, except *Agent) (*Agent, error) {
	var leader *Agent
	err := c.news.Await("a new leader", func() (bool, error) {
		for a, times := range c.Elections() {
			if a != except && times > since[a] {
				leader = a
			}
		}
		return leader != nil, nil
	})
	return leader, err
}

// Close kills all running agents.
func (c *Cluster) Close() {
	for _, a := range c.agents() {
		a.Kill()
	}
	c.Net.Close()
}

// NewCA creates another CA for agents.
func NewCA() (*ca.AgentCA, error) { return ca.NewAgentCA(time.Now(), certLife) }

// NewGossipKey creates another gossip key.
func NewGossipKey() string { return agentproc.NewGossipKey().Reveal() }

// Trust writes the CA bundle of a for the next reload.
func (a *Agent) Trust(cas ...*ca.AgentCA) error {
	var bundle []byte
	for _, authority := range cas {
		bundle = append(bundle, authority.Cert...)
	}
	return atomicfile.Write(a.files().CA, 0o600, false, bytes.NewReader(bundle))
}

// Certify writes a server certificate from a CA, which is used after the next reload.
func (a *Agent) Certify(authority *ca.AgentCA) error {
	names := ca.ServerNames{IPs: []net.IP{net.ParseIP(a.bind), net.ParseIP(a.advertise)}}
	files := a.files()
	return files.WriteCertificate(authority, names, certLife)
}
