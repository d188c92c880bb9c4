package acceptance

import (
	"errors"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	elbtypes "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2/types"
	"golang.org/x/sync/errgroup"
)

var (
	blueGreen = withConfiguration(types.DeploymentConfiguration{Strategy: types.DeploymentStrategyBlueGreen, BakeTimeInMinutes: new(int32(1))})
	canary    = withConfiguration(types.DeploymentConfiguration{
		Strategy: types.DeploymentStrategyCanary, BakeTimeInMinutes: new(int32(1)),
		CanaryConfiguration: &types.CanaryConfiguration{CanaryPercent: new(10.0), CanaryBakeTimeInMinutes: new(int32(1))},
	})
	linear = withConfiguration(types.DeploymentConfiguration{
		Strategy: types.DeploymentStrategyLinear, BakeTimeInMinutes: new(int32(1)),
		LinearConfiguration: &types.LinearConfiguration{StepPercent: new(25.0), StepBakeTimeInMinutes: new(int32(1))},
	})
)

func lateHealth(t *trial) {
	s := t.start(plain(server("old")), t.behindBalancer(appContainer, appPort))
	listed := func(old types.Task) bool { return t.targetState(old) == elbtypes.TargetHealthStateEnumHealthy }
	wantOldTaskStays(t, s, "the load balancer", listed)
}

func lateHealthInCloudMap(t *trial) {
	s := t.start(plain(server("old")), func(in *ecs.CreateServiceInput) {
		in.ServiceRegistries = []types.ServiceRegistry{{RegistryArn: &t.Registry}}
	})
	wantOldTaskStays(t, s, "Cloud Map", func(types.Task) bool {
		var out struct{ Status map[string]string }
		t.must(t.cli(t.ctx, &out, "servicediscovery", "get-instances-health-status", "--service-id", path.Base(t.Registry)))
		return slices.Contains(slices.Collect(maps.Values(out.Status)), "HEALTHY")
	})
}

// wantOldTaskStays deploys a late revision. Until that is healthy, the old task has to run, and to be listed in a place.
func wantOldTaskStays(t *trial, s *service, place string, listed func(old types.Task) bool) {
	old := s.awaitTask()
	t.await("the task is in "+place, func() error { return expect(listed(old), "it is not") })
	deployment := s.deploy(late())
	next := s.awaitTask(old)
	t.await("the new task is healthy", func() error {
		stays := *t.current(old).DesiredStatus == "RUNNING" && listed(old) // read first, since it may end once the new task is healthy
		health := t.current(next).HealthStatus
		if !stays && health != types.HealthStatusHealthy {
			t.fatalf("the old task has left ECS or %s while the new one is %s", place, health)
		}
		return expect(health == types.HealthStatusHealthy, "it is %s", health)
	})
	t.wantStatus(s.record(deployment, sample.ended), types.ServiceDeploymentStatusSuccessful)
}

func endsWhileDraining(t *trial) {
	s := t.start(plain(server("old")), t.behindBalancer(appContainer, appPort))
	old := s.awaitTask()
	t.wantStatus(s.record(s.redeploy(), sample.ended), types.ServiceDeploymentStatusSuccessful)
	if status := *t.current(old).LastStatus; status != "DEACTIVATING" {
		t.fatalf("the old task is %s when the deployment has ended, want DEACTIVATING", status)
	}
}

// stopDeployment does not retry, so that it shows throttling.
func (t *trial) stopDeployment(arn string) error {
	in := &ecs.StopServiceDeploymentInput{ServiceDeploymentArn: &arn, StopType: types.StopServiceDeploymentStopTypeRollback}
	_, err := t.ecs.StopServiceDeployment(t.ctx, in, func(o *ecs.Options) { o.Retryer = aws.NopRetryer{} })
	return err
}

// fiveASecond sends 25 requests at the controller's highest rate.
func (t *trial) fiveASecond(send func() error) {
	var requests errgroup.Group
	for range 25 {
		requests.Go(send)
		t.pause(time.Second / 5)
	}
	t.must(requests.Wait())
}

func stopRollsBack(t *trial) {
	s := t.start(plain(server("old")))
	deployment := s.deploy(late())
	samples := s.record(deployment, sample.hasTwoTasks)
	t.must(t.stopDeployment(deployment))
	t.fiveASecond(func() error {
		err := t.stopDeployment(deployment)
		if errorCode(err) != "ConflictException" {
			return err
		}
		described, describeErr := t.describeDeployment(deployment)
		if (sample{deployment: described}).ended() { // only an unfinished one can be stopped
			return nil
		}
		return errors.Join(err, describeErr)
	})
	samples = append(samples, s.record(deployment, sample.ended)...)

	t.wantStatus(samples, types.ServiceDeploymentStatusRollbackSuccessful)
	target := startedBy(samples[0].revisions()[0])
	t.wantAlways(samples, "the target stays", func(s sample) bool { return startedBy(s.revisions()[0]) == target })
	t.wantAlways(samples, "each task is of a revision", sample.revisionsMatchTasks)
	if slices.ContainsFunc(s.tasks(), func(task types.Task) bool { return *task.StartedBy == target }) {
		t.fatalf("a task of the target runs after the rollback")
	}
}

