package lifecycle

import (
	"flag"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// The simulation runs Decide, the runner, the token's owner and the retries on the virtual clock of synctest. ECS, the servers and the
// Parts are models, in the files sim_*_test.go. A seed fixes the scenario. It does not fix the jitter of package retry, or the order of
// goroutines that wake at the same instant, so a failure prints its whole history.

var runs = flag.Uint64("simulation.runs", 2000, "`number` of seeds")

var discard = slog.New(slog.DiscardHandler)

// story is what happens to a service with one task.
type story string

const (
	deployment story = "deployment" // ECS stops the task as soon as its successor is healthy
	rollback   story = "rollback"   // ECS stops the successor during its start
	proxyCrash story = "proxy crash"
	revocation story = "revocation"
	hostLoss   story = "host loss"
)

// scenario is the input of one run.
type scenario struct {
	Story   story
	Outages []outage

	Sidecar    bool // or else mesh-init and health-sync
	Synced     bool // the application is in CONSUL_ECS_HEALTH_SYNC
	Drain      bool // the task has consul-ecs-drain
	AdminHangs bool // the proxy does not respond to MoveCallers

	ApplicationStop time.Duration // from its SIGTERM to its exit
	OtherContainers time.Duration // how much longer they run
	Connections     time.Duration // how long the proxy drains
}

func newScenario(random *rand.Rand) scenario {
	upTo := func(limit time.Duration) time.Duration { return time.Duration(random.Int64N(int64(limit))) }
	zeroOrUpTo := func(limit time.Duration) time.Duration { return max(0, upTo(2*limit)-limit) }
	stories := []story{deployment, deployment, deployment, rollback, rollback, proxyCrash, revocation, hostLoss}
	s := scenario{
		Story:           stories[random.IntN(len(stories))],
		Synced:          random.IntN(2) == 0,
		Drain:           random.IntN(4) > 0,
		AdminHangs:      random.IntN(4) == 0,
		ApplicationStop: zeroOrUpTo(stopTimeout),
		OtherContainers: zeroOrUpTo(stopTimeout),
		Connections:     zeroOrUpTo(stopTimeout),
	}
	s.Sidecar = s.Story == proxyCrash || random.IntN(4) > 0

	var recovered time.Duration
	for range random.IntN(4) {
		from := recovered + upTo(time.Minute)
		recovered = from + upTo(time.Minute)
		s.Outages = append(s.Outages, outage{Fault: faults[random.IntN(len(faults))], From: from, To: recovered})
	}
	return s
}

type decideFunc = func(State, Event) (State, []Action)

// world is one run.
type world struct {
	scenario
	decide decideFunc
	began  time.Time

	mu           sync.Mutex // guards the fields below
	random       *rand.Rand
	tasks        []*simTask
	healthySince time.Duration // since when ECS has had a healthy task without a break; 0 without one
	history      []string
	violated     []invariant
}

func (w *world) now() time.Duration { return time.Since(w.began) }

func (w *world) upTo(limit time.Duration) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Duration(w.random.Int64N(int64(limit)))
}

// change changes the world, and checks the invariants before and after that.
func (w *world) change(description string, apply func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.check()
	if description != "" {
		w.history = append(w.history, w.now().String()+" "+description)
	}
	apply()
	w.check()
}

func (w *world) violate(rule invariant) {
	if !slices.Contains(w.violated, rule) {
		w.violated = append(w.violated, rule)
		w.history = append(w.history, w.now().String()+" VIOLATED: "+string(rule))
	}
}

// play runs the story until all tasks have stopped.
func (w *world) play() {
	first := w.startTask("first")
	<-first.healthyInECS
	time.Sleep(w.upTo(30 * time.Second))

	switch w.Story {
	case rollback:
		aborted := w.startTask("aborted")
		time.Sleep(w.upTo(10*time.Second) / (1 + w.upTo(50))) // mostly within the first requests
		aborted.stop()
	case proxyCrash:
		first.set(&first.proxyReady, false, "the proxy crashes")
		first.crash.send()
	case revocation:
		first.revoked.Store(true)
		w.change("first: revoked", func() { first.stored.tokens = nil })
	case hostLoss:
		first.set(&first.killed, true, "killed")
	}

	successor := w.startTask("successor")
	if first.canServe() {
		<-successor.healthyInECS
	}
	first.stop()
	time.Sleep(w.upTo(time.Minute))
	successor.stop()
}

func simulate(t *testing.T, seed uint64, decide decideFunc) *world {
	random := rand.New(rand.NewPCG(seed, 0))
	w := &world{scenario: newScenario(random), random: random, decide: decide}
	synctest.Test(t, func(*testing.T) {
		w.began = time.Now()
		for _, o := range w.Outages {
			go w.runOutage(o)
		}
		w.play()
		time.Sleep(time.Hour) // synctest fails if a goroutine is left after that
	})
	return w
}

// useOneThread avoids a crash of Go 1.26 under the race detector, when two threads of a bubble run timers that are due at once.
func useOneThread(t *testing.T) {
	previous := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(previous) })
}

func TestSimulation(t *testing.T) {
	tier.In(t, "ci:long")
	useOneThread(t)
	for seed := range *runs {
		if w := simulate(t, seed, Decide); len(w.violated) > 0 {
			t.Fatalf("seed %d violates %q with %+v:\n%s", seed, w.violated, w.scenario, strings.Join(w.history, "\n"))
		}
	}
}
