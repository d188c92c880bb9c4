//go:build ci || release

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	registers   = 12
	callers     = 12 // distributed over the servers
	pace        = 10 * time.Millisecond
	answerTime  = 10 * time.Second // longer than a server waits for a leader
	probes      = 24               // reads that an isolated old leader receives
	checkTime   = 2 * time.Minute
	outageTime  = config.DefaultRaftMultiplier * 1500 * time.Millisecond // longer than most elections take
	finalAnswer = 30 * time.Second
)

// The test reads and writes registers through all servers while servers are killed, paused and isolated. All operations
// are linearizable, and no acknowledged write is lost.
func TestRegisters_Linearizable(t *testing.T) {
	tier.In(t, "ci:faults", "release:long-faults")
	t.Parallel()
	r := newRun(t, startCluster(t, 0))
	faults := r.faults()
	rounds := len(faults)
	if tier.Release.Enabled() {
		rounds = 15 * len(faults)
	}
	began := time.Now()
	r.load(func() {
		for i := range rounds {
			f := faults[i%len(faults)]
			r.healthy(f.name, f.run())
		}
	})
	loaded := time.Since(began)
	c := r.verify()
	t.Logf("%d faults in %v; %d reads and %d writes answered, %d writes open, %d reads unanswered; %d creations acknowledged; %d probes of a server that had been left behind: %d answered",
		rounds, loaded.Round(time.Millisecond), c.reads, c.writes, c.open, c.lost, len(r.created), r.probed, r.probesAnswered)
	if c.writes < 100*rounds/10 || c.reads < 100*rounds/10 {
		t.Errorf("too little load to say anything: %+v", c)
	}
}

// verify reads all registers from all servers and checks the history.
func (r *registerTest) verify() counts {
	r.t.Helper()
	r.readAll()
	if err := r.history.linearizable(checkTime); err != nil {
		r.t.Error(err)
	}
	return r.history.counts()
}

// registerTest is one run of the test.
type registerTest struct {
	t         *testing.T
	cluster   *cluster.Cluster
	history   *history
	registers []register
	probe     register // written only by isolateOldLeader

	mu             sync.Mutex
	created        []string // names of acknowledged registers
	probed         int
	probesAnswered int
}

func newRun(t *testing.T, on *cluster.Cluster) *registerTest {
	r := &registerTest{t: t, cluster: on, history: newHistory()}
	c := newCaller(r.cluster.Servers[0].HTTP, answerTime)
	defer c.close()
	for i := range registers + 1 {
		call := r.history.now()
		made := c.mustCreate(t, fmt.Sprintf("register-%d", i), "first")
		r.history.write(-1, made.name, "first", call, nil)
		r.registers = append(r.registers, made)
	}
	r.probe, r.registers = r.registers[registers], r.registers[:registers]
	return r
}

// load runs all callers while do runs.
func (r *registerTest) load(do func()) {
	ctx, end := context.WithCancel(context.Background())
	var working sync.WaitGroup
	for i := range callers {
		working.Go(func() { r.work(ctx, i) })
	}
	defer working.Wait()
	defer end()
	do()
}

// work reads, writes and creates registers at random until ctx ends, and completes the last operation.
func (r *registerTest) work(ctx context.Context, id int) {
	c := newCaller(r.cluster.Servers[id%len(r.cluster.Servers)].HTTP, answerTime)
	defer c.close()
	tick := time.NewTicker(pace)
	defer tick.Stop()
	random := rand.New(rand.NewPCG(1, uint64(id)))
	for n := r.history.now(); ; n++ { // values and names are unique, also between loads
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		reg := r.registers[random.IntN(len(r.registers))]
		switch random.IntN(8) {
		case 0, 1, 2:
			r.read(c, id, reg, byDefault)
		case 3, 4:
			r.read(c, id, reg, byConsistent)
		case 5, 6:
			r.write(c, id, reg, fmt.Sprintf("v-%d-%d", id, n))
		default:
			_ = r.create(c, fmt.Sprintf("created-%d-%d", id, n))
		}
	}
}

