package taskrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/taskdef"
)

// Task is a running or stopped task.
type Task struct {
	awslocal.Task
	IPv4 string

	runner     *Runner
	definition *taskdef.Definition
	spec       Spec
	region     string
	dir        string
	host       *host  // nil without isolation
	cgroup     string // cgroup of all containers; empty without an Engine
	pause      string // ID of the container that holds the network; empty without an Engine
	listeners  []net.Listener
	containers []*container
	stop       chan struct{} // closed when the task has to stop
	done       chan struct{} // closed when the task has stopped and its resources are released
	paused     atomic.Bool

	hostsFile   string
	detachments []func() // of the attachments

	mu       sync.Mutex // guards the fields below and the state of the containers
	stopping bool
	killed   bool
	reason   string
	changed  chan struct{} // closed and replaced after each change
}

// serve makes the local AWS available in the task's network, at its URL and at the ECS endpoint address, and the addresses
// in Options.Forward.
func (t *Task) serve() error {
	serveAWS := func(l net.Listener, err error) error {
		if err == nil {
			t.listeners = append(t.listeners, l)
			go func() { _ = t.runner.http.Serve(l) }() // ends when the listener is closed
		}
		return err
	}
	local := strings.TrimPrefix(t.runner.server.URL(), "http://")
	if err := errors.Join(serveAWS(t.host.listen(local)), serveAWS(t.runner.options.Network.listenEndpoint(t.host))); err != nil {
		return err
	}
	for _, addr := range t.runner.options.Forward {
		l, err := t.host.listen(addr)
		if err != nil {
			return err
		}
		t.listeners = append(t.listeners, l)
		go forward(l, addr)
	}
	return nil
}

// forward connects the connections of a listener with an address of this machine, until the listener is closed.
func forward(l net.Listener, addr string) {
	for {
		from, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer from.Close()
			to, err := net.Dial("tcp", addr)
			if err != nil {
				return
			}
			defer to.Close()
			go func() {
				defer to.Close()
				defer from.Close()
				_, _ = io.Copy(to, from) // an error ends the connection, as the end of the data does
			}()
			_, _ = io.Copy(from, to)
		}()
	}
}

// run runs the task from provisioning to its end.
func (t *Task) run() {
	defer close(t.done)
	defer t.release()
	if t.spec.Start != nil {
		select {
		case <-t.spec.Start:
		case <-t.stop:
		}
	}
	if err := t.provision(); err != nil {
		t.begin(err.Error(), "TaskFailedToStart")
		return
	}
	var running sync.WaitGroup
	for _, c := range t.containers {
		running.Go(func() { t.runContainer(c) })
	}
	running.Wait()
	t.begin("Essential container in task exited", "EssentialContainerExited") // no effect if the task is already stopping
}

// provision creates the volumes, reads the secrets and runs the attachments.
func (t *Task) provision() error {
	for _, v := range t.definition.Volumes {
		if err := os.MkdirAll(t.VolumeDir(v.Name), 0o755); err != nil {
			return fmt.Errorf("CannotCreateVolumeError: %w", err)
		}
		if t.runner.options.Engine != nil && v.Host.SourcePath == "" {
			if err := t.createVolume(v.Name); err != nil {
				return fmt.Errorf("CannotCreateVolumeError: %w", err)
			}
		}
	}
	for _, c := range t.containers {
		for _, secret := range c.definition.Secrets {
			value, err := t.runner.server.SecretFor(t.definition.ExecutionRoleARN, t.ID, t.region, secret.ValueFrom)
			if err != nil {
				return err
			}
			c.secrets = append(c.secrets, secret.Name+"="+value)
		}
	}
	return t.attach()
}

// release releases the resources of the task.
func (t *Task) release() {
	t.detach()
	t.runner.server.StopTask(t.ID)
	t.disconnect()
	t.removeVolumes()
	_ = os.RemoveAll(t.dir)
	t.runner.mu.Lock()
	delete(t.runner.tasks, t.ID)
	t.runner.mu.Unlock()
}

