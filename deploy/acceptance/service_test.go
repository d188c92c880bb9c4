package acceptance

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	elb "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2"
	elbtypes "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2/types"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/test/support/dataplanetask"
)

// checkPrefix begins the names of the ECS services of checks. Their families begin with the servers' name and this.
const checkPrefix = "check-"

// definition describes a task definition.
type definition struct {
	containers []object
	mesh       string   // the service in the mesh; "" for no sidecar
	flags      []string // further ones of lictor task-definition

	// These replace mesh for a service that is imported.
	role   string // the service whose task role it has
	config string // the file for lictor task-definition; "" for no sidecar
}

func plain(containers ...object) definition { return definition{containers: containers} }

// option changes the request that creates a service.
type option func(*ecs.CreateServiceInput)

// service is an ECS service.
type service struct {
	t    *trial
	name string
}

// newService returns a service of the check that does not exist yet.
func (t *trial) newService(suffix string) *service {
	return &service{t: t, name: serviceOf(t.check.name) + suffix}
}

func serviceOf(check string) string { return checkPrefix + strings.ReplaceAll(check, "_", "-") }

// start creates the check's main service, and waits until it is steady.
func (t *trial) start(d definition, options ...option) *service {
	return t.newService("").start(d, options...)
}

func (s *service) start(d definition, options ...option) *service {
	s.t.must(s.create(d, options...))
	s.awaitSteady()
	return s
}

func (s *service) create(d definition, options ...option) error {
	t := s.t
	network := &types.AwsVpcConfiguration{Subnets: t.Subnets, SecurityGroups: []string{t.CheckGroup}, AssignPublicIp: t.assignPublicIP()}
	if d.mesh != "" {
		network.SecurityGroups = append(network.SecurityGroups, t.MeshGroup)
	}
	in := &ecs.CreateServiceInput{
		Cluster: &t.Cluster, ServiceName: &s.name, TaskDefinition: new(s.register(d)), DesiredCount: new(int32(1)),
		LaunchType: types.LaunchTypeFargate, NetworkConfiguration: &types.NetworkConfiguration{AwsvpcConfiguration: network},
		PropagateTags: types.PropagateTagsTaskDefinition,
	}
	for _, change := range options {
		change(in)
	}
	if _, err := t.ecs.CreateService(t.ctx, in); err != nil {
		return err
	}
	t.services = append(t.services, s)
	return nil
}

func (t *trial) assignPublicIP() types.AssignPublicIp {
	if t.PublicIP {
		return types.AssignPublicIpEnabled
	}
	return types.AssignPublicIpDisabled
}

func (s *service) family() string { return s.t.Name + "-" + s.name }

// register returns the ARN of a new revision.
func (s *service) register(d definition) string {
	t := s.t
	logs := object{"awslogs-group": t.LogGroup, "awslogs-region": t.aws.Region, "awslogs-stream-prefix": s.name}
	for _, c := range d.containers {
		c["image"] = t.Image
		c["logConfiguration"] = object{"logDriver": "awslogs", "options": logs}
	}
	text := encode(object{
		"family": s.family(), "cpu": "256", "memory": "1024", "networkMode": "awsvpc", "requiresCompatibilities": []string{"FARGATE"},
		"taskRoleArn": t.Roles[cmp.Or(d.mesh, d.role, callerService)], "executionRoleArn": t.ExecutionRole,
		"containerDefinitions": d.containers, "volumes": []object{{"name": volumeName}},
	})
	switch {
	case d.config != "":
		text = t.addSidecar(text, "-config", d.config)
	case d.mesh != "":
		t.must(t.prepareMesh())
		text = t.addSidecar(text, slices.Concat([]string{"-kind=sidecar", "-service=" + d.mesh}, t.ServerFlags, d.flags)...)
	}

	var in ecs.RegisterTaskDefinitionInput
	t.must(json.Unmarshal([]byte(text), &in))
	out, err := t.ecs.RegisterTaskDefinition(t.ctx, &in)
	t.must(err)
	return *out.TaskDefinition.TaskDefinitionArn
}

func (t *trial) addSidecar(definition string, flags ...string) string {
	out, err := dataplanetask.Generate(append(flags, "-"), func(args []string) ([]byte, error) {
		out, err := t.shell(t.ctx, "printf %s "+shellquote.Quote(definition)+" | lictor task-definition "+shellquote.Command(args...))
		return []byte(out), err
	})
	t.must(err)
	return string(out)
}

func withTasks(n int32) option { return func(in *ecs.CreateServiceInput) { in.DesiredCount = &n } }

func withConfiguration(c types.DeploymentConfiguration) option {
	return func(in *ecs.CreateServiceInput) { in.DeploymentConfiguration = &c }
}

var withCircuitBreaker = withConfiguration(types.DeploymentConfiguration{
	DeploymentCircuitBreaker: &types.DeploymentCircuitBreaker{Enable: true, Rollback: true},
})

