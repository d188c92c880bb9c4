//go:build linux && (ci || release)

package shop

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

const (
	// unhealthyFile fails the health check of a task of payments.
	unhealthyFile = "/run/unhealthy"
	canaryPercent = 25
	// followTime is how long a proxy may take to follow the catalog, and shiftTime to follow ECS's weights.
	followTime = 2 * time.Second
	shiftTime  = 15 * time.Second
)

// Each language has one channel, which only the built-in proxy's GOAWAY can move. No call may fail in any step.
func TestGRPC_Channels(t *testing.T) {
	tier.In(t, "release:stories-grpc")
	callers := grpcCallers(t, workload.Load{To: "payments", Rate: 25, Stream: true})
	system := harness.New(t, harness.Config{Files: containerFiles(t)})
	system.Start(t, append(callers, paymentsWithCanary())...)
	awaitEachLanguage(t, system, "a call has succeeded", func(c workload.Call) bool { return !c.Failed() })
	began := time.Now()

	steps := []struct {
		name string
		run  action
	}{
		{name: "moves", run: checkMoves},
		{name: "streams", run: checkStreams},
		{name: "connections", run: checkConnections},
		{name: "scale-out", run: checkScaleOut},
		{name: "stopping task", run: checkStoppingTask},
		{name: "critical task", run: checkCriticalTask},
		{name: "canary", run: checkCanary},
	}
	for _, step := range steps {
		t.Run(step.name, func(t *testing.T) {
			t.Log("begins at", time.Now().Format(time.StampMilli))
			step.run(t, system)
		})
	}

	letCallsRun(time.Now().Add(workload.Timeout))
	calls := system.Calls().Between(began, time.Now())
	t.Logf("%v calls have failed", calls.Count())
	checkNoFailure(t, calls)
}

func paymentsWithCanary() harness.ServiceSpec {
	return harness.ServiceSpec{
		Name: "payments", Port: paymentsPort, Protocol: "grpc", Tasks: 2,
		// Calls take some milliseconds, so that moves happen during them.
		Environment: map[string]string{"CAPACITY": "200"},
		EditInput: func(definition map[string]any) {
			check := fmt.Sprintf("test ! -e %s && : </dev/tcp/127.0.0.1/%d", unhealthyFile, paymentsPort)
			app := definition["containerDefinitions"].([]map[string]any)[0]
			app["healthCheck"] = map[string]any{
				"command": []string{"CMD", "bash", "-c", check}, "interval": 5, "timeout": 60, "retries": 1, "startPeriod": 300,
			}
		},
		EditService: func(in *ecs.CreateServiceInput) {
			noTime := new(int32(0))
			in.DeploymentConfiguration = &types.DeploymentConfiguration{
				Strategy: types.DeploymentStrategyCanary, BakeTimeInMinutes: noTime,
				CanaryConfiguration: &types.CanaryConfiguration{CanaryPercent: new(float64(canaryPercent)), CanaryBakeTimeInMinutes: noTime},
			}
			// The target group does not exist, and only makes ECS accept the strategy.
			in.LoadBalancers = []types.LoadBalancer{{TargetGroupArn: in.ServiceName, ContainerName: new(harness.AppContainer)}}
		},
	}
}

func awaitEachLanguage(t *testing.T, system *harness.System, what string, match func(workload.Call) bool) {
	for _, language := range languages {
		client := system.Service(language).AwaitTasks(t, 1)[0]
		harness.Await(t, what+" in "+language, func() error {
			if slices.ContainsFunc(callsOf(language, system.Calls()), match) {
				return nil
			}
			if reason := client.Reason(); reason != "" {
				return fmt.Errorf("%w: %s: %.2000s", harness.ErrNever, reason, client.Log(harness.ClientContainer))
			}
			return fmt.Errorf("its output begins with %.500s", client.Log(harness.ClientContainer))
		})
	}
}

// measure returns the calls of a period that begins after a delay.
func measure(system *harness.System, delay, length time.Duration) workload.Calls {
	from := time.Now().Add(delay)
	until := from.Add(length)
	letCallsRun(until)
	return system.Calls().Between(from, until)
}

