//go:build ci || release

package controlplane

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/test/support/tier"
)

// moment is when the servers of a round are killed. run returns after the kill.
type moment struct {
	name string
	run  func(*crashes)
}

// The short form of the test has only the first two moments and conditions.
var moments = []moment{
	{"at a random moment", (*crashes).killAtRandom},
	{"during a restore", (*crashes).killDuringRestore},
	{"while a follower lags", (*crashes).killAheadOfFollower},
	{"after a change of the leader", (*crashes).killAfterTransfer},
	{"during a recovery", (*crashes).killDuringRecovery},
	{"during a deployment", (*crashes).killDuringDeployment},
}

var s3Conditions = []condition{
	{name: "S3 is slow", service: "s3", fault: slowUpload},
	{name: "S3 fails and loses responses", service: "s3", fault: failingUpload},
	{name: "S3 hangs", service: "s3", fault: hangingUpload},
	{name: "S3 has outages", service: "s3", fault: shortOutages},
}

// usualS3 has the times that AWS documents for a small object.
var usualS3 = condition{service: "s3", fault: usualUpload}

func usualUpload(r *rand.Rand, _ time.Duration) awslocal.Fault {
	return awslocal.Fault{Delay: 100*time.Millisecond + upTo(r, 100*time.Millisecond)}
}

func slowUpload(r *rand.Rand, _ time.Duration) awslocal.Fault {
	return awslocal.Fault{Delay: upTo(r, time.Second)}
}

func failingUpload(r *rand.Rand, elapsed time.Duration) awslocal.Fault {
	faults := []awslocal.Fault{unavailable, {Cut: true}, {Lost: true}, {Lost: true, Delay: upTo(r, time.Second)}}
	if r.IntN(10) < 3 {
		return faults[r.IntN(len(faults))]
	}
	return usualUpload(r, elapsed)
}

// hangingUpload executes some requests long after their sender has given up or was killed, also in the cluster's next epoch.
func hangingUpload(r *rand.Rand, elapsed time.Duration) awslocal.Fault {
	if r.IntN(8) == 0 {
		return awslocal.Fault{Lost: true, Delay: upTo(r, 25*time.Second)}
	}
	return usualUpload(r, elapsed)
}

// shortOutages last longer than a write waits.
func shortOutages(r *rand.Rand, elapsed time.Duration) awslocal.Fault {
	if phase := elapsed % (10 * time.Second); phase > time.Second && phase < 7*time.Second {
		return unavailable
	}
	return usualUpload(r, elapsed)
}

// round is one loss of the majority.
type round struct {
	moment    moment
	s3        condition
	survivors int
}

func (r round) victims() string { return []string{"all killed", "all but one killed"}[r.survivors] }

// dealRounds returns rounds in random order. No combination returns before all others have had their turn.
func dealRounds(r *rand.Rand, count int) (rounds []round) {
	var deck []round
	for _, m := range moments {
		for _, c := range s3Conditions {
			deck = append(deck, round{moment: m, s3: c}, round{moment: m, s3: c, survivors: 1})
		}
	}
	for len(rounds) < count {
		r.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
		rounds = append(rounds, deck...)
	}
	return rounds[:count]
}

// tally counts what has happened in all clusters.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func (t *tally) add(what string, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[what] += n
}

// report prints the counts, and fails if the rounds were too harmless to prove anything.
func (t *tally) report(test *testing.T, rounds int) {
	for _, what := range slices.Sorted(maps.Keys(t.counts)) {
		test.Logf("REPORT: %6d %s", t.counts[what], what)
	}
	minimums := map[string]int{"rounds": rounds, "handovers of " + strictLock: rounds}
	for kind := range writerKinds {
		minimums["acknowledged writes: "+kind] = rounds
	}
	if tier.Release.Enabled() {
		minimums["handovers of "+defaultLock] = rounds / 10
		minimums["locks held through a recovery"] = rounds / 4
		minimums["responses NOT_SAVED"] = rounds / 2
		minimums["restores that were acknowledged"] = 2
		minimums["restores that were interrupted"] = 2
		minimums["writes undone by a restore"] = 20
		minimums["recoveries from the "+recovery.FromSurvivor] = 5
		minimums["recoveries from the "+recovery.FromJournal] = 25
	}
	for what, minimum := range minimums {
		if t.counts[what] < minimum && !test.Failed() {
			test.Errorf("the test has only %d %s, want at least %d", t.counts[what], what, minimum)
		}
	}
}

