package raftnode

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/fsm"
)

// encoded returns the log entry for cmd.
func encoded(t *testing.T, cmd fsm.Command) []byte {
	t.Helper()
	part, err := fsm.EncodeCommand(cmd)
	if err != nil {
		t.Fatal(err)
	}
	return fsm.Join(part)
}

// compact commits the policies 100 to 129, more than a smallSegment, and takes a snapshot.
func (s *server) compact(t *testing.T) {
	t.Helper()
	for i := range 30 {
		s.propose(t, longPolicy(100+i))
	}
	if err := s.Snapshot(); err != nil {
		t.Fatal(err)
	}
}

// A follower has uncommitted entries beyond the snapshot that it receives (hashicorp/raft issue 697).
func TestInstallSnapshot_LongerStaleLog(t *testing.T) {
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := &cluster{segmentSize: smallSegment}
			old := c.startOnNetwork(t, 3)
			c.network.partition("a", "bc")
			for range 50 {
				old.raft.Apply(encoded(t, numbered(99)), 0)
			}
			c.eventually("a step-down", func() bool { return !old.IsLeader() })
			leader := c.leader()
			c.stop("a")
			leader.compact(t)
			c.network.heal()
			time.Sleep(time.Millisecond) // blocked entries go to the closed connections
			old = c.open("a")
			c.eventually("the snapshot", func() bool { return old.has(t, 129) })
			if restart {
				c.stop("a")
				old = c.open("a")
			}
			leader.propose(t, numbered(4))
			time.Sleep(time.Second)
			c.eventually("an entry after the snapshot", func() bool { return old.has(t, 4) })
			var entry raft.Log
			if err := old.storage.logs.GetLog(10, &entry); err == nil {
				t.Errorf("SAFETY: the follower could replicate its stale entry of term %d", entry.Term)
			}
			if old.has(t, 99) {
				t.Error("SAFETY: the follower applied an uncommitted entry")
			}
		})
	}
}

// The response to the first entries after a snapshot is lost, so the leader sends them again.
func TestInstallSnapshot_LostResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{segmentSize: smallSegment}
		leader := c.startOnNetwork(t, 3)
		c.stop("c")
		leader.compact(t)
		leader.propose(t, numbered(4))
		follower := c.open("c")
		last := leader.raft.LastIndex()
		c.network.set("c", "a", func([]byte, bool) bool { return follower.raft.LastIndex() < last })
		c.eventually("the first entry", func() bool { return follower.has(t, 4) })
		time.Sleep(messageTimeout + time.Second)
		c.network.heal()
		leader.propose(t, numbered(5))
		c.eventually("the next entry", func() bool { return follower.has(t, 5) })
	})
}

// snapshotRequest returns the request with which s sends its latest snapshot.
func (s *server) snapshotRequest(t *testing.T) (*raft.InstallSnapshotRequest, []byte) {
	t.Helper()
	meta, content, err := s.SaveSnapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer content.Close()
	data, err := io.ReadAll(content)
	if err != nil {
		t.Fatal(err)
	}
	return &raft.InstallSnapshotRequest{
		RPCHeader: s.header(), SnapshotVersion: meta.Version, Term: s.raft.CurrentTerm(), LastLogIndex: meta.Index, LastLogTerm: meta.Term,
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex, Size: meta.Size,
	}, data
}

// A snapshot arrives after the leader has given up on its connection, and after later entries.
func TestInstallSnapshot_Delayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{trailing: 100}
		leader, follower := c.startOnNetwork(t, 3), c.servers["b"]
		req, data := leader.snapshotRequest(t)
		leader.propose(t, numbered(1))
		c.eventually("the entry", func() bool { return follower.has(t, 1) })
		var resp raft.InstallSnapshotResponse
		if err := leader.transport.InstallSnapshot("b", "addr-b", req, &resp, bytes.NewReader(data)); err != nil || !resp.Success {
			t.Errorf("InstallSnapshot() = %+v, %v", resp, err)
		}
		if !follower.has(t, 1) {
			t.Fatal("SAFETY: the follower lost an entry")
		}
	})
}

// The leader disappears in the middle of a snapshot, without closing its connection.
func TestInstallSnapshot_SenderVanishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{segmentSize: smallSegment}
		leader := c.startOnNetwork(t, 3)
		c.stop("c")
		leader.compact(t)
		started := make(chan struct{}, 1)
		c.network.set("a", "c", func(data []byte, _ bool) bool {
			const installSnapshot = 2 // the first byte of this request
			if data[0] == installSnapshot && len(started) == 0 {
				started <- struct{}{}
				return true
			}
			return len(started) == 0
		})
		c.open("c")
		c.eventually("the start of the snapshot", func() bool { return len(started) > 0 })
		c.network.partition("a", "bc")
		c.write(2000, messageTimeout+5*time.Second)
	})
}

