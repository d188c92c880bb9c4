package task

import (
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// inTask is the environment of the commands that run beside an application.
type inTask struct{ taskenv.Env }

// configured reads the task's configuration, including the servers in extraLoginFlags.
func configured(env *command.Env) (inTask, error) {
	e, err := taskenv.Load(env)
	if err != nil {
		return inTask{}, err
	}
	if e.Config.ConsulLogin.Enabled {
		request := loginRequest{meta: map[string]string{}}
		if err := request.extra(e.Config.ConsulLogin.ExtraLoginFlags); err != nil {
			return inTask{}, err
		}
		request.servers.use(e.Config)
	}
	return inTask{e}, nil
}

// registration returns the registrations of the task, with the region and the availability zone in which it runs.
func (t *inTask) registration() (registration, error) {
	r, err := newRegistration(t.Config, t.Task)
	if err != nil {
		return r, err
	}
	region, err := t.Region()
	if err != nil {
		return r, nil // its calls are not limited to near instances
	}
	for _, one := range []*api.AgentServiceRegistration{r.service, r.proxy} {
		if one != nil {
			one.Locality = &api.Locality{Region: region, Zone: t.Task.AvailabilityZone}
		}
	}
	return r, nil
}
