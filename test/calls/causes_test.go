//go:build linux && (ci || release)

package calls

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	causeTime   = 50 * time.Second // from a fault until the check of its first finding
	badRevision = 2
	badZone     = controlplane.Region + "b"
)

// place is the tasks that a fault affects.
type place int

const (
	inService  place = iota // the only task of a service
	inTask                  // one of two equal tasks
	inRevision              // the task of a new revision
	inZone                  // the tasks of two services in one zone
)

// plant is a fault for a graph.
type plant struct {
	name string
	place
	behaviour
	deadline time.Duration // of the caller; 0 is a minute
	healthy  bool          // no call fails
	inject   func(*testing.T, *harness.System, *node)
}

var plants = []plant{
	{name: "errors", behaviour: behaviour{status: 503}},
	{name: "unauthorized", behaviour: behaviour{status: 401}},
	{name: "hang", behaviour: behaviour{delay: time.Hour}, deadline: 3 * time.Second},
	{name: "closed-port", inject: func(_ *testing.T, _ *harness.System, n *node) { n.tasks[0].server.Close() }},
	{name: "denied", inject: func(t *testing.T, s *harness.System, n *node) { setIntention(t, s, n.name, api.IntentionActionDeny) }},
	{name: "no-files", deadline: 3 * time.Second, inject: limitFiles},
	{name: "bad-task", place: inTask, behaviour: behaviour{status: 500}},
	{name: "bad-revision", place: inRevision, behaviour: behaviour{status: 500}},
	// Proxies count 2 s among the requests of over 1 s, which are not slow once the old revision's 95th percentile exceeds 333 ms.
	{name: "slow-revision", place: inRevision, behaviour: behaviour{delay: 6 * time.Second}},
	{name: "bad-zone", place: inZone, behaviour: behaviour{status: 503}},
	{name: "long-polls", behaviour: behaviour{delay: 20 * time.Second}, healthy: true},
}

var realIDs = regexp.MustCompile(`Uid:\s+(\d+).*\nGid:\s+(\d+)`)

// limitFiles leaves the proxy of a service no file descriptor for a connection to its application.
func limitFiles(t *testing.T, _ *harness.System, n *node) {
	k := n.tasks[0]
	for _, pid := range k.Processes(proxyContainer(k.Task)) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // a health check may have ended
		ids := realIDs.FindStringSubmatch(string(status))
		if ids == nil {
			continue
		}
		// Without CAP_SYS_RESOURCE, only the user of a process may change its limits.
		cmd := exec.Command("setpriv", "--reuid", ids[1], "--regid", ids[2], "--clear-groups",
			"prlimit", "--nofile=3", "--pid", strconv.Itoa(pid))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Logf("%s: %v: %s", cmd, err, out)
		}
	}
	k.server.SetKeepAlivesEnabled(false)
}

// The test knows where it has planted each fault, and the applications count their failed calls. README.md has the rules.
// It is not parallel: its 60 tasks need most of a core, and a service that waits for CPU time is a second fault.
func TestFigures_PlantedCause(t *testing.T) {
	tier.In(t, "release:calls")
	harness.Need(t, "setpriv", "prlimit", "socat")
	realenvoy.Path(t)
	seed := tier.Seed(t)
	for attempt, repeat := 1, true; repeat; attempt++ {
		repeat = false
		t.Run(fmt.Sprint("attempt ", attempt), func(t *testing.T) { repeat = !checkCauses(t, seed, attempt) })
	}
}

// checkCauses runs a graph for each fault in a new system. It checks the findings if the attempt counts, and reports whether it does.
func checkCauses(t *testing.T, seed uint64, attempt int) bool {
	system, graphs := startGraphs(t, seed)
	stopWatching := harness.WatchScheduler(t.Context())
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for _, g := range graphs {
		load := &generator{call: g.caller.tasks[0].callUpstreams}
		running.Go(func() { load.run(ctx, cmp.Or(g.deadline, time.Minute)) })
		<-time.After(callInterval / time.Duration(len(graphs))) // or the calls of all graphs would queue behind each other
	}

	before := watchOverview(t, system, healthyTime)
	for _, g := range graphs {
		g.injectFault(t, system)
	}
	after := watchOverview(t, system, causeTime)
	failing := readFailingPairs(t, system, graphs)
	if !counts(t, "planted causes", attempt, stopWatching(), maxEventDelay) {
		return false
	}

	for _, g := range graphs {
		t.Run(g.name, func(t *testing.T) {
			t.Log(g)
			g.logRevisions(t, system)
			g.checkNoError(t, before)
			if g.healthy {
				g.checkNoError(t, after)
			} else {
				g.checkFirst(t, g.findingsIn(after[len(after)-1]))
			}
			for _, e := range g.edges {
				if tools := failing[e]; len(tools) > 0 {
					t.Errorf("most calls from %s to %s fail, and all is well for %q", e.from.name, e.to.name, tools)
				}
			}
		})
	}
	return true
}

func startGraphs(t *testing.T, seed uint64) (*harness.System, []*graph) {
	system := newSystem(t, harness.Config{})
	random := rand.New(rand.NewPCG(seed, 1))
	var graphs []*graph
	for _, p := range plants {
		g := newGraph(p, random)
		g.create(t, system)
		graphs = append(graphs, g)
	}
	for _, g := range graphs {
		g.start(t, system)
	}
	for _, s := range system.Services() {
		for _, k := range s.Tasks() {
			k.AwaitHealthy(t)
		}
	}
	return system, graphs
}