func inactiveRollback(t *trial) {
	s := t.start(plain(server("old")))
	old := s.awaitTask()
	_, err := t.ecs.DeregisterTaskDefinition(t.ctx, &ecs.DeregisterTaskDefinitionInput{TaskDefinition: old.TaskDefinitionArn})
	t.must(err)
	t.pause(t.deregistrationLag)

	deployment := s.deploy(late())
	s.record(deployment, sample.hasTwoTasks)
	t.must(t.stopDeployment(deployment))
	t.wantStatus(s.record(deployment, sample.ended), types.ServiceDeploymentStatusRollbackSuccessful)

	known := s.tasks()
	t.stop(old)
	next := t.awaitStatus(s.awaitTask(known...), "RUNNING")
	if *next.TaskDefinitionArn != *old.TaskDefinitionArn {
		t.fatalf("the next task is of %s, want %s", *next.TaskDefinitionArn, *old.TaskDefinitionArn)
	}
}

// scarceRoom stops one of two old tasks, while a new one is starting and three may run.
func scarceRoom(t *trial) {
	s := t.start(plain(server("old")), withTasks(2), withConfiguration(types.DeploymentConfiguration{MaximumPercent: new(int32(150))}))
	known := s.tasks()
	s.deploy(late())
	first := s.awaitTask(known...)
	t.stop(known[0])
	if next := s.awaitTask(append(known, first)...); *next.TaskDefinitionArn != *first.TaskDefinitionArn {
		t.fatalf("the next task is of %s, want %s", *next.TaskDefinitionArn, *first.TaskDefinitionArn)
	}
}

func replacedDeployment(t *trial) {
	s := t.start(plain(server("old")), blueGreen)
	old := s.awaitTask()
	s.record(s.deploy(late()), sample.hasTwoTasks)
	samples := s.record(s.deploy(plain(server("new"))), sample.shifted)
	t.wantAlways(samples[:len(samples)-1], "the old task runs until the shift", func(s sample) bool { return containsTask(s.tasks, old) })
}

func recordBlueGreen(t *trial) []sample {
	s := t.start(plain(server("old")), blueGreen)
	samples := s.record(s.redeploy(), sample.ended)
	t.wantStatus(samples, types.ServiceDeploymentStatusSuccessful)
	return samples
}

func headlessBlueGreen(t *trial) {
	samples := recordBlueGreen(t)
	t.wantOnce(samples, "a stage follows the shift", func(s sample) bool { return s.shifted() && !s.ended() })
	t.wantAlways(samples, "the weights are absent or add up to 100", sample.weightsAbsentOrComplete)
	t.wantAlways(samples, "each task is of a revision", sample.revisionsMatchTasks)
}

func currentDeployment(t *trial) {
	samples := recordBlueGreen(t)
	if len(samples) < 4 {
		t.fatalf("the deployment has ended after %d samples", len(samples))
	}
	// The parts of a sample are read one after the other, so they can disagree at both ends.
	t.wantAlways(samples[1:len(samples)-2], "currentServiceDeployment names the deployment", func(s sample) bool {
		return aws.ToString(s.service.CurrentServiceDeployment) == *s.deployment.ServiceDeploymentArn
	})
}

func headlessSteps(t *trial, strategy option) {
	s := t.newService("")
	err := s.create(plain(server("old")), strategy)
	if refusal, refused := errors.AsType[*types.InvalidParameterException](err); refused {
		t.notef("refused: %s", refusal.ErrorMessage())
		return
	}
	t.must(err)
	s.awaitSteady()
	recordSteps(t, s)
}

func recordSteps(t *trial, s *service) []sample {
	samples := s.record(s.redeploy(), sample.ended)
	t.wantStatus(samples, types.ServiceDeploymentStatusSuccessful)
	t.wantOnce(samples, "the target has a weight between 0 and 100", sample.inStep)
	t.wantAlways(samples, "the weights are absent or add up to 100", sample.weightsAbsentOrComplete)
	return samples
}

func linearWeights(t *trial) []sample {
	advanced := &types.AdvancedConfiguration{AlternateTargetGroupArn: &t.target().Groups[1], RoleArn: &t.ShiftRole}
	if t.target().Listener != "" {
		advanced.ProductionListenerRule = t.defaultRule().RuleArn
	}
	shifts := func(in *ecs.CreateServiceInput) { in.LoadBalancers[0].AdvancedConfiguration = advanced }
	return recordSteps(t, t.start(plain(server("old")), linear, t.behindBalancer(appContainer, appPort), shifts))
}

func weightsAsListener(t *trial) {
	samples := linearWeights(t)
	if samples[0].listener > 50 { // the first deployment has ended in the second group
		for i := range samples {
			samples[i].listener = 100 - samples[i].listener
		}
	}
	t.must(followsListener(samples, func(s sample) float64 {
		if s.shifted() {
			return 100
		}
		return s.weights()[0]
	}))
}
