//go:build ci || release

package diagnosis

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/tier"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the heap is small, and the responses are garbage at once
	m.Run()
}

// world is the simulated system. Only the test's goroutine changes it, once in each virtual second, while the proxies are idle.
type world struct {
	t      *testing.T
	seed   uint64
	random *rand.Rand // decides what happens; readers have their own, so that reading does not change the story
	due    map[int64][]func()
	events []string
	failed map[property]bool

	flows    []*flow
	services []*service
	started  int  // the number of tasks so far
	night    bool // only bots call

	state      *routestest.World // has the replicated state, which all servers share
	restricted string            // the secret of a token for the services in readable
	servers    [3]*server
	leader     *server // nil during an election
	unreported bool    // no server has the proxies' reports
	skipCopies bool    // the followers rest, to save CPU time while no election is near

	oracle *oracle // nil if nobody reads
}

// eachSeed runs a test with one seed, and in the tier release with n.
func eachSeed(t *testing.T, n uint64, test func(t *testing.T, seed uint64)) {
	first := tier.Seed(t)
	if !tier.Release.Enabled() {
		n = 1
	}
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { test(t, seed) })
	}
}

// simulate plays a story in a system that has had these calls for a few minutes. An oracle checks all properties meanwhile.
func simulate(t *testing.T, seed uint64, flows []flow, story func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), due: map[int64][]func(){}, failed: map[property]bool{}}
		w.startServers()
		w.startServices(flows)
		w.run(w.between(2*time.Minute, 3*time.Minute))

		w.oracle = newOracle(w)
		story(w)
	})
}

// run advances the virtual clock.
func (w *world) run(d time.Duration) {
	for range d / time.Second {
		time.Sleep(time.Second) // The sleep takes no real time.
		synctest.Wait()

		now := time.Now().Unix()
		for _, action := range w.due[now] {
			action()
		}
		delete(w.due, now)
	}
}

// after schedules an action. One that is due within this second runs at once.
func (w *world) after(d time.Duration, action func()) {
	if d < time.Second {
		action()
		return
	}
	second := time.Now().Add(d).Unix()
	w.due[second] = append(w.due[second], action)
}

// every repeats an action, with a random phase.
func (w *world) every(interval time.Duration, action func()) {
	var repeat func()
	repeat = func() {
		action()
		w.after(interval, repeat)
	}
	w.after(w.between(time.Second, interval), repeat)
}

// between returns a random number of whole seconds, including both limits.
func (w *world) between(low, high time.Duration) time.Duration {
	return low + time.Duration(w.random.Int64N(int64((high-low)/time.Second)+1))*time.Second
}

func pick[T any](random *rand.Rand, all []T) T { return all[random.IntN(len(all))] }

func clock(t time.Time) string { return t.UTC().Format("Jan 2 15:04:05") }

// note records a planted event for the message of a failure.
func (w *world) note(format string, args ...any) {
	w.events = append(w.events, clock(time.Now())+" "+fmt.Sprintf(format, args...))
}

// violate reports the first violation of each property. The story continues, so that one does not hide the others.
func (w *world) violate(p property, format string, args ...any) {
	w.t.Helper()
	if w.failed[p] {
		return
	}
	w.failed[p] = true

	const maxEvents = 30
	events := strings.Join(w.events[max(0, len(w.events)-maxEvents):], "\n  ")
	w.t.Errorf("violated: %s\n%s: %s\nthe last planted events:\n  %s\nLICTOR_TEST_SEED=%d go test -tags release ./test/diagnosis -run '%s$'",
		p, clock(time.Now()), fmt.Sprintf(format, args...), events, w.seed, w.t.Name())
}
