package backup

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/dev/awslocal"
)

func TestLoad_GapOrDamage(t *testing.T) {
	for name, harm := range map[string]func(b *testBucket, key string){
		"deleted":   func(b *testBucket, key string) { check(b.t, b.delete(b.t.Context(), []string{key})) },
		"a bit":     (*testBucket).damage,
		"empty":     func(b *testBucket, key string) { b.store(key, nil) },
		"truncated": func(b *testBucket, key string) { b.store(key, b.content(key)[:len(b.content(key))-1]) },
		"another":   func(b *testBucket, key string) { b.store(key, b.content(b.keys(journalPrefix)[0])) },
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
				s.writeKeys("before/", 3)
				harmedAt := time.Now()
				pass(time.Second)
				s.writeKeys("after/", 3)
				s.kill()
				journal := b.keys(journalPrefix)
				harm(b, journal[len(journal)-3])

				data, loaded := b.load()
				if data.Complete || !hasKey(loaded, "before/2") || hasKey(loaded, "after/1") || !data.Time.Equal(harmedAt.Truncate(time.Second)) {
					t.Errorf("Load() = %+v, want it incomplete, with exactly the writes until %v", data, harmedAt)
				}
				if !strings.HasSuffix(data.Gap, journal[len(journal)-2]) {
					t.Errorf("the gap is %q, want it before %s", data.Gap, journal[len(journal)-2])
				}

				next := b.startServer(2, raftnode.Config{})
				pass(2 * keptSnapshots * next.SnapshotInterval)
				next.kill()
				if len(b.keys(journal[len(journal)-1])) == 0 || len(b.keys(data.Snapshot.Key())) == 0 {
					t.Errorf("the next epoch has deleted the rest of the journal or its snapshot: %q remain", b.keys("/000001-"))
				}
			})
		})
	}
}

func TestPrune_EarlierEpochExpires(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		s.writeKeys("old/", 3)
		s.kill()
		check(t, s.node.Close())
		pass(30*day - time.Minute)
		b.startServer(2, raftnode.Config{})
		pass(10 * time.Minute)
		if left := b.keys("/000001-"); len(left) > 0 {
			t.Errorf("%q remain after 30 days", left)
		}
	})
}

func TestLoad_SurvivorOrJournal(t *testing.T) {
	for _, tc := range []struct {
		name         string
		term, index  int // relative to the journal's end
		wantSurvivor bool
	}{
		{name: "the journal is longer", index: -1},
		{name: "the survivor is longer", index: 1, wantSurvivor: true},
		{name: "the survivor has entries of an earlier term", term: -1, index: 5},
		{name: "the survivor has a later term", term: 1, index: -1, wantSurvivor: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
				s.writeKeys("key/", 3)
				s.kill()
				end, err := b.Newest(t.Context())
				check(t, err)
				end.Term, end.Index = end.Term+uint64(tc.term), end.Index+uint64(tc.index)
				b.store(SnapshotName{Position: end, Kind: Survivor}.Key(), b.content(b.keys(".snap")[0]))

				data, loaded := b.load()
				if data.Snapshot.Kind == Survivor != tc.wantSurvivor || hasKey(loaded, "key/2") == tc.wantSurvivor || !data.Complete {
					t.Errorf("Load() = %+v, want it complete, and from the survivor: %t", data, tc.wantSurvivor)
				}
			})
		})
	}
}

// After a return to 0.7.0 the journal is older than the snapshots, and says nothing about later writes.
func TestLoad_LeaderWithoutJournal(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		s.writeKeys("key/", 3)
		pass(s.SnapshotInterval)
		s.kill()
		key := b.keys(".snap")[1]
		b.store(strings.Replace(key, ofLeader, "periodic", 1), b.content(key))
		check(t, b.delete(t.Context(), []string{key}))
		if data, loaded := b.load(); data.Complete || !hasKey(loaded, "key/2") {
			t.Errorf("Load() = %+v, want the periodic snapshot, without the claim to be complete", data)
		}
	})
}

