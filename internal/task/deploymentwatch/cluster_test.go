package deploymentwatch

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/test/support/codedeploy"
	"github.com/lictor/lictor/test/support/testkit"
)

const (
	region     = "us-west-2"
	arnPrefix  = "arn:aws:ecs:" + region + ":" + awslocal.DemoAccount
	clusterARN = arnPrefix + ":cluster/default"
)

var denied = awslocal.Fault{Status: 400, Code: "AccessDeniedException"}

// cluster is an ECS cluster in the local AWS with a watcher, whose rounds the test runs. It also stands for the servers, with
// their rules for reports.
type cluster struct {
	*awslocal.Server
	t          *testing.T
	client     *ecs.Client
	codeDeploy codedeploy.Client
	watcher    *Watcher
	log        testkit.Buffer
	start      time.Time
	ahead      time.Duration // of start: the watcher's clock

	sendErr    error
	registered []string // IDs of tasks
	rows       map[string]deployment.Deployment
	problems   []deployment.Problem
	stopping   map[string]bool // IDs of registered tasks
	reports    int

	targets targetServers
	counts  countServers
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	t.Parallel()
	c := &cluster{t: t, start: time.Now(), rows: map[string]deployment.Deployment{}, stopping: map[string]bool{}}
	var err error
	c.Server, err = awslocal.New(awslocal.Demo(), awslocal.Options{})
	c.must(err)
	c.must(c.Start(t.Context(), ""))
	t.Cleanup(func() { _ = c.Close() })
	c.behave(ecsdeploy.Behavior{})
	c.OnRunTask(func(r awslocal.RunRequest) (string, error) {
		task, err := c.StartTask(awslocal.TaskSpec{
			Role: "web", Region: r.Region, Zone: r.Zone, Family: r.Definition.Family, Revision: r.Revision, Group: r.Group,
			StartedBy: r.StartedBy, Images: map[string]string{r.Definition.Family: "consul-ecs:0.5.0"},
		})
		return task.ID, err
	})
	keys := credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, "")
	c.client = ecs.New(ecs.Options{Region: region, BaseEndpoint: aws.String(c.URL()), Credentials: keys})
	c.codeDeploy = codedeploy.Client{URL: c.URL(), Region: region, Credentials: keys.Value}
	c.restartWatcher()
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// behave sets the switches of ECS. Only a hold makes a stage last.
func (c *cluster) behave(b ecsdeploy.Behavior) {
	b.Minute = time.Microsecond
	c.SetDeploymentBehavior("", b)
}

func (c *cluster) restartWatcher() {
	config := aws.Config{Region: region, Credentials: c.client.Options().Credentials}
	open := func(name string) *awsapi.Service {
		s, err := awsapi.New(c.t.Context(), config, name, c.URL())
		c.must(err)
		return s
	}
	c.watcher = New(Config{
		Cluster: clusterARN, ECS: awsapi.ECSClient{Service: open("ecs")}, CodeDeploy: awsapi.CodeDeployClient{Service: open("codedeploy")},
		Log: slog.New(slog.NewTextHandler(&c.log, nil)), Send: c.receive, SendLoadBalancers: c.receiveTargets, SendServices: c.receiveCounts,
		HasSidecar: func(t *awsapi.Task) bool { return !strings.Contains(t.TaskDefinitionARN, "/plain:") },
		Registered: func(id string) bool { return slices.Contains(c.registered, id) },
	})
	c.watcher.now = func() time.Time { return c.start.Add(c.ahead) }
}

func (c *cluster) receive(_ context.Context, report deployment.Report) (orders deployment.Orders, err error) {
	if c.sendErr != nil {
		return orders, c.sendErr
	}
	if err := report.Validate(); err != nil {
		c.t.Errorf("the report %+v is invalid: %v", report, err)
	}
	c.reports++
	for _, id := range report.Running {
		delete(c.stopping, id)
	}
	for _, id := range report.Stopping {
		if slices.Contains(c.registered, id) {
			c.stopping[id] = true
		}
	}
	orders.Stopping = slices.Sorted(maps.Keys(c.stopping))
	c.problems = report.Problems
	for _, o := range report.Deployments {
		c.rows[o.ECSService] = deployment.Update(c.rows[o.ECSService], o, time.Now())
	}
	for _, row := range c.rows {
		if !row.Status.Final() {
			orders.Open = append(orders.Open, deployment.Order{ECSService: row.ECSService, ID: row.ID, Stop: row.NeedsStop()})
		}
	}
	return orders, nil
}

// round runs a round, advances the clock to the next one, and returns by how much.
func (c *cluster) round() time.Duration {
	period := c.watcher.runRound(c.t.Context())
	c.ahead += period
	return period
}

func (c *cluster) rounds(n int) {
	for range n {
		c.round()
	}
}

func (c *cluster) calls(action string) int { return c.Total(awslocal.Counter{Action: action}).Calls }

// ecsService is a service of two tasks, whose task definitions have its name.
type ecsService struct {
	*cluster
	name, arn string
}

