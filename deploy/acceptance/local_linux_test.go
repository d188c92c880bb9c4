package acceptance

import (
	"context"
	"fmt"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	elb "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2"
	elbtypes "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	iamtypes "github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	localRoles = "arn:aws:iam::" + awslocal.DemoAccount + ":role/"
	// localMinute shortens the steps and bake times of deployments.
	localMinute = 10 * time.Second
)

func runTests(m *testing.M) { harness.Suite{}.Main(m) }

// The checks after the journey show that it leaves the mesh and the demo in order.
func TestLocal_PassesJourney(t *testing.T) {
	tier.In(t, "release:acceptance-short")
	checkPasses(t, "short,shared_hosts,stop_order")
}

// Every command succeeds here, so only the customer's count can fail the journey.
func TestLocal_JourneyWithFailedCalls(t *testing.T) {
	tier.In(t, "release:acceptance-switches")
	outage := stage{name: "an outage", run: func(j *journey) {
		j.replaceTasks(func() { j.stock.scale(0) }, j.stock)
	}}
	r := newLocalRunner(t, "journey", &localAccount{t: t, withoutMesh: true})
	r.checks[0].run = func(t *trial) { runStages(t, []stage{stages[0], outage}) }

	ok := r.run(t.Context(), t.Context())
	got := r.results[r.checks[0]]
	if ok || !regexp.MustCompile(`an outage: [1-9]\d* of \d+ calls failed, one with`).MatchString(got.text) {
		t.Errorf("got %s\nwant a failure with the count of the outage", got)
	}
}

func TestLocal_LostExecAgent(t *testing.T) {
	tier.In(t, "release:acceptance-switches")
	a := &localAccount{t: t, withoutMesh: true}
	r := newLocalRunner(t, "restarted_exec_agent", a)
	r.checks[0].run = func(t *trial) {
		task := awaitRestartWithAgent(t)
		a.system.Sessions.StopAgent(path.Base(*task.TaskArn), appContainer)
		reportAgent(t, task)
	}

	ok := r.run(t.Context(), t.Context())
	if got := r.results[r.checks[0]]; !ok || !strings.Contains(got.text, "TargetNotConnected") {
		t.Errorf("got %s\nwant a pass that reports TargetNotConnected", got)
	}
}

func TestLocal_PassesPlatform(t *testing.T) {
	tier.In(t, "release:acceptance-platform")
	checkPasses(t, "state,start,platform,servers")
}

func TestLocal_PassesTasks(t *testing.T) {
	tier.In(t, "release:acceptance-tasks")
	checkPasses(t, "tasks")
}

func TestLocal_PassesDeployments(t *testing.T) {
	tier.In(t, "release:acceptance-deployments")
	checkPasses(t, "deployments")
}

// checkPasses runs the checks that the option -checks would select.
func checkPasses(t *testing.T, checks string) {
	r := newLocalRunner(t, checks, &localAccount{t: t})
	ok := r.run(t.Context(), t.Context())
	t.Logf("REPORT: %s", r.summary())
	for _, c := range r.checks {
		if result := r.results[c]; result.outcome == notRun {
			t.Logf("REPORT: %s cannot run here: %s", c.name, result.text)
		}
	}
	if !ok {
		report, err := os.ReadFile(r.reportFile())
		t.Errorf("the run has failed:\n%s%v", report, err)
	}
}

// Each check fails, for its own reason, if the local AWS does the opposite of what is assumed.
func TestLocal_OtherBehavior(t *testing.T) {
	tier.In(t, "release:acceptance-switches")
	tests := map[string]struct {
		behavior ecsdeploy.Behavior
		want     string
	}{
		"protected_target":    {behavior: ecsdeploy.Behavior{ProtectedTasksLeave: true}, want: "in its target group"},
		"protected_endpoint":  {behavior: ecsdeploy.Behavior{ProtectedTasksLeave: true}, want: "the protected task has got none"},
		"ends_while_draining": {behavior: ecsdeploy.Behavior{AwaitsDraining: true}, want: "when the deployment has ended"},
		"service_name":        {behavior: ecsdeploy.Behavior{NoServiceName: true}, want: `ServiceName in the task is "null"`},
		"current_deployment":  {behavior: ecsdeploy.Behavior{NoCurrentDeployment: true}, want: "currentServiceDeployment"},
		"weights":             {behavior: ecsdeploy.Behavior{OddWeights: true}, want: "add up to 100"},
		"code_deploy":         {behavior: ecsdeploy.Behavior{ForeignStartedBy: true}, want: "started by a task set"},
	}
	a := &localAccount{t: t, withoutMesh: true, behaviors: map[string]ecsdeploy.Behavior{}}
	var names []string
	for name, tt := range tests {
		names = append(names, name)
		a.behaviors[serviceOf(name)] = tt.behavior
	}

	r := newLocalRunner(t, strings.Join(names, ","), a)
	r.run(t.Context(), t.Context())
	for _, c := range r.checks {
		got, want := r.results[c], tests[c.name].want
		if got.outcome != failed || !strings.Contains(got.text, want) {
			t.Errorf("got %s\nwant a failure with %q", got, want)
		}
	}
}

