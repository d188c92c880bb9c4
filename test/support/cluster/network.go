package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/notify"
)

// Ports are the ports of all agents in a cluster. Each agent has its own addresses.
type Ports struct{ HTTP, GRPC, server, serf, grpcTLS int }

// newPorts returns ports without a listener on any address of this machine.
func newPorts() (Ports, error) {
	p, err := freeport.Take(5)
	if err != nil {
		return Ports{}, err
	}
	return Ports{HTTP: p[0], GRPC: p[1], server: p[2], serf: p[3], grpcTLS: p[4]}, nil
}

// addr returns one of 254 loopback addresses, different in each cluster because of the reserved ports.
func (p Ports) addr(host int) string {
	return fmt.Sprintf("127.%d.%d.%d", 64+p.HTTP/250%128, 1+p.HTTP%250, host)
}

const dialTime = 3 * time.Second

// Network forwards the traffic between agents: TCP to server ports, and gossip. Agents advertise an address of the
// Network, which forwards to the address of their listener.
//
// On an interrupted link gossip packets are lost. TCP data is delivered when the link works again, as with
// retransmissions of the kernel.
type Network struct {
	ports Ports

	mu      sync.Mutex
	hosts   []*host
	cut     map[link]bool
	narrow  map[link]bool // see OnlyHeartbeats
	changed notify.Signal // when a link changes
	closed  chan struct{}
	conns   map[net.Conn]bool
	tasks   sync.WaitGroup
}

// host is an agent in the Network.
type host struct {
	name            string
	bind, advertise netip.Addr
	server          bool
	pid             func() int // returns 0 for a stopped agent
	gossip          *net.UDPConn
	listeners       []net.Listener
}

// link is one direction between two agents.
type link struct{ from, to string }

func newNetwork(ports Ports) *Network {
	return &Network{
		ports: ports, cut: map[link]bool{}, narrow: map[link]bool{}, closed: make(chan struct{}), conns: map[net.Conn]bool{},
	}
}

// Cut interrupts one direction between two agents.
func (n *Network) Cut(from, to *Agent) { n.set(func() { n.cut[link{from.Name, to.Name}] = true }) }

// Isolate interrupts all links of an agent.
func (n *Network) Isolate(a *Agent) {
	n.set(func() {
		for _, h := range n.hosts {
			n.cut[link{a.Name, h.name}], n.cut[link{h.name, a.Name}] = true, true
		}
	})
}

// heartbeatBytes is more than a heartbeat of raft has with TLS, and less than any request with a log entry.
const heartbeatBytes = 330

// OnlyHeartbeats blocks the log entries and snapshots that raft sends in one direction. They are encrypted, so the link passes
// what is as small as a heartbeat, which includes votes.
func (n *Network) OnlyHeartbeats(from, to *Agent) {
	n.set(func() { n.narrow[link{from.Name, to.Name}] = true })
}

// Heal restores all links.
func (n *Network) Heal() {
	n.set(func() {
		clear(n.cut)
		clear(n.narrow)
	})
}

func (n *Network) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	n.changed.Notify()
}

// open waits until a link works, also for large messages of raft if entries is set. It returns false if the Network is closed.
func (n *Network) open(from, to string, entries bool) bool {
	for {
		n.mu.Lock()
		cut, changed := n.cut[link{from, to}] || entries && n.narrow[link{from, to}], n.changed.Next()
		n.mu.Unlock()
		if !cut {
			return true
		}
		select {
		case <-changed:
		case <-n.closed:
			return false
		}
	}
}

// add starts forwarding to h.
func (n *Network) add(h *host) error {
	ports := []int{n.ports.serf}
	if h.server {
		ports = append(ports, n.ports.server)
	}
	udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(h.advertise, uint16(n.ports.serf))))
	if err != nil {
		return err
	}
	h.gossip = udp
	n.mu.Lock()
	n.hosts = append(n.hosts, h)
	n.mu.Unlock()
	n.tasks.Go(func() { n.carryPackets(h) })
	for _, port := range ports {
		l, err := net.Listen("tcp", netip.AddrPortFrom(h.advertise, uint16(port)).String())
		if err != nil {
			return err
		}
		h.listeners = append(h.listeners, l)
		n.tasks.Go(func() { n.accept(h, l, port) })
	}
	return nil
}

