package loadbalancer

import (
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	ecstypes "github.com/aws/aws-sdk-go-v2/service/ecs/types"
	elb "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2"
	"github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2/types"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/testkit"
)

func TestMain(m *testing.M) {
	testkit.RaiseParallel(8)
	m.Run()
}

// service is an ECS service behind a load balancer. The test's process serves the port of its tasks.
type service struct {
	t      *testing.T
	aws    *awslocal.Server
	runner *taskrun.Runner
	ecs    *ecs.Client
	elb    *elb.Client
	client *http.Client

	group *string // ARN
	host  string  // of the load balancer
	arn   string
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startAWS(t *testing.T) (*awslocal.Server, aws.Config) {
	server, err := awslocal.New(awslocal.Demo(), awslocal.Options{})
	must(t, err)
	must(t, server.Start(t.Context(), ""))
	t.Cleanup(func() { _ = server.Close() })
	return server, aws.Config{
		Region: "us-east-1", BaseEndpoint: new(server.URL()),
		Credentials: credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, ""),
	}
}

func defaultGroup() *elb.CreateTargetGroupInput {
	return &elb.CreateTargetGroupInput{
		Name: new("web"), Protocol: "HTTP", Port: new(int32(80)), VpcId: new(awslocal.DefaultVPC), TargetType: "ip",
	}
}

// newService creates the load balancer, with the fastest health checks.
func newService(t *testing.T, group *elb.CreateTargetGroupInput) *service {
	installed.Program(t, "haproxy")
	network, err := taskrun.NewNetwork()
	if errors.Is(err, taskrun.ErrIsolation) {
		t.Skip(err)
	}
	must(t, err)
	t.Cleanup(func() { _ = network.Close() })
	t.Parallel()
	server, config := startAWS(t)
	runner, err := taskrun.New(server, taskrun.Options{Network: network, Dir: t.TempDir()})
	must(t, err)
	balancers, err := Start(server, runner, Options{})
	must(t, err)
	t.Cleanup(func() {
		_ = server.Close()
		_ = runner.Close()
		balancers.Close()
	})
	s := &service{t: t, aws: server, runner: runner, ecs: ecs.NewFromConfig(config), elb: elb.NewFromConfig(config)}
	s.client = &http.Client{Transport: &http.Transport{}}

	group.HealthCheckIntervalSeconds = new(int32(5))
	group.HealthCheckTimeoutSeconds = new(int32(4))
	groups, err := s.elb.CreateTargetGroup(t.Context(), group)
	must(t, err)
	s.group = groups.TargetGroups[0].TargetGroupArn
	created, err := s.elb.CreateLoadBalancer(t.Context(), &elb.CreateLoadBalancerInput{Name: new("web"), Subnets: awslocal.DefaultSubnets()})
	must(t, err)
	s.host = *created.LoadBalancers[0].DNSName
	_, err = s.elb.CreateListener(t.Context(), &elb.CreateListenerInput{
		LoadBalancerArn: created.LoadBalancers[0].LoadBalancerArn, Protocol: "HTTP", Port: new(int32(80)),
		DefaultActions: []types.Action{{Type: "forward", TargetGroupArn: s.group}},
	})
	must(t, err)
	return s
}

// run creates the service. serve runs for each task, until its listener is closed.
func (s *service) run(tasks int32, serve func(net.Listener) error) {
	s.runner.Attach(func(task *taskrun.Task) (func(), error) {
		var l net.Listener
		err := task.InNetwork(func() (err error) {
			l, err = net.Listen("tcp", task.IPv4+":8080")
			return err
		})
		if err != nil {
			return nil, err
		}
		go func() { _ = serve(l) }()
		return func() { _ = l.Close() }, nil
	})
	port := new(int32(8080))
	_, err := s.ecs.RegisterTaskDefinition(s.t.Context(), &ecs.RegisterTaskDefinitionInput{
		Family: new("web"), NetworkMode: "awsvpc", TaskRoleArn: new("arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/web"),
		ContainerDefinitions: []ecstypes.ContainerDefinition{{
			Name: new("app"), Image: new("app"), Memory: new(int32(64)), Command: []string{"sh", "-c", "trap exit TERM; sleep 600 & wait"},
			PortMappings: []ecstypes.PortMapping{{ContainerPort: port}},
		}},
	})
	must(s.t, err)
	out, err := s.ecs.CreateService(s.t.Context(), &ecs.CreateServiceInput{
		ServiceName: new("web"), TaskDefinition: new("web"), DesiredCount: &tasks,
		LoadBalancers: []ecstypes.LoadBalancer{{TargetGroupArn: s.group, ContainerName: new("app"), ContainerPort: port}},
	})
	must(s.t, err)
	s.arn = *out.Service.ServiceArn
}

func (s *service) state() awslocal.ServiceState { return s.aws.ServiceState(s.arn) }

func (s *service) awaitSteady() {
	s.t.Helper()
	testkit.Eventually(s.t, "a steady state", func() bool { return s.state().Steady })
}

func (s *service) awaitEvent(text string) {
	s.t.Helper()
	testkit.Eventually(s.t, "the event "+text, func() bool {
		return slices.ContainsFunc(s.state().Events, func(e ecsdeploy.Event) bool { return strings.Contains(e.Message, text) })
	})
}

// awaitTargets waits for the states of all targets, the oldest first.
func (s *service) awaitTargets(want ...string) {
	s.t.Helper()
	testkit.Eventually(s.t, "the targets "+strings.Join(want, ", "), func() bool {
		out, err := s.elb.DescribeTargetHealth(s.t.Context(), &elb.DescribeTargetHealthInput{TargetGroupArn: s.group})
		must(s.t, err)
		return slices.EqualFunc(out.TargetHealthDescriptions, want, func(d types.TargetHealthDescription, state string) bool {
			return string(d.TargetHealth.State) == state
		})
	})
}

func (s *service) describeTask(id string) ecstypes.Task {
	s.t.Helper()
	out, err := s.ecs.DescribeTasks(s.t.Context(), &ecs.DescribeTasksInput{Tasks: []string{id}})
	must(s.t, err)
	return out.Tasks[0]
}

// call sends a POST, which the client never retries, and returns the body of the response.
func (s *service) call(path string, wantStatus int) string {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, "http://"+s.host+path, nil)
	must(s.t, err)
	req.Header.Set("X-Forwarded-For", "192.0.2.1")
	req.Header.Set("X-Forwarded-Proto", "https")
	res, err := s.client.Do(req)
	must(s.t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	must(s.t, err)
	if res.StatusCode != wantStatus {
		s.t.Errorf("POST %s = %d %q, want %d", path, res.StatusCode, body, wantStatus)
	}
	return string(body)
}