// A follower rejects an entry in a pipeline, while the leader has further entries (hashicorp/raft issue 612).
func TestPipeline_Rejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		leader := c.startOnNetwork(t, 3)
		p, err := leader.transport.AppendEntriesPipeline("b", "addr-b")
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		go func() { <-p.Consumer() }() // raft reads no response after a rejection
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		go func() {
			defer cancel()
			req := raft.AppendEntriesRequest{
				RPCHeader: leader.header(), Term: leader.raft.CurrentTerm(), PrevLogEntry: 1000, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 1001}},
			}
			for err := error(nil); err == nil; {
				_, err = p.AppendEntries(&req, &raft.AppendEntriesResponse{})
			}
		}()
		if <-ctx.Done(); !errors.Is(ctx.Err(), context.Canceled) {
			t.Error("AppendEntries() blocks after a rejection")
		}
	})
}

// A request commits only entries that it has shown to be the leader's.
func TestAppendEntries_CommitBeyondRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		old := c.startOnNetwork(t, 3)
		index, term := old.progress.last()
		c.network.partition("a", "bc")
		if _, err := old.Propose(t.Context(), numbered(1)); err == nil {
			t.Fatal("Propose() without a majority succeeded")
		}
		leader := c.leader()
		c.network.set(leader.cfg.ID, "a", func(data []byte, _ bool) bool { return bytes.Contains(data, []byte("marker")) })
		c.network.set("a", leader.cfg.ID, nil)
		req := raft.AppendEntriesRequest{
			//nolint:staticcheck // the unused field marks this request for the link
			RPCHeader: leader.header(), Leader: []byte("marker"), Term: leader.raft.CurrentTerm(),
			PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: leader.raft.CommitIndex(),
		}
		if err := leader.transport.AppendEntries("a", "addr-a", &req, &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); old.has(t, 1) {
			t.Error("SAFETY: the follower applied an uncommitted entry")
		}
	})
}

func TestSaveSnapshot_RestartedFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		leader := c.startOnNetwork(t, 3)
		index := leader.propose(t, numbered(1))
		if err := c.servers["b"].WaitApplied(t.Context(), index); err != nil {
			t.Fatal(err)
		}
		_, want := c.servers["b"].snapshotRequest(t)
		c.stop("b")
		if req, got := c.open("b").snapshotRequest(t); req.LastLogIndex != index || !bytes.Equal(got, want) {
			t.Errorf("SaveSnapshot() = index %d, %d bytes, want %d, %d bytes", req.LastLogIndex, len(got), index, len(want))
		}
	})
}

func TestAdjustAppend(t *testing.T) {
	base := position{10, 2}
	for _, tc := range []struct {
		name       string
		term       uint64
		prev       position
		entryTerms []uint64
		wantPrev   uint64
		want       []uint64 // indexes
	}{
		{"after the base", 3, position{11, 3}, []uint64{3}, 11, []uint64{12}},
		{"at the base", 3, base, []uint64{3}, 0, []uint64{11}},
		{"across the base", 3, position{8, 2}, []uint64{2, 2, 3}, 0, []uint64{11}},
		{"before the base, from the leader that wrote it", 2, position{5, 1}, []uint64{1}, 0, nil},
		{"before the base, from another leader", 3, position{5, 1}, []uint64{1}, 5, []uint64{6}},
		{"another history, as after peers.json", 3, position{9, 2}, []uint64{3, 3}, 9, []uint64{10, 11}},
	} {
		req := raft.AppendEntriesRequest{Term: tc.term, PrevLogEntry: tc.prev.index, PrevLogTerm: tc.prev.term, LeaderCommitIndex: 99}
		last := tc.prev.index
		for _, term := range tc.entryTerms {
			last++
			req.Entries = append(req.Entries, &raft.Log{Index: last, Term: term})
		}
		got := adjustAppend(req, base)
		var indexes []uint64
		for _, entry := range got.Entries {
			indexes = append(indexes, entry.Index)
		}
		if got.PrevLogEntry != tc.wantPrev || !slices.Equal(indexes, tc.want) || got.LeaderCommitIndex != last {
			t.Errorf("%s: previous %d, entries %v, commit %d, want %d, %v, %d",
				tc.name, got.PrevLogEntry, indexes, got.LeaderCommitIndex, tc.wantPrev, tc.want, last)
		}
	}
}

// A follower crashes after it has stored the leader's snapshot, and before it has cleared its log. It can still lead.
func TestInstallSnapshot_CrashBeforeCleanup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		leader := c.startOnNetwork(t, 3)
		c.stop("c")
		leader.compact(t)
		if err := os.CopyFS(filepath.Join(c.dirs["c"], "raft/snapshots"), os.DirFS(filepath.Join(c.dirs["a"], "raft/snapshots"))); err != nil {
			t.Fatal(err)
		}
		c.stop("a")
		c.heartbeats = map[string]time.Duration{"b": time.Minute}
		c.stop("b")
		c.open("b")
		c.open("c")
		c.write(1, 5*time.Second)
	})
}
