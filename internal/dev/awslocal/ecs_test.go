package awslocal

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

// askJSON sends a signed request with the JSON protocol to us-west-2 and decodes the response.
func askJSON(t *testing.T, s *Server, key aws.Credentials, service, action string, in, out any) reply {
	t.Helper()
	body, err := json.Marshal(in)
	if err != nil {
		t.Fatal(err)
	}
	r := unsigned(t, s, string(body))
	r.Header.Set("Content-Type", "application/x-amz-json-1.1")
	r.Header.Set("X-Amz-Target", jsonServices[service].target+"."+action)
	got := send(t, sign(t, r, string(body), key, service, s.now()))
	if kind := got.header.Get("Content-Type"); kind != "application/x-amz-json-1.1" {
		t.Errorf("got Content-Type %q", kind)
	}
	if out != nil && got.status == 200 {
		if err := json.Unmarshal([]byte(got.body), out); err != nil {
			t.Fatalf("%s: %v", got.body, err)
		}
	}
	return got
}

func refused(t *testing.T, got reply, code string) {
	t.Helper()
	if got.status != 400 || !strings.Contains(got.body, `"__type":"`+code+`"`) {
		t.Errorf("got %d %s, want %s", got.status, got.body, code)
	}
}

func west(spec TaskSpec) TaskSpec {
	spec.Region, spec.Cluster = "us-west-2", "prod"
	return spec
}

func TestListTasks_Pagination(t *testing.T) {
	s := start(t, Demo(), Options{})
	key, _ := keyOf(t, startTask(t, s, TaskSpec{Role: "controller"}))
	var want []string
	for range 25 {
		want = append(want, startTask(t, s, west(TaskSpec{Role: "web"})).ARN)
	}
	startTask(t, s, TaskSpec{Role: "web", Region: "us-west-2"})
	startTask(t, s, TaskSpec{Role: "web", Region: "us-east-1", Cluster: "prod"})
	var got []string
	in := map[string]any{"cluster": "arn:aws:ecs:us-west-2:123456789012:cluster/prod", "maxResults": 10}
	for page := range 3 {
		var out listTasksResult
		askJSON(t, s, key, "ecs", "ListTasks", in, &out)
		if more := out.NextToken != ""; more != (page < 2) {
			t.Fatalf("page %d: token %q", page, out.NextToken)
		}
		got = append(got, out.TaskARNs...)
		in["nextToken"] = out.NextToken
		if page == 0 {
			s.StopTask(want[3][strings.LastIndexByte(want[3], '/')+1:]) // the following pages must not change
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %d tasks %v", len(got), got)
	}
	var stopped listTasksResult
	askJSON(t, s, key, "ecs", "ListTasks", map[string]any{"cluster": "prod", "desiredStatus": "STOPPED"}, &stopped)
	if !slices.Equal(stopped.TaskARNs, want[3:4]) {
		t.Errorf("stopped: %v", stopped.TaskARNs)
	}
	refused(t, askJSON(t, s, key, "ecs", "ListTasks", map[string]any{"nextToken": "x"}, nil), "InvalidParameterException")
	refused(t, askJSON(t, s, key, "ecs", "ListTasks", map[string]any{"maxResults": 101}, nil), "InvalidParameterException")
	refused(t, askJSON(t, s, key, "ecs", "ListTasks", map[string]any{"containerInstance": "x"}, nil), "SerializationException")
}

func TestDescribeTasks(t *testing.T) {
	s := start(t, Demo(), Options{})
	key, _ := keyOf(t, startTask(t, s, TaskSpec{Role: "controller"}))
	task := startTask(t, s, west(TaskSpec{Role: "web", IPv4: "10.0.3.17", Tags: map[string]string{"consul.hashicorp.com/mesh": "true"}}))
	if err := s.SetHealth(task.ID, "web", Healthy); err != nil {
		t.Fatal(err)
	}
	hidden := startTask(t, s, west(TaskSpec{Role: "web"}))
	s.HideTask(hidden.ID, true)
	for _, tt := range []struct {
		name    string
		include []string
		tags    []taskdef.KeyValue
	}{
		{"without tags", nil, []taskdef.KeyValue{}},
		{"with tags", []string{"TAGS"}, []taskdef.KeyValue{{Key: "consul.hashicorp.com/mesh", Value: "true"}}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var out describeTasksResult
			askJSON(t, s, key, "ecs", "DescribeTasks", map[string]any{"cluster": "prod", "tasks": []string{task.ID, strings.Repeat("0", 32), hidden.ID}, "include": tt.include}, &out)
			if len(out.Tasks) != 1 || len(out.Failures) != 2 || out.Failures[0].Reason != "MISSING" || out.Failures[1].ARN != hidden.ARN {
				t.Fatalf("got %+v", out)
			}
			got := out.Tasks[0]
			if got.ARN != task.ARN || got.LastStatus != Running || got.HealthStatus != Healthy || !slices.Equal(got.Tags, tt.tags) ||
				got.Containers[0].Interfaces[0].PrivateIPv4 != "10.0.3.17" {
				t.Errorf("got %+v", got)
			}
		})
	}
	refused(t, askJSON(t, s, key, "ecs", "DescribeTasks", map[string]any{"cluster": "prod"}, nil), "InvalidParameterException")
	refused(t, askJSON(t, s, key, "ecs", "DescribeTasks", map[string]any{"tasks": []string{task.ID, "x"}}, nil), "InvalidParameterException")
	refused(t, askJSON(t, s, key, "ecs", "DescribeTasks", map[string]any{"tasks": make([]string, 101)}, nil), "InvalidParameterException")
}