// A new cluster would use the same epochs and indexes, and a later start would replay the former cluster's journal.
func TestLoad_JournalWithoutSnapshot(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		s.writeKeys("key/", 1)
		s.kill()
		snapshot := b.content(b.keys(".snap")[0])
		check(t, b.delete(t.Context(), b.keys(".snap")))
		for range 2 {
			if _, err := b.Load(t.Context(), discard); !errors.Is(err, ErrNoSnapshot) {
				t.Errorf("SAFETY: Load() of %q = %v, want ErrNoSnapshot", b.keys(""), err)
			}
			b.store(SnapshotName{Kind: Final}.Key(), snapshot)
		}

		check(t, b.delete(t.Context(), b.keys("")))
		if _, err := b.Load(t.Context(), discard); !errors.Is(err, ErrEmpty) {
			t.Errorf("Load() of an empty bucket = %v, want ErrEmpty", err)
		}
	})
}

// Neither a failed request nor data of a later release may lead to a start without the writes.
func TestLoad_NoDamage(t *testing.T) {
	withServer(t, raftnode.Config{}, func(t *testing.T, b *testBucket, s *server) {
		s.writeKeys("key/", 40)
		s.kill()
		downloads := b.downloads.Load()
		b.fault.Store(new(func(string) awslocal.Fault {
			if b.downloads.Load() > downloads+20 {
				return unavailable
			}
			return awslocal.Fault{}
		}))
		if data, err := b.Load(t.Context(), discard); err == nil {
			t.Errorf("SAFETY: Load() = %+v while S3 fails", data)
		}

		b.setFault(awslocal.Fault{})
		end, err := b.Newest(t.Context())
		check(t, err)
		unknownCommand := []byte{1, 1, 0xff, 0x7f, 0}
		name, object, err := encodeSegment(1, []raft.Log{{Index: end.Index + 1, Term: end.Term, Data: unknownCommand}})
		check(t, err)
		for _, content := range [][]byte{object, compress(t, `{"Entries": "changed", "Version": 2}`)} {
			b.store(name.key(), content)
			if _, err := b.Load(t.Context(), discard); !errors.Is(err, ErrUnsupported) {
				t.Errorf("SAFETY: Load() with an object of a later release = %v, want ErrUnsupported", err)
			}
		}
	})
}

func compress(t testing.TB, text string) []byte {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, err := z.Write([]byte(text))
	check(t, errors.Join(err, z.Close()))
	return out.Bytes()
}

// The oracle is the set of indexes that any segment has.
func TestContinuation_Random(t *testing.T) {
	eachSeed(t, 200, func(t *testing.T, random *rand.Rand) {
		base := SnapshotName{Position: Position{Epoch: 1, Index: 5}, Kind: ofLeader}
		var segments []segmentName
		stored := map[uint64]bool{}
		for last := uint64(1); last < 40; last += random.Uint64N(4) {
			s := segmentName{Position: Position{Epoch: 1, Index: last}, First: last - random.Uint64N(min(last, 6))}
			segments = append(segments, s)
			for i := s.First; i <= last; i++ {
				stored[i] = true
			}
		}
		want := base.Index
		for stored[want+1] {
			want++
		}

		chain, end := continuation(base, append(segments, segmentName{Position: Position{Epoch: 2, Index: 99}, First: 1}))
		reached := base.Index
		for _, s := range chain {
			if s.First > reached+1 {
				t.Fatalf("SAFETY: continuation() = %v, with a gap after %d", chain, reached)
			}
			reached = s.Index
		}
		if end.Index != want || reached != want {
			t.Errorf("continuation(%v) = %v, %v; want the end %d", segments, chain, end, want)
		}
	})
}

func FuzzDecodeSegment(f *testing.F) {
	name := segmentName{Position: Position{Epoch: 1, Term: 2, Index: 4}, First: 3}
	f.Add(fmt.Sprintf(`{"Version":1,"Key":%q,"Entries":[{"Index":3,"Time":"2027-01-05T00:00:00Z","Data":"AQA="}]}`, name.key()))
	f.Fuzz(func(t *testing.T, text string) {
		for _, object := range [][]byte{[]byte(text), compress(t, text)} {
			if _, err := decodeSegment(name, object); err != nil && !errors.Is(err, errDamaged) && !errors.Is(err, ErrUnsupported) {
				t.Errorf("decodeSegment() = %v, want errDamaged or ErrUnsupported", err)
			}
		}
		if parsed, ok := parseSegmentName(text); ok && parsed.key() != text {
			t.Errorf("parseSegmentName(%q) = %+v", text, parsed)
		}
	})
}
