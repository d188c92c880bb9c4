package raftnode

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
)

// follower is a server whose leader, a, is simulated by the test.
type follower struct {
	*server
	t    *testing.T
	link *raft.InmemTransport // transport of a
	last raft.Log
}

func newFollower(t *testing.T) *follower {
	_, own := raft.NewInmemTransport("addr-b")
	_, link := raft.NewInmemTransport("addr-a")
	link.Connect("addr-b", own)
	store := state.New()
	n, err := Open(Config{ID: "b", Addr: "addr-b", Transport: own, HeartbeatTimeout: time.Hour}, fsm.New(store))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	err = n.BootstrapWith([]Server{{ID: "a", Address: "addr-a", Voter: true}, {ID: "b", Address: "addr-b", Voter: true}})
	if err != nil {
		t.Fatal(err)
	}
	return &follower{server: &server{Node: n, store: store}, t: t, link: link, last: raft.Log{Index: 1, Term: 1}}
}

// replicate sends an uncommitted command as the leader of term.
func (f *follower) replicate(term uint64, cmd fsm.Command) *raft.Log {
	f.t.Helper()
	data, err := fsm.Encode(cmd)
	if err != nil {
		f.t.Fatal(err)
	}
	entry := raft.Log{Index: f.last.Index + 1, Term: term, Type: raft.LogCommand, Data: data}
	req := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a"), Addr: []byte("addr-a")},
		Term:      term, PrevLogEntry: f.last.Index, PrevLogTerm: f.last.Term, Entries: []*raft.Log{&entry},
	}
	var resp raft.AppendEntriesResponse
	if err := f.link.AppendEntries("b", "addr-b", req, &resp); err != nil || !resp.Success {
		f.t.Fatalf("replicate: %+v, %v", resp, err)
	}
	f.last = entry
	return &entry
}

// flush returns once raft has processed all earlier requests.
func (f *follower) flush(term uint64) {
	f.t.Helper()
	req := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a"), Addr: []byte("addr-a")},
		Term:      term, PrevLogEntry: f.last.Index, PrevLogTerm: f.last.Term,
	}
	if err := f.link.AppendEntries("b", "addr-b", req, &raft.AppendEntriesResponse{}); err != nil {
		f.t.Fatal(err)
	}
}

func commitmentOf(entry *raft.Log, leaderTerm uint64) Commitment {
	return Commitment{Index: entry.Index, Term: entry.Term, LeaderTerm: leaderTerm, LeaderID: "a", LeaderAddr: "addr-a"}
}

func TestAdvanceCommit_ExistingEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		first := f.replicate(2, numbered(1))
		second := f.replicate(2, numbered(2))
		f.AdvanceCommit(t.Context(), commitmentOf(first, 2))
		if err := f.WaitApplied(t.Context(), first.Index); err != nil || !f.has(t, 1) {
			t.Errorf("not applied: %v", err)
		}
		f.flush(2)
		synctest.Wait()
		if f.has(t, 2) {
			t.Error("more was applied than is committed")
		}
		f.AdvanceCommit(t.Context(), commitmentOf(second, 3)) // first message of a later leader
		if err := f.WaitApplied(t.Context(), second.Index); err != nil || !f.has(t, 2) || f.raft.CurrentTerm() != 3 {
			t.Errorf("not applied: %v", err)
		}
		f.AdvanceCommit(t.Context(), commitmentOf(first, 3)) // already known
	})
}

func TestAdvanceCommit_MissingEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		f.AdvanceCommit(t.Context(), Commitment{Index: 3, Term: 2, LeaderTerm: 2, LeaderID: "a", LeaderAddr: "addr-a"})
		f.replicate(2, numbered(1))
		f.flush(2)
		synctest.Wait()
		if f.has(t, 1) {
			t.Error("applied too early")
		}
		f.replicate(2, numbered(2))
		if err := f.WaitApplied(t.Context(), 3); err != nil || !f.has(t, 1) || !f.has(t, 2) {
			t.Errorf("not applied: %v", err)
		}
	})
}

// A Commitment that does not match the local log, or comes from an earlier leader, commits nothing.
func TestAdvanceCommit_InvalidCommitment(t *testing.T) {
	for _, tc := range []struct {
		name string
		word func(*raft.Log) Commitment
	}{
		{"another entry at the index", func(l *raft.Log) Commitment {
			c := commitmentOf(l, 5)
			c.Term = 4
			return c
		}},
		{"a leader of the past", func(l *raft.Log) Commitment { return commitmentOf(l, 2) }},
		{"nothing is known of the entry", func(l *raft.Log) Commitment {
			c := commitmentOf(l, 5)
			c.Term = 0
			return c
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t)
				f.replicate(2, numbered(1))
				entry := f.replicate(3, numbered(2))
				f.AdvanceCommit(t.Context(), tc.word(entry))
				f.flush(max(5, f.raft.CurrentTerm()))
				synctest.Wait()
				if f.has(t, 1) || f.has(t, 2) || f.Applied() != 0 {
					t.Error("it was applied")
				}
			})
		})
	}
}

func TestCommitment_OnFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, false)
		leader := c.begin()
		at := leader.propose(t, numbered(1))
		for _, verify := range []bool{false, true} {
			got, err := leader.Commitment(t.Context(), verify)
			if err != nil || got.Index < at || got.Term != got.LeaderTerm || got.LeaderID != leader.cfg.ID || got.LeaderAddr != "addr-"+leader.cfg.ID {
				t.Errorf("%+v, %v", got, err)
			}
			for _, s := range c.others(leader) {
				if _, err := s.Commitment(context.Background(), verify); err != ErrNoLeader {
					t.Errorf("a follower: %v", err)
				}
				s.AdvanceCommit(t.Context(), got)
				if err := s.WaitApplied(t.Context(), got.Index); err != nil {
					t.Error(err)
				}
			}
		}
	})
}