// Close closes all connections.
func (n *Network) Close() {
	n.mu.Lock()
	close(n.closed)
	hosts := n.hosts
	for c := range n.conns {
		_ = c.Close()
	}
	n.mu.Unlock()
	for _, h := range hosts {
		_ = h.gossip.Close()
		for _, l := range h.listeners {
			_ = l.Close()
		}
	}
	n.tasks.Wait()
}

// carryPackets forwards gossip packets to an agent. They arrive from the advertised address of the sender.
func (n *Network) carryPackets(to *host) {
	packet := make([]byte, 64<<10)
	for {
		size, source, err := to.gossip.ReadFromUDPAddrPort(packet)
		if err != nil {
			return
		}
		from := n.hostAt(source.Addr().Unmap())
		if from == nil || n.isCut(from.name, to.name) {
			continue
		}
		_, _ = from.gossip.WriteToUDPAddrPort(packet[:size], netip.AddrPortFrom(to.bind, uint16(n.ports.serf))) // gossip tolerates lost packets
	}
}

func (n *Network) isCut(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cut[link{from, to}]
}

func (n *Network) hostAt(bind netip.Addr) *host {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, h := range n.hosts {
		if h.bind == bind {
			return h
		}
	}
	return nil
}

func (n *Network) accept(to *host, l net.Listener, port int) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		n.tasks.Go(func() { n.connect(c.(*net.TCPConn), to, port) })
	}
}

// connect forwards one connection, once its link works.
func (n *Network) connect(near *net.TCPConn, to *host, port int) {
	if !n.keep(near) {
		return
	}
	defer n.forget(near)
	from := n.caller(near)
	if !n.open(from, to.name, false) {
		return
	}
	dialer := net.Dialer{Timeout: dialTime, LocalAddr: &net.TCPAddr{IP: to.advertise.AsSlice()}} // uses no port of 127.0.0.1, which other tests may need
	raw, err := dialer.Dial("tcp", net.JoinHostPort(to.bind.String(), strconv.Itoa(port)))
	if err != nil {
		_ = near.SetLinger(0) // sends RST, as for a closed port
		return
	}
	far := raw.(*net.TCPConn)
	if !n.keep(far) {
		return
	}
	defer n.forget(far)
	var both sync.WaitGroup
	both.Go(func() { n.copy(far, near, from, to.name) })
	both.Go(func() { n.copy(near, far, to.name, from) })
	both.Wait()
}

// copy forwards one direction of a connection until its end.
func (n *Network) copy(dst, src *net.TCPConn, from, to string) {
	part := make([]byte, 32<<10)
	isRaft := false
	for reads := 1; ; reads++ {
		size, err := src.Read(part)
		isRaft = isRaft || reads == 1 && bytes.Contains(part[:size], []byte("\x04raft")) // the protocol in a TLS ClientHello
		if !n.open(from, to, isRaft && reads > 2 && size > heartbeatBytes) {             // a client's handshake has two parts
			return
		}
		if _, failed := dst.Write(part[:size]); failed != nil {
			_ = src.Close()
			return
		}
		switch {
		case errors.Is(err, io.EOF):
			_ = dst.CloseWrite()
			return
		case err != nil:
			_ = dst.SetLinger(0)
			_ = dst.Close()
			return
		}
	}
}

// keep registers a connection for Close. It returns false if the Network is closed already.
func (n *Network) keep(c net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	select {
	case <-n.closed:
		_ = c.Close()
		return false
	default:
		n.conns[c] = true
		return true
	}
}

func (n *Network) forget(c net.Conn) {
	_ = c.Close()
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.conns, c)
}

// caller returns the name of the agent that has opened c, or "". The source address does not identify an agent, since
// agents do not bind it.
func (n *Network) caller(c net.Conn) string {
	inode, err := socketInode(addrPort(c.RemoteAddr()), addrPort(c.LocalAddr()))
	if err != nil {
		return ""
	}
	n.mu.Lock()
	hosts := n.hosts
	n.mu.Unlock()
	for _, h := range hosts {
		if pid := h.pid(); pid != 0 && ownsSocket(pid, inode) {
			return h.name
		}
	}
	return ""
}

func addrPort(a net.Addr) netip.AddrPort { return a.(*net.TCPAddr).AddrPort() }