// Servers are killed with their disks, under writers and contenders for locks, while S3 misbehaves. No acknowledged write is lost, and
// no lock has two holders. A release run has 100 rounds. With LICTOR_TEST_COMMIT=72fe93b it fails in the first ones.
func TestLostMajority_Rounds(t *testing.T) {
	tier.In(t, "ci:servers", "release:lost-majority")
	t.Parallel()
	seed := tier.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	// Each cluster has its own interval of snapshots, in seconds; 0 is the default.
	intervals := []int{0}
	rounds := []round{{moment: moments[0], s3: s3Conditions[0]}, {moment: moments[1], s3: s3Conditions[1], survivors: 1}}
	if tier.Release.Enabled() {
		intervals, rounds = []int{0, 3, 10, 3600, 0}, dealRounds(r, 100)
	}
	counts := &tally{counts: map[string]int{}}
	t.Cleanup(func() { counts.report(t, len(rounds)) })

	for i, share := range slices.Collect(slices.Chunk(rounds, len(rounds)/len(intervals))) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			s := newSystem(t)
			s.Config.Timers.SnapshotSeconds = intervals[i]
			c := startCrashes(s, rand.New(rand.NewPCG(seed, uint64(i+1))), counts)
			defer c.addCounts()
			for n, round := range share {
				s.logf("seed %d, round %d: %s %s, while %s", seed, n+1, round.victims(), round.moment.name, round.s3.name)
				c.play(round)
			}
			c.awaitWriters()
			s.stopLoad()
			c.expectLedger()
			c.expectOneHolder()
		})
	}
}

// crashes plays the rounds of one cluster.
type crashes struct {
	*locks
	rand  *rand.Rand
	tally *tally

	// These are of the current round.
	round    round
	killedAt time.Time
}

func startCrashes(s *system, r *rand.Rand, counts *tally) *crashes {
	s.Create(3)
	w := s.startWriters(r.Uint64())
	w.calm.Store(true)
	s.impose(usualS3, r.Uint64())
	s.awaitVoters()
	l := w.newLocks()
	l.startContenders(r.Uint64())
	return &crashes{locks: l, rand: r, tally: counts}
}

// play ends the test after a round that has failed.
func (c *crashes) play(r round) {
	c.round = r
	c.calm.Store(false)
	c.awaitTenure()
	r.moment.run(c)

	c.hold(upTo(c.rand, 8*time.Second)) // the recovery begins with the faults of the round
	c.impose(usualS3, c.rand.Uint64())
	c.calm.Store(true)
	c.awaitVoters()
	c.expectLedger()
	c.expectOneHolder()
	if c.heldDuring(period{c.killedAt, time.Now()}) {
		c.tally.add("locks held through a recovery", 1)
	}
	c.keep.Store(false)
	report := c.takeRecovery()
	if !report.Complete {
		c.t.Errorf("the report of the recovery is %+v, want Complete", report)
	}
	if c.t.Failed() {
		c.t.FailNow()
	}

	for _, what := range []string{"", ": " + r.victims(), ": " + r.moment.name, ": " + r.s3.name} {
		c.tally.add("rounds"+what, 1)
	}
	c.tally.add("recoveries from the "+report.From, 1)
}

func (c *crashes) addCounts() {
	for kind, n := range c.ledger.count(acknowledged) {
		c.tally.add("acknowledged writes: "+kind, n)
	}
	for _, n := range c.ledger.count(undone) {
		c.tally.add("writes undone by a restore", n)
	}
	for _, key := range []string{strictLock, defaultLock} {
		c.tally.add("handovers of "+key, c.handovers(key))
	}
	c.tally.add("responses NOT_SAVED", int(c.notSaved.Load()))
}