func TestStopTask(t *testing.T) {
	s := start(t, Demo(), Options{})
	asked := make(chan string, 1)
	task := startTask(t, s, west(TaskSpec{Role: "web", Stop: func(reason string) { asked <- reason }}))
	var out stopTaskResult
	askJSON(t, s, demoKey, "ecs", "StopTask", map[string]any{"cluster": "prod", "task": task.ARN, "reason": "enough"}, &out)
	if reason := <-asked; reason != "enough" || out.Task.DesiredStatus != Stopped || out.Task.LastStatus != Stopping {
		t.Errorf("asked with %q, got %+v", reason, out.Task)
	}
	var m taskMetadata
	if get(t, task.MetadataURI+"/task", &m); m.DesiredStatus != Stopped || m.Containers[0].DesiredStatus != Stopped || m.Containers[0].KnownStatus != Running {
		t.Errorf("metadata of a stopping task: %+v", m)
	}
	s.StopTask(task.ID)
	alone := startTask(t, s, west(TaskSpec{Role: "web"}))
	askJSON(t, s, demoKey, "ecs", "StopTask", map[string]any{"cluster": "prod", "task": alone.ID}, &out)
	if out.Task.LastStatus != Stopped || out.Task.StopCode != "UserInitiated" || out.Task.StoppedAt.IsZero() {
		t.Errorf("got %+v", out.Task)
	}
	refused(t, askJSON(t, s, demoKey, "ecs", "StopTask", map[string]any{"task": alone.ID}, nil), "InvalidParameterException")
}

func (e *epoch) UnmarshalJSON(data []byte) error {
	var seconds *float64
	err := json.Unmarshal(data, &seconds)
	if seconds != nil {
		e.Time = time.UnixMilli(int64(*seconds * 1000))
	}
	return err
}

