//go:build ci || release

package controlplane

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/task/ecsserver"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/tier"
)

// event is something that happens to a settled service of three tasks. The service need not have settled again when run returns.
type event struct {
	name string
	run  func(*system, *rand.Rand)
}

// The events, the slowest first.
var events = []event{
	{"a deployment", (*system).deploy},
	{"a task killed during a deployment", (*system).killDuringDeployment},
	{"a deployment whose tasks join but stay unhealthy", (*system).deployUnhealthy},
	{"maintenance", (*system).retire},
	{"0 servers, and 3 again", (*system).scaleToZero},
	{"a lost zone", (*system).loseZone},
	{"a deployment whose agents cannot start", (*system).deployInvalid},
	{"5 servers, and 3 again", (*system).scaleToFive},
	{"a killed task", func(s *system, r *rand.Rand) { kill(s.victim(r)) }},
	{"a killed agent", (*system).killAgent},
}

// condition is the state of AWS during an event.
type condition struct {
	name, service string
	lag           time.Duration
	fault         func(r *rand.Rand, elapsed time.Duration) awslocal.Fault
}

var conditions = []condition{
	{name: "AWS works"},
	{name: "S3 is slow", service: "s3", fault: slow},
	{name: "S3 fails often", service: "s3", fault: failing},
	{name: "S3 is down at first", service: "s3", fault: outage},
	{name: "ECS is slow", service: "ecs", fault: slow},
	{name: "ECS fails often", service: "ecs", fault: failing},
	{name: "ECS is down at first", service: "ecs", fault: outage},
	{name: "ECS lags", lag: 20 * time.Second},
}

func slow(r *rand.Rand, _ time.Duration) awslocal.Fault {
	return awslocal.Fault{Delay: time.Duration(r.Int64N(int64(3 * time.Second)))}
}

var unavailable = awslocal.Fault{Status: http.StatusServiceUnavailable, Code: "ServiceUnavailable"}

// failing fails four requests of ten.
func failing(r *rand.Rand, _ time.Duration) awslocal.Fault {
	return [10]awslocal.Fault{unavailable, {Cut: true}, {Lost: true}, {Lost: true, Delay: 2 * time.Second}}[r.IntN(10)]
}

func outage(_ *rand.Rand, elapsed time.Duration) awslocal.Fault {
	if elapsed < 20*time.Second {
		return unavailable
	}
	return awslocal.Fault{}
}

// impose sets the condition for all requests but those with which the test changes the service.
func (s *system) impose(c condition, seed uint64) {
	var mu sync.Mutex
	r, began := rand.New(rand.NewPCG(seed, 0)), time.Now()
	s.AWS.SetTaskLag(c.lag)
	s.SetFault(func(service, action string) awslocal.Fault {
		if c.fault == nil || service != c.service || action == "UpdateService" || action == "RegisterTaskDefinition" {
			return awslocal.Fault{}
		}
		mu.Lock()
		defer mu.Unlock()
		return c.fault(r, time.Since(began))
	})
}

type step struct {
	event
	condition
}

// sequences deals every event and every condition to some clusters, each of which gets slow and quick events in random order.
func sequences(r *rand.Rand, clusters int) [][]step {
	dealt, order := make([][]step, clusters), r.Perm(len(events))
	for first := 0; first < len(events); first += clusters {
		for i, cluster := range r.Perm(clusters)[:min(clusters, len(events)-first)] {
			dealt[cluster] = append(dealt[cluster], step{events[first+i], conditions[order[first+i]%len(conditions)]})
		}
	}
	for _, steps := range dealt {
		r.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	}
	return dealt
}

// No acknowledged write is lost, no call fails, there is always one cluster, and no operator is needed. In a release run one cluster
// gets all events.
func TestRandomSequence(t *testing.T) {
	tier.In(t, "release:control-plane")
	t.Parallel()
	clusters := 4
	if tier.Release.Enabled() {
		clusters = 1
	}
	for i, steps := range sequences(rand.New(rand.NewPCG(tier.Seed(t), 0)), clusters) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			s, r := start(t), rand.New(rand.NewPCG(tier.Seed(t), uint64(i+1)))
			for _, step := range steps {
				began := time.Now()
				s.logf("seed %d: %s while %s", tier.Seed(t), step.event.name, step.condition.name)
				s.impose(step.condition, r.Uint64())
				step.run(s, r)
				s.settle()
				s.expectNoRecovery()
				s.logf("writes paused for at most %v", s.longestPause(began))
			}
			s.impose(condition{}, 0)
			s.finish()
		})
	}
}

