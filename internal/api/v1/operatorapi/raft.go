package operatorapi

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	raftProtocol     = "3"
	unknownNode      = "(unknown)" // node name of a server that is no gossip member
	lastIndexTimeout = time.Second // timeout for the servers' last log indexes
)

// RaftPeers provides the Raft configuration (package raftnode).
type RaftPeers interface {
	Configuration() (servers []raftnode.Server, index uint64)
	Leader() (addr, id string)
	RemoveServer(ctx context.Context, id string) error
	TransferLeadership(ctx context.Context, id string) error
}

// RaftServers are the operations on Raft peers. They need the operator permission of the default partition.
type RaftServers struct {
	*operation.Backend
	Peers          RaftPeers
	Members        func() []autopilot.Member // servers in gossip
	StatsCollector *autopilot.StatsCollector
}

// RaftConfiguration has the Raft peers, in the API's form.
type RaftConfiguration struct {
	Servers []RaftServer
	Index   uint64 // index of the configuration's log entry
}

// RaftServer is a Raft peer.
type RaftServer struct {
	ID              string
	Node            string // node name, "(unknown)" if the server is no gossip member
	Address         string
	Leader          bool
	ProtocolVersion string
	Voter           bool
	LastIndex       uint64 // last log index; 0 if the server did not respond
}

// Configuration returns the Raft peers as known to this server. A stale read also works without a leader. It needs
// operator:read.
func (e *RaftServers) Configuration(ctx context.Context, caller acl.Caller, r operation.Read) (*RaftConfiguration, operation.Meta, error) {
	r.MinIndex = 0
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, _ *state.Tx, _ memdb.WatchSet) (uint64, error) {
		return 0, caller.Require(tenancy.Default, acl.OperatorRead, "")
	})
	if err != nil {
		return nil, meta, err
	}
	servers, index := e.Peers.Configuration()
	_, leader := e.Peers.Leader()
	members := e.Members()
	ask, cancel := context.WithTimeout(ctx, lastIndexTimeout)
	defer cancel()
	logs := e.StatsCollector.Collect(ask, members)
	out := &RaftConfiguration{Servers: []RaftServer{}, Index: index}
	for _, s := range servers {
		out.Servers = append(out.Servers, RaftServer{
			ID: s.ID, Node: nameOf(members, s.ID), Address: s.Address, Leader: s.ID == leader,
			ProtocolVersion: raftProtocol, Voter: s.Voter, LastIndex: logs[s.ID].LastIndex,
		})
	}
	return out, meta, nil
}

func nameOf(members []autopilot.Member, id string) string {
	name := unknownNode
	for _, m := range members {
		if m.ID == id && (name == unknownNode || m.Status == autopilot.Alive) {
			name = m.Name
		}
	}
	return name
}

// Remove removes a Raft peer by ID or by address: exactly one of the two is set. If the server is still running,
// autopilot adds it again. Remove returns errs.Invalid for an unknown server. It needs operator:write.
func (e *RaftServers) Remove(ctx context.Context, caller acl.Caller, id, address string) error {
	if err := caller.Require(tenancy.Default, acl.OperatorWrite, ""); err != nil {
		return err
	}
	switch {
	case id == "" && address == "":
		return errs.New(errs.Invalid, "Must specify either ?id with the server's ID or ?address with IP:port of peer to remove")
	case id != "" && address != "":
		return errs.New(errs.Invalid, "Must specify only one of ?id or ?address")
	}
	servers, _ := e.Peers.Configuration()
	at := slices.IndexFunc(servers, func(s raftnode.Server) bool { return s.ID == id || id == "" && s.Address == address })
	if at < 0 {
		what, value := "id", id
		if id == "" {
			what, value = "address", address
		}
		return errs.Errorf(errs.Invalid, "%s %q was not found in the Raft configuration", what, value)
	}
	return e.Peers.RemoveServer(ctx, servers[at].ID)
}

// Transfer transfers the leadership to the server with an ID, or with "" to any server. It returns errs.Invalid without
// a suitable server. It needs operator:write.
func (e *RaftServers) Transfer(ctx context.Context, caller acl.Caller, id string) error {
	if err := caller.Require(tenancy.Default, acl.OperatorWrite, ""); err != nil {
		return err
	}
	servers, _ := e.Peers.Configuration()
	if id != "" && !slices.ContainsFunc(servers, func(s raftnode.Server) bool { return s.ID == id }) {
		return errs.Errorf(errs.Invalid, "Could not find address for server id %s", id)
	}
	return e.Peers.TransferLeadership(ctx, id)
}