func (t *trial) target() target { return t.Targets[t.check.name] }

// behindBalancer registers a port in the check's first target group.
func (t *trial) behindBalancer(container string, port int32) option {
	return func(in *ecs.CreateServiceInput) {
		in.LoadBalancers = t.loadBalancers(container, port)
		in.HealthCheckGracePeriodSeconds = new(int32(300))
	}
}

func (t *trial) loadBalancers(container string, port int32) []types.LoadBalancer {
	return []types.LoadBalancer{{TargetGroupArn: &t.target().Groups[0], ContainerName: &container, ContainerPort: &port}}
}

func (t *trial) connectClient(in *ecs.CreateServiceInput) {
	in.ServiceConnectConfiguration = &types.ServiceConnectConfiguration{Enabled: true, Namespace: &t.Namespace}
}

// connectServer makes the service a server of Service Connect, at its connectURL.
func (t *trial) connectServer(in *ecs.CreateServiceInput) {
	t.connectClient(in)
	in.ServiceConnectConfiguration.Services = []types.ServiceConnectService{{
		PortName: new(portName), DiscoveryName: in.ServiceName,
		ClientAliases: []types.ServiceConnectClientAlias{{DnsName: new(*in.ServiceName + ".connect"), Port: new(int32(appPort))}},
	}}
}

func (s *service) connectURL() string { return fmt.Sprintf("http://%s.connect:%d/", s.name, appPort) }

func (s *service) describe() types.Service {
	out, err := s.t.ecs.DescribeServices(s.t.ctx, &ecs.DescribeServicesInput{Cluster: &s.t.Cluster, Services: []string{s.name}})
	s.t.must(err)
	if len(out.Services) != 1 {
		s.t.fatalf("the ECS cluster %s has no service %s", s.t.Cluster, s.name)
	}
	return out.Services[0]
}

func (s *service) update(in *ecs.UpdateServiceInput) {
	in.Cluster = &s.t.Cluster
	in.Service = &s.name
	_, err := s.t.ecs.UpdateService(s.t.ctx, in)
	s.t.must(err)
}

func (s *service) scale(n int32) { s.update(&ecs.UpdateServiceInput{DesiredCount: &n}) }

// awaitSteady waits until the service has one revision, with all its tasks.
func (s *service) awaitSteady() {
	const maxFailures = 3
	s.t.await(s.name+" is steady", func() error {
		v := s.describe()
		if len(v.TaskSets) > 0 {
			set := v.TaskSets[0]
			steady := set.StabilityStatus == types.StabilityStatusSteadyState && set.RunningCount == v.DesiredCount
			return expect(steady, "its task set is %s", set.StabilityStatus)
		}
		if len(v.Deployments) != 1 {
			return fmt.Errorf("it has %d revisions", len(v.Deployments))
		}

		d := v.Deployments[0]
		complete := d.RolloutState == types.DeploymentRolloutStateCompleted
		if !complete && d.FailedTasks >= maxFailures {
			s.t.fatalf("%d tasks of %s have failed to start", d.FailedTasks, s.name)
		}
		return expect(complete && v.RunningCount == v.DesiredCount, "it is %s with %d running tasks", d.RolloutState, v.RunningCount)
	})
}

// replaceTasks calls deploy, and waits until the earlier tasks of some services have stopped.
func (t *trial) replaceTasks(deploy func(), services ...*service) {
	var old []types.Task
	for _, s := range services {
		old = append(old, s.tasks()...)
	}
	deploy()
	for _, task := range old {
		t.awaitStatus(task, "STOPPED")
	}
	for _, s := range services {
		s.awaitSteady()
	}
}

// tasks returns those that ECS is not stopping, the oldest first.
func (s *service) tasks() []types.Task { return s.tasksWith(types.DesiredStatusRunning) }

func (s *service) tasksWith(status types.DesiredStatus) []types.Task {
	t := s.t
	list, err := t.ecs.ListTasks(t.ctx, &ecs.ListTasksInput{Cluster: &t.Cluster, ServiceName: &s.name, DesiredStatus: status})
	t.must(err)
	if len(list.TaskArns) == 0 {
		return nil
	}
	out, err := t.ecs.DescribeTasks(t.ctx, &ecs.DescribeTasksInput{Cluster: &t.Cluster, Tasks: list.TaskArns})
	t.must(err)
	slices.SortFunc(out.Tasks, func(a, b types.Task) int { return aws.ToTime(a.CreatedAt).Compare(aws.ToTime(b.CreatedAt)) })
	return out.Tasks
}

// awaitTask returns the first task that is none of the known ones.
func (s *service) awaitTask(known ...types.Task) (task types.Task) {
	s.t.await(s.name+" has a new task", func() error {
		others := slices.DeleteFunc(s.tasks(), func(task types.Task) bool { return containsTask(known, task) })
		if len(others) > 0 {
			task = others[0]
		}
		return expect(len(others) > 0, "it has none")
	})
	return task
}