func (r *registerTest) read(c *caller, id int, reg register, mode string) (string, error) {
	call := r.history.now()
	value, err := c.read(context.Background(), reg, mode)
	r.history.read(id, reg.name, value, call, err)
	r.check(err)
	return value, err
}

func (r *registerTest) write(c *caller, id int, reg register, value string) error {
	call := r.history.now()
	err := c.write(context.Background(), reg, value)
	r.history.write(id, reg.name, value, call, err)
	r.check(err)
	return err
}

func (r *registerTest) create(c *caller, name string) error {
	_, err := c.create(context.Background(), name, "")
	r.check(err)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.created = append(r.created, name)
	return nil
}

// check reports errors that no fault explains.
func (r *registerTest) check(err error) {
	if no, ok := err.(*statusError); ok && no.status < 500 {
		r.t.Errorf("unexpected answer: %v", no)
	}
}

type fault struct {
	name string
	run  func() error
}

// faults returns one fault of each kind. The fault has ended when the run function returns.
func (r *registerTest) faults() []fault {
	return []fault{
		{"kill the leader", func() error { return r.kill(r.leader()) }},
		{"pause the leader", r.pauseLeader},
		{"cut off the leader", func() error { return r.cutLeader(r.cluster.Net.Isolate) }},
		{"cut off the leader and pause it", r.pauseCutLeader},
		{"kill a follower", func() error { return r.kill(r.follower()) }},
		{"cut outgoing traffic of the leader", func() error { return r.cutLeader(r.cutOutgoing) }},
		{"pause a follower", r.pauseFollower},
		{"cut off a follower", r.cutFollower},
		{"kill all", func() error { return r.kill(r.cluster.Servers...) }},
	}
}

func (r *registerTest) leader() *cluster.Agent { return leaderOf(r.t, r.cluster) }

// leaderOf waits until all servers agree on the leader and returns it.
func leaderOf(t *testing.T, c *cluster.Cluster) (leader *cluster.Agent) {
	t.Helper()
	await(t, func() error {
		named := map[string]bool{}
		for _, s := range c.Servers {
			var addr string
			ask := newCaller(s.HTTP, answerTime)
			err := ask.do(t.Context(), "GET", "/v1/status/leader", nil, &addr)
			ask.close()
			if err != nil {
				return err
			}
			named[addr] = true
		}
		for _, l := range c.Servers {
			if len(named) == 1 && named[l.Advertised()] {
				leader = l
				return nil
			}
		}
		return fmt.Errorf("servers take for the leader: %v", named)
	})
	return leader
}

func (r *registerTest) follower() *cluster.Agent {
	next := slices.Index(r.cluster.Servers, r.leader()) + 1
	return r.cluster.Servers[next%len(r.cluster.Servers)]
}

// healthy waits until all servers respond again.
func (r *registerTest) healthy(what string, err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("%s: %v", what, err)
	}
	for _, s := range r.cluster.Servers {
		c := newCaller(s.HTTP, finalAnswer)
		for deadline := time.Now().Add(finalAnswer); ; { // each request waits in the server
			if _, err = r.read(c, callers, r.probe, byConsistent); err == nil || time.Now().After(deadline) {
				break
			}
		}
		c.close()
		if err != nil {
			r.t.Fatalf("%s does not recover: %s: %v", what, s.Name, err)
		}
	}
}

// kill kills servers and starts them again.
func (r *registerTest) kill(servers ...*cluster.Agent) error {
	for _, s := range servers {
		s.Kill()
	}
	if len(servers) == 1 {
		<-time.After(outageTime / 2)
	}
	for _, s := range servers {
		if err := s.Launch(); err != nil {
			return err
		}
	}
	for _, s := range servers {
		if err := s.Await("Consul agent running!", 1); err != nil {
			return err
		}
	}
	return nil
}

// pauseLeader pauses the leader until another leader has acknowledged a write. When the old leader continues, the first
// requests are reads that arrived during the pause, with an expired lease.
func (r *registerTest) pauseLeader() error {
	return r.isolateOldLeader((*cluster.Agent).Pause, (*cluster.Agent).Resume)
}

