package autopilot

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/reason"
)

// Status is the status of a server in gossip, with the numbers of serf.
type Status uint8

// The statuses.
const (
	Unknown Status = iota // never known to gossip, or forgotten
	Alive
	Leaving
	Left
	Failed
)

var statusNames = [...]string{"none", "alive", "leaving", "left", "failed"}

// String returns the name shown to operators.
func (s Status) String() string {
	if int(s) < len(statusNames) {
		return statusNames[s]
	}
	return statusNames[Unknown]
}

// rank orders statuses from alive to unknown.
func (s Status) rank() int { return slices.Index([]Status{Alive, Leaving, Failed, Left, Unknown}, s) }

// Member is a server as known to gossip.
type Member struct {
	ID        string
	Name      string // of the node
	Address   string // host:port of the server port
	Version   string // of Consul, as clients compare it
	Lictor    string // version and commit
	Status    Status
	Expect    int  // bootstrap_expect; 0 is none
	Bootstrap bool // bootstrap: the server creates a cluster alone

	FormatVersion uint64 // format version, see fsm.FormatVersion; 0 for the first release
}

// Peer is a server in the raft configuration.
type Peer struct {
	ID      string
	Address string
	Voter   bool
}

// Never is the LastContact of a server without any contact so far.
const Never time.Duration = -1

// Stats are the log statistics reported by a server.
type Stats struct {
	ID          string        // the server's
	LastContact time.Duration // time since the last contact with the leader; 0 on the leader, Never without contact
	LastTerm    uint64        // of the last log entry
	LastIndex   uint64        // of the last log entry; 0 for an empty log
	Peers       []string      // IDs of the servers in its raft configuration
	Trouble     string        // a problem, such as a full disk; "" for none
	DiskFull    bool          // is the Trouble

	FormatVersion uint64 // see fsm.FormatVersion
}

// Server is the combined information about a server.
type Server struct {
	Member
	Log      Stats
	Peer     bool // part of the raft configuration
	Voter    bool
	Leader   bool
	Answered bool // Log is a current response from Address
	Healthy  bool

	StableSince time.Time // last change of Healthy
	lostSince   time.Time // when gossip lost the server; zero while alive
}

// IsForeign reports whether s belongs to another cluster. Such a server can never be added, since independent logs
// cannot be merged.
func (s *Server) IsForeign(peers []Peer) bool {
	if s.Peer || !s.Answered || s.Log.LastIndex == 0 || len(s.Log.Peers) == 0 {
		return false
	}
	return !slices.ContainsFunc(peers, func(p Peer) bool { return slices.Contains(s.Log.Peers, p.ID) })
}

// Role returns the raft role of a server, as shown to operators.
func (s *Server) Role() string {
	switch {
	case s.Leader:
		return "leader"
	case s.Voter:
		return "voter"
	case s.Peer:
		return "non-voter"
	}
	return "none"
}

// State is the leader's view of the cluster at a point in time.
type State struct {
	At      time.Time
	Leader  string   // its ID
	Servers []Server // peers and living members, sorted by ID

	FormatInUse uint64 // the format version below which a server cannot keep the same state as the others
}

// Server returns the server with an ID, or nil.
func (s *State) Server(id string) *Server {
	for i := range s.Servers {
		if s.Servers[i].ID == id {
			return &s.Servers[i]
		}
	}
	return nil
}

// Healthy reports whether all servers are healthy.
func (s *State) Healthy() bool {
	for i := range s.Servers {
		if !s.Servers[i].Healthy {
			return false
		}
	}
	return len(s.Servers) > 0
}

// PeerBelowFormat returns a peer with a lower format version than number, or nil.
func (s *State) PeerBelowFormat(number uint64) *Server {
	i := slices.IndexFunc(s.Servers, func(server Server) bool { return server.Peer && server.FormatVersion < number })
	if i < 0 {
		return nil
	}
	return &s.Servers[i]
}

// HasOldFormat reports whether s has a lower format version than every peer, or than the one in use. The leader does not add such
// a server, because the log could fail to apply or produce a different state.
func (s *Server) HasOldFormat(among State) bool {
	return !s.Peer && (among.PeerBelowFormat(s.FormatVersion+1) == nil || s.IsBelowFormat(among.FormatInUse))
}

// Voters returns the IDs of the voters.
func (s *State) Voters() []string {
	ids := []string{}
	for i := range s.Servers {
		if s.Servers[i].Voter {
			ids = append(ids, s.Servers[i].ID)
		}
	}
	return ids
}

// FailureTolerance returns the number of healthy voters that can fail without loss of the quorum.
func (s *State) FailureTolerance() int {
	voters, healthy := 0, 0
	for i := range s.Servers {
		if s.Servers[i].Voter {
			voters++
			if s.Servers[i].Healthy {
				healthy++
			}
		}
	}
	return max(0, healthy-quorum(voters))
}

// quorum returns the majority of n voters.
func quorum(n int) int { return n/2 + 1 }

// statsJSON is the encoding of Stats between servers.
type statsJSON struct {
	ID          string
	LastContact string // a duration, or "never"
	LastTerm    uint64
	LastIndex   uint64
	Peers       []string    `json:",omitempty"`
	Trouble     string      `json:",omitempty"`
	Reason      reason.Code `json:",omitempty"` // of Trouble

	FormatVersion uint64 `json:",omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (s Stats) MarshalJSON() ([]byte, error) {
	out := statsJSON{ID: s.ID, LastContact: "never", LastTerm: s.LastTerm, LastIndex: s.LastIndex, Peers: s.Peers, Trouble: s.Trouble}
	out.FormatVersion = s.FormatVersion
	if s.DiskFull {
		out.Reason = reason.DiskFull
	} else if s.Trouble != "" {
		out.Reason = reason.Unavailable
	}
	if s.LastContact != Never {
		out.LastContact = s.LastContact.String()
	}
	return json.Marshal(out)
}

// UnmarshalJSON implements json.Unmarshaler and ignores fields of newer servers.
func (s *Stats) UnmarshalJSON(data []byte) error {
	var in statsJSON
	if err := json.Unmarshal(data, &in); err != nil {
		return err
	}
	*s = Stats{ID: in.ID, LastContact: Never, LastTerm: in.LastTerm, LastIndex: in.LastIndex, Peers: in.Peers, Trouble: in.Trouble}
	s.FormatVersion, s.DiskFull = in.FormatVersion, in.Reason == reason.DiskFull
	if in.LastContact == "never" {
		return nil
	}
	var err error
	s.LastContact, err = time.ParseDuration(in.LastContact)
	return err
}