// disconnect releases the network of the task.
func (t *Task) disconnect() {
	for _, l := range t.listeners {
		_ = l.Close()
	}
	if t.host != nil {
		t.host.close()
	}
	t.removePause()
}

// VolumeDir returns the directory of a volume on this machine. It is removed with the task.
func (t *Task) VolumeDir(name string) string {
	return cmp.Or(t.definition.Volume(name).Host.SourcePath, filepath.Join(t.dir, "volumes", name))
}

// LogFile returns the path of a file with the output of a container. The file stays after the end of the task.
func (t *Task) LogFile(container string) string {
	return filepath.Join(t.runner.options.Dir, t.ID+"-"+container+".log")
}

// Log returns the output of a container so far.
func (t *Task) Log(container string) string {
	text, err := os.ReadFile(t.LogFile(container))
	if err != nil {
		return ""
	}
	return string(text)
}

// Done is closed when the task has stopped and all resources are released.
func (t *Task) Done() <-chan struct{} { return t.done }

// Reason returns the reason why the task is stopping or has stopped.
func (t *Task) Reason() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.reason
}

// Container returns the state of a container, the zero value for an unknown name.
func (t *Task) Container(name string) awslocal.Container {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.find(name); c != nil {
		return c.state
	}
	return awslocal.Container{}
}

// Stop stops the task: its containers receive SIGTERM, and SIGKILL after their stopTimeout, in the reverse order of the
// dependencies. To wait for the end, use Done.
func (t *Task) Stop(reason string) { t.begin(reason, "UserInitiated") }

// Kill kills all processes of the task with SIGKILL, like a failure of the machine. It does not wait; see Done.
func (t *Task) Kill() {
	t.mu.Lock()
	t.killed = true
	for _, c := range t.containers {
		if c.running != nil {
			c.running.kill()
		}
	}
	t.mu.Unlock()
	t.begin("Task killed", "TerminationNotice")
}

// KillContainer kills the processes of a running container with SIGKILL, like the kernel when memory runs out.
func (t *Task) KillContainer(name string) {
	if c := t.find(name); c != nil {
		t.signal(c, running.kill)
	}
}

// begin starts the stop of the task, unless it is already stopping.
func (t *Task) begin(reason, code string) {
	t.mu.Lock()
	first := !t.stopping
	if first {
		t.stopping, t.reason = true, reason
		for _, c := range t.containers {
			c.state.Desired = awslocal.Stopped
		}
	}
	t.mu.Unlock()
	if first {
		t.runner.server.BeginStop(t.ID, reason, code)
		close(t.stop)
	}
}

// change changes the state of a container and notifies waiting goroutines.
func (t *Task) change(c *container, f func(*awslocal.Container)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f(&c.state)
	_ = t.runner.server.SetContainer(t.ID, c.state) // fails if the task has stopped, whose state does not change any more
	close(t.changed)
	t.changed = make(chan struct{})
}

func (t *Task) find(name string) *container {
	for _, c := range t.containers {
		if c.definition.Name == name {
			return c
		}
	}
	return nil
}

// errNever means that a condition can never be met.
var errNever = errors.New("condition can no longer be met")

// Await waits until a container meets a condition, such as taskdef.ConditionHealthy. The error means that the condition
// can never be met, or that ctx has ended.
func (t *Task) Await(ctx context.Context, name, condition string) error {
	c := t.find(name)
	if c == nil {
		return fmt.Errorf("task %s has no container %q", t.ID, name)
	}
	for {
		t.mu.Lock()
		holds, never := c.checkCondition(condition)
		state, reason, changed := c.state, t.reason, t.changed
		t.mu.Unlock()
		switch {
		case holds:
			return nil
		case never:
			return fmt.Errorf("container %s: %s %w: the container is %s with exit code %d %s %s",
				name, condition, errNever, state.Known, state.ExitCode, state.Reason, reason)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("container %s: waiting for condition %s: the container is %s %s: %w",
				name, condition, state.Known, state.Health, context.Cause(ctx))
		}
	}
}
