package task

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/task/taskenv"
)

const (
	updateTimeout  = 5 * time.Second  // timeout of an update of checks
	removalTimeout = 10 * time.Second // timeout of the logout, and of the deregistration; the sum is less than the default stopTimeout of ECS
)

// syncer is health-sync for a task with a client agent.
type syncer struct {
	inTask
	waits backoff.Backoff // between reads of the metadata

	mu    sync.Mutex // guards agent, which changes with the token
	agent *api.Client

	sent       map[string]string // last ECS status sent to the agent, by container
	portStatus string            // last status sent for the check of the port; "" if unknown
}

// healthSync reports the health of containers until SIGTERM. Then it sets all checks to critical and logs out the
// tokens of the task.
func healthSync(ctx context.Context, env *command.Env, args []string) error {
	if err := taskenv.NoArguments(args); err != nil {
		return err
	}
	in, err := configured(env)
	if err != nil {
		return err
	}
	in.detectKind(ctx, agentWait)
	if in.Config.Dataplane {
		return newCatalogSync(in).run(ctx, env.Signals)
	}
	s := &syncer{inTask: in, waits: taskenv.MetadataWaits, sent: map[string]string{}}
	if err := s.connect(); err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	go s.awaitTerm(running, env.Signals, stop)
	if err := s.ReadTask(running); err != nil {
		if running.Err() == nil {
			return err
		}
		return s.shutdown(ctx)
	}
	var renewing sync.WaitGroup
	if s.Config.ConsulLogin.Enabled {
		r := s.renewal()
		renewing.Go(func() { r.run(running) })
	}
	s.reportHealth(running)
	renewing.Wait() // a renewal after the logout would create a new token
	return s.shutdown(ctx)
}

// awaitTerm calls stop at the first SIGTERM. SIGINT ends the process as usual.
func (t *inTask) awaitTerm(ctx context.Context, signals <-chan os.Signal, stop func()) {
	for {
		select {
		case sig := <-signals:
			switch sig {
			case syscall.SIGTERM:
				t.Log.Info("signal received, draining: the task's health checks will be set to critical", "signal", sig.String())
				stop()
				return
			case syscall.SIGINT:
				os.Exit(1)
			}
		case <-ctx.Done():
			return
		}
	}
}

// connect creates the client for the agent with the current service token.
func (s *syncer) connect() error {
	var token logging.Secret
	if s.Config.ConsulLogin.Enabled {
		var err error
		if token, err = taskenv.ReadToken(s.Config.BootstrapDir, taskenv.ServiceTokenFile); err != nil {
			return fmt.Errorf("constructing consul client: %w", err)
		}
	}
	agent, err := taskenv.AgentClient(token)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.agent = agent
	return nil
}

func (s *syncer) client() *api.Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.agent
}

// reportHealth sends changes of the containers' health and of the application's port to the agent, until ctx is done.
func (s *syncer) reportHealth(ctx context.Context) {
	port := s.newPortProbe()
	opened := port.opened(ctx)
	s.reportTask(ctx, s.Task) // read at the start
	for {
		s.reportPort(ctx, port)
		select {
		case <-ctx.Done():
			return
		case <-opened:
			opened = nil
		case <-time.After(s.waits.Next()):
		}
		if len(s.Config.HealthSyncContainers) == 0 {
			continue
		}
		task, err := s.Metadata.Task(ctx)
		if err != nil {
			s.Log.Error("unable to get task metadata from ECS; retrying", logging.Err, err)
			continue
		}
		s.reportTask(ctx, task)
	}
}

// reportPort sends the changed state of the application's port to the agent.
func (s *syncer) reportPort(ctx context.Context, port *portProbe) {
	if port == nil {
		return
	}
	open, status := port.open(ctx), api.HealthPassing
	if !open {
		status = api.HealthCritical
		s.waits.Reset()
	}
	if ctx.Err() != nil || status == s.portStatus {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), updateTimeout) // as in reportContainer
	defer cancel()
	var err error
	if s.portStatus == "" { // until now the agent runs the check
		err = s.register(ctx, s.client())
	}
	output := portOutput(port.port, open)
	if err == nil {
		err = s.updateCheck(ctx, portCheckID(serviceID(s.Config, s.Task)), status, output)
	}
	if err != nil {
		s.portStatus = ""
		s.Log.Warn("failed to update the health check of the application's port; retrying", logging.Err, err)
		return
	}
	s.portStatus = status
	s.Log.Info("application port check updated in Consul", "status", status, "output", output)
}

