package gossip

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/hashicorp/serf/serf"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Status is the status of a member, with the numbers of Consul's API.
type Status int

// The statuses.
const (
	None Status = iota
	Alive
	Leaving
	Left
	Failed
)

var statusNames = [...]string{"none", "alive", "leaving", "left", "failed"}

// String returns the status as printed by consul members.
func (s Status) String() string {
	if s < 0 || int(s) >= len(statusNames) {
		return fmt.Sprintf("status(%d)", int(s))
	}
	return statusNames[s]
}

// Member is an agent in the cluster's member list.
type Member struct {
	Name   string
	ID     string // UUID; empty if unknown
	Addr   string // IP address
	Port   uint16 // for gossip
	Status Status
	Tags   map[string]string // read-only

	Server        bool
	ServerAddr    string // "ip:port" of a server's server port; empty if unknown
	Datacenter    string
	Partition     string // "default" for servers
	Segment       string
	Bootstrap     bool
	Expect        int
	FormatVersion uint64 // format version supported by a server, see Tags

	// Versions of the gossip protocol and of serf's protocol.
	ProtocolMin, ProtocolMax, ProtocolCur uint8
	DelegateMin, DelegateMax, DelegateCur uint8
}

// Members returns all agents visible to this one, sorted by name. A client agent sees servers and the agents of its own
// partition.
func (g *Gossip) Members() []Member {
	all := g.serf.Members()
	seen := make([]Member, 0, len(all))
	for _, m := range all {
		if member := newMember(m); g.isVisible(member) {
			seen = append(seen, member)
		}
	}
	slices.SortFunc(seen, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return seen
}

// Self returns this agent as a member.
func (g *Gossip) Self() Member { return newMember(g.serf.LocalMember()) }

// member returns a visible member by name.
func (g *Gossip) member(name string) (Member, error) {
	for _, m := range g.Members() {
		if m.Name == name {
			return m, nil
		}
	}
	return Member{}, errs.Errorf(errs.NotFound, "agent: No node found with name '%s'", name)
}

func (g *Gossip) isVisible(m Member) bool {
	return g.cfg.Server || m.Server || m.Partition == orDefault(g.cfg.Partition)
}

func newMember(m serf.Member) Member {
	t := parseTags(m.Tags)
	out := Member{
		Name: m.Name, ID: t.NodeID, Addr: m.Addr.String(), Port: m.Port, Status: Status(m.Status), Tags: maps.Clone(m.Tags),
		Server: t.Server, Datacenter: t.Datacenter, Partition: t.Partition, Segment: t.Segment,
		ProtocolMin: m.ProtocolMin, ProtocolMax: m.ProtocolMax, ProtocolCur: m.ProtocolCur,
		DelegateMin: m.DelegateMin, DelegateMax: m.DelegateMax, DelegateCur: m.DelegateCur,
	}
	if t.Server {
		out.Partition, out.Bootstrap, out.Expect, out.FormatVersion = tenancy.DefaultName, t.Bootstrap, t.Expect, t.FormatVersion
		if t.ServerPort > 0 {
			out.ServerAddr = net.JoinHostPort(out.Addr, strconv.Itoa(t.ServerPort))
		}
	}
	return out
}
