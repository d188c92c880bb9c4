package clusterdiag

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/lictor/lictor/internal/model/finding"
)

// ServerState is the state of a Raft peer.
type ServerState struct {
	Name, Address           string // the server's node name and raft address
	Voter, Leader, Responds bool   // whether it votes, is the leader, and responded
	Trouble                 string `json:",omitempty"` // such as a full disk
	DiskFull                bool   `json:"-"`          // is the Trouble
}

// Quorum reports whether more than half of the voters respond, and returns the gravest problem of the servers, or nil. It is apart
// from Find, since its facts need no leader.
func Quorum(servers []ServerState) (quorum bool, problem *finding.Finding) {
	var down []string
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
		if s.Trouble != "" && problem == nil {
			problem = new(serverTrouble(s.Name, s.Trouble, s.DiskFull))
		}
	}
	quorum = 2*responding > voters
	if len(down) == 0 {
		return quorum, problem
	}

	code := finding.NoQuorum
	if quorum {
		code = finding.ServersDown
	}
	return quorum, new(finding.New(code, ofCluster, finding.Values{
		"down": len(down), "all": len(servers), "servers": strings.Join(down, ", "), "missing": voters/2 + 1 - responding,
	}))
}
