//go:build linux && (ci || release)

package migration

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/mover"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

const (
	fortyServices = 40
	fortyCallers  = 15
)

// fortySpecs all listen on port 8080. The first is behind a load balancer, and calls the other callers. These call the rest.
func fortySpecs() (names []string, specs []harness.ServiceSpec) {
	for i := range fortyServices {
		names = append(names, fmt.Sprintf("svc%02d", i+1))
	}
	rest := names[fortyCallers:]
	for i, name := range names {
		spec := connected(name, 8080, "tcp")
		switch {
		case i == 0:
			spec = balanced(connected(name, 8080, "tcp", names[1:fortyCallers]...))
		case i < fortyCallers:
			spec = connected(name, 8080, "tcp", rest[(2*i-2)%len(rest)], rest[(2*i-1)%len(rest)])
		}
		specs = append(specs, spec)
	}
	return names, specs
}

// Forty services move as lictor doctor -move says. README.md has the counts.
func TestMove_FortyServices(t *testing.T) {
	tier.In(t, "release:move-forty")
	names, specs := fortySpecs()
	s := harness.New(t, harness.Config{SecurityGroups: true})
	s.Start(t, specs...)

	m := mover.New(t, s)
	checkImported(t, m.Import(t), fortyServices)
	m.Prepare(t)
	var reconnected time.Time
	for action := range m.Advice(t) {
		if action.Remedy == mover.Reconnect {
			reconnected = time.Now()
		}
		m.Follow(t, action)
	}
	checkClosed(t, s, m.Settled(t), names)

	if got, want := slices.Sorted(maps.Keys(m.Changed)), names[:fortyCallers]; !slices.Equal(got, want) {
		t.Errorf("the doctor has asked to change %v, want %v", got, want)
	}
	changed := slices.DeleteFunc(s.Services(), func(v *harness.Service) bool { return v.Spec().Environment["HOST"] != "127.0.0.1" })
	cost := fmt.Sprintf("%d changed applications, %d deployments, %d commands and %d changed rules",
		len(changed), m.Deployments, m.Commands, m.RuleChanges)
	if want := "15 changed applications, 55 deployments, 8 commands and 40 changed rules"; cost != want {
		t.Errorf("the move takes %s, want %s as in the manual", cost, want)
	}
	t.Logf("REPORT: the move of 40 services takes %s", cost)
	checkNoFailure(t, s.Calls())
	checkPathsOfTasks(t, s.Calls(), reconnected)
}

// checkPathsOfTasks checks that the tasks from before step 4 have called only on the old path, and later ones only through the mesh.
func checkPathsOfTasks(t *testing.T, calls workload.Calls, reconnected time.Time) {
	t.Helper()
	byTask := map[string]workload.Calls{}
	for _, c := range calls {
		byTask[c.FromAddr] = append(byTask[c.FromAddr], c)
	}
	if want := 3 * fortyCallers; len(byTask) != want {
		t.Errorf("%d tasks have made calls, want %d", len(byTask), want)
	}
	for addr, own := range byTask {
		hasNames := own[0].Began.After(reconnected)
		if wrong := own.Where(func(c workload.Call) bool { return c.InMesh() != hasNames }); len(wrong) > 0 {
			t.Errorf("the task of %s at %s has made the call %+v, want calls in the mesh: %t", own[0].From, addr, wrong[0], hasNames)
		}
	}
}
