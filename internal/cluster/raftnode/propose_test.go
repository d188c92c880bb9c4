package raftnode

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// A compare-and-set with the index from a transaction detects concurrent changes in the same batch.
func TestPropose_IndexOfATransaction(t *testing.T) {
	s := start(t, Config{})
	set := func(value string) fsm.KVOp {
		return fsm.KVOp{Verb: kv.Set, Pair: kv.Pair{Key: "k", Value: []byte(value), Scope: tenancy.Default}}
	}
	inTxn := func(value string) fsm.Txn { op := set(value); return fsm.Txn{Ops: []fsm.TxnOp{{KV: &op}}} }
	var batch []*proposal
	for _, cmd := range []fsm.Command{set("0"), inTxn("1"), set("2"), inTxn("3"), inTxn("4"), set("5"), set("6")} {
		part, err := fsm.EncodeCommand(cmd)
		if err != nil {
			t.Fatal(err)
		}
		_, answers := cmd.(fsm.WithResult)
		batch = append(batch, &proposal{part: part, hasResult: answers, done: make(chan outcome, 1)})
	}
	s.commitBatch(batch)
	last := uint64(0)
	for i, p := range batch {
		o := <-p.done
		if o.err != nil || o.index < last {
			t.Fatalf("write %d: %+v after index %d", i, o, last)
		}
		if last = o.index; !p.hasResult {
			continue
		}
		told := o.answer.([]fsm.TxnResult)[0].KV.ModifyIndex
		cas := set("lost")
		cas.Verb, cas.Index = kv.CAS, told
		if _, err := s.Propose(t.Context(), cas); errs.KindOf(err) != errs.Conflict {
			t.Errorf("write %d told index %d, which is another version's too: %v", i, told, err)
		}
	}
}

// A row with many concurrent additions stays far below the limit of a snapshot.
func TestPropose_RowSizeInABatch(t *testing.T) {
	s := start(t, Config{})
	refused := make(chan error, 12)
	for i := range cap(refused) {
		tags := make([]string, 2048)
		for n := range tags {
			tags[n] = fmt.Sprintf("%d-%01000d", i, n)
		}
		go func() {
			_, err := s.Propose(t.Context(), fsm.Register{
				Node:     catalog.Node{Node: "n", Address: "10.0.0.1", Scope: tenancy.Default},
				Instance: &catalog.Instance{Service: catalog.Service{ID: fmt.Sprint(i), Service: "web", Tags: tags, Scope: tenancy.Default}},
			})
			refused <- err
		}()
	}
	stored := 0
	for range cap(refused) {
		if err := <-refused; err == nil {
			stored++
		} else if errs.KindOf(err) != errs.Invalid {
			t.Error(err)
		}
	}
	if stored != 4 { // of 2 MiB each, in 8 MiB
		t.Errorf("%d of %d are stored", stored, cap(refused))
	}
}

// raft drops the requests that are in its queues at shutdown. synctest fails if a goroutine keeps waiting for one.
func TestWaitFuture_QueuedAtShutdown(t *testing.T) {
	for name, submit := range map[string]func(*raft.Raft) raft.Future{
		"write":   func(r *raft.Raft) raft.Future { return r.Apply(fsm.Join(), 0) },
		"barrier": func(r *raft.Raft) raft.Future { return r.Barrier(0) },
		"verify":  func(r *raft.Raft) raft.Future { return r.VerifyLeader() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCluster(t, 1, false).begin()
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
				for range 50 { // raft chooses at random between its queue and an error
					err := s.waitFuture(t.Context(), func() raft.Future { return submit(s.raft) })
					if !errors.Is(err, raft.ErrRaftShutdown) {
						t.Fatalf("waitFuture() = %v, want %v", err, raft.ErrRaftShutdown)
					}
				}
			})
		})
	}
}
