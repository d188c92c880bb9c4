package dev

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// TaskFile is a task definition of the user.
type TaskFile struct {
	Definition string
	Settings   string // a file for -config of lictor task-definition; may be empty
}

// ownTask is a task of the user.
type ownTask struct {
	TaskFile
	service
	launchType string // empty is Fargate
}

var serviceName = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]{0,48}[a-z0-9])?$`)

// readOwnTasks names the user's services after their families, before anything is started.
func (w *world) readOwnTasks() error {
	for _, file := range w.opts.Tasks {
		text, err := textfile.Read(file.Definition)
		if err != nil {
			return fmt.Errorf("-task: %w", err)
		}
		var parsed struct {
			Family         string
			TaskDefinition struct{ Family string } // of describe-task-definition
		}
		if err := json.Unmarshal(strict.RemoveComments([]byte(text)), &parsed); err != nil {
			return fmt.Errorf("-task: %s is not a task definition in JSON: %w", file.Definition, err)
		}
		name := strings.ToLower(cmp.Or(parsed.Family, parsed.TaskDefinition.Family))
		if !serviceName.MatchString(name) {
			return fmt.Errorf("-task: %s: the family %q must be a valid service name of at most 50 characters", file.Definition, name)
		}
		if slices.ContainsFunc(w.own, func(t *ownTask) bool { return t.name == name }) {
			return fmt.Errorf("-task: two definitions have the family %q", name)
		}
		w.own = append(w.own, &ownTask{TaskFile: file, service: service{name: name, namespace: "default", dir: w.file("task-" + name)}})
	}
	return nil
}

// role returns the name of the task's role, which differs from those of the demo.
func (t *ownTask) role() string { return "own-" + t.name }

// proxy returns the proxy that the settings select, or "". Errors in them are left to lictor task-definition.
func (f TaskFile) proxy() string {
	text, _ := textfile.Read(f.Settings)
	settings, err := strict.File([]byte(text))
	if err != nil {
		return ""
	}
	for key, value := range settings.At {
		if name, ok := value.(string); ok && strings.EqualFold(key, "proxy") {
			return name
		}
	}
	return ""
}

// runOwnTasks starts the user's tasks instead of the demo's, and prints how to use them.
func (w *world) runOwnTasks(ctx context.Context) error {
	if err := w.setUp(ctx); err != nil {
		return err
	}
	w.report.section("Your tasks")
	steps := []step{{"register the ECS cluster's node", w.registerClusterNode},
		{"start the ECS emulator", func(ctx context.Context) (string, error) {
			if err := w.startECS(); err != nil {
				return "", err
			}
			if err := w.startDocker(ctx, os.Getenv("DOCKER_HOST")); err != nil || w.containers != nil {
				return "tasks run in containers", err
			}
			return "tasks run as local processes", nil
		}}}
	for _, t := range w.own {
		steps = append(steps, step{"start " + t.name, func(ctx context.Context) (string, error) { return w.startOwnTask(ctx, t) }})
	}
	for _, t := range w.own {
		steps = append(steps, step{t.name + " runs", func(ctx context.Context) (string, error) { return w.watchOwnTask(ctx, t) }})
	}
	if err := w.report.do(ctx, steps...); err != nil {
		return err
	}
	var tasks strings.Builder
	for _, t := range w.own {
		fmt.Fprintf(&tasks, "  %s at %s: %s\n", t.name, t.task.IPv4, t.task.LogFile("*"))
		go func() { // ends with ctx
			select {
			case <-t.task.Done():
				w.report.notice(fmt.Sprintf("The task of %s has stopped: %s", t.name, t.task.Reason()))
			case <-ctx.Done():
			}
		}()
	}
	_, err := fmt.Fprintf(w.opts.Out, ownInstructions, &tasks, shellquote.Command(".", w.file("env")))
	return err
}

const ownInstructions = `
Your tasks, and the logs of their containers:
%s
Calls are denied until an intention allows them. In another terminal:
  %s
  consul intention create CALLER SERVICE
