package attentionapi

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ServerRemoved is the Cause of an Item about a failed server that is no Raft peer any more.
const ServerRemoved = "server-removed"

const (
	// electionGrace covers two checks of autopilot. A new leader's first one can precede its contact with a follower.
	electionGrace = 5 * time.Second
	// membershipGrace is how long a server may take to catch up, to become a voter, or to leave.
	membershipGrace = 30 * time.Second
)

// ServerGrace returns how long a server with a gossip status may be unhealthy, or no voter, in a planned change.
func ServerGrace(status string, voter bool) time.Duration {
	switch {
	case status == autopilot.Alive.String() && voter:
		return electionGrace
	case status == autopilot.Alive.String(), status == autopilot.Leaving.String(), status == autopilot.Left.String():
		return membershipGrace
	}
	return 0
}

// servers reports unhealthy servers.
func (l *request) servers(c *Concern) error {
	if !l.hasPermission(c, tenancy.Default, acl.OperatorRead) {
		return nil
	}
	l.states(c)
	s, ok := l.AutopilotState()
	if !ok {
		c.partial = true // a new leader has no health data yet
		return nil
	}
	for i := range s.Servers {
		one := &s.Servers[i]
		item := Item{Severity: Failure, Command: "consul operator autopilot state", About: "node", Name: one.Name, Scope: tenancy.Default}
		switch {
		case one.Log.Trouble != "":
			item = serverProblem(one.Name, one.Log.Trouble, one.Log.DiskFull)
		case one.IsBelowFormat(s.FormatInUse):
			item.Headline = "Server " + one.Name + " is too old"
			item.What, item.Remedy = fmt.Sprintf("Server %s runs a release that is too old for the cluster's data format", one.Name), "upgrade it"
		case one.Healthy && one.Voter:
			continue
		case l.now.Sub(one.StableSince).Abs() < ServerGrace(one.Status.String(), one.Voter):
			c.partial = true // a problem from before an election may last
			continue
		case !one.Healthy:
			item.Headline = "Server " + one.Name + " is unhealthy"
			item.What, item.Remedy = fmt.Sprintf("Server %s is unhealthy or lags behind the leader (gossip status: %s)", one.Name, one.Status),
				"check the server's log; if the server is gone for good, remove it from the cluster"
		default:
			item.Severity, item.Headline = Warning, "Server "+one.Name+" is not a voter"
			item.What, item.Remedy = fmt.Sprintf("Server %s is not a voter", one.Name), "it becomes a voter after the stabilization time"
		}
		c.add(item)
	}
	l.removedServers(c, &s)
	if len(s.Servers) > 1 && s.FailureTolerance() == 0 && c.Count == 0 && !c.partial {
		c.add(Item{Severity: Warning, What: fmt.Sprintf("The cluster of %d servers cannot tolerate a server failure", len(s.Servers)),
			Remedy: "run three or five servers", Headline: "No server may fail", Scope: tenancy.Default})
	}
	return nil
}

// removedServers reports the failed servers that autopilot has removed. Gossip lists them for days, also after their replacement, so
// they count only while the cluster is smaller than at its creation, or has an even size.
func (l *request) removedServers(c *Concern, s *autopilot.State) {
	size := len(s.Servers)
	smaller := slices.ContainsFunc(s.Servers, func(one autopilot.Server) bool { return size < one.Expect })
	if !smaller && (size%2 == 1 || c.partial) {
		return
	}
	members := l.Members()
	slices.SortFunc(members, func(a, b autopilot.Member) int { return cmp.Compare(a.Name, b.Name) })
	for _, m := range members {
		if m.Status != autopilot.Failed || s.Server(m.ID) != nil {
			continue
		}
		c.add(Item{
			Severity: Failure, About: "node", Name: m.Name, Scope: tenancy.Default, Cause: ServerRemoved,
			Headline: "Server " + m.Name + " has failed",
			What: fmt.Sprintf("Server %s has failed at %s, and was removed from the Raft peers. Servers left: %d, with a failure tolerance of %d",
				m.Name, m.Address, size, s.FailureTolerance()),
			Remedy: "check its log, and restart or replace it. If it is not meant to return, remove it with 'consul force-leave'",
		})
	}
}
