package task

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// agentWait is how long a task waits for a sign of its client agent, whose container starts together with mesh-init.
const agentWait = 5 * time.Second

// detectKind switches to the configuration of a task without a client agent if the configuration fits both kinds of
// tasks, and there is no sign of an agent.
func (t *inTask) detectKind(ctx context.Context, wait time.Duration) {
	other := ecsconfig.WithoutAgent(t.Getenv)
	if other == nil {
		return
	}
	if t.hasFile(dataplaneFile) || other.GRPCCA != "" || !t.awaitAgent(ctx, wait) {
		t.Log.Info("no client agent detected in this task; connecting directly to the servers", "hosts", other.ConsulServers.Hosts)
		t.Config = other
	}
}

// awaitAgent reports whether the task shows a sign of a client agent within wait.
func (t *inTask) awaitAgent(ctx context.Context, wait time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for pause := (backoff.Backoff{First: 200 * time.Millisecond, Last: time.Second}); ; {
		if t.hasAgentFiles() || t.hasAgentContainer(ctx) || agentResponds(ctx) {
			return true
		}
		if !pause.Wait(ctx) {
			return false
		}
	}
}

// hasAgentFiles reports whether the agent's container has written a file, or is expected to write the CA certificate.
func (t *inTask) hasAgentFiles() bool {
	return t.hasFile(taskenv.BootstrapFile) || t.hasFile(agentDefaults) || t.hasFile(rpcCAFile) ||
		t.Config.ConsulCACertFile == filepath.Join(t.Config.BootstrapDir, httpsCAFile)
}

func (t *inTask) hasFile(name string) bool {
	_, err := os.Stat(filepath.Join(t.Config.BootstrapDir, name))
	return err == nil
}

func (t *inTask) hasAgentContainer(ctx context.Context) bool {
	metadata, err := taskmeta.FromEnv(t.Getenv)
	if err != nil {
		return false
	}
	task, err := metadata.Task(ctx)
	return err == nil && task.Container(taskenv.AgentContainer) != nil
}

func agentResponds(ctx context.Context) bool {
	agent, err := taskenv.AgentClient("")
	if err == nil {
		_, err = agent.Status().LeaderWithQueryOptions((&api.QueryOptions{}).WithContext(ctx))
	}
	return err == nil || errors.As(err, new(api.StatusError))
}
