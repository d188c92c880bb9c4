//go:build linux && (ci || release)

package calls

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

const (
	atRest       = "at rest"
	inDeployment = "deployment"

	// At rest each client has the service to itself, since the connections of several would settle, and then no longer move.
	restCalls      = 200
	restCallsEnvoy = 50 // Envoy moves no connection
	restPace       = 40 * time.Millisecond
	minMoves       = 3

	// In a deployment all clients call at once.
	deploymentPace = 200 * time.Millisecond
	callsAfterStop = 10
)

// Real libraries call healthy services through each proxy, and make the same calls directly. README.md explains the comparison.
func TestLibraries_NoWorseThanDirect(t *testing.T) {
	tier.In(t, "release:libraries")
	harness.Need(t, "node", "java", "javac")
	seed := tier.Seed(t)
	servers := libraryServers(t)
	containers := libraryDrivers(t)
	system := newSystem(t, harness.Config{})
	table := &libraryTable{cells: map[libraryCell]tally{}}

	// One Python process drives several clients. With the deployments of all servers at once it falls behind, and direct calls fail too.
	deploying := map[string]*sync.Mutex{}
	for _, a := range servers {
		deploying[a.protocol] = &sync.Mutex{}
	}

	for _, p := range proxies {
		t.Run(p.name, func(t *testing.T) {
			spec := callerSpec(t, system, p, servers)
			spec.Containers = containers
			caller := system.Run(t, system.Register(t, spec))
			together(t, servers, func(a application) string { return a.name }, func(t *testing.T, a application) {
				run := &libraryRun{service: newService(t, system, p, a, caller), table: table, seed: seed}
				tasks := []*harness.Task{run.start(t), run.start(t)}
				run.callAtRest(t, tasks)

				deploying[a.protocol].Lock()
				defer deploying[a.protocol].Unlock()
				run.callInDeployment(t, tasks)
				run.checkLedger(t, run.loads)
			})
		})
	}
	table.report(t, servers)
}

// libraryRun is the calls of all clients to one service.
type libraryRun struct {
	*service
	table *libraryTable
	seed  uint64
	loads []*clientLoad
}

func (r *libraryRun) callAtRest(t *testing.T, tasks []*harness.Task) {
	calls := restCalls
	if r.proxy.envoy {
		calls = restCallsEnvoy
	}
	pause := restPace
	if r.protocol == "http" { // At the full rate, httpx and its three servers would delay all clients of its driver by seconds.
		pause *= 2
		calls /= 2
	}

	for _, l := range clientLibraries[r.protocol] {
		w := r.newLoad(l)
		r.awaitReached(t, w.client, tasks)
		// A second session gets the other task. One that stays would leave an imbalance, which the next client evens out without moving.
		w.overlapCalls(t.Context(), pause, calls/2)
		w.mesh[0] = w.open(r.caller, r.meshAddr())
		w.overlapCalls(t.Context(), pause, calls/2)
		r.compare(t, atRest, w, 0)

		if moves := countMoves(w.meshCalls); l.rebalanced && !r.proxy.envoy && moves < minMoves {
			t.Errorf("the calls of %s have changed their instance %d times, want at least %d", l.name, moves, minMoves)
		}
	}
}

// awaitReached waits until the client's driver runs, and the caller's proxy has all tasks.
func (r *libraryRun) awaitReached(t *testing.T, c client, tasks []*harness.Task) {
	reached := map[string]bool{}
	harness.Await(t, c.name+" reaches each task", func() error {
		result := c.open(r.caller, r.meshAddr()).call(newID(true))
		reached[result.instance] = true
		if slices.ContainsFunc(tasks, func(k *harness.Task) bool { return !reached[k.Hostname()] }) {
			return fmt.Errorf("the response is %q, %v; %s", result.instance, result.err, r.caller.Reason())
		}
		return nil
	})
}

// callInDeployment replaces the tasks as ECS does by default: the old ones stop once all new ones are healthy.
func (r *libraryRun) callInDeployment(t *testing.T, old []*harness.Task) {
	deploying, endDeployment := context.WithCancel(t.Context())
	defer endDeployment()
	var running sync.WaitGroup
	loads := map[clientLibrary]*clientLoad{}
	for _, l := range clientLibraries[r.protocol] {
		w := r.newLoad(l)
		loads[l] = w
		running.Go(func() {
			w.overlapCalls(deploying, deploymentPace, math.MaxInt)
			w.overlapCalls(t.Context(), deploymentPace, callsAfterStop)
		})
	}
	t.Cleanup(running.Wait)

	for _, k := range []*harness.Task{r.start(t), r.start(t)} {
		k.AwaitHealthy(t)
	}
	stopping := time.Now()
	t.Log("the old tasks stop at", stopping.Format(time.StampMilli))
	for _, k := range old {
		k.Stop("the deployment replaces it")
	}
	for _, k := range old {
		k.AwaitStopped(t)
	}
	endDeployment()
	running.Wait()

	for l, w := range loads {
		allowed := 0
		if losesCallsAtStop(r.proxy, l, r.application) {
			allowed = countLostAtStop(w.meshCalls, stopping)
		}
		r.compare(t, inDeployment, w, allowed)
	}
}

