package cluster

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
)

// patience is the timeout for the end of an agent.
const patience = 40 * time.Second

// Agent is a server or client agent of a Cluster. A stopped agent can be started again.
type Agent struct {
	Name    string
	Dir     string // configuration, certificates and data
	HTTP    string // host:port
	GRPC    string // host:port
	GRPCTLS string // host:port of a server with Config.Peering
	Server  bool

	ConfigFiles []string // for the next start; at first the agent's own file. Later files override earlier ones

	ports           Ports
	bind, advertise string
	streams         int                    // see Config.FirstStreams
	multiplier      int                    // see Config.RaftMultiplier
	env             []string               // see Config.Env
	binary          atomic.Pointer[string] // for the next start

	news *agentproc.Notifier // notified of all agents' output

	mu   sync.Mutex // guards the fields below
	runs []*agentproc.Process
}

func (a *Agent) files() agentproc.Files {
	in := func(name string) string { return filepath.Join(a.Dir, name) }
	return agentproc.Files{Config: in("agent.hcl"), Data: in("data"), CA: in("ca.pem"), Cert: in("cert.pem"), Key: in("key.pem")}
}

// Use sets the binary for the next start.
func (a *Agent) Use(binary string) { a.binary.Store(&binary) }

// Advertised returns the advertised address of the server port.
func (a *Agent) Advertised() string { return net.JoinHostPort(a.advertise, fmt.Sprint(a.ports.server)) }

// ID returns the node ID of an agent that has been started.
func (a *Agent) ID() (string, error) {
	id, err := os.ReadFile(filepath.Join(a.files().Data, "node-id"))
	return strings.TrimSpace(string(id)), err
}

// Launch starts the agent without waiting.
func (a *Agent) Launch() error {
	cmd := exec.Command(*a.binary.Load(), "agent")
	for _, file := range a.ConfigFiles {
		cmd.Args = append(cmd.Args, "-config-file", file)
	}
	cmd.Dir = a.Dir
	cmd.Env = slices.Concat(os.Environ(), []string{"CONSUL_HTTP_ADDR=", "CONSUL_HTTP_TOKEN="}, a.env)
	a.mu.Lock()
	defer a.mu.Unlock()
	p := &agentproc.Process{Cmd: cmd, News: a.news}
	if err := p.Start(); err != nil {
		return err
	}
	a.runs = append(a.runs, p)
	return nil
}

// Start starts the agent and waits until its listeners are open.
func (a *Agent) Start() error {
	if err := a.Launch(); err != nil {
		return err
	}
	return a.Await(agentproc.Ready, 1)
}

// Log returns the output of all runs.
func (a *Agent) Log() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []string
	for _, p := range a.runs {
		all = append(all, p.Log())
	}
	return strings.Join(all, "\n")
}

// process returns the last run, nil before the first.
func (a *Agent) process() *agentproc.Process {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.runs) == 0 {
		return nil
	}
	return a.runs[len(a.runs)-1]
}

// PID returns the process ID, 0 if the agent is stopped.
func (a *Agent) PID() int {
	if p := a.process(); p != nil && !p.Exited() {
		return p.Cmd.Process.Pid
	}
	return 0
}

// Await waits until the current run has printed text this many times.
func (a *Agent) Await(text string, times int) error {
	if err := a.process().Await(text, times); err != nil {
		return fmt.Errorf("%s: %w", a.Name, err)
	}
	return nil
}

// count returns the number of lines with text in all runs.
func (a *Agent) count(text string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := 0
	for _, p := range a.runs {
		n += p.Count(text)
	}
	return n
}

// Kill sends SIGKILL if the agent runs.
func (a *Agent) Kill() {
	if p := a.process(); p != nil {
		p.Kill()
	}
}

// Stop sends SIGTERM and waits for the exit.
func (a *Agent) Stop() error {
	if err := a.signal(syscall.SIGTERM); err != nil {
		return err
	}
	deadline := time.NewTimer(patience)
	defer deadline.Stop()
	select {
	case <-a.process().Done:
		return nil
	case <-deadline.C:
		return errors.New(a.Name + " does not end")
	}
}

// Pause stops the process with SIGSTOP until Resume.
func (a *Agent) Pause() error { return a.signal(syscall.SIGSTOP) }

// Resume continues a paused process.
func (a *Agent) Resume() error { return a.signal(syscall.SIGCONT) }

// Configure adds settings to the configuration file, for the next start or reload.
func (a *Agent) Configure(settings string) error {
	f, err := os.OpenFile(a.files().Config, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString("\n" + settings + "\n")
	return errors.Join(err, f.Close())
}

// Reload sends SIGHUP and waits until the agent has reloaded its configuration.
func (a *Agent) Reload() error {
	const done = "configuration reloaded"
	before := a.process().Count(done)
	if err := a.signal(syscall.SIGHUP); err != nil {
		return err
	}
	return a.Await(done, before+1)
}

func (a *Agent) signal(s syscall.Signal) error { return a.process().Cmd.Process.Signal(s) }
