package sockets

import (
	"context"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
)

// The interval of the check for dead peers, and the silence after which a peer that owes an acknowledgement is dead.
const (
	peerCheckInterval = 2 * time.Second
	peerTimeout       = 20 * time.Second
)

// peerKeepAlive ends an idle connection to a dead peer after 23 s, also on systems without peerSilence.
var peerKeepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 9}

// Peers ends the connections to proxies whose host has vanished. Keepalives stop while data is unacknowledged, and
// TCP_USER_TIMEOUT would also end the connection to a live peer whose application does not read for a while.
type Peers struct {
	mu    sync.Mutex // guards conns
	conns map[*net.TCPConn]func()
}

// Watch watches a connection until it is closed. stalled is called, long before the timeout, while the peer is silent.
func (p *Peers) Watch(conn net.Conn, stalled func()) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	p.mu.Lock()
	if p.conns == nil {
		p.conns = map[*net.TCPConn]func(){}
	}
	_, reused := p.conns[tcp]
	p.conns[tcp] = stalled
	p.mu.Unlock()
	if !reused {
		_ = tcp.SetKeepAliveConfig(peerKeepAlive) // fails if the connection has ended
	}
}

// Run checks the connections until ctx ends.
func (p *Peers) Run(ctx context.Context) {
	tick := time.NewTicker(peerCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			p.check(peerTimeout)
		case <-ctx.Done():
			return
		}
	}
}

func (p *Peers) check(timeout time.Duration) {
	p.mu.Lock()
	conns := maps.Clone(p.conns)
	p.mu.Unlock()
	for conn, stalled := range conns {
		silence, err := peerSilence(conn)
		if err != nil { // closed
			p.mu.Lock()
			delete(p.conns, conn)
			p.mu.Unlock()
			continue
		}
		if silence > 0 {
			stalled()
		}
		if silence >= timeout {
			relay.Reset(conn)
		}
	}
}
