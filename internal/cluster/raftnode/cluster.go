package raftnode

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/lib/errs"
)

// Server is a member of the raft cluster.
type Server struct {
	ID      string
	Address string // host:port of its server port
	Voter   bool
}

// Configuration returns the servers of the cluster known to this server, and the index of the log entry with this
// configuration, 0 if unknown.
func (n *Node) Configuration() (servers []Server, index uint64) {
	f := n.raft.GetConfiguration()
	return serversOf(f.Configuration()), f.Index()
}

func serversOf(c raft.Configuration) (servers []Server) {
	for _, s := range c.Servers {
		servers = append(servers, Server{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	return servers
}

// HasState reports whether this server is or was part of a cluster.
func (n *Node) HasState() bool { return n.raft.LastIndex() > 0 || n.recovering() }

// BootstrapWith creates a cluster of the given servers, including this one. It requires HasState to be false, else it
// returns errs.Conflict. If every server calls BootstrapWith with the same list, the result is a single cluster.
func (n *Node) BootstrapWith(servers []Server) error {
	var c raft.Configuration
	for _, s := range servers {
		suffrage := raft.Nonvoter
		if s.Voter {
			suffrage = raft.Voter
		}
		c.Servers = append(c.Servers, raft.Server{Suffrage: suffrage, ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Address)})
	}
	if n.HasState() {
		return errs.New(errs.Conflict, "this server already belongs to a cluster")
	}
	if err := n.raft.BootstrapCluster(c).Error(); err != nil {
		return errs.Errorf(errs.Conflict, "failed to bootstrap the cluster: %w", err)
	}
	first := slices.MinFunc(c.Servers, func(a, b raft.Server) int {
		return cmpVoters(a, b)
	})
	if first.ID == n.id() {
		n.campaign()
	}
	return nil
}

// cmpVoters sorts voters before nonvoters, and by ID.
func cmpVoters(a, b raft.Server) int {
	if a.Suffrage != b.Suffrage {
		return int(a.Suffrage) - int(b.Suffrage)
	}
	if a.ID < b.ID {
		return -1
	}
	return 1
}

// AddVoter adds a voter or changes its address. It returns after the change is committed, or ErrNoLeader on a follower.
func (n *Node) AddVoter(ctx context.Context, id, addr string) error {
	return n.changeServers(ctx, func() raft.Future {
		return n.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, 0)
	})
}

// RemoveServer removes a server from the cluster. Removing an unknown server is no error. It returns after the change
// is committed, or ErrNoLeader on a follower. A leader can remove itself and then steps down.
func (n *Node) RemoveServer(ctx context.Context, id string) error {
	return n.changeServers(ctx, func() raft.Future { return n.raft.RemoveServer(raft.ServerID(id), 0, 0) })
}

// changeServers is wait for a change of the servers or the leader, which raft continues after the end of ctx.
func (n *Node) changeServers(ctx context.Context, submit func() raft.Future) error {
	err := n.wait(ctx, submit)
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return fmt.Errorf(`%w; the change may or may not have been applied, so check "consul operator raft list-peers"`, err)
	}
	return err
}

// Route returns the destination of a write: self if this server leads, else the address of the leader, "" if unknown.
// During a leadership transfer there is no destination, since the old leader rejects writes.
func (n *Node) Route() (addr string, self bool) {
	if n.IsLeader() {
		return "", n.transferring.Load() == 0
	}
	addr, id := n.Leader()
	if id == n.cfg.ID { // elected, but not ready yet
		addr = ""
	}
	return addr, false
}

func (n *Node) id() raft.ServerID { return raft.ServerID(n.cfg.ID) }

// servers returns the configured servers, which must not be modified.
func (n *Node) servers() []raft.Server { return n.raft.GetConfiguration().Configuration().Servers }