// newLoad returns a load with one new session through the mesh.
func (r *libraryRun) newLoad(l clientLibrary) *clientLoad {
	c := l.client()
	random := rand.New(rand.NewPCG(r.seed, uint64(len(r.loads))))
	w := &clientLoad{
		client: c, service: r.service, random: random, order: rand.New(rand.NewPCG(random.Uint64(), 0)),
		mesh: []*session{c.open(r.caller, r.meshAddr())}, direct: map[string]*session{},
	}
	r.loads = append(r.loads, w)
	return w
}

// overlapCalls makes n POSTs on both sides, or fewer if ctx ends, and waits for them. Some pauses are shorter than a call.
func (w *clientLoad) overlapCalls(ctx context.Context, meanPause time.Duration, n int) {
	var calls sync.WaitGroup
	for i := 0; i < n && ctx.Err() == nil; i++ {
		calls.Go(func() { w.record(&w.meshCalls, w.mesh[0].call(newID(true)), 0) })
		if direct := w.pick(); direct != nil {
			calls.Go(func() { w.record(&w.directCalls, direct.call(newID(true)), 0) })
		}
		<-time.After(time.Duration(w.random.Int64N(int64(2 * meanPause))))
	}
	calls.Wait()
}

// compare enters a finished load in the table, and checks that the mesh has added at most the allowed number of failures.
func (r *libraryRun) compare(t *testing.T, phase string, w *clientLoad, allowed int) {
	what := phase + ": " + w.name
	result := tally{mesh: countCalls(t, what+" through the mesh", w.meshCalls), direct: countCalls(t, what+" directly", w.directCalls)}
	r.table.set(libraryCell{phase: phase, client: w.name, server: r.name, proxy: r.proxy.name}, result)
	if result.direct.Failed >= callsAfterStop {
		t.Errorf("%s: %s calls fail directly, want a driver and a server that work", what, result.direct)
	}
	if result.mesh.Failed > result.direct.Failed+allowed {
		t.Errorf("%s: %s, want at most %d more through the mesh", what, result, allowed)
	}
}

// countCalls also logs the first failures.
func countCalls(t *testing.T, what string, calls []outcome) workload.Count {
	failed := slices.DeleteFunc(slices.Clone(calls), func(o outcome) bool { return o.err == nil })
	for _, o := range failed[:min(len(failed), 3)] {
		t.Logf("%s: the call at %s fails after %v: %v", what, o.began.Format(time.StampMilli), o.duration.Round(time.Millisecond), o.err)
	}
	return workload.Count{Failed: len(failed), Calls: len(calls)}
}

// countLostAtStop returns how many failures belong to the first maxInterruptions after stopping. Calls that were open together are one
// interruption, since their number depends on the machine's load. The calls must be in the order in which they ended.
func countLostAtStop(calls []outcome, stopping time.Time) (lost int) {
	var interruptions int
	var interrupted time.Time
	for _, o := range calls {
		ended := o.began.Add(o.duration)
		if o.err == nil || ended.Before(stopping) {
			continue
		}
		if o.began.After(interrupted) {
			interruptions++
			interrupted = ended
		}
		if interruptions <= maxInterruptions {
			lost++
		}
	}
	return lost
}

// countMoves returns how often a response is from another instance than the one before.
func countMoves(calls []outcome) int {
	return len(slices.CompactFunc(slices.Clone(calls), func(a, b outcome) bool { return a.instance == b.instance })) - 1
}

type libraryCell struct{ phase, client, server, proxy string }

type libraryTable struct {
	mu    sync.Mutex // guards cells
	cells map[libraryCell]tally
}

func (table *libraryTable) set(cell libraryCell, result tally) {
	table.mu.Lock()
	defer table.mu.Unlock()
	table.cells[cell] = result
}

// report logs a row for each pair, with its failed and all calls. The direct calls beside the three proxies share a column.
func (table *libraryTable) report(t *testing.T, servers []application) {
	var text strings.Builder
	columns := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(columns, "client\tserver")
	for _, phase := range []string{atRest, inDeployment} {
		fmt.Fprintf(columns, "\t%s: direct", phase)
		for _, p := range proxies {
			fmt.Fprint(columns, "\t", p.name)
		}
	}
	for _, a := range servers {
		for _, l := range clientLibraries[a.protocol] {
			fmt.Fprintf(columns, "\n%s\t%s\t%s\t%s", l.name, a.name, table.format(atRest, l, a), table.format(inDeployment, l, a))
		}
	}
	harness.Must(t, columns.Flush())

	for line := range strings.SplitSeq(text.String(), "\n") {
		t.Log("REPORT:", line)
	}
}

// format returns the columns of a pair in one phase.
func (table *libraryTable) format(phase string, l clientLibrary, a application) string {
	var total tally
	var byProxy []string
	for _, p := range proxies {
		result := table.cells[libraryCell{phase: phase, client: l.name, server: a.name, proxy: p.name}]
		total = total.plus(result)
		byProxy = append(byProxy, result.mesh.String())
	}
	return total.direct.String() + "\t" + strings.Join(byProxy, "\t")
}
