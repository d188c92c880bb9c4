package attentionapi

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// probeTimeout is how long a server may take to respond before it counts as down.
const probeTimeout = time.Second

// Quorum is the state of the servers as one of them finds it now.
type Quorum struct {
	Quorum  bool          // more than half of the voters respond
	Servers []ServerState // all raft peers
	Problem *Item         `json:",omitempty"` // which servers are down or have trouble, the effect, and what to do
}

// ServerState is the state of a Raft peer.
type ServerState struct {
	Name, Address           string // the server's node name and raft address
	Voter, Leader, Responds bool   // whether it votes, is the leader, and responded
	Trouble                 string `json:",omitempty"` // such as a full disk
	DiskFull                bool   `json:"-"`          // is the Trouble
}

// quorum handles GET /v1/operator/quorum.
func (a *API) quorum(r *httpserver.Request) (any, error) {
	return r.Answer(a.Quorum(r.Context(), r.Caller))
}

// Quorum contacts every server. It needs operator:read, and no leader.
func (a *API) Quorum(ctx context.Context, caller acl.Caller) (*Quorum, operation.Meta, error) {
	meta, err := a.Block(ctx, caller, operation.Read{Stale: true}, func(caller acl.Caller, _ *state.Tx, _ memdb.WatchSet) (uint64, error) {
		return 1, caller.Require(tenancy.Default, acl.OperatorRead, "")
	})
	if err != nil {
		return nil, meta, err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return newQuorum(a.ProbeServers(ctx)), meta, nil
}

func newQuorum(servers []ServerState) *Quorum {
	var down []string
	var troubled *Item
	voters, responding := 0, 0
	for _, s := range servers {
		if s.Voter {
			voters++
		}
		switch {
		case !s.Responds:
			down = append(down, fmt.Sprintf("%s (%s)", cmp.Or(s.Name, "unknown"), s.Address))
		case s.Voter:
			responding++
		}
		if s.Trouble != "" && troubled == nil {
			troubled = new(serverProblem(s.Name, s.Trouble, s.DiskFull))
		}
	}
	q := &Quorum{Quorum: 2*responding > voters, Servers: servers, Problem: troubled}
	if len(down) == 0 {
		return q
	}
	q.Problem = &Item{
		Severity: Failure, Scope: tenancy.Default, Command: "consul operator raft list-peers -stale", Headline: "Servers do not respond",
		What: fmt.Sprintf("%d of %d servers are not responding: %s. The others still have a quorum",
			len(down), len(servers), strings.Join(down, ", ")),
		Remedy: "restart these servers, and remove those that will not return",
	}
	if !q.Quorum {
		q.Problem.Headline = "The servers have no quorum"
		q.Problem.What = fmt.Sprintf("There is no quorum, because %d of %d servers do not respond: %s. "+
			"Calls between running tasks continue; new tasks cannot start, and nothing can be changed",
			len(down), len(servers), strings.Join(down, ", "))
		q.Problem.Remedy = fmt.Sprintf("restart at least %d of these servers with their existing data directories, "+
			"or make them reachable on port 8300. If their data is lost, follow docs/operate/data.md", voters/2+1-responding)
	}
	return q
}

// serverProblem returns the item for a problem that a server reports.
func serverProblem(server, trouble string, diskFull bool) Item {
	item := Item{
		Severity: Failure, About: "node", Name: server, Scope: tenancy.Default, Cause: ServerTrouble,
		Headline: "Server " + server + " has a problem",
		What:     fmt.Sprintf("Server %s has a problem: %s", server, trouble), Remedy: "check its log",
	}
	if diskFull {
		item.Headline = "The disk of server " + server + " is full"
		item.Remedy = "free space in its data_dir, or enlarge the volume"
	}
	return item
}

// ServerTrouble is the Cause of an Item about a server that reports trouble, such as a full disk.
const ServerTrouble = "server-trouble"
