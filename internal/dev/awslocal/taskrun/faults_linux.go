package taskrun

import (
	"errors"
	"fmt"
	"syscall"
)

// Processes returns the IDs on this machine of a container's processes. It finds none in a container of an Engine.
func (t *Task) Processes(name string) []int {
	if c := t.find(name); c != nil {
		return markedProcesses(t.marker(c))
	}
	return nil
}

// SetPaused stops or continues all processes and health checks of the task, like a machine that hangs. ECS does not notice.
func (t *Task) SetPaused(paused bool) {
	signal := syscall.SIGCONT
	if paused {
		signal = syscall.SIGSTOP
	}
	t.paused.Store(paused)
	for _, c := range t.containers {
		for _, pid := range markedProcesses(t.marker(c)) {
			_ = syscall.Kill(pid, signal) // the process may have exited
		}
	}
}

// Cut silently drops all packets between a group of tasks and the rest of the network, until heal is called. The tasks still reach
// each other and the local AWS.
func (n *Network) Cut(group ...*Task) (heal func() error, err error) {
	var rules []string
	for _, t := range group {
		if t.host == nil {
			return nil, errors.New("cut: the task is not isolated")
		}
		for _, other := range group {
			rules = append(rules, fmt.Sprintf("priority 10 from %s to %s lookup main", t.IPv4, other.IPv4))
		}
		rules = append(rules, "priority 10 from "+endpointAddr+" to "+t.IPv4+" lookup main")
		rules = append(rules, "priority 20 from "+t.IPv4+" blackhole", "priority 20 to "+t.IPv4+" blackhole")
	}
	change := func(verb string) error {
		commands := make([]string, len(rules))
		for i, rule := range rules {
			commands[i] = "rule " + verb + " " + rule
		}
		return ip(n.router, commands...)
	}
	return func() error { return change("del") }, change("add")
}
