package leader

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/cluster/raftnode"
)

const (
	checkInterval = 2 * time.Second // between checks of the servers without a change
	statsTimeout  = time.Second     // to collect their statistics
	changeTimeout = 5 * time.Second // to commit a change
	maxSteps      = 16              // per check
)

// Peers is the raft configuration and its changes. Each change returns after it is committed.
type Peers interface {
	Configuration() (servers []raftnode.Server, index uint64)
	AddVoter(ctx context.Context, id, addr string) error
	AddNonvoter(ctx context.Context, id, addr string) error
	RemoveServer(ctx context.Context, id string) error
	TransferLeadership(ctx context.Context, id string) error
}

// Autopilot manages the servers in the raft configuration by gossip membership and health. Changed and Initial are
// optional.
type Autopilot struct {
	Peers          Peers
	Members        func() []gossip.Member
	Changed        <-chan struct{} // receives a value after a change of a member
	StatsCollector *autopilot.StatsCollector
	Initial        autopilot.Config // configuration used until an operator stores one; zero for the defaults

	// SetContactThreshold is called with the current last_contact_threshold at each check; nil ignores it.
	SetContactThreshold func(time.Duration)

	state     atomic.Pointer[autopilot.State]
	logged    map[string]bool // IDs of rejected servers already logged; used only by runAutopilot
	threshold time.Duration   // last_contact_threshold at the last check; used only by runAutopilot
}

// State returns the result of the last check. ok is false on a follower, and before the first check.
func (a *Autopilot) State() (s autopilot.State, ok bool) {
	last := a.state.Load()
	if last == nil {
		return autopilot.State{}, false
	}
	return *last, true
}

// CheckFormatVersion returns fsm.ErrOldServers with the name of a server, unless every server in the raft configuration supports a
// format version.
func (a *Autopilot) CheckFormatVersion(number uint64) error {
	s, ok := a.State()
	if !ok { // a new leader writes before the first check
		s = a.Initial.Evaluate(autopilot.View{Peers: a.peers(), Members: ServerMembers(a.Members())}, s)
	}
	if older := s.PeerBelowFormat(number); older != nil {
		return fmt.Errorf("%w: upgrade server %s, or remove it if it is gone", fsm.ErrOldServers, cmp.Or(older.Name, older.ID))
	}
	return nil
}

// runAutopilot checks the servers and applies pending changes, after each change of a member and at least every
// checkInterval, until ctx is done.
func (l *Leader) runAutopilot(ctx context.Context) {
	defer l.Autopilot.state.Store(nil)
	l.Autopilot.logged, l.Autopilot.threshold = map[string]bool{}, 0
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	for {
		l.checkServers(ctx)
		select {
		case <-ctx.Done():
			return
		case <-l.Autopilot.Changed:
		case <-ticker.C:
		}
	}
}

// checkServers applies all pending changes. After an error the next check retries.
func (l *Leader) checkServers(ctx context.Context) {
	a := l.Autopilot
	for range maxSteps {
		stored, err := l.Store.Read().Autopilot(nil)
		if err != nil {
			l.Log.Error("failed to read the autopilot configuration", "error", err)
			return
		}
		config := autopilot.EffectiveConfig(stored, a.Initial)
		if a.SetContactThreshold != nil {
			a.SetContactThreshold(config.LastContactThreshold)
		}
		// A shorter threshold counts from the next check on, because followers had fewer messages until now.
		a.threshold, config.LastContactThreshold = config.LastContactThreshold, max(a.threshold, config.LastContactThreshold)
		peers := a.peers()
		before, _ := a.State()
		state := config.Evaluate(a.collect(ctx, l.now, peers), before)
		if ctx.Err() != nil {
			return
		}
		state.FormatInUse = max(l.Store.Read().Format(), fsm.FormatFloor) // commands up to the floor are proposed without a check
		a.state.Store(&state)
		l.logRejected(state, peers)
		step, due := config.Next(state, peers)
		if !due {
			return
		}
		if err := a.apply(ctx, step); err != nil {
			if ctx.Err() == nil {
				l.Log.Warn("failed to change the Raft peers", "change", step.Action, "id", step.Peer.ID, "error", err)
			}
			return
		}
		l.Log.Info("changed the Raft peers",
			"change", step.Action, "id", step.Peer.ID, "address", step.Peer.Address, "reason", step.Why)
	}
}

// logRejected logs once for each server why it cannot be added to the cluster.
func (l *Leader) logRejected(state autopilot.State, peers []autopilot.Peer) {
	for i := range state.Servers {
		server := &state.Servers[i]
		reason := ""
		switch {
		case server.IsForeign(peers):
			reason = "not adding a server that belongs to another cluster: restart it with an empty data directory"
		case server.IsBelowFormat(state.FormatInUse):
			reason = "a server's release is too old for the cluster's data format, so it cannot be a member: upgrade it"
		case server.Answered && server.HasOldFormat(state):
			reason = "not adding a server that runs an older release than all others: upgrade it"
		}
		if reason != "" && !l.Autopilot.logged[server.ID] {
			l.Autopilot.logged[server.ID] = true
			l.Log.Error(reason, "server", server.Name, "id", server.ID, "address", server.Address)
		}
	}
}

func (a *Autopilot) peers() []autopilot.Peer {
	servers, _ := a.Peers.Configuration()
	peers := make([]autopilot.Peer, len(servers))
	for i, s := range servers {
		peers[i] = autopilot.Peer(s)
	}
	return peers
}

// collect returns the current information about all servers.
func (a *Autopilot) collect(ctx context.Context, now func() time.Time, peers []autopilot.Peer) autopilot.View {
	members := ServerMembers(a.Members())
	ask, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	logs := a.StatsCollector.Collect(ask, members)
	return autopilot.View{Now: now(), Leader: a.StatsCollector.Self, Peers: peers, Members: members, Stats: logs}
}

func (a *Autopilot) apply(ctx context.Context, step autopilot.Step) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	switch {
	case step.Action == autopilot.Remove:
		return a.Peers.RemoveServer(ctx, step.Peer.ID)
	case step.Action == autopilot.Lead:
		return a.Peers.TransferLeadership(ctx, step.Peer.ID)
	case step.Peer.Voter:
		return a.Peers.AddVoter(ctx, step.Peer.ID, step.Peer.Address)
	default:
		return a.Peers.AddNonvoter(ctx, step.Peer.ID, step.Peer.Address)
	}
}

// ServerMembers returns the servers among the members.
func ServerMembers(all []gossip.Member) []autopilot.Member {
	var servers []autopilot.Member
	for _, m := range all {
		if !m.Server {
			continue
		}
		version, _, _ := strings.Cut(m.Tags["build"], ":")
		servers = append(servers, autopilot.Member{
			ID: m.ID, Name: m.Name, Address: m.ServerAddr, Version: version, Status: autopilot.Status(m.Status),
			Lictor: m.LictorVersion(), Expect: m.Expect, Bootstrap: m.Bootstrap, FormatVersion: m.FormatVersion,
		})
	}
	return servers
}
