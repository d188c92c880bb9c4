package task

import (
	"context"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/clientagent"
	"github.com/lictor/lictor/internal/task/lifecycle"
	"github.com/lictor/lictor/internal/task/proxysetup"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// meshInit starts the task, and writes the configuration of the other containers into the shared volume.
func meshInit(ctx context.Context, env *command.Env, args []string) error {
	return initTask(ctx, env, args, clientagent.Wait)
}

// initTask is meshInit with the time to wait for a sign of a client agent.
func initTask(ctx context.Context, env *command.Env, args []string, agentWait time.Duration) error {
	ctx, stop := taskenv.UntilTerminated(ctx, env)
	defer stop()
	life, err := loadTask(ctx, env, args, agentWait)
	if err != nil {
		return err
	}
	if life.Config.Dataplane {
		return proxysetup.New(life).StartForContainers(ctx)
	}
	return life.Start(ctx, func(context.Context) error { return nil }, func(ctx context.Context) error {
		if err := clientagent.WriteBootstrap(ctx, life.Env, life.Token.Secret()); err != nil {
			return err
		}
		return life.CopyBinary()
	})
}

// loadTask returns the task in CONSUL_ECS_CONFIG_JSON.
func loadTask(ctx context.Context, env *command.Env, args []string, agentWait time.Duration) (*lifecycle.Task, error) {
	if err := taskenv.NoArguments(args); err != nil {
		return nil, err
	}
	loaded, err := taskenv.Load(env)
	if err != nil {
		return nil, err
	}
	clientagent.DetectKind(ctx, &loaded, agentWait)
	return lifecycle.New(&loaded)
}