func (s *syncer) reportTask(ctx context.Context, task *taskmeta.Task) {
	for _, name := range s.Config.HealthSyncContainers {
		if ctx.Err() == nil {
			s.reportContainer(ctx, name, task.Container(name))
		}
	}
	if !allHealthy(task, s.Config.HealthSyncContainers) {
		s.waits.Reset() // poll fast while the task is unhealthy
	}
}

// allHealthy reports whether the ECS status of all containers is HEALTHY.
func allHealthy(task *taskmeta.Task, containers []string) bool {
	return !slices.ContainsFunc(containers, func(name string) bool { return healthOf(task, name) != taskmeta.Healthy })
}

// reportContainer sends the changed health of a container to the agent. A missing container is unhealthy.
func (s *syncer) reportContainer(ctx context.Context, name string, c *taskmeta.Container) {
	health := taskmeta.Health{Status: "UNHEALTHY"}
	if c != nil {
		health = c.Health
	}
	if last, sent := s.sent[name]; sent && last == health.Status {
		return
	}
	status := api.HealthCritical
	if health.Status == taskmeta.Healthy {
		status = api.HealthPassing
	}
	// ctx must not cancel an update: a canceled update could be applied after shutdown has set the checks to critical.
	if err := s.update(context.WithoutCancel(ctx), name, status, health.Status); err != nil {
		delete(s.sent, name) // the agent may have applied the update
		s.Log.Warn("failed to update Consul health status; retrying", "container", name, logging.Err, err)
		return
	}
	s.sent[name] = health.Status
	if c == nil {
		s.Log.Info("container health check updated in Consul for missing container: set to critical because ECS does not list the container",
			"container", name)
		return
	}
	s.Log.Info("container health check updated in Consul",
		"name", name, "status", health.Status, "statusSince", health.StatusSince, "exitCode", health.ExitCode)
}

func (s *syncer) update(ctx context.Context, container, status, seen string) error {
	id := syncCheckID(serviceID(s.Config, s.Task), container)
	return s.updateCheck(ctx, id, status, fmt.Sprintf("ECS health status is %q for task %q", seen, id))
}

func (s *syncer) updateCheck(ctx context.Context, id, status, output string) error {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	opts := (&api.QueryOptions{Namespace: s.Config.Service.Namespace, Partition: s.Config.Service.Partition}).WithContext(ctx)
	return s.client().Agent().UpdateTTLOpts(id, output, status, opts)
}

// shutdown sets every check to critical and logs out the service token and then the agent's token. The agent leaves at
// the same time and may reject updates, so the updates have a timeout that leaves time for the logouts.
func (s *syncer) shutdown(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	if s.Task != nil { // without the metadata, no check was updated
		s.makeCritical(ctx)
	}
	return s.logOut(ctx)
}

// stoppingOutput returns the output of a check that is critical because the task stops, which the overview does not report.
func stoppingOutput() string {
	return "ECS is shutting down the task" + catalog.StoppingSince + time.Now().UTC().Format(time.RFC3339)
}

func (s *syncer) makeCritical(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	if s.portStatus != "" {
		if err := s.updateCheck(ctx, portCheckID(serviceID(s.Config, s.Task)), api.HealthCritical, stoppingOutput()); err != nil {
			s.Log.Warn("failed to set the application's port check to critical during shutdown", logging.Err, err)
		}
	}
	for _, name := range s.Config.HealthSyncContainers {
		if err := s.update(ctx, name, api.HealthCritical, api.HealthCritical); err != nil {
			s.Log.Warn("failed to set Consul health status to critical during shutdown", "container", name, logging.Err, err)
			continue
		}
		s.Log.Info("set Consul health status to critical", "container", name)
	}
}

// logOut logs out the service token and the agent's token.
func (s *syncer) logOut(ctx context.Context) error {
	if !s.Config.ConsulLogin.Enabled {
		return nil
	}
	var failed []error
	for _, file := range []string{taskenv.ServiceTokenFile, taskenv.ClientTokenFile} {
		err := s.RetryFor(ctx, removalTimeout, "logout failed", func(ctx context.Context) error { return logout(ctx, s.Config, file) })
		if err == nil {
			s.Log.Info("logged out", "file", file)
			continue
		}
		failed = append(failed, err)
	}
	return errors.Join(failed...)
}