// beginFaults imposes the round's condition of S3, and lets the clients work in it for a random time. Whoever gets a lock towards the
// end keeps it through the recovery.
func (c *crashes) beginFaults() {
	c.impose(c.round.s3, c.rand.Uint64())
	c.hold(upTo(c.rand, 6*time.Second))
	c.keep.Store(true)
	c.hold(upTo(c.rand, 3*time.Second))
}

// killMajority kills the tasks in random order, but for the round's survivors. It prefers to spare a given task.
func (c *crashes) killMajority(spared *taskrun.Task) {
	tasks := c.Tasks()
	c.rand.Shuffle(len(tasks), func(i, j int) { tasks[i], tasks[j] = tasks[j], tasks[i] })
	if i := slices.Index(tasks, spared); i >= 0 {
		tasks[0], tasks[i] = tasks[i], tasks[0]
	}
	c.killedAt = time.Now()
	kill(tasks[min(c.round.survivors, len(tasks)):]...)
	c.logf("killed")
}

func (c *crashes) killAtRandom() {
	c.beginFaults()
	c.killMajority(nil)
}

// killAheadOfFollower leaves a survivor whose log is shorter than the journal.
func (c *crashes) killAheadOfFollower() {
	_, followers := c.Leader()
	heal, err := c.Network.Cut(followers[0])
	c.must(err)
	c.beginFaults()
	c.killMajority(followers[0])
	c.must(heal())
}

// killAfterTransfer interrupts a leader that has just taken over the journal, while uploads of the previous one may be under way.
func (c *crashes) killAfterTransfer() {
	c.beginFaults()
	if _, err := c.client.Operator().RaftLeaderTransfer("", nil); err != nil {
		c.logf("the transfer has failed, perhaps after it took effect: %v", err)
	}
	c.hold(upTo(c.rand, 2*time.Second))
	c.killMajority(nil)
}

// killDuringRecovery kills again at any time until the recovered cluster has acknowledged its first writes.
func (c *crashes) killDuringRecovery() {
	c.killAtRandom()
	c.hold(upTo(c.rand, 15*time.Second))
	c.killMajority(nil)
}

func (c *crashes) killDuringDeployment() {
	c.calm.Store(true)
	c.Deploy(nil)
	c.hold(upTo(c.rand, 30*time.Second))
	c.calm.Store(false)
	c.killAtRandom()
}

// killDuringRestore kills during the request or just after it. A key from after the snapshot shows whether the restore has taken
// effect, which it must if it was acknowledged. The ledger then follows it.
func (c *crashes) killDuringRestore() {
	archive, saved := c.saveSnapshot()
	var witness string
	c.Await("a write after the snapshot", 0, func() error {
		witness = "key/" + uuid.New()
		if !c.putKey(c.client, witness, present) {
			return errRejected
		}
		return nil
	})
	c.beginFaults()

	restored := period{start: time.Now()}
	var restoreErr error
	var request sync.WaitGroup
	request.Go(func() {
		restoreErr = c.client.Snapshot().Restore(nil, bytes.NewReader(archive))
		restored.end = time.Now()
	})
	if c.rand.IntN(2) == 0 {
		request.Wait()
	}
	c.hold(upTo(c.rand, time.Second))
	c.killMajority(nil)
	request.Wait()
	c.logf("the snapshot of %v was restored from %v, with the error %v", saved, restored, restoreErr)

	if restoreErr == nil {
		c.tally.add("restores that were acknowledged", 1)
		c.excuse(restored)
		c.ledger.rewind(saved, restored)
		return
	}
	c.tally.add("restores that were interrupted", 1)
	c.excuse(period{restored.start, time.Now()}) // until the kill, contenders may have seen a restore that is then lost
	c.impose(usualS3, c.rand.Uint64())
	c.awaitVoters()
	c.Await("the result of the restore", 0, func() error {
		values, err := c.read()
		if err == nil && values[witness] == absent {
			c.ledger.rewind(saved, restored)
		}
		return err
	})
}

func (c *crashes) saveSnapshot() (archive []byte, saved period) {
	c.Await("a snapshot", 0, func() error {
		saved.start = time.Now()
		content, _, err := c.client.Snapshot().Save(nil)
		if err != nil {
			return err
		}
		defer content.Close()
		archive, err = io.ReadAll(content)
		saved.end = time.Now()
		return err
	})
	return archive, saved
}
