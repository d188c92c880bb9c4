// Package taskrun runs the ECS tasks of a local AWS on this machine. It starts the containers of a task definition with
// the environment, secrets, volumes, dependencies, health checks and stop order of ECS.
//
// With a [Network], each task has its own network with one address, 127.0.0.1, and the ECS endpoints at 169.254.170.2.
// This needs Linux and root. Containers are then one of these:
//
//   - with an [Engine], containers of Docker from the images in the task definition;
//   - processes with their own PID namespace, host name and root directory, which is a writable copy of this machine's
//     root directory with the volumes of the task definition.
//
// Without a Network, containers are ordinary processes of this machine.
package taskrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/taskdef"
)

// ErrIsolation is the error of NewNetwork if the machine does not support namespaces for tasks.
var ErrIsolation = errors.New("tasks cannot be isolated from this machine")

// Options configures a Runner.
type Options struct {
	Dir         string           // directory for volumes and logs; default is a temporary directory that Close removes
	Network     *Network         // network for isolated tasks; nil disables isolation
	Engine      *Engine          // runs the containers, with a Network; nil runs processes of this machine
	Images      map[string]Image // by name in task definitions; unknown images are empty, or those of the Engine
	Environment []string         // NAME=value for all containers; task definitions override it
	Forward     []string         // TCP addresses of this machine, such as 127.0.0.1:8501, available at the same address in the Network of each task

	// LimitCPU limits the containers of an Engine to the cpu of their task. Their shares apply without it too. Tests that check the
	// health of many containers each second leave it off, since those checks would use up the CPU time of a small task.
	LimitCPU bool
	// RestartPeriod replaces the restartAttemptPeriod of every restart policy unless it is 0.
	RestartPeriod time.Duration
	// HealthInterval replaces the interval of every health check unless it is 0.
	HealthInterval time.Duration
	// StartInterval replaces the interval of a health check in its start period until it has passed, unless it is 0. Unlike
	// HealthInterval it does not shorten the time in which a container becomes unhealthy.
	StartInterval time.Duration
	// HealthBackoff increases the interval up to the interval in the task definition while the health of a container
	// does not change.
	HealthBackoff bool
	// SlowFailure makes a container unhealthy only after its checks have failed for as long as on ECS, whatever HealthInterval is.
	SlowFailure bool
	// RunHealthCheck runs the health check of a container in this process, with the environment of the container, and
	// reports whether it can. All others start a process, also with nil.
	RunHealthCheck func(ctx context.Context, env, command []string) (known bool, err error)
	// Bindings returns what ECS reports as the networkBindings of a container; may be nil.
	Bindings func(*taskdef.Container) []awslocal.Binding
}

// Image has the defaults and files of an image. With an Engine, the fields override the values of the engine's image;
// Environment, Path and User are ignored.
type Image struct {
	Name        string            // image of the Engine; default is the name in the task definition
	EntryPoint  []string          // for containers without an entry point in the task definition
	Command     []string          // for containers without a command and an entry point in the task definition
	Environment []string          // NAME=value
	Path        []string          // directories of this machine at the beginning of PATH
	User        string            // for containers without a user in the task definition; default is root
	Files       map[string]string // files of this machine by path in the container; for isolated tasks only
}

// Runner runs the tasks of a Server.
type Runner struct {
	server  *awslocal.Server
	options Options
	remove  bool // remove the directory at the end
	http    *http.Server

	mu          sync.Mutex // guards the fields below
	tasks       map[string]*Task
	closed      bool
	attachments []Attachment
}

// New returns a Runner for a started server. It also runs the tasks of RunTask requests.
func New(server *awslocal.Server, o Options) (*Runner, error) {
	if server.URL() == "" {
		return nil, errors.New("task runner: the local AWS is not started")
	}
	if o.Engine != nil && o.Network == nil {
		return nil, errors.New("task runner: containers need a network")
	}
	if o.Engine != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		err := o.Engine.importPause(ctx)
		if err == nil {
			err = o.Engine.removeLeftovers(context.Background()) // many containers may take longer
		}
		if err != nil {
			return nil, fmt.Errorf("task runner: %w", err)
		}
	}
	r := &Runner{server: server, options: o, http: &http.Server{Handler: server, ReadHeaderTimeout: 5 * time.Second}, tasks: map[string]*Task{}}
	var err error
	if o.Dir == "" {
		r.remove = true
		r.options.Dir, err = os.MkdirTemp("", "tasks-")
	} else {
		r.options.Dir, err = filepath.Abs(o.Dir)
	}
	if err != nil {
		return nil, fmt.Errorf("task runner: %w", err)
	}
	server.OnRunTask(func(request awslocal.RunRequest) (string, error) {
		t, err := r.Run(SpecOf(request))
		if err != nil {
			return "", err
		}
		return t.ID, nil
	})
	return r, nil
}

