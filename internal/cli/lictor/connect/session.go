package connect

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/ecsserver"
)

type object = map[string]any

// account calls AWS with the operator's credentials.
type account struct {
	config            aws.Config
	ecs, ssm, secrets *awsapi.Service
	warnings          io.Writer // for what happens to an open tunnel
	timeouts          timeouts
}

// timeouts are the times of the search for a server.
type timeouts struct {
	open, openLast time.Duration // of the plugin's start, if there is another server and if there is none
	probe          time.Duration // of the first request
	poll           time.Duration // between requests to ECS
	reopen         time.Duration // of the search after a server was lost
}

var defaultTimeouts = timeouts{
	open: 20 * time.Second, openLast: time.Minute, probe: 10 * time.Second, poll: 10 * time.Second, reopen: 3 * time.Minute,
}

func openAccount(ctx context.Context, env *command.Env, config aws.Config) (a *account, err error) {
	a = &account{config: config, warnings: env.Err, timeouts: defaultTimeouts}
	if a.ecs, err = awsapi.New(ctx, config, "ecs", ""); err != nil {
		return nil, err
	}
	if a.ssm, err = awsapi.New(ctx, config, "ssm", ""); err != nil {
		return nil, err
	}
	a.secrets, err = awsapi.New(ctx, config, "secretsmanager", "")
	return a, err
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
			known := variable.Name == ecsserver.PlaneVariable || variable.Name == "LICTOR_SERVER" // of 0.7.0's module servers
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

// session is a call of StartSession. The response has the session's token.
type session struct {
	request, response json.RawMessage
	id                string
}

func (a *account) startSession(ctx context.Context, task *serverTask, localPort int) (*session, error) {
	parameters := map[string][]string{"portNumber": {strconv.Itoa(apiPort)}, "localPortNumber": {strconv.Itoa(localPort)}}
	request := object{"DocumentName": "AWS-StartPortForwardingSession", "Parameters": parameters}
	for _, c := range task.Containers {
		if c.Name == "consul" {
			request["Target"] = "ecs:" + path.Base(task.ClusterArn) + "_" + task.id() + "_" + c.RuntimeID
		}
	}
	encoded, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}

	s := &session{request: encoded}
	if err := a.ssm.JSON(ctx, awsapi.SSM+"StartSession", request, &s.response); err != nil {
		return nil, err
	}
	var response struct{ SessionID string }
	if err := json.Unmarshal(s.response, &response); err != nil {
		return nil, fmt.Errorf("StartSession: %w", err)
	}
	s.id = response.SessionID
	return s, nil
}

// terminateSession ends a session that the plugin may have left: it only notifies the task's agent, and only over a working channel.
func (a *account) terminateSession(ctx context.Context, s *session) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	_ = a.ssm.JSON(ctx, awsapi.SSM+"TerminateSession", object{"SessionId": s.id}, new(any)) // else it ends at its idle timeout
}
