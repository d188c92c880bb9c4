//go:build linux && (ci || release)

package migration

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/mover"
	"github.com/lictor/lictor/test/support/workload"
)

func TestMain(m *testing.M) { harness.Suite{}.Main(m) }

// connected describes an HTTP service with Service Connect, which is told the protocol. It calls others over one connection each,
// without retries. It has a health check, and ends its clients' connections before it exits, so that ECS deploys it without a failed call.
func connected(name string, port int, protocol string, calls ...string) harness.ServiceSpec {
	spec := harness.ServiceSpec{
		Name: name, Port: port, Protocol: protocol, ServiceConnect: true, NoSidecar: true,
		Command: "exec app http", Environment: map[string]string{"CLOSE_TIME": "3s"}, HealthCheck: true,
	}
	for _, called := range calls {
		spec.Calls = append(spec.Calls, load(called))
	}
	return spec
}

func load(to string) workload.Load {
	return workload.Load{To: to, Protocol: "http", Rate: 2, Timeout: time.Minute}
}

type object = map[string]any

// containers returns those of a task definition, by name.
func containers(definition object) map[any]object {
	list, _ := definition["containerDefinitions"].([]object)
	byName := map[any]object{}
	for _, c := range list {
		byName[c["name"]] = c
	}
	return byName
}

// balanced puts a service behind a load balancer, in place of a name in Service Connect.
func balanced(spec harness.ServiceSpec) harness.ServiceSpec {
	spec.ClientOnly = true
	spec.LoadBalancer = &harness.LoadBalancer{HealthInterval: 5 * time.Second, DeregistrationDelay: 3 * time.Second}
	spec.EditService = func(in *ecs.CreateServiceInput) { // on a busy machine health checks time out
		in.HealthCheckGracePeriodSeconds = new(int32(3600))
	}
	return spec
}

// checkNoFailure checks the callers' own records.
func checkNoFailure(t *testing.T, calls workload.Calls) {
	t.Helper()
	failed := calls.Where(workload.Call.Failed)
	if len(failed) > 0 {
		t.Errorf("%v calls fail, want none; the first are %+v", calls.Count(), failed[:min(len(failed), 10)])
	}
	t.Logf("REPORT: %v calls fail during the move", calls.Count())
}

// checkImported ends the test unless the import's output says that it has prepared a number of services.
func checkImported(t *testing.T, output string, services int) {
	t.Helper()
	if want := fmt.Sprintf(", %d of them can be deployed", services); !strings.Contains(output, want) {
		t.Fatalf("lictor import ecs prints %s, want %q", output, want)
	}
}

// checkEnforced checks that a report has a number of services, and that all have reached step 6.
func checkEnforced(t *testing.T, report mover.Report, services int) {
	t.Helper()
	if len(report) != services || slices.ContainsFunc(report, func(p mover.Progress) bool { return p.Step < 6 }) {
		t.Errorf("the move ends with\n%swant %d services at step 6 or 7", report, services)
	}
}

// checkClosed checks that services have reached step 7, and that a stranger cannot connect to them.
func checkClosed(t *testing.T, s *harness.System, report mover.Report, services []string) {
	t.Helper()
	stranger := s.NewStranger(t)
	var attempts sync.WaitGroup
	for _, name := range services {
		if p := report.Of(name); p.Step != 7 {
			t.Errorf("%s is at step %d, want 7: %s", name, p.Step, p.Obstacle)
			continue
		}
		attempts.Go(func() {
			if stranger.Connect(t.Context(), s.Service(name)) == nil {
				t.Errorf("SAFETY: %s is closed, and a stranger connects to it", name)
			}
		})
	}
	attempts.Wait()
}
