package raftnode

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// pipeNetwork carries the connections of raft's network transport in memory, under synctest. Unlike raft's in-memory
// transport this has the fast path for heartbeats, and the real pipelines. Like TCP, a link delivers blocked data later.
type pipeNetwork struct {
	mu        sync.Mutex
	listeners map[string]*pipeListener
	filters   map[[2]string]filter // by sender and receiver
	changed   chan struct{}        // closed and replaced when filters changes
}

// filter reports whether a link passes the data of one write: a whole message, or a part of a large one.
type filter func(data []byte, response bool) bool

func nothing([]byte, bool) bool { return false }

func onlyHeartbeats(data []byte, response bool) bool {
	var req raft.AppendEntriesRequest
	return response || data[0] == 0 && codec.NewDecoderBytes(data[1:], &codec.MsgpackHandle{}).Decode(&req) == nil &&
		req.Term > 0 && req.PrevLogEntry == 0 && req.LeaderCommitIndex == 0 && len(req.Entries) == 0
}

// startOnNetwork starts n servers with disks on a pipeNetwork, and returns their leader, server a.
func (c *cluster) startOnNetwork(t *testing.T, n int) *server {
	t.Helper()
	c.network = &pipeNetwork{listeners: map[string]*pipeListener{}, filters: map[[2]string]filter{}, changed: make(chan struct{})}
	c.segmentSize = cmp.Or(c.segmentSize, 1<<20)
	t.Cleanup(func() { time.Sleep(2 * messageTimeout) }) // in synctest time: the last requests time out
	c.start(t, n, true)
	t.Cleanup(c.network.heal)
	c.begin()
	c.elect("a")
	return c.servers["a"]
}

// elect makes a server the leader.
func (c *cluster) elect(id string) {
	c.t.Helper()
	c.eventually("the election of "+id, func() bool {
		if leader := c.leader(); leader.cfg.ID != id {
			_ = leader.TransferLeadership(c.t.Context(), id) // retried
		}
		return c.servers[id].IsLeader()
	})
}

// set filters the links from each server in from to each server in to, such as "a" and "bc".
func (n *pipeNetwork) set(from, to string, passes filter) {
	n.update(func() {
		for _, sender := range from {
			for _, receiver := range to {
				n.filters[[2]string{string(sender), string(receiver)}] = passes
			}
		}
	})
}

// partition cuts both directions between two groups of servers.
func (n *pipeNetwork) partition(some, others string) {
	n.set(some, others, nothing)
	n.set(others, some, nothing)
}

func (n *pipeNetwork) heal() { n.update(func() { clear(n.filters) }) }

func (n *pipeNetwork) update(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	close(n.changed)
	n.changed = make(chan struct{})
}

// forward copies one direction of a connection, with a buffer like that of a socket.
func (n *pipeNetwork) forward(dst, src net.Conn, link [2]string, response bool) {
	buffer := make(chan []byte, 256)
	go func() {
		defer close(buffer)
		data := make([]byte, 16<<10)
		for {
			size, err := src.Read(data)
			if err != nil {
				return
			}
			buffer <- bytes.Clone(data[:size])
		}
	}()
	defer dst.Close()
	for data := range buffer {
		for {
			n.mu.Lock()
			passes, changed := n.filters[link], n.changed
			n.mu.Unlock()
			if passes == nil || passes(data, response) {
				break
			}
			<-changed
		}
		if _, err := dst.Write(data); err != nil {
			_ = src.Close()
		}
	}
}

// pipeListener is the raft.StreamLayer of one server.
type pipeListener struct {
	network  *pipeNetwork
	id       string
	accepted chan net.Conn
	closed   chan struct{}
	conns    []net.Conn // guarded by network.mu
}

func (n *pipeNetwork) listen(id string) *pipeListener {
	l := &pipeListener{network: n, id: id, accepted: make(chan net.Conn), closed: make(chan struct{})}
	n.update(func() { n.listeners[id] = l })
	return l
}

func (l *pipeListener) Dial(addr raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	n, id := l.network, strings.TrimPrefix(string(addr), "addr-")
	n.mu.Lock()
	target := n.listeners[id]
	if target == nil || n.listeners[l.id] != l {
		n.mu.Unlock()
		return nil, io.ErrClosedPipe
	}
	client, near := net.Pipe()
	far, server := net.Pipe()
	l.conns, target.conns = append(l.conns, client), append(target.conns, server)
	n.mu.Unlock()
	go n.forward(far, near, [2]string{l.id, id}, false)
	go n.forward(near, far, [2]string{id, l.id}, true)
	select {
	case target.accepted <- server:
	case <-target.closed:
	}
	return client, nil
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.network.update(func() {
		if l.network.listeners[l.id] == l {
			delete(l.network.listeners, l.id)
			close(l.closed)
		}
		for _, conn := range l.conns {
			_ = conn.Close()
		}
	})
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: "addr-" + l.id} }
