package task

import (
	"context"
	"log/slog"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// inTask has the configuration, the log and the metadata client of a command in a task.
type inTask struct {
	config   *ecsconfig.Config // nil for commands with flags instead
	log      *slog.Logger
	getenv   func(string) string
	metadata *taskmeta.Client // set by readTask, like task
	task     *taskmeta.Task
}

// configured reads the task's configuration and creates the logger.
func configured(env *command.Env) (inTask, error) {
	config, err := ecsconfig.FromEnv(env.Getenv)
	if err != nil {
		return inTask{}, err
	}
	if config.ConsulLogin.Enabled {
		request := loginRequest{meta: map[string]string{}}
		if err := request.extra(config.ConsulLogin.ExtraLoginFlags); err != nil {
			return inTask{}, err
		}
		request.servers.use(config)
	}
	log, err := newLog(env, config.LogLevel)
	return inTask{config: config, log: log, getenv: env.Getenv}, err
}

// readTask reads the metadata of the current task. It retries until ctx is done, because the endpoint is slow while
// many tasks of a machine start.
func (t *inTask) readTask(ctx context.Context) error {
	var err error
	if t.metadata, err = taskmeta.FromEnv(t.getenv); err != nil {
		return err
	}
	return retry(ctx, t.log, "unable to get task metadata", func(ctx context.Context) (err error) {
		t.task, err = t.metadata.Task(ctx)
		return err
	})
}

// registration returns the registrations of the task, with the region and the availability zone in which it runs.
func (t *inTask) registration() (registration, error) {
	r, err := newRegistration(t.config, t.task)
	if err != nil {
		return r, err
	}
	region, err := t.region()
	if err != nil {
		return r, nil // its calls are not limited to near instances
	}
	for _, one := range []*api.AgentServiceRegistration{r.service, r.proxy} {
		if one != nil {
			one.Locality = &api.Locality{Region: region, Zone: t.task.AvailabilityZone}
		}
	}
	return r, nil
}

// region returns the AWS region in the environment, or in the task's ARN.
func (t *inTask) region() (string, error) {
	if region := t.getenv("AWS_REGION"); region != "" {
		return region, nil
	}
	return t.task.Region()
}