func (g *graph) injectFault(t *testing.T, system *harness.System) {
	for _, n := range g.services {
		for _, k := range n.tasks {
			if k.affected {
				k.behaviour.Store(&g.behaviour)
			}
		}
	}
	if g.inject != nil {
		g.inject(t, system, g.victim)
	}
	for _, e := range g.edges {
		e.calls.Store(0)
		e.failed.Store(0)
	}
}

// watchOverview reads the overview every two seconds, and returns each list of findings in its order, the errors first.
func watchOverview(t *testing.T, system *harness.System, period time.Duration) (lists [][]finding.Finding) {
	for began, tick := time.Now(), time.Tick(2*time.Second); time.Since(began) < period; <-tick {
		var groups []struct{ Items []finding.Finding }
		_, err := system.API.Raw().Query("/v1/operator/attention", &groups, nil)
		harness.Must(t, err)
		var all []finding.Finding
		for _, group := range groups {
			all = append(all, group.Items...)
		}
		slices.SortStableFunc(all, func(a, b finding.Finding) int { return b.Severity.Compare(a.Severity) })
		lists = append(lists, all)
	}
	return lists
}

// readFailingPairs returns the pairs of which most calls have failed, each with the tools that say that it is well.
func readFailingPairs(t *testing.T, system *harness.System, graphs []*graph) map[*edge][]string {
	var serviceMap struct{ Calls []callstats.Counts }
	_, err := system.API.Raw().Query("/v1/connect/map", &serviceMap, nil)
	harness.Must(t, err)
	failing := map[*edge][]string{}
	for _, g := range graphs {
		for _, e := range g.edges {
			if 3*e.failed.Load() <= 2*e.calls.Load() {
				continue
			}
			if slices.ContainsFunc(serviceMap.Calls, func(c callstats.Counts) bool {
				return c.Source.Name == e.from.name && c.Destination.Name == e.to.name && judge.Health(&c.Traffic) == callstats.Healthy
			}) {
				failing[e] = append(failing[e], "the map")
			}
			if explainSucceeds(t, system, e) {
				failing[e] = append(failing[e], "explain")
			}
		}
	}
	return failing
}

// explainSucceeds reports whether consul connect explain exits with 0 for a pair.
func explainSucceeds(t *testing.T, system *harness.System, e *edge) bool {
	command := "consul connect explain " + e.from.name + " " + e.to.name
	result := system.Laptop("operator").Run(command)
	if !strings.Contains(result.Stdout, e.to.name) {
		t.Fatalf("%s: %s", command, result)
	}
	return result.Exit == 0
}

// findingsIn returns the findings about the graph, in their order.
func (g *graph) findingsIn(all []finding.Finding) []finding.Finding {
	return slices.DeleteFunc(slices.Clone(all), func(f finding.Finding) bool {
		return !slices.ContainsFunc(g.nodes(), func(n *node) bool { return f.Name == n.name || strings.Contains(f.What, n.name) })
	})
}

// logRevisions logs the latencies that a finding about a revision depends on.
func (g *graph) logRevisions(t *testing.T, system *harness.System) {
	if g.place != inRevision {
		return
	}
	var figures struct {
		Revisions []struct {
			Name    string
			Traffic callstats.Traffic
		}
	}
	_, err := system.API.Raw().Query("/v1/connect/instances/"+g.victim.name, &figures, nil)
	harness.Must(t, err)
	for _, r := range figures.Revisions {
		t.Logf("REPORT: 95%% of the calls to revision %s of %s take up to %.0f ms", r.Name, g.victim.name, judge.SampleOf(&r.Traffic).P95())
	}
}

func (g *graph) checkNoError(t *testing.T, lists [][]finding.Finding) {
	for _, list := range lists {
		for _, f := range g.findingsIn(list) {
			if f.Severity == finding.Error {
				t.Errorf("no call has failed, and there is the error %s: %s", f.Code, f.What)
				return
			}
		}
	}
}

// checkFirst checks that the first finding names the place of the fault, and that only a bad revision is to be rolled back.
func (g *graph) checkFirst(t *testing.T, found []finding.Finding) {
	if len(found) == 0 {
		t.Fatalf("no finding after %v", causeTime)
	}
	for _, f := range found {
		t.Logf("%s %s: %s → %s", f.Severity, f.Code, f.What, f.Remedy)
		if strings.Contains(f.Remedy, "roll back") && (g.place != inRevision || f.Name != g.victim.name) {
			t.Errorf("%s advises a rollback of %s, which has not changed", f.Code, f.Name)
		}
	}
	first := found[0]
	if g.place != inZone && first.Name != g.victim.name {
		t.Errorf("the first finding is about %q, want %s", first.Name, g.victim.name)
	}
	want := map[place]string{
		inTask:     catalog.ShortID(g.victim.tasks[len(g.victim.tasks)-1].ID),
		inRevision: fmt.Sprint("revision ", badRevision),
		inZone:     badZone,
	}[g.place]
	if !strings.Contains(first.What, want) {
		t.Errorf("the first finding is %q, want %q in it", first.What, want)
	}
}
