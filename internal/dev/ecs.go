package dev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Names of the containers that are not the application.
const (
	meshInit     = "consul-ecs-mesh-init"
	consulClient = "consul-client"
	sidecarProxy = "sidecar-proxy"
	sidecar      = "consul-ecs-sidecar"
	drain        = "consul-ecs-drain"
)

const (
	envoyImage   = "consul-ecs-envoy"
	secretPrefix = "arn:aws:secretsmanager:" + region + ":" + account + ":secret:"
)

const (
	pollInterval = 100 * time.Millisecond
	taskTimeout  = time.Minute // timeout for a task to become healthy, or to stop
)

// service is an application with a task in the local ECS. All tasks have the address 127.0.0.1 and different ports.
type service struct {
	name, namespace string
	label           string // in the names of its files; each revision has another
	inContainers    bool
	broken          bool   // the application fails every request
	host            string // address of the application; 127.0.0.1 unless the task runs in containers
	dir             string // directory of the task's volume
	port, public    int    // ports of the application and of its proxy
	admin           int    // port of Envoy's admin interface
	upstream        int    // local port for the upstream
	http, grpc      int    // ports of the task's agent; with a sidecar, http is its health port
	serf            int
	env             []string // for all containers
	definition      *taskdef.Definition
	task            *taskrun.Task
}

func (s *service) clientToken() string   { return filepath.Join(s.dir, "client-token") }
func (s *service) serviceToken() string  { return filepath.Join(s.dir, "service-token") }
func (s *service) faultFile() string     { return filepath.Join(s.dir, "fault") }
func (s *service) unhealthyFile() string { return filepath.Join(s.dir, "sick") }

// startECS starts the local ECS and creates the secrets for its tasks.
func (w *world) startECS() error {
	ca, err := os.ReadFile(w.caFile())
	if err != nil {
		return err
	}
	for name, value := range map[string]string{"consul-ca-cert": string(ca), "consul-gossip-key": w.gossipKey.Reveal()} {
		if _, err := w.aws.PutSecret(account, region, name, value); err != nil {
			return err
		}
	}
	dir := w.file("tasks")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := w.shareEnvoy(); err != nil {
		return err
	}
	w.tasks, err = taskrun.New(w.aws, taskrun.Options{
		Dir: dir, HealthInterval: pollInterval, HealthBackoff: true, RunHealthCheck: w.runHealthCheck,
		Images: w.processImages(), SlowFailure: len(w.own) > 0, Bindings: proxyBindings,
	})
	return err
}

// processImages returns what stands in for the images if containers are processes.
func (w *world) processImages() map[string]taskrun.Image {
	image := taskrun.Image{Path: []string{w.tools.bin}}
	helper := taskrun.Image{Path: image.Path, EntryPoint: []string{"consul-ecs"}}
	if w.sharedBin != "" {
		helper.Path = []string{w.sharedBin, w.tools.bin}
	}
	return map[string]taskrun.Image{"app": image, "consul": image, "envoy": image, "consul-ecs": helper, envoyImage: helper}
}

// application is the user's task definition, without the containers for the mesh.
const application = `{
  "family": %[1]q,
  "cpu": "256",
  "memory": "512",
  "containerDefinitions": [{
    "name": %[1]q,
    "image": "app",
    "essential": true,
    "command": %[4]s,
    "healthCheck": {"command": ["CMD", "lictor", "demo-service", "-healthy-unless", %[2]q, %[3]q], "timeout": 60, "retries": 3, "startPeriod": 10}
  }]
}
`

// createDefinition creates the task definition of a service with lictor task-definition; more has additional arguments. The
// upstream is name.namespace, "" for none. It is for containers once there are any.
func (w *world) createDefinition(ctx context.Context, name, namespace, upstream string, more ...string) (*service, error) {
	s := &service{name: name, namespace: namespace, label: name, inContainers: w.containers != nil}
	return s, w.define(ctx, s, upstream, more...)
}