func checkMoves(t *testing.T, system *harness.System) {
	const leastMoves = 5
	calls := measure(system, 0, 20*time.Second)
	checkShare(t, calls, servedBy(runningTasks(system, "payments")[0]), 35, 65)
	for _, language := range languages {
		stays := slices.CompactFunc(callsOf(language, calls), func(a, b workload.Call) bool { return a.Hostname == b.Hostname })
		moves := len(stays) - 1
		t.Logf("%s: %d moves", language, moves)
		if moves < leastMoves {
			t.Errorf("%s has moved %d times, want at least %d", language, moves, leastMoves)
		}
	}
}

// checkStreams ends the streams, which are on the first connection of each channel.
func checkStreams(t *testing.T, system *harness.System) {
	isStream := func(c workload.Call) bool { return c.Stream }
	if early := system.Calls().Where(isStream); len(early) > 0 {
		t.Errorf("streams have ended before the server has finished them: %+v", early)
	}
	inEachTask("payments", harness.AppContainer, "touch "+workload.EndStreamsFile)(t, system)
	awaitEachLanguage(t, system, "the stream has ended", isStream)
	checkNoFailure(t, system.Calls().Where(isStream))
}

// checkConnections counts at both ends. grpc-java does not close a connection after a GOAWAY, but waits for the server to do so.
func checkConnections(t *testing.T, system *harness.System) {
	const perChannel = 4 // the present one, that of the stream, and those of the latest moves
	check := func(service, container string, limit int) {
		open := 0
		for _, task := range runningTasks(system, service) {
			sockets := task.Shell(t, container, fmt.Sprint("ss -Htn state established state close-wait dport = ", paymentsPort))
			open += strings.Count(sockets, "\n")
		}
		t.Logf("%s: %d connections", service, open)
		if open > limit {
			t.Errorf("%s has %d connections, want at most %d", service, open, limit)
		}
	}
	for _, language := range languages {
		check(language, harness.ClientContainer, perChannel)
	}
	check("payments", harness.AppContainer, perChannel*len(languages))
}

func checkScaleOut(t *testing.T, system *harness.System) {
	payments := system.Service("payments")
	payments.Update(t, &ecs.UpdateServiceInput{DesiredCount: new(int32(3))})
	payments.AwaitPassing(t, 3)
	checkShare(t, measure(system, followTime, 10*time.Second), servedBy(payments.Tasks()[2]), 20, 50)
}

// checkStoppingTask leaves two tasks. The application ends at once when it gets SIGTERM.
func checkStoppingTask(t *testing.T, system *harness.System) {
	payments := system.Service("payments")
	task := calledTask(t, system, "payments")
	_, err := system.ECS.StopTask(t.Context(), &ecs.StopTaskInput{Cluster: new(controlplane.Cluster), Task: &task.ID})
	harness.Must(t, err)
	payments.Update(t, &ecs.UpdateServiceInput{DesiredCount: new(int32(2))})
	payments.AwaitPassing(t, 2) // the task first waits a moment for a replacement

	checkShare(t, measure(system, followTime, 3*time.Second), servedBy(task), 0, 0)
	task.AwaitStopped(t)
	payments.AwaitSteady(t)
}

func checkCriticalTask(t *testing.T, system *harness.System) {
	payments := system.Service("payments")
	system.AWS.SetCapacityAvailable(false) // ECS keeps an unhealthy task until it has a replacement
	defer system.AWS.SetCapacityAvailable(true)
	task := calledTask(t, system, "payments")
	task.Shell(t, harness.AppContainer, "touch "+unhealthyFile)
	payments.AwaitPassing(t, 1)

	checkShare(t, measure(system, followTime, 3*time.Second), servedBy(task), 0, 0)
	task.Shell(t, harness.AppContainer, "rm "+unhealthyFile)
	payments.AwaitPassing(t, 2)
}

func checkCanary(t *testing.T, system *harness.System) {
	payments := system.Service("payments")
	payments.Hold(ecsdeploy.ProductionShift)
	deploy(goodRevision, "payments")(t, system)
	payments.AwaitStage(t, ecsdeploy.ProductionShift, canaryPercent)

	revision := payments.Spec().Environment["REVISION"]
	isNew := func(c workload.Call) bool { return c.Revision == revision }
	checkShare(t, measure(system, shiftTime, 15*time.Second), isNew, canaryPercent-5, canaryPercent+5)
}
