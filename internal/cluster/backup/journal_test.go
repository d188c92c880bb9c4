package backup

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/people"
)

const uploadTime = 150 * time.Millisecond

// withServer runs a test with a simulated clock, and a server whose first snapshot is in the bucket.
func withServer(t *testing.T, config raftnode.Config, test func(*testing.T, *testBucket, *server)) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBucket(t)
		s := b.startServer(1, config)
		check(t, s.write("first"))
		pass(time.Second)
		test(t, b, s)
	})
}

// The oracle is the writers' own list of acknowledged keys.
func TestJournal_RandomFaults(t *testing.T) {
	eachSeed(t, 8, func(t *testing.T, random *rand.Rand) {
		withServer(t, raftnode.Config{TrailingLogs: 50}, func(t *testing.T, b *testBucket, s *server) {
			var mu sync.Mutex // guards random and acknowledged
			var acknowledged []string
			upTo := func(d time.Duration) time.Duration {
				mu.Lock()
				defer mu.Unlock()
				return time.Duration(random.Int64N(int64(d)))
			}
			faults := func(string) awslocal.Fault {
				slow := upTo(2 * uploadTime)
				all := []awslocal.Fault{unavailable, {Cut: true}, {Lost: true, Delay: slow}, {Delay: upTo(8 * time.Second)}}
				if i := int(upTo(10)); i < len(all) {
					return all[i]
				}
				return awslocal.Fault{Delay: slow}
			}

			for round := range 4 {
				b.fault.Store(&faults)
				var writers sync.WaitGroup
				end := time.Now().Add(upTo(50 * time.Second))
				for writer := range 3 {
					writers.Go(func() {
						for i := 0; time.Now().Before(end); i++ {
							key := fmt.Sprint(round, "/", writer, "/", i)
							if s.write(key) == nil {
								mu.Lock()
								acknowledged = append(acknowledged, key)
								mu.Unlock()
							}
							pass(upTo(2 * time.Second))
						}
					})
				}
				pass(time.Until(end))
				s.kill()
				writers.Wait()

				b.setFault(awslocal.Fault{})
				data, loaded := b.load()
				for _, key := range acknowledged {
					if !hasKey(loaded, key) || !data.Complete {
						t.Fatalf("SAFETY: Load() = %+v in round %d, want it complete and with %s", data, round, key)
					}
				}
				s.startJournal(b, 1)
			}

			check(t, s.write("last"))
			s.expectSaved(b)
			if len(acknowledged) < 20 {
				t.Errorf("only %d writes were acknowledged", len(acknowledged))
			}
		})
	})
}

func TestJournal_WritesShareUploads(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		const writers, each = 64, 10
		b.setFault(awslocal.Fault{Delay: uploadTime})
		began, before := time.Now(), b.uploads.Load()
		var running sync.WaitGroup
		for writer := range writers {
			running.Go(func() {
				pass(time.Duration(writer) * 3 * time.Millisecond)
				for i := range each {
					sent := time.Now()
					if err := s.write(fmt.Sprint(writer, "/", i)); err != nil || time.Since(sent) > 2*uploadTime {
						t.Errorf("a write has taken %v, want at most two uploads: %v", time.Since(sent), err)
					}
				}
			})
		}
		running.Wait()

		took := time.Since(began)
		if uploads := b.uploads.Load() - before; uploads > int64(took/overlapAfter) || writers*each/took.Seconds() < 200 {
			t.Errorf("%d writes took %v and %d uploads, want 200 writes and at most 10 uploads a second", writers*each, took, uploads)
		}
		s.expectSaved(b)
	})
}

