//go:build linux && (ci || release)

package calls

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

func TestParts_MissingTasks(t *testing.T) {
	tier.In(t, "release:diagnosis")
	t.Parallel()
	system := newSystem(t, harness.Config{})
	system.Start(t,
		harness.ServiceSpec{Name: "api", Port: appPort},
		harness.ServiceSpec{Name: "web", Calls: []workload.Load{{To: "api", Rate: 2}}},
		harness.ServiceSpec{Name: "lonely", Port: appPort, Tasks: 2},
		harness.ServiceSpec{Name: "dropped", Port: appPort, Calls: []workload.Load{{To: "api"}}},
		harness.ServiceSpec{Name: "outside", Port: appPort, NoSidecar: true},
	)
	awaitAnswer(t, system, "web api", 0, "Answer:       arrives")
	awaitAnswer(t, system, "dropped api", 0, "Answer:       allowed, but no successful call confirms it")

	system.Service("dropped").Deploy(t, func(spec *harness.ServiceSpec) { spec.NoSidecar = true })
	system.Service("dropped").AwaitSteady(t)
	system.AWS.SetCapacityAvailable(false)
	for _, name := range []string{"api", "lonely", "outside"} {
		for _, task := range system.Service(name).Tasks() {
			task.Kill()
		}
	}
	awaitErrors(t, system, "api tasks-missing", "dropped tasks-without-sidecar", "lonely tasks-missing")
	awaitAnswer(t, system, "web api", 1, "Reason:       The ECS service api in cluster", "runs 0 of 1 tasks", "Capacity is unavailable")
	awaitAnswer(t, system, "dropped api", 1, "dropped bypasses the mesh")

	system.AWS.SetCapacityAvailable(true)
	awaitErrors(t, system, "dropped tasks-without-sidecar")
}

// awaitErrors waits until the errors are those wanted, each as NAME CODE.
func awaitErrors(t *testing.T, system *harness.System, want ...string) {
	t.Helper()
	harness.Await(t, "the overview has the missing tasks", func() error {
		var groups []struct{ Items []finding.Finding }
		_, err := system.API.Raw().Query("/v1/operator/attention", &groups, nil)
		var got []string
		for _, group := range groups {
			for _, f := range group.Items {
				if f.Severity == finding.Error {
					got = append(got, f.Name+" "+string(f.Code))
				}
			}
		}
		slices.Sort(got)
		if err == nil && !slices.Equal(got, want) {
			return fmt.Errorf("the errors are %q, want %q", got, want)
		}
		return err
	})
}

func awaitAnswer(t *testing.T, system *harness.System, pair string, exit int, texts ...string) {
	t.Helper()
	harness.Await(t, "explain answers for "+pair, func() error {
		got := system.Laptop("operator").Run("consul connect explain " + pair)
		if got.Exit != exit || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(got.Stdout, text) }) {
			return fmt.Errorf("got %s, want the exit code %d and %q", got, exit, texts)
		}
		t.Log(got.Stdout)
		return nil
	})
}
