package membership

import (
	"slices"
	"time"
)

// Phase is the state of a task's agent.
type Phase string

// The phases. A new task is Halted, with an empty log.
const (
	Running Phase = "running" // or restarting after a crash
	Stopped Phase = "stopped" // its log is not in the bucket yet
	Halted  Phase = "halted"
)

// Self is what a task knows of itself. It must have been observed before the record was read.
type Self struct {
	Task, Cluster, Address string

	Epoch uint64 // of its data
	ID    string
	Phase Phase

	Log                 *Log // nil while a running agent does not respond
	HasLeader, IsLeader bool
	HasExternalServers  bool // in Log

	Prepared *Prepared
}

// Prepared is a data directory with the newest snapshot, whose only server has not served anybody.
type Prepared struct {
	Epoch      uint64
	ID         string
	IsRecovery bool
}

// Action is what a task does next.
type Action int

// The actions.
const (
	None    Action = iota
	Run            // start the agent; only after a successful write, which also defeats an earlier one that is still under way
	Halt           // stop the agent and upload its log
	Prepare        // restore the newest snapshot into a new directory
	Adopt          // run the agent with the prepared directory
	Reset          // stop the agent, and use an empty directory of the record's epoch with a new ID, as Halted
)

// Decide returns the record that the task writes, if it differs, and what the task does once that write has succeeded. After a
// failed write it does nothing but read again, so a lost response needs no handling. ended has the tasks that have ended.
func Decide(stored Record, self Self, ended []string, now time.Time) (Record, Action) {
	r := stored.Without(ended...)
	me := r.Member(self.Task)
	switch p := self.Prepared; {
	case p != nil && p.Epoch == r.Epoch && me != nil && me.ID == p.ID:
		return stored, Adopt
	case self.Epoch < r.Epoch, r.isObsolete(self):
		return stored, Reset
	case me == nil:
		r.Members = append(r.Members, Member{Task: self.Task, Cluster: self.Cluster, Added: now})
		me = &r.Members[len(r.Members)-1]
	}
	r.Epoch = self.Epoch // higher only if the record was deleted or replaced
	r.report(me, self)
	switch {
	case r.isStuck():
		return r.restart(self, now)
	case self.Phase == Running || r.Epoch == 0:
		return r, None
	}
	me.Halted = false
	return r, Run
}

// report writes what the task knows into the record.
func (r *Record) report(me *Member, self Self) {
	me.ID, me.Address, me.Halted, me.Leaderless = self.ID, self.Address, self.Phase == Halted, self.Log
	if self.Phase != Running || !self.HasLeader {
		return
	}
	me.Leaderless = nil
	r.External = self.HasExternalServers || r.External && !self.IsLeader
	if self.IsLeader && (r.Leader == nil || !slices.Equal(r.Leader.Servers(), self.Log.Servers())) {
		r.Leader = self.Log
	}
}

// restart leads a cluster that cannot elect a leader to its next epoch: all members halt, and the oldest starts it.
func (r Record) restart(self Self, now time.Time) (Record, Action) {
	switch {
	case self.Phase != Halted:
		return r, Halt
	case !r.allHalted() || r.Members[0].Task != self.Task:
		return r, None
	case self.Prepared == nil || self.Prepared.Epoch <= r.Epoch:
		return r, Prepare
	}
	r.Epoch, r.Leader = self.Prepared.Epoch, nil
	if self.Prepared.IsRecovery {
		r.Recovered = now
	}
	for i := range r.Members {
		r.Members[i].Leaderless = &Log{}
	}
	me := &r.Members[0]
	me.ID, me.Halted, me.Leaderless = self.Prepared.ID, false, nil
	return r, Adopt
}

func (r *Record) allHalted() bool {
	return !slices.ContainsFunc(r.Members, func(m Member) bool { return !m.Halted })
}

// isStuck reports whether no member could win an election even if all could reach each other. A member that has a leader, or
// that cannot reach the bucket to report otherwise, prevents that.
func (r *Record) isStuck() bool {
	if r.External || slices.ContainsFunc(r.Members, func(m Member) bool { return m.Leaderless == nil }) {
		return false
	}
	return r.allHalted() || !slices.ContainsFunc(r.Members, r.canWin)
}

// canWin reports whether a majority of the candidate's configuration would vote for it. Besides a shorter log, hashicorp/raft
// rejects a candidate that is no voter in the configuration of the server that votes.
func (r *Record) canWin(candidate Member) bool {
	log, votes := candidate.Leaderless, 0
	for _, m := range r.Members {
		knows := len(m.Leaderless.Voters) == 0 || slices.Contains(m.Leaderless.Voters, candidate.ID)
		if slices.Contains(log.Voters, m.ID) && knows && m.Leaderless.compare(log) <= 0 {
			votes++
		}
	}
	return slices.Contains(log.Voters, candidate.ID) && votes > len(log.Voters)/2
}

// isObsolete reports whether all servers that the task knows were replaced while it was cut off. The leader takes such a server
// for one of another cluster, and never adds it.
func (r *Record) isObsolete(self Self) bool {
	if self.Epoch != r.Epoch || self.HasLeader || self.Log == nil || len(self.Log.Voters) == 0 || r.Leader == nil {
		return false
	}
	current := r.Leader.Servers()
	return self.Log.compare(r.Leader) < 0 &&
		!slices.ContainsFunc(append(self.Log.Servers(), self.ID), func(id string) bool { return slices.Contains(current, id) })
}