func TestJournal_RoutineWritesRideAlong(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		before, listings := b.uploads.Load(), b.listings.Load()
		for i := range 600 {
			s.propose(setKey(fmt.Sprint("report/", i)))
			pass(time.Second)
		}
		if uploads := b.uploads.Load() - before; uploads != 20 || len(b.keys(journalPrefix)) > 0 {
			t.Errorf("%d uploads in ten minutes, and the journal %q; want only 20 snapshots", uploads, b.keys(journalPrefix))
		}
		if listings = b.listings.Load() - listings; listings > 20+keptBases {
			t.Errorf("%d listings in ten minutes, want one for each snapshot", listings)
		}

		s.propose(fsm.PeopleMerge{Records: []people.Record{{Name: "ada", Snapshots: []time.Time{time.Now().UTC()}}}})
		pass(time.Second)
		if data := s.expectSaved(b); data.Segments != 1 {
			t.Errorf("Load() = %+v after a change that nobody would repeat, want one segment", data)
		}
	})
}

func TestJournal_Outage(t *testing.T) {
	for name, fault := range map[string]awslocal.Fault{"errors": unavailable, "no responses": {Delay: time.Hour}} {
		t.Run(name, func(t *testing.T) {
			withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
				b.setFault(fault)
				for _, want := range []time.Duration{failureTime, minWait} {
					sent := time.Now()
					if err := s.write("denial"); !errors.Is(err, ErrNotSaved) || time.Since(sent).Round(minWait/3) != want {
						t.Errorf("write() = %v after %v, want ErrNotSaved after %v", err, time.Since(sent), want)
					}
				}
				pass(10 * time.Minute)
				if status := s.Status(); s.AcceptsUploads(t.Context()) || status.Error == "" || status.SavedIndex >= status.DueIndex {
					t.Errorf("Status() = %+v during the outage", status)
				}

				b.setFault(awslocal.Fault{})
				pass(requestTimeout + lastRetry)
				if status := s.Status(); !s.AcceptsUploads(t.Context()) || status.Error != "" || status.SavedIndex < status.DueIndex {
					t.Errorf("Status() = %+v after the outage", status)
				}
				s.expectSaved(b)
			})
		})
	}
}

func TestJournal_OutageInDoubt(t *testing.T) {
	for name, begin := range map[string]func(*testBucket, *server){
		"after a failed upload": func(b *testBucket, s *server) {
			b.setFault(unavailable)
			go func() { _ = s.write("key") }()
			pass(time.Millisecond)
		},
		"during a slow upload": func(b *testBucket, s *server) {
			b.setFault(awslocal.Fault{Delay: time.Hour})
			go func() { _ = s.write("key") }()
			pass(2 * slowUpload)
		},
		"as a new leader": func(b *testBucket, s *server) {
			s.kill()
			b.setFault(awslocal.Fault{Delay: time.Hour})
			s.startJournal(b, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
				begin(b, s)
				if s.AcceptsUploads(t.Context()) {
					t.Error("SAFETY: AcceptsUploads() = true")
				}
			})
		})
	}
}

func TestJournal_SingleFailureIsInvisible(t *testing.T) {
	for name, fault := range map[string]awslocal.Fault{"error": unavailable, "no response": {Delay: time.Hour}, "lost": {Lost: true}} {
		t.Run(name, func(t *testing.T) {
			withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
				b.fault.Store(new(func(string) awslocal.Fault {
					b.setFault(awslocal.Fault{})
					return fault
				}))
				check(t, s.write("key"))
				s.expectSaved(b)
			})
		})
	}
}

func TestJournal_Restore(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		meta, content, err := s.node.SaveSnapshot(t.Context())
		check(t, err)
		defer content.Close()
		s.writeKeys("undone/", 3)

		s.log.delay.Store(int64(2 * failureTime))
		check(t, s.node.Restore(t.Context(), meta, content))
		check(t, s.Await(t.Context()))
		if s.expectSaved(b); hasKey(s.store.Read(), "undone/0") {
			t.Error("the restore has had no effect")
		}
	})
}