func newLocalRunner(t *testing.T, names string, a *localAccount) *runner {
	harness.Need(t, "haproxy", "nft", "socat", "curl", "jq", "aws", realenvoy.Path(t))
	selected, err := selectChecks(names)
	harness.Must(t, err)
	return &runner{account: a, where: "the local AWS", checks: selected, workDir: t.TempDir(), out: t.Output()}
}

// localAccount is the local AWS, with the laptop of its admin.
type localAccount struct {
	t           *testing.T
	withoutMesh bool
	behaviors   map[string]ecsdeploy.Behavior // by ECS service

	system *harness.System
}

func (a *localAccount) lacks(f feature) string {
	return map[feature]string{
		terraformState:    "Terraform cannot apply to the local AWS",
		cloudWatch:        "the local AWS has no metrics or alarms of CloudWatch",
		cloudFormation:    "the local AWS has no CloudFormation",
		cloudMap:          "the local AWS has no API of Cloud Map",
		armTasks:          "the local AWS runs only programs for this machine's CPU",
		execShells:        "the local Session Manager has no shells, with which the check kills a server",
		networkBalancers:  "the local AWS has no Network Load Balancers",
		weightedListeners: "the local load balancer does not shift traffic between target groups",
		bucketPolicies:    "the local bucket does not have the module's policy",
		connectProxyUser:  "the local proxy of Service Connect runs as root",
	}[f]
}

// destroy has nothing to do, since the system ends with the test.
func (a *localAccount) destroy(context.Context) error { return nil }

func (a *localAccount) create(_ context.Context, needed request) (*infrastructure, error) {
	began := time.Now()
	s := harness.New(a.t, harness.Config{
		Servers: 3, SecurityGroups: true, WithoutMesh: a.withoutMesh, OtherCluster: controlplane.Cluster + journeyCluster,
	})
	a.system = s
	s.AWS.SetDeploymentBehavior("", ecsdeploy.Behavior{Minute: localMinute})
	for name, behavior := range a.behaviors {
		behavior.Minute = localMinute
		s.AWS.SetDeploymentBehavior(strings.Replace(controlplane.ClusterARN, ":cluster/", ":service/", 1)+"/"+name, behavior)
	}

	infra := &infrastructure{
		Name: "lictor", Cluster: controlplane.Cluster, Image: controlplane.Image, Subnets: awslocal.DefaultSubnets(), PublicIP: true,
		MeshGroup: s.MeshGroup, CheckGroup: a.createGroup(len(needed.Targets)), Roles: map[string]string{},
		ExecutionRole: localRoles + "execution", ShiftRole: localRoles + "shift", LogGroup: "/ecs/lictor/tasks", Namespace: "checks",
		aws: a.adminConfig(), logsEndpoint: serveLogs(a.t, s), shell: a.shell, began: began,
	}
	for _, name := range needed.MeshServices {
		infra.Roles[name] = a.createRole(infra.Name, name)
	}
	infra.JourneyGroup = s.VPC.CreateGroup("journey")
	infra.JourneyRole = a.createRole(infra.Name, "execution") // it may not read the CA's secret
	infra.Targets = a.createTargets(infra.CheckGroup, needed.Targets)
	if !a.withoutMesh {
		infra.Bucket = s.Plane.Config.Bucket
		infra.ServerFlags = s.ServerFlags()
		a.startDemo(infra)
	}
	return infra, nil
}

// adminConfig has the identity that the laptop has.
func (a *localAccount) adminConfig() aws.Config {
	config := a.system.VPC.Operator.Copy()
	setName := func(o *stscreds.AssumeRoleOptions) { o.RoleSessionName = "admin@example.com" }
	admin := stscreds.NewAssumeRoleProvider(sts.NewFromConfig(config), localRoles+"Administrator", setName)
	config.Credentials = aws.NewCredentialsCache(admin)
	return config
}

func (a *localAccount) shell(_ context.Context, script string) (string, error) {
	result := a.system.Laptop("admin").RunLocal(script)
	return result.Stdout, expect(result.Exit == 0, "%s", result)
}

// startDemo starts the services of the example, whose own ports are closed, and gives the admin its name.
func (a *localAccount) startDemo(infra *infrastructure) {
	const api, web = "demo-api", "demo-web"
	setImage := func(definition object) {
		definition["containerDefinitions"].([]object)[0]["image"] = controlplane.Image
	}
	closePort := func(in *ecs.CreateServiceInput) {
		in.NetworkConfiguration.AwsvpcConfiguration.SecurityGroups = []string{infra.MeshGroup}
	}
	a.system.Start(a.t,
		harness.ServiceSpec{
			Name: api, Port: appPort, Command: "exec lictor demo-service 127.0.0.1:9090", EditInput: setImage, EditService: closePort,
		},
		harness.ServiceSpec{
			Name: web, Port: appPort, Command: "exec lictor demo-service -upstream api=127.0.0.1:1234 127.0.0.1:9090", EditInput: setImage,
			Flags: []string{"-upstream=" + api + ":1234"}, EditService: closePort,
		},
	)
	setup := fmt.Sprintf("call_as = { %q = [%q] }", harness.RoleARN("admin"), adminCallName)
	result := a.system.Laptop("admin").Run("echo " + shellquote.Quote(setup) + " >setup.hcl; lictor setup -yes setup.hcl")
	harness.Must(a.t, expect(result.Exit == 0, "%s", result))

	infra.Demo.API = demoService{ECS: api, Mesh: api}
	infra.Demo.Web = demoService{ECS: web, Mesh: web}
}