func containsTask(tasks []types.Task, task types.Task) bool {
	return slices.ContainsFunc(tasks, func(other types.Task) bool { return *other.TaskArn == *task.TaskArn })
}

// current returns the present state of a task.
func (t *trial) current(task types.Task) types.Task {
	out, err := t.ecs.DescribeTasks(t.ctx, &ecs.DescribeTasksInput{Cluster: &t.Cluster, Tasks: []string{*task.TaskArn}})
	t.must(err)
	if len(out.Tasks) != 1 {
		t.fatalf("ECS no longer knows the task %s", *task.TaskArn)
	}
	return out.Tasks[0]
}

func (t *trial) awaitStatus(task types.Task, status string) types.Task {
	t.await("a task is "+status, func() error {
		task = t.current(task)
		if *task.LastStatus == "STOPPED" && status != "STOPPED" {
			t.fatalf("a task has stopped, and was not seen as %s: %s", status, aws.ToString(task.StoppedReason))
		}
		return expect(*task.LastStatus == status, "it is %s", *task.LastStatus)
	})
	return task
}

func (t *trial) stop(task types.Task) {
	_, err := t.ecs.StopTask(t.ctx, &ecs.StopTaskInput{Cluster: &t.Cluster, Task: task.TaskArn})
	t.must(err)
}

// protect sets the scale-in protection of a task, until release is called or the check ends.
func (t *trial) protect(task types.Task) (release func()) {
	if reason := t.requestProtection(task); reason != "" {
		t.fatalf("UpdateTaskProtection fails: %s", reason)
	}
	release = func() { t.must(t.releaseTasks(t.ctx, t.Cluster, strings.TrimPrefix(*task.Group, "service:"))) }
	t.cleanup(release)
	return release
}

// requestProtection returns why ECS does not protect a task, or "".
func (t *trial) requestProtection(task types.Task) string {
	out, err := t.ecs.UpdateTaskProtection(t.ctx, &ecs.UpdateTaskProtectionInput{
		Cluster: &t.Cluster, Tasks: []string{*task.TaskArn}, ProtectionEnabled: true, ExpiresInMinutes: new(int32(30)),
	})
	t.must(err)
	if len(out.Failures) > 0 {
		return aws.ToString(out.Failures[0].Reason)
	}
	return ""
}

// releaseTasks clears the scale-in protection of a service's tasks. One request takes ten, which is more than a check has.
func (s *session) releaseTasks(ctx context.Context, cluster, service string) error {
	list, err := s.ecs.ListTasks(ctx, &ecs.ListTasksInput{Cluster: &cluster, ServiceName: &service})
	if err != nil || len(list.TaskArns) == 0 {
		return err
	}
	_, err = s.ecs.UpdateTaskProtection(ctx, &ecs.UpdateTaskProtectionInput{Cluster: &cluster, Tasks: list.TaskArns})
	return err
}

func (t *trial) targetHealth(group string) []elbtypes.TargetHealthDescription {
	out, err := t.elb.DescribeTargetHealth(t.ctx, &elb.DescribeTargetHealthInput{TargetGroupArn: &group})
	t.must(err)
	return out.TargetHealthDescriptions
}

// targetState returns the state of a task in the check's first target group.
func (t *trial) targetState(task types.Task) elbtypes.TargetHealthStateEnum {
	for _, target := range t.targetHealth(t.target().Groups[0]) {
		if *target.Target.Id == address(task) {
			return target.TargetHealth.State
		}
	}
	return elbtypes.TargetHealthStateEnumUnused
}

func address(task types.Task) string {
	for _, attachment := range task.Attachments {
		for _, detail := range attachment.Details {
			if aws.ToString(detail.Name) == "privateIPv4Address" {
				return aws.ToString(detail.Value)
			}
		}
	}
	return ""
}

// awaitNoTasks waits until the tasks no longer count for the quota.
func (s *service) awaitNoTasks() {
	s.t.awaitWithin(10*time.Minute, s.name+" has no tasks", func() error {
		tasks := slices.Concat(s.tasks(), s.tasksWith(types.DesiredStatusStopped))
		running := slices.DeleteFunc(tasks, func(task types.Task) bool { return *task.LastStatus == "STOPPED" })
		return expect(len(running) == 0, "it has %d", len(running))
	})
}

// diagnose adds what ECS and the log show of the service to the report.
func (s *service) diagnose() {
	const maxEvents, maxLines = 10, 30
	t := s.t
	events := s.describe().Events
	for _, event := range slices.Backward(events[:min(maxEvents, len(events))]) {
		t.details = append(t.details, aws.ToString(event.Message))
	}
	for _, task := range s.tasksWith(types.DesiredStatusStopped) {
		t.details = append(t.details, "a task of "+s.name+" has stopped: "+aws.ToString(task.StoppedReason))
	}
	lines := t.logLines(t.LogGroup, s.name+"/", "")
	t.details = append(t.details, lines[max(0, len(lines)-maxLines):]...)
}