func TestJSONProtocol_Invalid(t *testing.T) {
	s := start(t, Demo(), Options{})
	web, _ := keyOf(t, startTask(t, s, TaskSpec{Role: "web"}))
	for _, action := range []string{"ListTasks", "RegisterTaskDefinition"} {
		got := askJSON(t, s, web, "ecs", action, map[string]any{}, nil)
		refused(t, got, "AccessDeniedException")
		if want := ":assumed-role/web/"; !strings.Contains(got.body, want) || !strings.Contains(got.body, "is not authorized to perform: ecs:"+action) {
			t.Errorf("got %s", got.body)
		}
	}
	refused(t, askJSON(t, s, web, "ecs", "StopTask", map[string]any{"task": "x"}, nil), "AccessDeniedException")
	refused(t, askJSON(t, s, web, "ecs", "DescribeTasks", map[string]any{"tasks": []string{"x"}}, nil), "AccessDeniedException")
	forged := demoKey
	forged.SecretAccessKey += "x"
	refused(t, askJSON(t, s, forged, "ecs", "ListTasks", map[string]any{}, nil), "InvalidSignatureException")
	forged.AccessKeyID = "AKIANOBODY0000000001"
	refused(t, askJSON(t, s, forged, "ssm", "GetParameter", map[string]any{}, nil), "UnrecognizedClientException")
	refused(t, askJSON(t, s, demoKey, "ecs", "DeleteCluster", map[string]any{}, nil), "UnknownOperationException")

	r := unsigned(t, s, "{}")
	r.Header.Set("X-Amz-Target", "AmazonEC2ContainerServiceV20141113.ListTasks")
	refused(t, send(t, r), "MissingAuthenticationTokenException")
	r.Body, r.ContentLength = nil, 0
	refused(t, send(t, sign(t, r, "", demoKey, "iam", time.Now())), "InvalidSignatureException")
}

const definition = `{"family":"shop","taskRoleArn":"arn:aws:iam::123456789012:role/consul-ecs/web",
 "networkMode":"awsvpc","requiresCompatibilities":["FARGATE"],"cpu":"256","memory":"512","tags":[{"key":"team","value":"a"}],
 "containerDefinitions":[{"name":"shop","image":"shop","essential":true,"portMappings":[{"containerPort":9090}]}]}`

func TestSDK_RunTask(t *testing.T) {
	s := start(t, Demo(), Options{})
	client, ctx := operatorECS(s), t.Context()
	registerShop(t, client)
	run := func() *ecs.RunTaskOutput {
		out, err := client.RunTask(ctx, &ecs.RunTaskInput{
			TaskDefinition: aws.String("shop"), Cluster: aws.String("prod"), Count: aws.Int32(2),
			Tags: []types.Tag{{Key: aws.String("team"), Value: aws.String("b")}},
		})
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	if out := run(); len(out.Failures) != 2 {
		t.Errorf("without a runner: %+v", out)
	}
	s.OnRunTask(func(r RunRequest) (string, error) {
		task, err := s.StartTask(TaskSpec{Role: r.Definition.TaskRoleARN, Cluster: r.Cluster, Region: r.Region, Family: r.Definition.Family, Tags: r.Tags})
		return task.ID, err
	})
	alone, err := client.RunTask(ctx, &ecs.RunTaskInput{
		TaskDefinition: aws.String("shop"), Cluster: aws.String("alone"),
		NetworkConfiguration: &types.NetworkConfiguration{AwsvpcConfiguration: &types.AwsVpcConfiguration{Subnets: []string{defaultSubnet + "1"}}},
	})
	if err != nil || aws.ToString(alone.Tasks[0].StoppedReason) != "Task failed to start" || !strings.Contains(aws.ToString(alone.Tasks[0].Containers[0].Reason), "i/o timeout") {
		t.Errorf("in the default VPC without a public address: %+v, %v", alone, err)
	}
	ran := run()
	if len(ran.Tasks) != 2 || aws.ToString(ran.Tasks[0].Tags[0].Value) != "b" {
		t.Fatalf("ran %+v", ran)
	}
	var listed []string
	pages := ecs.NewListTasksPaginator(client, &ecs.ListTasksInput{Cluster: aws.String("prod"), MaxResults: aws.Int32(1)})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			t.Fatal(err)
		}
		listed = append(listed, page.TaskArns...)
	}
	if len(listed) != 2 {
		t.Errorf("listed %v", listed)
	}
	stopped, err := client.StopTask(ctx, &ecs.StopTaskInput{Cluster: aws.String("prod"), Task: &listed[0]})
	if err != nil || stopped.Task.StopCode != types.TaskStopCodeUserInitiated || stopped.Task.StoppedAt == nil {
		t.Errorf("stopped %+v, %v", stopped, err)
	}
	_, err = client.DescribeTasks(ctx, &ecs.DescribeTasksInput{Cluster: aws.String("a b"), Tasks: listed})
	expectRefusal(t, err, "ClusterNotFoundException")
}