// create returns a steady service. A linear deployment has steps of 40 %, and a canary 5 %.
func (c *cluster) create(name string, strategy deployment.Strategy) *ecsService {
	c.t.Helper()
	s := &ecsService{cluster: c, name: name, arn: arnPrefix + ":service/default/" + name}
	in := &ecs.CreateServiceInput{
		ServiceName: &name, TaskDefinition: s.define(), DesiredCount: aws.Int32(2),
		LoadBalancers: []types.LoadBalancer{{TargetGroupArn: aws.String("blue"), ContainerName: &name, ContainerPort: aws.Int32(80)}},
		NetworkConfiguration: &types.NetworkConfiguration{AwsvpcConfiguration: &types.AwsVpcConfiguration{
			Subnets: awslocal.DefaultSubnets(), AssignPublicIp: types.AssignPublicIpEnabled,
		}},
		DeploymentConfiguration: &types.DeploymentConfiguration{Strategy: types.DeploymentStrategy(strategy)},
	}
	switch strategy {
	case deployment.Linear:
		in.DeploymentConfiguration.LinearConfiguration = &types.LinearConfiguration{StepPercent: aws.Float64(40)}
	case deployment.CodeDeploy:
		in.DeploymentConfiguration = nil
		in.DeploymentController = &types.DeploymentController{Type: types.DeploymentControllerTypeCodeDeploy}
	}
	_, err := c.client.CreateService(c.t.Context(), in)
	c.must(err)
	if strategy == deployment.CodeDeploy {
		c.must(c.codeDeploy.CreateGroup(c.t.Context(), "default", name, 1))
	}
	s.awaitEnd()
	return s
}

func (s *ecsService) define() *string {
	out, err := s.client.RegisterTaskDefinition(s.t.Context(), &ecs.RegisterTaskDefinitionInput{
		Family: &s.name, TaskRoleArn: aws.String("arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/web"),
		ContainerDefinitions: []types.ContainerDefinition{{Name: &s.name, Image: aws.String("app")}},
	})
	s.must(err)
	return out.TaskDefinition.TaskDefinitionArn
}

// deploy begins a deployment of a new task definition, which waits in the stages.
func (s *ecsService) deploy(holds ...ecsdeploy.Stage) {
	s.HoldDeployments(s.arn, holds...)
	_, err := s.client.UpdateService(s.t.Context(), &ecs.UpdateServiceInput{Service: &s.name, TaskDefinition: s.define()})
	s.must(err)
}

// deployByCodeDeploy is deploy for a canary of 10 %, and returns its ID.
func (s *ecsService) deployByCodeDeploy(holds ...ecsdeploy.Stage) string {
	s.HoldDeployments(s.arn, holds...)
	id, err := s.codeDeploy.Deploy(s.t.Context(), s.name, *s.define(), "CodeDeployDefault.ECSCanary10Percent5Minutes")
	s.must(err)
	return id
}

func (s *ecsService) last() ecsdeploy.Moment { return s.ServiceState(s.arn).History.Last() }

func (s *ecsService) awaitStage(stage ecsdeploy.Stage, weight float64) {
	s.t.Helper()
	testkit.Eventually(s.t, fmt.Sprint(stage, " at ", weight), func() bool {
		last := s.last()
		return last.Stage == stage && last.Weight() == weight
	})
}

func (s *ecsService) awaitTasks(n int) {
	s.t.Helper()
	testkit.Eventually(s.t, fmt.Sprint(n, " tasks"), func() bool { return len(s.ServiceState(s.arn).Tasks) == n })
}

// awaitEnd ends all holds.
func (s *ecsService) awaitEnd() {
	s.t.Helper()
	s.HoldDeployments(s.arn)
	testkit.Eventually(s.t, "the end of the deployment", func() bool { return s.last().Final() })
}

// condemn stores the verdict "worse".
func (s *ecsService) condemn() {
	row := s.rows[s.name]
	row.Verdict.Result, row.Withdrawn = deployment.Worse, []string{row.Target}
	s.rows[s.name] = row
}

// expect runs one round, and compares the row: its status and, if it is unfinished, each revision's definition, tasks and weight.
func (s *ecsService) expect(want string) {
	s.t.Helper()
	s.round()
	row := s.rows[s.name]
	var revisions []string
	for _, r := range row.Revisions {
		if !row.Status.Final() {
			revisions = append(revisions, fmt.Sprintf("%s=%d/%v%%", strings.TrimPrefix(r.TaskDefinition, s.name+":"), len(r.Tasks), r.Weight))
		}
	}
	slices.Sort(revisions)
	if got := strings.Join(append([]string{string(row.Status)}, revisions...), " "); got != want {
		s.t.Fatalf("after a round %s is %q, want %q; problems: %+v", s.name, got, want, s.problems)
	}
	if last := s.last(); want != "" && !row.Status.Final() && (row.ID != last.Deployment || row.Target != last.Target || row.Desired != 2) {
		s.t.Fatalf("after a round %s is %+v, want the deployment %+v", s.name, row, last)
	}
}

// expectProblems compares the problems of the last report, each as SERVICE ACTION DENIED.
func (c *cluster) expectProblems(want ...string) {
	c.t.Helper()
	var got []string
	for _, p := range c.problems {
		got = append(got, fmt.Sprint(p.ECSService, " ", p.Action, " ", p.Denied))
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("problems = %+v, want %q", c.problems, want)
	}
}
