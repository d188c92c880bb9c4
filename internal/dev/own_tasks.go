package dev

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// TaskFile is a task definition of the user.
type TaskFile struct {
	Definition string // a file with a task definition, or with only its containers
	Settings   string // a file for -config of lictor task-definition; may be empty
}

// ownTask is a task of the user.
type ownTask struct {
	TaskFile
	service
	launchType string   // empty is Fargate
	calls      []string // the services that it calls in services.yaml
	generated  string   // the output of lictor task-definition
	isJob      bool     // it has no port, so it gets no ECS service
	history    taskHistory
}

var serviceName = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]{0,48}[a-z0-9])?$`)

// readOwnTasks names the user's services, before anything is started.
func (w *world) readOwnTasks() error {
	if err := w.readServicesFile(); err != nil {
		return err
	}
	for _, file := range w.opts.Tasks {
		t, err := w.readOwnTask(file)
		if err != nil {
			return fmt.Errorf("-task: %w", err)
		}
		if slices.ContainsFunc(w.own, func(other *ownTask) bool { return other.name == t.name }) {
			return fmt.Errorf("-task: two definitions have the family %q", t.name)
		}
		w.own = append(w.own, t)
	}
	return nil
}

func (w *world) readOwnTask(file TaskFile) (*ownTask, error) {
	text, err := textfile.Read(file.Definition)
	if err != nil {
		return nil, err
	}
	var parsed struct {
		Family         string
		TaskDefinition struct{ Family string } // of describe-task-definition
	}
	var containers []json.RawMessage // as in container_definitions of Terraform
	origin, rename := "the family", "change the family"
	data := strict.RemoveComments([]byte(text))
	if bytes.HasPrefix(bytes.TrimSpace(data), []byte("[")) {
		parsed.Family, _, _ = strings.Cut(filepath.Base(file.Definition), ".")
		origin, rename = "the file's name", "rename the file"
		err = json.Unmarshal(data, &containers)
	} else {
		err = json.Unmarshal(data, &parsed)
	}
	if err != nil {
		return nil, fmt.Errorf("%s is not a task definition in JSON: %w", file.Definition, err)
	}

	name := strings.ToLower(cmp.Or(parsed.Family, parsed.TaskDefinition.Family))
	if service := file.setting("service"); service != "" && w.servicesFile != nil {
		name, origin, rename = service, "the service", "change service in "+file.Settings
	}
	if !serviceName.MatchString(name) {
		return nil, fmt.Errorf("%s: %s %q must be a valid service name of at most 50 characters", file.Definition, origin, name)
	}
	t := &ownTask{TaskFile: file, service: service{name: name, namespace: "default", dir: w.file("task-" + name)}}
	if w.servicesFile != nil {
		described := w.servicesFile.Service(name)
		if described == nil {
			return nil, fmt.Errorf("%s: %s has no service %q: add it there, %s, or name the service with -task-config",
				file.Definition, w.servicesFile.Path, name, rename)
		}
		t.calls = described.Calls
	}
	if containers == nil {
		return t, nil
	}

	t.Definition = w.file("task-" + name + ".json")
	data, err = json.Marshal(map[string]any{"family": name, "containerDefinitions": containers})
	if err != nil {
		return nil, err
	}
	return t, os.WriteFile(t.Definition, data, 0o600)
}

// role returns the name of the task's role, which differs from those of the demo.
func (t *ownTask) role() string { return "own-" + t.name }

// setting returns a string of the settings, or "".
func (f TaskFile) setting(name string) string {
	text, _ := f.value(name).(string)
	return text
}

// value returns a value of the settings, or nil. Errors in them are left to lictor task-definition.
func (f TaskFile) value(name string) any {
	text, _ := textfile.Read(f.Settings)
	settings, err := strict.File([]byte(text))
	if err != nil {
		return nil
	}
	for key, value := range settings.At {
		if strings.EqualFold(key, name) {
			return value
		}
	}
	return nil
}

// runOwnTasks starts the user's tasks instead of the demo's, and prints how to use them.
func (w *world) runOwnTasks(ctx context.Context) error {
	if err := w.setUp(ctx); err != nil {
		return err
	}
	w.report.section("Your tasks")
	err := w.report.do(ctx,
		step{"register the ECS cluster's node", w.registerClusterNode},
		step{"lictor task-definition", w.generateOwnTasks},
		step{"start the ECS emulator", w.startOwnECS},
		step{"start the controller", w.startController},
	)
	if err != nil {
		return err
	}
	for _, group := range startOrder(w.own) {
		var starts, watches []step
		for _, t := range group {
			starts = append(starts, step{"start " + t.name, func(ctx context.Context) (string, error) { return w.startOwnTask(ctx, t) }})
			watches = append(watches, step{t.name + " runs", func(ctx context.Context) (string, error) { return w.watchOwnTask(ctx, t) }})
		}
		if err := w.report.do(ctx, slices.Concat(starts, watches)...); err != nil {
			return err
		}
	}
	w.report.notice(w.ownInstructions()) // not in the middle of a task's notice
	return nil
}

func (w *world) ownInstructions() string {
	text := "\nYour tasks, and the logs of their containers:\n"
	for _, t := range w.own {
		text += fmt.Sprintf("  %s at %s: %s\n", t.name, t.task.IPv4, t.task.LogFile("*"))
	}
	if i := slices.IndexFunc(w.own, func(t *ownTask) bool { return t.isJob }); i >= 0 {
		text += fmt.Sprintf(jobInstructions, shellquote.Command(".", w.file("people.env")), clusterName, w.own[i].definition.Family)
	}
	env := shellquote.Command(".", w.file("env"))
	if w.opts.Mesh == "" {
		text += fmt.Sprintf(intentionInstructions, env)
	} else {
		text += fmt.Sprintf(meshInstructions, w.opts.Mesh, env)
	}
	return strings.TrimSuffix(text, "\n")
}

const jobInstructions = `
To run a job again, in another terminal:
  %s
  aws --profile user ecs run-task --cluster %s --task-definition %s