func (a *localAccount) createGroup(listeners int) string {
	vpc := a.system.VPC
	id := vpc.CreateGroup("checks")
	for from, to := range map[int]int{appPort: appPort, listenerPort: listenerPort + listeners} {
		vpc.Authorize(controlplane.Rule{Group: id, Protocol: "tcp", FromPort: from, ToPort: to, PeerGroup: id})
	}
	return id
}

func (a *localAccount) createRole(servers, service string) string {
	client, name := iam.NewFromConfig(a.system.VPC.Operator), checkPrefix+service
	_, err := client.CreateRole(a.t.Context(), &iam.CreateRoleInput{
		RoleName: &name, AssumeRolePolicyDocument: new(controlplane.TrustTasks),
		Tags: []iamtypes.Tag{{Key: new("lictor.cluster"), Value: &servers}, {Key: new(serviceTag), Value: &service}},
	})
	harness.Must(a.t, err)

	policy := encode(object{"Version": "2012-10-17", "Statement": []object{
		{"Effect": "Allow", "Action": "iam:GetRole", "Resource": localRoles + name},
		{"Effect": "Allow", "Action": "ssmmessages:*", "Resource": "*"},
	}})
	_, err = client.PutRolePolicy(a.t.Context(), &iam.PutRolePolicyInput{RoleName: &name, PolicyName: &name, PolicyDocument: &policy})
	harness.Must(a.t, err)
	return localRoles + name
}

func (a *localAccount) createTargets(securityGroup string, requests map[string]targetRequest) map[string]target {
	ctx, client := a.t.Context(), elb.NewFromConfig(a.system.VPC.Operator)
	out, err := client.CreateLoadBalancer(ctx, &elb.CreateLoadBalancerInput{
		Name: new("checks"), Subnets: awslocal.DefaultSubnets(), SecurityGroups: []string{securityGroup},
	})
	harness.Must(a.t, err)
	balancer := out.LoadBalancers[0]

	targets := map[string]target{}
	for name, r := range requests {
		if r.ShiftedBy != "" { // the local ECS has every strategy for groups that do not exist
			missing := "arn:aws:elasticloadbalancing:" + controlplane.Region + ":" + awslocal.DemoAccount + ":targetgroup/missing/"
			targets[name] = target{Groups: []string{missing + "1", missing + "2"}}
			continue
		}
		group := a.createTargetGroup(client, r)
		listener, err := client.CreateListener(ctx, &elb.CreateListenerInput{
			LoadBalancerArn: balancer.LoadBalancerArn, Protocol: elbtypes.ProtocolEnumHttp, Port: new(int32(r.Port)),
			DefaultActions: []elbtypes.Action{{Type: elbtypes.ActionTypeEnumForward, TargetGroupArn: &group}},
		})
		harness.Must(a.t, err)
		url := fmt.Sprintf("http://%s:%d/", *balancer.DNSName, r.Port)
		targets[name] = target{URL: url, Listener: *listener.Listeners[0].ListenerArn, Groups: []string{group}}
	}
	return targets
}

func (a *localAccount) createTargetGroup(client *elb.Client, r targetRequest) string {
	out, err := client.CreateTargetGroup(a.t.Context(), &elb.CreateTargetGroupInput{
		Name: new(fmt.Sprint(checkPrefix, r.Port)), Protocol: elbtypes.ProtocolEnumHttp, Port: new(int32(appPort)),
		TargetType: elbtypes.TargetTypeEnumIp, VpcId: new(awslocal.DefaultVPC), HealthCheckPath: new("/health"),
		HealthCheckIntervalSeconds: new(int32(10)), HealthyThresholdCount: new(int32(2)), UnhealthyThresholdCount: new(int32(10)),
	})
	harness.Must(a.t, err)
	arn := out.TargetGroups[0].TargetGroupArn
	delay := elbtypes.TargetGroupAttribute{Key: new("deregistration_delay.timeout_seconds"), Value: new(fmt.Sprint(r.DrainSeconds))}
	_, err = client.ModifyTargetGroupAttributes(a.t.Context(), &elb.ModifyTargetGroupAttributesInput{
		TargetGroupArn: arn, Attributes: []elbtypes.TargetGroupAttribute{delay},
	})
	harness.Must(a.t, err)
	return *arn
}
