//go:build linux && (ci || release)

package shop

import (
	"errors"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

const (
	// outageTime is how long most calls to a service may fail without an alarm.
	outageTime = 5 * time.Minute
	// alarmPeriod is how often CloudWatch evaluates an alarm.
	alarmPeriod = time.Minute
	// settleTime is when the reports have no call from before a fault, and missing tasks have their finding.
	settleTime = 2 * time.Minute
)

// fault makes most calls to one service fail.
type fault struct {
	name   string
	places []string
	begin  func(service string) action
	change string // a pattern for the change that the first finding has to show for that service
}

var faults = []fault{
	{
		name: "bad revision", places: []string{"web", "api", "stock", "payments", "mail"}, change: `revision`,
		begin: func(service string) action {
			broken := func(spec *harness.ServiceSpec) { spec.Environment["BROKEN"] = "1" }
			return inOrder(deploy(broken, service), awaitDeployments)
		},
	},
	{name: "no capacity", places: []string{"web", "api", "stock", "payments", "cart", "mail"}, begin: loseTasks, change: `tasks? became 0`},
	// Without a task of web, no part of the mesh sees the calls of its load balancer.
	{name: "scaled to zero", places: []string{"api", "stock", "payments", "cart", "mail"}, begin: scaleToZero, change: `tasks? became 0`},
	{
		name: "lost intentions", places: []string{"api", "stock", "payments", "cart", "mail"},
		begin: deleteIntentions, change: `intention .* was deleted`,
	},
	{name: "errors", places: []string{"web", "api", "stock", "payments", "mail"}, begin: failCalls},
	// ECS replaces hanging tasks behind a load balancer within a minute, which ends the outage.
	{name: "hang", places: []string{"stock", "payments", "cart", "mail"}, begin: hang},
}

// Each fault has a shop of its own. Only the first waits for the alarm, which has its real periods: test/diagnosis shows for each kind
// of fault when its errors last.
func TestOutage_WakesSomebody(t *testing.T) {
	tier.In(t, "release:outages")
	seed := tier.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))

	for n, index := range random.Perm(len(faults)) {
		f := faults[index]
		place := f.places[random.IntN(len(f.places))]
		t.Run(f.name+" at "+place, func(t *testing.T) {
			s := openWithoutOracle(t, measuredServices())
			s.checkNoAlarm(t)
			f.begin(place)(t, s.mesh)
			began := time.Now()
			if n == 0 {
				s.awaitAlarm(t, began)
			}
			letCallsRun(began.Add(settleTime))
			s.checkOutage(t, place, began)
			s.checkFirstFinding(t, place, f.change)
		})
	}
}

func (s *shop) checkNoAlarm(t *testing.T) {
	if fired := s.mesh.Alarms(); len(fired) > 0 {
		t.Fatalf("the alarms %q have fired without an outage; the doctor: %s", fired, s.operator.Run("lictor doctor -all").Stdout)
	}
}

// awaitAlarm waits for the alarm that follows the findings. The one on the whole mesh's calls does not count.
func (s *shop) awaitAlarm(t *testing.T, began time.Time) {
	harness.Await(t, "an alarm fires", func() error {
		fired := s.mesh.Alarms()
		switch {
		case slices.Contains(fired, "lictor-lasting-error"):
			t.Logf("after %v these alarms have fired: %q", time.Since(began).Round(time.Second), fired)
			return nil
		case time.Since(began) > outageTime+alarmPeriod:
			t.Errorf("after %v only these alarms have fired: %q", outageTime+alarmPeriod, fired)
			return nil
		}
		return errors.New("none has")
	})
}

func (s *shop) checkOutage(t *testing.T, place string, began time.Time) {
	count := s.mesh.Calls().Between(began, time.Now()).Where(func(c workload.Call) bool { return c.To == place }).Count()
	t.Logf("%v calls to %s have failed", count, place)
	if 2*count.Failed <= count.Calls {
		t.Error("there was no outage")
	}
}

// firstFinding matches the first finding in the doctor's output: a line with its severity, and the indented lines after it.
var firstFinding = regexp.MustCompile(`(?m)^(?:error|warning) .*\n(?: .*\n)*`)

func (s *shop) checkFirstFinding(t *testing.T, place, change string) {
	result := s.operator.Run("lictor doctor")
	t.Logf("the doctor:\n%s", result.Stdout)
	first := firstFinding.FindString(result.Stdout)
	headline, _, _ := strings.Cut(first, "\n")

	if !strings.HasPrefix(headline, "error") || !regexp.MustCompile(`\b`+place+`\b`).MatchString(headline) {
		t.Errorf("the first finding is no error about %s: %s", place, headline)
	}
	if change != "" && !regexp.MustCompile(`UTC `+place+`: .*`+change).MatchString(first) {
		t.Errorf("the first finding has no change of %s that matches %q", place, change)
	}
	if n := strings.Count("\n"+result.Stdout, "\nerror "); n != 1 {
		t.Errorf("one fault gives %d errors", n)
	}
}

// loseTasks kills the tasks of a service while ECS cannot place new ones.
func loseTasks(service string) action {
	return func(_ *testing.T, system *harness.System) {
		system.AWS.SetCapacityAvailable(false)
		for _, task := range runningTasks(system, service) {
			task.Kill()
		}
	}
}

func scaleToZero(service string) action {
	return func(t *testing.T, system *harness.System) {
		system.Service(service).Update(t, &ecs.UpdateServiceInput{DesiredCount: new(int32(0))})
	}
}

func deleteIntentions(service string) action {
	return func(t *testing.T, system *harness.System) {
		_, err := system.API.ConfigEntries().Delete("service-intentions", service, nil)
		harness.Must(t, err)
	}
}

// hang pauses all applications of a service until the test ends.
func hang(service string) action {
	return func(t *testing.T, system *harness.System) {
		for _, task := range runningTasks(system, service) {
			t.Cleanup(task.Pause(t, harness.AppContainer))
		}
	}
}