// define gives a service its ports, directory and task definition.
func (w *world) define(ctx context.Context, s *service, upstream string, more ...string) error {
	name := s.name
	s.dir = w.file("task-" + s.label)
	s.host = "127.0.0.1"
	ports, err := freeport.Take(7)
	if err != nil {
		return err
	}
	s.port, s.public, s.http, s.grpc, s.serf, s.upstream, s.admin = ports[0], ports[1], ports[2], ports[3], ports[4], ports[5], ports[6]
	if s.inContainers {
		s.host = "0.0.0.0" // until the task has an address
		s.public = sidecarPort
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	command := []string{"lictor", "demo-service", "-name", name}
	if s.broken {
		command = append(command, "-broken")
	}
	if upstream != "" {
		called, _, _ := strings.Cut(upstream, ".")
		command = append(command, "-upstream", called+"="+s.toUpstream())
	} else {
		command = append(command, "-fault-file", s.faultFile())
	}
	words, err := json.Marshal(append(command, s.application()))
	if err != nil {
		return err
	}
	file := w.file(s.label + ".json")
	if err := os.WriteFile(file, fmt.Appendf(nil, application, name, s.unhealthyFile(), s.application(), words), 0o600); err != nil {
		return err
	}
	args := []string{
		"task-definition",
		"-task-role", "arn:aws:iam::" + account + ":role/consul-ecs/" + name,
		"-execution-role", "arn:aws:iam::" + account + ":role/execution",
		"-partition", demoPartition, "-namespace", s.namespace,
		"-port", strconv.Itoa(s.port), "-public-listener-port", strconv.Itoa(s.public),
		"-server-addr", "https://" + w.https(), "-shutdown-delay", "0s", // tasks stop at once
		"-ca-secret", secretPrefix + "consul-ca-cert", "-https-ca-secret", secretPrefix + "consul-ca-cert", "-consul-ecs-image", "consul-ecs",
	}
	if upstream != "" {
		args = append(args, "-upstream", upstream+":"+strconv.Itoa(s.upstream))
	}
	text, err := w.tools.run(ctx, nil, "lictor", append(append(args, more...), file)...)
	if err != nil {
		return err
	}
	if s.inContainers {
		s.definition, err = taskdef.Parse([]byte(text))
	} else {
		s.definition, err = w.adaptDefinition(s, text)
	}
	return err
}

// agentExtra is the additional configuration of agents with a common IP address.
const agentExtra = `bind_addr   = "127.0.0.1"
client_addr = "127.0.0.1"
ports {
  http     = %d
  grpc     = %d
  server   = %d
  serf_lan = %d
  grpc_tls = -1
  dns      = -1
}
`

// envoyAdmin replaces the port of Envoy's admin interface. The agent reads its address from the metadata.
const envoyAdmin = `{"admin":{"address":{"socket_address":{"address":"127.0.0.1","port_value":%d}}},"node":{"metadata":{%q:%q}}}`

// adaptDefinition changes a task definition for a task without isolated root directory and IP address: the volume is a
// local directory, the agent has different ports, and the proxy listens on the loopback address only. Without an Envoy
// binary the built-in proxy is used; with Envoy, the admin port is changed.
func (w *world) adaptDefinition(s *service, text string) (*taskdef.Definition, error) {
	quoted := strconv.Quote(s.dir)
	text = strings.ReplaceAll(text, `"/consul`, strings.TrimSuffix(quoted, `"`))
	const port = `\"publicListenerPort\":` // a JSON string within a JSON string
	if !strings.Contains(text, strconv.Quote(sidecar)) {
		text = strings.ReplaceAll(text, port, `\"config\":{\"bind_address\":\"127.0.0.1\"},`+port)
	}
	d, err := taskdef.Parse([]byte(text))
	if err != nil {
		return nil, err
	}
	for i := range d.Volumes {
		d.Volumes[i].Host.SourcePath = s.dir
	}
	for i := range d.Containers {
		c := &d.Containers[i]
		switch c.Name {
		case consulClient:
			extra := filepath.Join(s.dir, "agent-extra.hcl")
			if err := os.WriteFile(extra, fmt.Appendf(nil, agentExtra, s.http, s.grpc, w.servers[0].server, s.serf), 0o600); err != nil {
				return nil, err
			}
			c.Command = append(c.Command, "-config-file", extra)
			c.HealthCheck.Command = []string{"CMD", "consul-ecs", "client", "-check"} // finds the agent's port, and waits for the join
		case sidecar:
			if err := s.adaptSidecar(c); err != nil {
				return nil, err
			}
		case drain:
			setVariable(c, "CONSUL_ECS_HEALTH_PORT", strconv.Itoa(s.http))
		case sidecarProxy:
			if w.envoy {
				own := fmt.Sprintf(envoyAdmin, s.admin, envoyconfig.AdminKey, loopback(s.admin))
				c.Command = append(c.Command, "--config-yaml", own, "--disable-hot-restart", "--concurrency", "1")
				continue
			}
			c.Command = append([]string{"lictor", "demo-proxy"}, c.Command[1:]...)
		}
	}
	return d, nil
}

// containersOf counts the containers that lictor task-definition has added.
func containersOf(s *service) string {
	return fmt.Sprintf("adds %d containers to the app", len(s.definition.Containers)-1)
}

// Addresses of the task's agent, application, proxy and upstream listener.
func (s *service) agent() string       { return loopback(s.http) }
func (s *service) application() string { return net.JoinHostPort(s.host, strconv.Itoa(s.port)) }
func (s *service) sidecar() string     { return loopback(s.public) }
func (s *service) toUpstream() string  { return loopback(s.upstream) }

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// taskSpec registers a task definition in the local ECS, where lictor doctor reads it, and returns a task of it.
func (w *world) taskSpec(d *taskdef.Definition) taskrun.Spec {
	return taskrun.Spec{Definition: d, Revision: w.aws.RegisterDefinition(account, region, d), Cluster: clusterName, Region: region}
}

// startServices starts a task of each service.
func (w *world) startServices(services ...*service) (err error) {
	for _, s := range services {
		spec := w.taskSpec(s.definition)
		spec.Environment = s.env
		if s.task, err = w.tasks.Run(spec); err != nil {
			return err
		}
	}
	return nil
}

// await waits until a container of the task meets a condition.
func (s *service) await(ctx context.Context, container, condition string) error {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	if err := s.task.Await(ctx, container, condition); err != nil {
		return fmt.Errorf("task %s: %w\n%s", s.name, err, s.logOf(container))
	}
	return nil
}

// logOf returns the end of a container's log.
func (s *service) logOf(container string) string {
	const most = 2048
	log := s.task.Log(container)
	return fmt.Sprintf("last lines of the log of %s:\n%s", container, log[max(0, len(log)-most):])
}

// until repeats a check until success. After the timeout the result is the last error with a different cause than the
// timeout.
func until(ctx context.Context, holds func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	var last error
	for {
		err := holds(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return last
		}
	}
}

// consulAPI returns an API client for the servers with the management token.
func (w *world) consulAPI() (*api.Client, error) {
	return api.NewClient(&api.Config{
		Address: "https://" + w.https(), Token: w.management.Reveal(), Partition: demoPartition, TLSConfig: api.TLSConfig{CAFile: w.caFile()},
	})
}

// instance returns the catalog entry of a service's task, nil if there is none.
func (w *world) instance(ctx context.Context, s *service, name string) (*api.ServiceEntry, error) {
	client, err := w.consulAPI()
	if err != nil {
		return nil, err
	}
	list, _, err := client.Health().Service(name, "", false, (&api.QueryOptions{Namespace: s.namespace}).WithContext(ctx))
	if err != nil {
		return nil, err
	}
	for _, e := range list {
		if strings.Contains(e.Service.ID, s.task.ID) {
			return e, nil
		}
	}
	return nil, nil
}

// stopServices stops tasks in the same way as ECS, and returns an error for unexpected exit codes.
func stopServices(ctx context.Context, services ...*service) (proof string, err error) {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	for _, s := range services {
		s.task.Stop("the service is scaled in")
	}
	for _, s := range services {
		select {
		case <-s.task.Done():
			err = errors.Join(err, s.checkExitCodes())
		case <-ctx.Done():
			return "", fmt.Errorf("task %s did not stop in time", s.name)
		}
	}
	return "all containers exit with 0", err
}

// checkExitCodes returns an error if a container of a stopped task had an exit code other than 0.
func (s *service) checkExitCodes() error {
	var failed []error
	for i := range s.definition.Containers {
		name := s.definition.Containers[i].Name
		if c := s.task.Container(name); c.ExitCode != 0 {
			failed = append(failed, fmt.Errorf("task %s: container %s exited with code %d\n%s", s.name, name, c.ExitCode, s.logOf(name)))
		}
	}
	return errors.Join(failed...)
}

// useOwnAgent uses both tokens of a task with the task's own agent.
func (w *world) useOwnAgent(s *service) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		for _, sink := range []string{s.clientToken(), s.serviceToken()} {
			_, err := w.tools.consul(ctx, nil, "acl", "token", "read", "-self", "-token-file", sink, "-http-addr", s.agent())
			if err != nil {
				return "", err
			}
		}
		return "on http://" + s.agent(), nil
	}
}
