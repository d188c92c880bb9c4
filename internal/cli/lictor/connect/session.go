package connect

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/task/ecsserver"
)

const (
	plugin      = "session-manager-plugin"
	maxServers  = 5
	openTimeout = time.Minute
)

type object = map[string]any

// account calls AWS with the operator's credentials.
type account struct {
	config            aws.Config
	ecs, ssm, secrets *awsapi.Service
}

// serverTask is a task in the response of DescribeTasks.
type serverTask struct {
	TaskArn, ClusterArn, TaskDefinitionArn, LastStatus, HealthStatus string
	EnableExecuteCommand                                             bool
	Containers                                                       []container

	family family
}

type container struct{ Name, RuntimeID string }

func openAccount(ctx context.Context, config aws.Config) (a *account, err error) {
	a = &account{config: config}
	for name, service := range map[string]**awsapi.Service{"ecs": &a.ecs, "ssm": &a.ssm, "secretsmanager": &a.secrets} {
		if *service, err = awsapi.New(ctx, config, name, ""); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// family is a family of task definitions in which servers may run.
type family struct {
	name         string
	servers      string // the module's variable name
	controlPlane bool   // the module control-plane has one for all servers, and the module servers one for each
}

func (o *options) families() (all []family) {
	for n := 1; n <= maxServers; n++ {
		if o.server == 0 || o.server == n {
			all = append(all, family{name: fmt.Sprint(cmp.Or(o.name, "consul-server"), "-", n), servers: cmp.Or(o.name, "consul-server")})
		}
	}
	if o.server == 0 {
		all = append(all, family{name: cmp.Or(o.name, "lictor"), servers: cmp.Or(o.name, "lictor"), controlPlane: true})
	}
	return all
}

// isServer tells the modules apart by the audit container: prod-2 may be a server of prod, or another cluster.
func (t *serverTask) isServer(f family) bool {
	has := func(name string) bool {
		return slices.ContainsFunc(t.Containers, func(c container) bool { return c.Name == name })
	}
	return has("consul") && has("audit") == f.controlPlane
}

// findServer returns a healthy task of the servers, or else one that runs.
func (a *account) findServer(ctx context.Context, o *options) (*serverTask, error) {
	var running *serverTask
	for _, f := range o.families() {
		var list struct{ TaskArns []string }
		if err := a.ecs.JSON(ctx, awsapi.ECS+"ListTasks", object{"cluster": o.cluster, "family": f.name}, &list); err != nil {
			return nil, fmt.Errorf("cannot list the tasks of ECS cluster %s: %w", o.cluster, err)
		}
		if len(list.TaskArns) == 0 {
			continue
		}
		var described struct{ Tasks []*serverTask }
		if err := a.ecs.JSON(ctx, awsapi.ECS+"DescribeTasks", object{"cluster": o.cluster, "tasks": list.TaskArns}, &described); err != nil {
			return nil, err
		}
		for _, task := range described.Tasks {
			if task.LastStatus != "RUNNING" || !task.EnableExecuteCommand || !task.isServer(f) {
				continue
			}
			if running, task.family = task, f; task.HealthStatus == "HEALTHY" {
				return task, nil
			}
		}
	}
	if running == nil {
		return nil, fmt.Errorf("no task of %s runs with ECS Exec enabled (ECS cluster %s, region %s). If -cluster, -region, -name and "+
			"-server are correct, set session_manager = true in the Terraform module, and for the module servers also managed = true",
			cmp.Or(o.name, "consul-server or lictor"), o.cluster, a.config.Region)
	}
	return running, nil
}

// managementToken reads the secret that the task's definition names.
func (a *account) managementToken(ctx context.Context, task *serverTask) (string, error) {
	var out struct {
		TaskDefinition struct {
			ContainerDefinitions []struct {
				Environment []struct{ Name, Value string }
			}
		}
	}
	if err := a.ecs.JSON(ctx, awsapi.ECS+"DescribeTaskDefinition", object{"taskDefinition": task.TaskDefinitionArn}, &out); err != nil {
		return "", err
	}
	for _, container := range out.TaskDefinition.ContainerDefinitions {
		for _, variable := range container.Environment {
			var config struct {
				Secrets struct{ ManagementToken string }
			}
			known := variable.Name == ecsserver.PlaneVariable || variable.Name == ecsserver.ConfigVariable
			if !known || json.Unmarshal([]byte(variable.Value), &config) != nil {
				continue
			}
			var secret struct{ SecretString string }
			err := a.secrets.JSON(ctx, "secretsmanager.GetSecretValue", object{"SecretId": config.Secrets.ManagementToken}, &secret)
			return strings.TrimSpace(secret.SecretString), err
		}
	}
	return "", fmt.Errorf("the task definition %s has no environment variable %s", task.TaskDefinitionArn, ecsserver.PlaneVariable)
}

// forward opens a local port that leads to a port of the task, or of a host that the task reaches.
func (a *account) forward(ctx context.Context, task *serverTask, host string, port, localPort int) (
	stop func(), closed <-chan struct{}, err error,
) {
	local := net.JoinHostPort("127.0.0.1", strconv.Itoa(localPort))
	listener, err := net.Listen("tcp", local) // else another program would get the token
	if err != nil {
		return nil, nil, fmt.Errorf("%w; choose another local port with -port or -service-port", err)
	}
	_ = listener.Close()
	parameters := map[string][]string{"portNumber": {strconv.Itoa(port)}, "localPortNumber": {strconv.Itoa(localPort)}}
	request := object{"DocumentName": "AWS-StartPortForwardingSession", "Parameters": parameters}
	if host != "" {
		request["DocumentName"], parameters["host"] = "AWS-StartPortForwardingSessionToRemoteHost", []string{host}
	}
	for _, c := range task.Containers {
		if c.Name == "consul" {
			request["Target"] = "ecs:" + path.Base(task.ClusterArn) + "_" + path.Base(task.TaskArn) + "_" + c.RuntimeID
		}
	}
	var response json.RawMessage
	if err := a.ssm.JSON(ctx, awsapi.SSM+"StartSession", request, &response); err != nil {
		return nil, nil, err
	}
	requestJSON, err := json.Marshal(request)
	if err != nil {
		return nil, nil, err
	}
	// The arguments of the AWS CLI. The response has the session's token, so it is in the environment.
	const variable = "AWS_SSM_START_SESSION_RESPONSE"
	cmd := exec.Command(plugin, variable, a.config.Region, "StartSession", "", string(requestJSON), a.ssm.Endpoint())
	var output bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), variable+"="+string(response)), &output, &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for the user's command
	if err := cmd.Start(); err != nil {
		return nil, nil, err
	}
	exited := make(chan struct{})
	go func() { _ = cmd.Wait(); close(exited) }() // its output has the reason
	stop = func() {
		_ = cmd.Process.Signal(os.Interrupt) // with which it ends the session
		defer time.AfterFunc(5*time.Second, func() { _ = cmd.Process.Kill() }).Stop()
		<-exited
	}
	if !awaitPort(local, exited) {
		stop()
		return nil, nil,
			fmt.Errorf("%s did not open the tunnel at %s (a plugin version newer than 1.2.497 is required): %s", plugin, local,
				bytes.TrimSpace(output.Bytes()))
	}
	return stop, exited, nil
}

func awaitPort(address string, exited <-chan struct{}) bool {
	for deadline := time.Now().Add(openTimeout); time.Now().Before(deadline); {
		if conn, err := net.DialTimeout("tcp", address, time.Second); err == nil {
			_ = conn.Close()
			return true
		}
		select {
		case <-exited:
			return false
		case <-time.After(100 * time.Millisecond):
		}
	}
	return false
}