// pauseCutLeader is pauseLeader with an old leader that stays isolated.
func (r *registerTest) pauseCutLeader() error {
	return r.isolateOldLeader(func(a *cluster.Agent) error {
		r.cluster.Net.Isolate(a)
		return a.Pause()
	}, func(a *cluster.Agent) error {
		err := a.Resume()
		<-time.After(outageTime / 10)
		r.cluster.Net.Heal()
		return err
	})
}

// cutLeader isolates the leader until another leader has acknowledged a write.
func (r *registerTest) cutLeader(cut func(*cluster.Agent)) error {
	return r.isolateOldLeader(func(a *cluster.Agent) error {
		cut(a)
		return nil
	}, func(*cluster.Agent) error {
		r.cluster.Net.Heal()
		return nil
	})
}

// cutOutgoing interrupts only the outgoing links of a server.
func (r *registerTest) cutOutgoing(a *cluster.Agent) {
	for _, s := range r.cluster.Servers {
		if s != a {
			r.cluster.Net.Cut(a, s)
		}
	}
}

func (r *registerTest) pauseFollower() error {
	f := r.follower()
	if err := f.Pause(); err != nil {
		return err
	}
	<-time.After(outageTime)
	return f.Resume()
}

func (r *registerTest) cutFollower() error {
	r.cluster.Net.Isolate(r.follower())
	<-time.After(outageTime)
	r.cluster.Net.Heal()
	return nil
}

// isolateOldLeader applies a fault to the leader until another leader has acknowledged a write. Then it sends reads to the
// old leader over existing connections and ends the fault. The old leader must not return a stale value.
func (r *registerTest) isolateOldLeader(begin, end func(*cluster.Agent) error) error {
	before := r.cluster.Elections()
	old := r.leader()
	reads := make([]*caller, probes)
	for i := range reads {
		reads[i] = newCaller(old.HTTP, answerTime)
		defer reads[i].close()
		again(r.t, func() error {
			_, err := r.read(reads[i], callers+1+i, r.probe, byDefault)
			return err
		})
	}
	if err := begin(old); err != nil {
		return err
	}
	next, err := r.cluster.AwaitLeader(before, old)
	if err != nil {
		return err
	}
	writer := newCaller(next.HTTP, answerTime)
	defer writer.close()
	var value string
	again(r.t, func() error {
		value = "probe-" + strconv.FormatInt(r.history.now(), 10) // values are unique
		return r.write(writer, callers, r.probe, value)
	})
	var reading sync.WaitGroup
	for i, c := range reads {
		reading.Go(func() {
			got, err := r.read(c, callers+1+i, r.probe, byDefault)
			r.mu.Lock()
			defer r.mu.Unlock()
			r.probed++
			switch {
			case err != nil:
			case got != value:
				r.t.Errorf("SAFETY: %s, left behind, answered %s after %s was acknowledged", old.Name, got, value)
			default:
				r.probesAnswered++
			}
		})
	}
	<-time.After(outageTime / 10) // the reads have to arrive before the fault ends
	err = end(old)
	reading.Wait()
	return err
}

// readAll reads all registers from all servers.
func (r *registerTest) readAll() {
	r.t.Helper()
	for i, s := range r.cluster.Servers {
		c := newCaller(s.HTTP, finalAnswer)
		for _, mode := range []string{byConsistent, byDefault} {
			for _, reg := range append(r.registers, r.probe) {
				again(r.t, func() error {
					_, err := r.read(c, 1000+i, reg, mode)
					return err
				})
			}
		}
		for _, mode := range []string{byConsistent, byDefault, byStale} { // after a consistent read the server has all data for the other modes
			var there map[string]bool
			again(r.t, func() (err error) {
				there, err = c.names(r.t.Context(), mode)
				return err
			})
			for _, name := range r.created {
				if !there[name] {
					r.t.Errorf("SAFETY: %s: an acknowledged creation is lost: %s", s.Name, name)
				}
			}
		}
		c.close()
	}
}