`

const intentionInstructions = `
Calls are denied until an intention allows them. In another terminal:
  %s
  consul intention create CALLER SERVICE
`

const meshInstructions = `
Calls are denied unless %s allows them. To check one, in another terminal:
  %s
  lictor explain CALLER SERVICE
`

// generateOwnTasks adds the mesh to the user's definitions, with the roles, secrets and servers of this run.
func (w *world) generateOwnTasks(ctx context.Context) (string, error) {
	for _, t := range w.own {
		if err := w.generateOwnTask(ctx, t); err != nil {
			return "", err
		}
	}
	return "adds the sidecar", nil
}

func (w *world) generateOwnTask(ctx context.Context, t *ownTask) error {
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
		"-partition", demoPartition, "-namespace", t.namespace, "-shutdown-delay", "0s",
		"-server-addr", "https://" + w.https(), "-ca-secret", ca, "-https-ca-secret", ca,
		"-login=true", "-service-method", serviceMethod, "-consul-ecs-image", "consul-ecs",
	}, w.sidecarFlags()...)
	if proxy := t.setting("proxy"); proxy != "" {
		args = append(args, "-proxy", proxy) // -envoy sets only the default
	}
	if w.servicesFile != nil {
		args = append(args, "-services-file", w.servicesFile.Path)
	}
	if ports, isList := t.value("name_ports").([]any); isList && len(ports) == 0 { // in -config, that would override nothing
		args = append(args, "-name-port", "none")
	}
	t.generated, err = w.tools.run(ctx, nil, "lictor", append(args, t.Definition)...)
	if failed, ok := errors.AsType[*commandError](err); ok && strings.Contains(failed.stderr, " -") { // it advises a flag
		return fmt.Errorf("%s: %s\nA flag of lictor task-definition is a setting in a file here, such as "+
			`ports = ["http:8080", "admin:9090"] for -named-port. Name that file with -task-config after this -task`,
			t.Definition, strings.TrimSpace(failed.stderr))
	}
	if err != nil {
		return err
	}
	if t.definition, err = taskdef.Parse([]byte(t.generated)); err != nil {
		return err
	}
	t.isJob = t.sidecarSetting("CONSUL_ECS_PORT") == ""
	return nil
}

func (t *ownTask) sidecarSetting(variable string) string {
	for _, c := range t.definition.Containers {
		if c.Name == sidecar {
			return c.Getenv(variable)
		}
	}
	return ""
}

// startOwnECS decides where the user's tasks run, and adapts their definitions to that.
func (w *world) startOwnECS(ctx context.Context) (proof string, err error) {
	if err := w.startECS(); err != nil {
		return "", err
	}
	if err := w.startDocker(ctx, os.Getenv("DOCKER_HOST")); err != nil {
		return "", err
	}
	caller := slices.IndexFunc(w.own, func(t *ownTask) bool { return t.sidecarSetting("CONSUL_ECS_NAME_PORTS") != "" })
	switch {
	case w.containers != nil:
		proof = "tasks run in containers"
	case caller < 0:
		proof = "tasks run as local processes"
	default:
		proof = "each task has its own network"
		if err := w.isolateProcesses(); err != nil {
			return "", fmt.Errorf("%s calls host names, so it needs its own network and hosts file: %w. Run lictor dev as root on Linux, "+
				"or set upstreams and name_ports = [] in its -task-config", w.own[caller].name, err)
		}
	}

	for _, t := range w.own {
		if err := w.adaptOwnTask(t); err != nil {
			return "", fmt.Errorf("%s: %w", t.name, err)
		}
	}
	w.placeOwnTasks(ctx)
	return proof, nil
}

func (w *world) adaptOwnTask(t *ownTask) (err error) {
	if w.containers == nil {
		if t.definition, err = w.adaptDefinition(&t.service, t.generated); err != nil {
			return err
		}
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
	if t.launchType == taskdef.EC2 && !w.hasEngine() {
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
	if w.hasEngine() {
		return nil
	}
	if len(c.EntryPoint)+len(c.Command) == 0 {
		return fmt.Errorf("container %q has neither entryPoint nor command: set one to run it as a local process, "+
			"or use -docker to run its image", c.Name)
	}
	c.WorkingDirectory, err = filepath.Abs(".")
	return err
}