// victim returns the leader in two cases of three, else a follower.
func (s *system) victim(r *rand.Rand) *taskrun.Task {
	leader, others := s.Leader()
	if r.IntN(3) > 0 {
		return leader
	}
	return others[0]
}

// expectKept waits for a steady service, and checks how many of its earlier tasks it still has.
func (s *system) expectKept(before []*taskrun.Task, want int) {
	s.t.Helper()
	s.AwaitSteady()
	if got := len(slices.DeleteFunc(s.Tasks(), func(t *taskrun.Task) bool { return !slices.Contains(before, t) })); got != want {
		s.t.Fatalf("%d of the earlier tasks still run, want %d: %+v", got, want, s.State())
	}
}

func (s *system) deploy(*rand.Rand) {
	before := s.Tasks()
	s.Deploy(nil)
	s.expectKept(before, 0)
}

// killDuringDeployment kills a task at the worst time: when the first old one begins to leave.
func (s *system) killDuringDeployment(r *rand.Rand) {
	before := s.Tasks()
	s.Deploy(nil)
	var staying []*taskrun.Task
	s.Await("an old task to stop", 0, func() error {
		if staying = slices.DeleteFunc(slices.Clone(before), func(t *taskrun.Task) bool { return t.Reason() != "" }); len(staying) == 3 {
			return fmt.Errorf("the service is %+v", s.State())
		}
		return nil
	})
	kill(staying[r.IntN(len(staying))])
	s.expectKept(before, 0)
}

func (s *system) expectRollback(change controlplane.Change) {
	before, state := s.Tasks(), s.State()
	s.Deploy(change)
	s.expectKept(before, 3)
	if got := s.State(); got.Revision != state.Revision || got.FailedDeployments != state.FailedDeployments+1 {
		s.t.Fatalf("after a failing deployment the service is %+v, want a rollback to revision %d", got, state.Revision)
	}
}

func (s *system) deployInvalid(*rand.Rand) {
	s.expectRollback(func(c *ecsserver.PlaneConfig, _ *types.ContainerDefinition) {
		c.Overlay = map[string]any{"log_level": "no such level"}
	})
}

// deployUnhealthy stops the new tasks at about the time when they become voters.
func (s *system) deployUnhealthy(r *rand.Rand) {
	s.expectRollback(func(_ *ecsserver.PlaneConfig, server *types.ContainerDefinition) {
		server.HealthCheck = &types.HealthCheck{Command: []string{"CMD", "false"}, Interval: new(10 + r.Int32N(8)), Retries: new(int32(1))}
	})
}

func (s *system) retire(*rand.Rand) {
	before := s.Tasks()
	leader, others := s.Leader()
	s.AWS.RetireTasks(leader.ID, others[0].ID)
	s.expectKept(before, 1)
}

func (s *system) scaleToFive(*rand.Rand) {
	s.Scale(5)
	s.settle()
	s.Scale(3)
}

// scaleToZero starts the new tasks when ECS no longer knows the old ones.
func (s *system) scaleToZero(*rand.Rand) {
	s.Scale(0)
	s.AwaitSteady()
	s.AWS.ForgetStoppedTasks()
	s.Scale(3)
}

func (s *system) killAgent(r *rand.Rand) {
	before, task := s.Tasks(), s.victim(r)
	s.must(controlplane.KillAgent(task))
	killed := time.Now()
	s.Await("a write through the restarted agent", 0, func() error {
		if len(s.writes.matching(func(w write) bool { return w.through == task.ID && w.sent.After(killed) })) == 0 {
			return fmt.Errorf("the service is %+v", s.State())
		}
		return nil
	})
	s.expectKept(before, 3)
}

// loseZone loses a zone with one server, if possible the leader. Its packets vanish, and ECS notices only later.
func (s *system) loseZone(*rand.Rand) {
	leader, _ := s.Leader()
	tasks := s.State().Tasks
	var lost awslocal.ServiceTask
	for _, task := range tasks {
		alone := !slices.ContainsFunc(tasks, func(other awslocal.ServiceTask) bool { return other.Zone == task.Zone && other.ID != task.ID })
		if alone && lost.ID != leader.ID {
			lost = task
		}
	}
	task := s.Runner.Task(lost.ID)
	if task == nil {
		s.t.Fatalf("all tasks are in one zone: %+v", tasks)
	}
	s.AWS.SetZoneAvailable(lost.Zone, false)
	defer s.AWS.SetZoneAvailable(lost.Zone, true)
	_, err := s.Network.Cut(task) // no later task gets its address
	s.must(err)
	task.SetPaused(true)
	s.awaitWrite(0)
	kill(task)
	s.AwaitSteady()
}