func TestJournal_CompactedLog(t *testing.T) {
	withServer(t, raftnode.Config{TrailingLogs: 1}, func(t *testing.T, b *testBucket, s *server) {
		for i := range 10 {
			s.propose(setKey(fmt.Sprint("report/", i)))
		}
		check(t, s.node.Snapshot())
		sent := time.Now()
		if err := s.write("key"); err != nil || time.Since(sent) > time.Second {
			t.Errorf("write() = %v after %v, want a snapshot at once", err, time.Since(sent))
		}
		s.expectSaved(b)
	})
}

func TestJournal_LargeBacklog(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		for i := range 10 {
			op := setKey(fmt.Sprint("large/", i))
			op.Pair.Value = []byte(strings.Repeat("x", segmentBytes/4))
			s.propose(op)
		}
		check(t, s.write("key"))
		if data := s.expectSaved(b); data.Segments < 3 {
			t.Errorf("Load() = %+v, want at least 3 segments", data)
		}
	})
}

func TestJournal_NewLeader(t *testing.T) {
	for _, tc := range []struct {
		name, previous string
		epoch          uint64
		wantSnapshot   bool
	}{
		{name: "continues the journal", previous: ofLeader, epoch: 1},
		{name: "after 0.7.0", previous: "periodic", epoch: 1, wantSnapshot: true},
		{name: "in a new epoch", previous: ofLeader, epoch: 2, wantSnapshot: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
				s.kill()
				key := b.keys(".snap")[0]
				content := b.content(key)
				check(t, b.delete(t.Context(), []string{key}))
				b.store(strings.Replace(key, ofLeader, tc.previous, 1), content)

				const snapshotTime = 20 * time.Second
				s.log.delay.Store(int64(snapshotTime))
				s.startJournal(b, tc.epoch)
				sent := time.Now()
				check(t, s.write("key"))
				if waited := time.Since(sent) >= snapshotTime; waited != tc.wantSnapshot {
					t.Errorf("the write took %v, want it to wait for the snapshot: %t", time.Since(sent), tc.wantSnapshot)
				}
				s.expectSaved(b)
			})
		})
	}
}

func TestJournal_FormerLeaderFinishesWrites(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		s.propose(setKey("key"))
		s.stopLeader()
		check(t, s.Await(t.Context()))
		s.expectSaved(b)
	})
}

// A replay with other indexes would reject the second write, and the bucket's state would differ.
func TestJournal_CheckAndSet(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		op := setKey("counter")
		op.Verb = kv.CAS
		for i := range 5 {
			op.Pair.Value = fmt.Append(nil, i)
			op.Index = s.propose(op)
			check(t, s.Await(t.Context()))
		}
		if data := s.expectSaved(b); data.Segments < 5 {
			t.Errorf("Load() = %+v, want a segment for each write", data)
		}
	})
}

func TestPrune_JournalOfEarlierLeader(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		s.writeKeys("key/", 3)
		s.kill()
		s.startJournal(b, 1)
		for range keptBases + 1 {
			s.propose(setKey("report"))
			pass(s.SnapshotInterval)
		}
		if left := b.keys(journalPrefix); len(left) > 0 {
			t.Errorf("%q remain under a leader without uploads of its own", left)
		}
	})
}

func TestPrune_KeepsPace(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		const pause = 500 * time.Millisecond
		for i := range int(5 * time.Minute / pause) {
			check(t, s.write(fmt.Sprint(i%10)))
			pass(pause)
			if got, limit := len(b.keys(journalPrefix)), keptBases*int(s.SnapshotInterval/pause)+2; got > limit {
				t.Fatalf("the journal has %d objects, want at most %d", got, limit)
			}
		}

		check(t, s.write("last"))
		s.kill()
		snapshots := b.keys(".snap")
		b.damage(snapshots[len(snapshots)-1])
		b.damage(snapshots[len(snapshots)-2])
		if data := s.expectSaved(b); data.Snapshot.Key() != snapshots[len(snapshots)-keptBases] {
			t.Errorf("Load() = %+v, want the third-newest snapshot", data)
		}
	})
}