`

func (w *world) startOwnTask(ctx context.Context, t *ownTask) (string, error) {
	err := w.defineOwnTask(ctx, t)
	if err != nil {
		return "", err
	}
	spec := w.taskSpec(t.definition)
	spec.LaunchType = t.launchType
	if w.containers == nil {
		spec.Environment = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME")}
	}
	if t.task, err = cmp.Or(w.containers, w.tasks).Run(spec); err != nil {
		return "", err
	}
	return "task " + t.task.ID[:8], t.await(ctx, sidecar, taskdef.ConditionHealthy)
}

// watchOwnTask returns an error if a task stops before it is healthy, or within two seconds. An application that is not healthy
// yet is no error: it may be waiting for an intention.
func (w *world) watchOwnTask(ctx context.Context, t *ownTask) (string, error) {
	began := time.Now()
	watch, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	unhealthy := until(watch, func(ctx context.Context) error {
		if t.task.Reason() != "" {
			return nil
		}
		e, err := w.instance(ctx, &t.service, t.name)
		if err == nil && (e == nil || e.Checks.AggregatedStatus() != api.HealthPassing || time.Since(began) < 2*time.Second) {
			err = errors.New("not healthy")
		}
		return err
	})
	switch {
	case t.task.Reason() != "":
		return "", t.stopError()
	case unhealthy != nil:
		return "but it is not healthy yet", ctx.Err()
	}
	return "healthy in the catalog", nil
}

// stopError describes why the task has stopped.
func (t *ownTask) stopError() error {
	err := errors.New("the task has stopped: " + t.task.Reason())
	for _, c := range t.definition.Containers {
		if state := t.task.Container(c.Name); state.Known == awslocal.Stopped && (state.ExitCode != 0 || c.Name != sidecar && c.Name != drain) {
			err = errors.Join(err, fmt.Errorf("container %s exited with code %d; %s", c.Name, state.ExitCode, t.logOf(c.Name)))
		}
	}
	return err
}

// defineOwnTask adds the mesh to the user's definition, with the roles, secrets and servers of this run.
func (w *world) defineOwnTask(ctx context.Context, t *ownTask) error {
	ports, err := freeport.Take(3)
	if err := errors.Join(err, os.MkdirAll(t.dir, 0o700)); err != nil {
		return err
	}
	t.public, t.http, t.admin = ports[0], ports[1], ports[2]
	ca := secretPrefix + "consul-ca-cert"
	args := append([]string{
		"task-definition", "-config", t.Settings, "-service", t.name,
		"-task-role", "arn:aws:iam::" + account + ":role/consul-ecs/" + t.role(),
		"-execution-role", "arn:aws:iam::" + account + ":role/execution",
		"-partition", demoPartition, "-namespace", t.namespace, "-public-listener-port", strconv.Itoa(t.public), "-shutdown-delay", "0s",
		"-server-addr", "https://" + w.https(), "-ca-secret", ca, "-https-ca-secret", ca,
		"-login=true", "-service-method", serviceMethod, "-consul-ecs-image", "consul-ecs",
	}, w.sidecarFlags()...)
	if proxy := t.proxy(); proxy != "" {
		args = append(args, "-proxy", proxy) // -envoy sets only the default
	}
	text, err := w.tools.run(ctx, nil, "lictor", append(args, t.Definition)...)
	switch {
	case err != nil:
		return err
	case w.containers != nil:
		t.definition, err = taskdef.Parse([]byte(text))
	default:
		t.definition, err = w.adaptDefinition(&t.service, text)
	}
	if err != nil {
		return err
	}
	for i := range t.definition.Containers {
		if c := &t.definition.Containers[i]; c.Name == sidecar {
			err = errors.Join(err, w.adaptOwnSidecar(t, c))
		} else if c.Name != drain {
			err = errors.Join(err, w.adaptOwnContainer(c))
		}
	}
	return err
}

// adaptOwnSidecar refuses or reports the settings that this run cannot provide.
func (w *world) adaptOwnSidecar(t *ownTask, c *taskdef.Container) error {
	if c.Getenv("CONSUL_ECS_TRANSPARENT") == "true" {
		t.launchType = taskdef.EC2
	}
	switch {
	case w.containers != nil:
	case c.Getenv("CONSUL_ECS_NAME_PORTS") != "":
		return errors.New("name_ports requires containers, because local processes share this machine's hosts file: use -docker, " +
			"or replace name_ports with upstreams")
	case t.launchType == taskdef.EC2:
		return errors.New("transparent requires containers, because local processes share this machine's network: use -docker")
	}
	if c.Image == envoyImage && !w.envoy && !w.hasEnvoyImage {
		w.report.notice(t.name + " gets the built-in proxy instead of Envoy: use -envoy.")
		c.Image = "consul-ecs"
		setVariable(c, "CONSUL_ECS_PROXY", "builtin")
	}
	return nil
}

// adaptOwnContainer takes the secrets of a container from the environment. Without Docker its command runs in the current directory.
func (w *world) adaptOwnContainer(c *taskdef.Container) (err error) {
	for _, s := range c.Secrets {
		value, set := os.LookupEnv(s.Name)
		if !set {
			return fmt.Errorf("container %q uses the secret %s, which the local AWS does not have: "+
				"export an environment variable with that name", c.Name, s.Name)
		}
		c.Environment = append(c.Environment, taskdef.NameValue{Name: s.Name, Value: value})
	}
	c.Secrets = nil
	if w.containers != nil {
		return nil
	}
	if len(c.EntryPoint)+len(c.Command) == 0 {
		return fmt.Errorf("container %q has neither entryPoint nor command: set one to run it as a local process, "+
			"or use -docker to run its image", c.Name)
	}
	c.WorkingDirectory, err = filepath.Abs(".")
	return err
}
