// Package tunnel is Session Manager's port forwarding to the tasks of a local AWS, and a stand-in for session-manager-plugin that needs
// bash and socat. A session forwards one local port to one port, and ends with its plugin or its task.
//
// The channel of a session is a pair of Unix sockets, so a client needs no route to the task. It has the limits of AWS's plugin and
// agent: about 1 MB/s, no half-close, and no flow control for single connections. Sessions have no idle timeout and cannot be
// resumed, and there are no shells.
package tunnel

import (
	"crypto/rand"
	_ "embed" // the plugin
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
)

//go:embed session-manager-plugin.sh
var plugin []byte

// Manager runs the sessions of a local AWS.
type Manager struct {
	dir     string // has the plugin and the sockets
	running sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	agents   map[agent]*taskrun.Task
	sessions map[string]*session // by ID
	closed   bool
}

// agent identifies the ECS Exec agent of a container.
type agent struct{ taskID, container string }

// Start serves sessions to the tasks that start from now on.
func Start(server *awslocal.Server, runner *taskrun.Runner) (*Manager, error) {
	dir, err := os.MkdirTemp("", "ssm-")
	if err != nil {
		return nil, fmt.Errorf("start Session Manager: %w", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "session-manager-plugin"), plugin, 0o700); err != nil { //nolint:gosec // a program
		return nil, errors.Join(fmt.Errorf("start Session Manager: %w", err), os.RemoveAll(dir))
	}

	m := &Manager{dir: dir, agents: map[agent]*taskrun.Task{}, sessions: map[string]*session{}}
	server.SetSessionManager(m)
	runner.Attach(m.startAgents)
	return m, nil
}

// PluginDir returns the directory of session-manager-plugin, for the PATH of clients.
func (m *Manager) PluginDir() string { return m.dir }

func (m *Manager) startAgents(task *taskrun.Task) (stop func(), err error) {
	containers := task.Spec().Definition.Containers
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range containers {
		if !c.ReadonlyRootFilesystem { // the agent writes to it
			m.agents[agent{taskID: task.ID, container: c.Name}] = task
		}
	}
	return func() {
		for _, c := range containers {
			m.StopAgent(task.ID, c.Name)
		}
	}, nil
}

// StopAgent ends the sessions of a container, and fails further ones with TargetNotConnected. The task stays healthy. On AWS that
// can follow a restart by the container's restart policy.
func (m *Manager) StopAgent(taskID, container string) {
	stopped := agent{taskID: taskID, container: container}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.agents, stopped)
	for _, s := range m.sessions {
		if s.agent == stopped {
			s.end()
		}
	}
}

// StartSession implements awslocal.SessionManager.
func (m *Manager) StartSession(request awslocal.SessionRequest) (streamURL, token string, err error) {
	addr, err := destination(request.Document, request.Parameters)
	if err != nil {
		return "", "", err
	}
	target := agent{taskID: request.TaskID, container: request.Container}

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || m.agents[target] == nil {
		return "", "", awslocal.ErrNotConnected
	}
	streamURL = "unix://" + m.dir
	token = rand.Text()
	if !request.MayOpenChannel {
		return streamURL, token, nil
	}

	s := &session{agent: target, task: m.agents[target], addr: addr}
	if err := s.listen(filepath.Join(m.dir, token)); err != nil {
		return "", "", err
	}
	m.sessions[request.ID] = s
	m.running.Go(func() {
		s.run()
		m.TerminateSession(request.ID)
	})
	return streamURL, token, nil
}

// TerminateSession implements awslocal.SessionManager.
func (m *Manager) TerminateSession(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s := m.sessions[id]; s != nil {
		s.end()
		delete(m.sessions, id)
	}
}

// Close ends all sessions, and removes the plugin.
func (m *Manager) Close() error {
	m.mu.Lock()
	m.closed = true
	for _, s := range m.sessions {
		s.end()
	}
	m.mu.Unlock()

	m.running.Wait()
	return os.RemoveAll(m.dir)
}