// Spec describes a task to run.
type Spec struct {
	awslocal.Access
	Definition *taskdef.Definition
	Revision   int               // revision of the task definition; default is 1
	Cluster    string            // default is "default"
	Region     string            // default is "us-east-1"
	Zone       string            // availability zone; default is the first one of the region
	LaunchType string            // "FARGATE" or "EC2"; default is "FARGATE"
	IPv4       string            // address of a task without isolation; default is 127.0.0.1
	Tags       map[string]string // in addition to those of the task definition
	Group      string
	StartedBy  string

	Environment []string // NAME=value for all containers; the task definition overrides it

	Start <-chan struct{} // containers start when it is closed; nil starts them immediately
}

// SpecOf returns the task that a request of the local ECS asks for.
func SpecOf(request awslocal.RunRequest) Spec {
	return Spec{
		Access: request.Access, Definition: request.Definition, Revision: request.Revision, Cluster: request.Cluster, Region: request.Region,
		Zone: request.Zone, LaunchType: request.LaunchType, Tags: request.Tags, Group: request.Group, StartedBy: request.StartedBy,
	}
}

// Run starts a task and returns after the assignment of ID and address. Use Await to wait for its containers. Errors of
// the task definition and of this machine are returned. A later error stops the task; see Task.Reason.
func (r *Runner) Run(spec Spec) (*Task, error) {
	t, err := r.newTask(spec)
	if err != nil {
		return nil, fmt.Errorf("run task: %w", err)
	}
	r.mu.Lock()
	if r.closed {
		err = errors.New("run task: the runner is closed")
	} else {
		r.tasks[t.ID] = t
	}
	r.mu.Unlock()
	if err != nil {
		t.release()
		close(t.done)
		return nil, err
	}
	go t.run()
	return t, nil
}

func (r *Runner) newTask(spec Spec) (*Task, error) {
	d := spec.Definition
	t := &Task{
		runner: r, spec: spec, definition: d, IPv4: cmp.Or(spec.IPv4, "127.0.0.1"),
		stop: make(chan struct{}), done: make(chan struct{}), changed: make(chan struct{}),
	}
	started := awslocal.TaskSpec{
		Role: d.TaskRoleARN, Cluster: spec.Cluster, Family: d.Family, Revision: spec.Revision, Region: cmp.Or(spec.Region, "us-east-1"),
		Zone: spec.Zone, LaunchType: spec.LaunchType, Group: spec.Group, StartedBy: spec.StartedBy, Tags: map[string]string{},
		Images: map[string]string{}, Bindings: map[string][]awslocal.Binding{}, CPUUnits: d.CPUUnits(), MemoryMiB: d.MemoryMiB(),
		Access: spec.Access, Pending: true, Stop: func(reason string) { t.Stop(reason) },
	}
	for _, tag := range d.Tags {
		started.Tags[tag.Key] = tag.Value
	}
	maps.Copy(started.Tags, spec.Tags)
	for i := range d.Containers {
		c, err := t.newContainer(i)
		if err != nil {
			return nil, err
		}
		t.containers = append(t.containers, c)
		started.Containers = append(started.Containers, c.definition.Name)
		started.Images[c.definition.Name] = c.definition.Image
		if r.options.Bindings != nil {
			started.Bindings[c.definition.Name] = r.options.Bindings(&d.Containers[i])
		}
		if !c.definition.IsEssential() {
			started.Optional = append(started.Optional, c.definition.Name)
		}
	}
	if r.options.Network != nil {
		namespace := newHostNamespace
		if r.options.Engine != nil {
			namespace = t.startPause
		}
		host, err := r.options.Network.join(started.Region, namespace)
		if err != nil {
			t.removePause()
			return nil, err
		}
		t.host, t.IPv4, started.Local = host, host.addr, "http://"+endpointAddr
		if err := t.serve(); err != nil {
			t.disconnect()
			return nil, err
		}
	}
	started.IPv4 = t.IPv4
	t.region = started.Region
	task, err := r.server.StartTask(started)
	if err != nil {
		t.disconnect()
		return nil, err
	}
	t.Task = task
	t.dir = filepath.Join(r.options.Dir, t.ID)
	if err := t.createHostsFile(); err != nil {
		t.release()
		close(t.done)
		return nil, err
	}
	return t, nil
}

// Tasks returns the running tasks in random order.
func (r *Runner) Tasks() []*Task {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.tasks))
}

// Task returns the running task with an ID, nil if there is none.
func (r *Runner) Task(id string) *Task {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tasks[id]
}

// Close kills all running tasks and waits for their end. Later calls of Run fail.
func (r *Runner) Close() error {
	r.mu.Lock()
	r.closed = true
	tasks := slices.Collect(maps.Values(r.tasks))
	r.mu.Unlock()
	for _, t := range tasks {
		t.Kill()
	}
	for _, t := range tasks {
		<-t.done
	}
	err := r.http.Close()
	if errors.Is(err, net.ErrClosed) { // the listeners were closed with their tasks
		err = nil
	}
	if r.remove {
		err = errors.Join(err, os.RemoveAll(r.options.Dir))
	}
	return err
}

// StopAll stops all running tasks and waits for their end, or for the end of ctx.
func (r *Runner) StopAll(ctx context.Context, reason string) error {
	tasks := r.Tasks()
	for _, t := range tasks {
		t.Stop(reason)
	}
	for _, t := range tasks {
		select {
		case <-t.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
