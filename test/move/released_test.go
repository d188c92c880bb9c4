//go:build ci || release

package move

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/programs"
)

const (
	release = "d7b552c" // also the name of its image
	roles   = "arn:aws:iam::" + awslocal.DemoAccount + ":role/"
)

type object = map[string]any

// site has the servers, the controller and the mesh tasks of the release, and the service that replaces the servers.
type site struct {
	*controlplane.Service
	t        *testing.T
	programs string // of the release
	efs      string

	mu  sync.Mutex
	old [3]*taskrun.Task
}

func newSite(t *testing.T) *site {
	s := &site{t: t, programs: t.TempDir(), efs: t.TempDir()}
	lictor, err := programs.Release("lictor", release)
	s.must(err)
	for _, name := range []string{"lictor", "consul", "consul-ecs"} {
		s.must(os.Symlink(lictor, filepath.Join(s.programs, name)))
	}
	images := map[string]taskrun.Image{release: {Path: []string{s.programs}}}
	s.Service = controlplane.New(t, controlplane.Options{Images: images}).NewService("consul")
	s.AWS.CreateBucket(awslocal.Bucket{Name: "backups", Account: awslocal.DemoAccount})
	client := iam.NewFromConfig(s.Operator)
	_, err = client.CreateRole(t.Context(), &iam.CreateRoleInput{RoleName: aws.String("old"), AssumeRolePolicyDocument: aws.String(
		`{"Version": "2012-10-17",
		"Statement": {"Effect": "Allow", "Principal": {"Service": "ecs-tasks.amazonaws.com"}, "Action": "sts:AssumeRole"}}`)})
	s.must(err)
	_, err = client.PutRolePolicy(t.Context(), &iam.PutRolePolicyInput{
		RoleName: aws.String("old"), PolicyName: aws.String("server"),
		PolicyDocument: aws.String(`{"Version": "2012-10-17",
			"Statement": {"Effect": "Allow", "Action": ["secretsmanager:*", "s3:*"], "Resource": "*"}}`),
	})
	s.must(err)
	s.Register(s.Config.DNSName, s.oldInstances)
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) encode(value any) []byte {
	text, err := json.Marshal(value)
	s.must(err)
	return text
}

func (s *site) run(definition []byte) *taskrun.Task {
	s.t.Helper()
	parsed, err := taskdef.Parse(definition)
	s.must(err)
	task, err := s.Runner.Run(taskrun.Spec{Definition: parsed, Cluster: controlplane.Cluster, Region: controlplane.Region})
	s.must(err)
	return task
}

// startOld starts server n, from 1, as the module servers defines it. Directories stand for EFS.
func (s *site) startOld(n int) {
	node, agent := fmt.Sprint("server-", n), maps.Clone(s.Config.Agent)
	agent["bootstrap_expect"], agent["autopilot"] = len(s.old), object{"min_quorum": len(s.old)}
	delete(agent, "audit")
	config := object{
		"Node": node, "Datacenter": s.Config.Datacenter, "DNSName": s.Config.DNSName, "Servers": len(s.old),
		"DataDir": "/consul/data", "SharedDir": "/consul/shared", "FilesDir": s.Config.FilesDir,
		"Secrets": s.Config.Secrets, "CreateSecrets": true, "Bucket": "backups", "BackupMinutes": 60, "SettleSeconds": 30, "Agent": agent,
	}
	var volumes, mounts []object
	for name, dir := range map[string]string{"data": node, "shared": "shared"} {
		s.must(os.MkdirAll(filepath.Join(s.efs, dir), 0o700))
		volumes = append(volumes, object{"name": name, "host": object{"sourcePath": filepath.Join(s.efs, dir)}})
		mounts = append(mounts, object{"sourceVolume": name, "containerPath": "/consul/" + name})
	}
	task := s.run(s.encode(object{
		"family": "consul-" + node, "networkMode": "awsvpc", "taskRoleArn": roles + "old", "memory": "2048", "volumes": volumes,
		"containerDefinitions": []object{{
			"name": controlplane.Container, "image": release, "entryPoint": []string{"lictor", "ecs-server"}, "mountPoints": mounts,
			"environment": []object{{"name": "LICTOR_SERVER", "value": string(s.encode(config))}}, "stopTimeout": 60,
			"healthCheck": object{"command": []string{"CMD", "lictor", "ecs-server", "-check"}, "interval": 10, "retries": 10, "startPeriod": 300},
		}},
	}))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.old[n-1] = task
}

func (s *site) oldTask(n int) *taskrun.Task {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.old[n-1]
}

func (s *site) awaitOld() {
	s.t.Helper()
	for n := range len(s.old) {
		s.must(s.oldTask(n+1).Await(s.t.Context(), controlplane.Container, "HEALTHY"))
	}
}

// oldInstances returns the old servers in Cloud Map.
func (s *site) oldInstances() (all []awslocal.ServiceTask) {
	for n := range len(s.old) {
		if task := s.oldTask(n + 1); task != nil && task.Reason() == "" {
			all = append(all, awslocal.ServiceTask{IPv4: task.IPv4, Status: awslocal.Running, Health: task.Container(controlplane.Container).Health})
		}
	}
	return all
}

// startTask starts a task whose definition the release's lictor task-definition writes.
func (s *site) startTask(role string, application object, flags ...string) *taskrun.Task {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), filepath.Join(s.programs, "lictor"), append([]string{ //nolint:gosec // the test's own build
		"task-definition", "-server-addr=https://" + s.Config.DNSName + ":8501", "-https-ca-secret=" + s.Config.Secrets.CACert,
		"-consul-ecs-image=" + release, "-task-role=" + roles + role, "-execution-role=" + roles + "execution",
	}, flags...)...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = bytes.NewReader(s.encode(application)), &stderr
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
	}
	var definition object
	s.must(json.Unmarshal(out, &definition))
	for _, c := range definition["containerDefinitions"].([]any) {
		if c := c.(object); c["entryPoint"] == nil {
			c["entryPoint"] = []string{"consul-ecs"} // that of the image
		}
	}
	return s.run(s.encode(definition))
}

func (s *site) startController() *taskrun.Task {
	return s.startTask("controller", nil, "-kind=controller", "-token-secret="+s.Config.Secrets.ManagementToken)
}

// startService starts a task that forwards the path /api to the service api.
func (s *site) startService(name string) *taskrun.Task {
	return s.startTask("consul-ecs/"+name, object{"family": name, "cpu": "256", "memory": "512", "containerDefinitions": []object{{
		"name": "app", "image": release, "portMappings": []object{{"containerPort": 9090}},
		"entryPoint": strings.Fields("lictor demo-service -name " + name + " -upstream api=127.0.0.1:1234 0.0.0.0:9090"),
	}}}, "-kind=dataplane", "-upstream=api:1234", "-")
}
