//go:build linux && (ci || release)

package calls

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/stall"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

// round is the conditions under which the shapes run.
type round struct {
	name                     string
	limitCallers, limitTasks bool // to a quarter of a core
	upstreams                bool // instead of names
	callerPorts              int  // for their connections; 0 is all of Linux's
	stages                   [][]shape
}

func chooseRounds() []round {
	quarter := round{name: "quarter-core", limitCallers: true, limitTasks: true, stages: stages}
	if !tier.Release.Enabled() {
		return []round{{name: "whole-cores", stages: stages[:1]}, quarter}
	}
	return []round{{name: "whole-cores", stages: stages}, quarter, {name: "upstreams", limitTasks: true, upstreams: true, stages: stages}}
}

// Each call of a load shape has the same result through the mesh as without it. README.md explains the comparison.
// The test is not parallel: its load would disturb the deadlines of the others.
func TestShapes_SameAsDirect(t *testing.T) {
	tier.In(t, "ci:calls", "release:shapes")
	harness.Need(t)
	seed := tier.Seed(t)
	logStalls(t)
	for _, r := range chooseRounds() {
		t.Run(r.name, func(t *testing.T) {
			if !tier.Release.Enabled() { // the short round mostly waits
				t.Parallel()
			}
			targets := startTargets(t, r)
			for _, stage := range r.stages {
				together(t, stage, func(s shape) string { return s.name }, func(t *testing.T, s shape) {
					random := rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, seed, t.Name()))))
					compareShape(t, s, s.generate(random, r.limitTasks), targets)
				})
			}
		})
	}
}

// logStalls reports when the machine has stood still. The proxies' timeouts run on meanwhile, and a direct call has none.
func logStalls(t *testing.T) {
	stalls := stall.Detector{OnStall: func(length time.Duration) {
		t.Logf("the test has stood still for %v, until %s", length, time.Now().UTC().Format(time.RFC3339Nano))
	}}
	var running sync.WaitGroup
	running.Go(func() { _ = stalls.Run(t.Context()) }) // never fails
	t.Cleanup(running.Wait)
}

// compareShape makes the calls without the mesh, and on each route that can carry them.
func compareShape(t *testing.T, s shape, plans []plan, targets []*target) {
	var want []result
	reference := newDirectTarget(t)
	measured := make(chan struct{})
	go func() {
		defer close(measured)
		want = reference.runShape(t, s, plans)[0]
	}()

	targets = slices.DeleteFunc(slices.Clone(targets), func(g *target) bool { return !g.carries(s) })
	groups := slices.Chunk(targets, len(targets))
	if s.oneTarget {
		groups = slices.Chunk(targets, 1)
	}
	for group := range groups {
		together(t, group, func(g *target) string { return g.name }, func(t *testing.T, g *target) {
			results := g.runShape(t, s, plans)
			<-measured
			for i, r := range g.routes {
				compareResults(t, r, plans, results[i], want)
			}
		})
	}

	<-measured
	for i, direct := range want {
		if direct.runs != 1 || direct.response.end != plans[i].responseEnd() {
			t.Fatalf("without the mesh, %s has the result %s, want one run and the end %q", plans[i], direct, plans[i].responseEnd())
		}
	}
}

func compareResults(t *testing.T, r route, plans []plan, got, want []result) {
	var differences []string
	excepted := map[string]int{}
	for i, p := range plans {
		if got[i] == want[i] {
			continue
		}
		if got[i].runs > 1 || got[i].request.end == corrupt || got[i].response.end == corrupt {
			t.Errorf("SAFETY: %s: %s has the result %s", r, p, got[i])
		} else if heading := findException(r, p, got[i], want[i]); heading != "" {
			excepted[heading]++
		} else {
			differences = append(differences, fmt.Sprintf("call %d: %s\n   mesh: %s\n direct: %s", i, p, got[i], want[i]))
		}
	}
	for _, heading := range slices.Sorted(maps.Keys(excepted)) {
		t.Logf("%s: %d of %d calls differ as documented in %q", r, excepted[heading], len(plans), heading)
	}
	if n := len(differences); n > 0 {
		t.Errorf("%s: %d of %d calls differ, first:\n%s", r, n, len(plans), strings.Join(differences[:min(n, 2)], "\n"))
	}
}