// command runs the aws command line as the operator and decodes its output.
func command(t *testing.T, s *Server, into any, args ...string) error {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "aws", append(args, "--output", "json", "--endpoint-url", s.URL())...) // old versions do not support the environment variable
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME"), "AWS_DEFAULT_REGION=us-west-2",
		"AWS_ACCESS_KEY_ID=" + DemoAccessKey, "AWS_SECRET_ACCESS_KEY=" + DemoSecret,
		"AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull,
	}
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%w: %s", err, complaint.String())
	}
	return json.Unmarshal(out, into)
}

// The aws command line validates requests and responses with the models of AWS.
func TestCommandLine(t *testing.T) {
	tier.In(t, "release:local-aws")
	installed.Program(t, "aws")
	s := start(t, Demo(), Options{})
	if _, err := s.PutSecret(DemoAccount, "us-west-2", "gossip", "key"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.PutParameter(DemoAccount, "us-west-2", "/consul/gossip", "key"); err != nil {
		t.Fatal(err)
	}
	task := startTask(t, s, west(TaskSpec{Role: "web"}))
	path := t.TempDir() + "/definition.json"
	if err := os.WriteFile(path, []byte(definition), 0o600); err != nil {
		t.Fatal(err)
	}
	type printed struct {
		Tasks          []struct{ LastStatus string }
		TaskDefinition struct{ Revision int }
		SecretString   string
		Cluster        struct{ ClusterName string }
		Parameters     []struct{ Value string }
		Subnets        []struct{ AvailabilityZone string }
		SecurityGroups []struct{ GroupID string }
	}
	for _, tt := range []struct {
		command string
		held    func(printed) bool
	}{
		{"ecs create-cluster --cluster-name prod", func(p printed) bool { return p.Cluster.ClusterName == "prod" }},
		{"ecs describe-tasks --cluster prod --include TAGS --tasks " + task.ID, func(p printed) bool { return p.Tasks[0].LastStatus == Running }},
		{"ecs register-task-definition --cli-input-json DEFINITION", func(p printed) bool { return p.TaskDefinition.Revision == 1 }},
		{"ec2 describe-subnets --filters Name=default-for-az,Values=true", func(p printed) bool { return len(p.Subnets) == 3 && p.Subnets[0].AvailabilityZone == "us-west-2a" }},
		{"ec2 describe-subnets --filters Name=ipv6-native,Values=true", func(p printed) bool { return len(p.Subnets) == 0 }},
		{"ec2 describe-security-groups --filters Name=group-name,Values=default", func(p printed) bool { return p.SecurityGroups[0].GroupID == defaultGroup }},
		{"secretsmanager get-secret-value --secret-id gossip", func(p printed) bool { return p.SecretString == "key" }},
		{"ssm get-parameters --with-decryption --names /consul/gossip", func(p printed) bool { return p.Parameters[0].Value == "key" }},
	} {
		t.Run(tt.command[:strings.Index(tt.command, " -")], func(t *testing.T) {
			t.Parallel()
			args := strings.Fields(tt.command)
			if last := len(args) - 1; args[last] == "DEFINITION" {
				args[last] = "file://" + path
			}
			var p printed
			if err := command(t, s, &p, args...); err != nil || !tt.held(p) {
				t.Errorf("got %+v, %v", p, err)
			}
		})
	}
}
