package dataplane

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/internal/task/tasktest"
	"github.com/lictor/lictor/test/support/testkit"
)

// The fake servers have no name table, like Consul's.
func TestNames_ServerWithoutTableKeepsSession(t *testing.T) {
	hosts := filepath.Join(t.TempDir(), "hosts")
	if err := errors.Join(os.WriteFile(hosts, nil, 0o600), hostsfile.Prepare(hosts, "task")); err != nil {
		t.Fatal(err)
	}
	c := newCluster(t)
	c.serve()
	r := c.run(c.start("127.0.0.1", 0), func(config *Config) { config.Names = Names{Ports: []int{80}, HostsFile: hosts, Task: "task"} })

	testkit.Eventually(t, "three requests for the table", func() bool { return strings.Count(r.log.String(), "name table") >= 3 })
	if sessions := strings.Count(r.log.String(), "connected to a server"); sessions != 1 {
		t.Fatalf("the dataplane has had %d sessions, want 1", sessions)
	}
	r.awaitReady()
}

// namedTask is a task with the names api, moving and removed. Each has an old path to a server that sends hello.
type namedTask struct {
	*cluster
	metadata *tasktest.World
	server   *server
	hosts    string
}

var taskNames = []string{"api", "moving", "removed"}

const oldAddress = "127.0.0.1"

func newNamedTask(t *testing.T) *namedTask {
	task := &namedTask{cluster: newCluster(t), metadata: tasktest.New(t), hosts: filepath.Join(t.TempDir(), "hosts")}
	oldPaths := []byte(oldAddress + " " + strings.Join(taskNames, " "))
	if err := errors.Join(os.WriteFile(task.hosts, oldPaths, 0o600), hostsfile.Prepare(task.hosts, "task")); err != nil {
		t.Fatal(err)
	}
	task.variables = map[string]string{taskmeta.EnvironmentVariable: task.metadata.URL + "/meta"}
	task.setStatus(taskmeta.Running)
	task.serve()
	for _, name := range taskNames {
		task.table = append(task.table, proxycfg.Name{Name: name, Port: task.service}) // no intention allows the calls
	}
	task.table[1].Fallback = filepath.Join(t.TempDir(), "s")
	task.server = task.start("127.0.0.1", 0)
	return task
}

// setStatus sets the task's desired status. With "" the metadata fails.
func (k *namedTask) setStatus(status string) {
	k.metadata.Mu.Lock()
	defer k.metadata.Mu.Unlock()
	k.metadata.Desired = status
	if status == "" {
		k.metadata.Silent = -1
	}
}

func (k *namedTask) runDataplane() *running {
	return k.run(k.server, func(config *Config) { config.Names = Names{Ports: []int{k.service}, HostsFile: k.hosts, Task: "task"} })
}

// resolve returns the first address of a name in the hosts file.
func (k *namedTask) resolve(name string) string {
	text, _ := os.ReadFile(k.hosts)
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); !strings.HasPrefix(line, "#") && slices.Contains(words, name) {
			return words[0]
		}
	}
	return ""
}

func (k *namedTask) takesOldPath(address string) bool {
	conn, err := net.Dial("tcp", fmt.Sprint(address, ":", k.service))
	if err != nil {
		return false
	}
	defer conn.Close()
	text, _ := io.ReadAll(conn)
	return string(text) == "hello"
}

func (k *namedTask) expectOldPaths(when string, want ...string) {
	k.t.Helper()
	got := slices.DeleteFunc(slices.Clone(taskNames), func(name string) bool { return !k.takesOldPath(k.resolve(name)) })
	if !slices.Equal(got, want) {
		k.t.Errorf("SAFETY: %s, the calls to %q take the old path, want %q", when, got, want)
	}
}

func TestNames_WithdrawnOnlyWithTheTask(t *testing.T) {
	for _, tc := range []struct {
		name, status string
		failure      error
		want         []string
	}{
		{name: "the task stops", status: taskmeta.Stopped, want: taskNames},
		{name: "the proxy fails while the task stops", status: taskmeta.Stopped, failure: io.EOF, want: taskNames},
		{name: "a stop without metadata", want: taskNames},
		{name: "only the container stops", status: taskmeta.Running},
		{name: "the proxy fails", status: taskmeta.Running, failure: io.EOF},
		{name: "the proxy fails without metadata", failure: io.EOF},
	} {
		t.Run(tc.name, func(t *testing.T) {
			task := newNamedTask(t)
			r := task.runDataplane()
			r.awaitReady()
			task.setStatus(tc.status)
			r.servers.GiveUp(tc.failure)
			if err := r.end(); !errors.Is(err, tc.failure) {
				t.Errorf("run() = %v, want %v", err, tc.failure)
			}
			task.expectOldPaths("after the exit", tc.want...)
		})
	}
}

func TestNames_RestartWithoutServers(t *testing.T) {
	task := newNamedTask(t)
	first := task.runDataplane()
	first.awaitReady()
	cached := task.resolve("removed")
	beforeCrash, err := os.ReadFile(task.hosts)
	if err != nil {
		t.Fatal(err)
	}
	first.stop()
	if err := errors.Join(first.end(), os.WriteFile(task.hosts, beforeCrash, 0o600)); err != nil {
		t.Fatal(err)
	}
	task.server.grpc.Stop()

	second := task.runDataplane()
	testkit.Eventually(t, "a failed connection", func() bool { return strings.Count(second.log.String(), "no server can be reached") >= 2 })
	task.expectOldPaths("without servers")

	task.change(func() { task.table = task.table[:2] })
	task.start("127.0.0.1", int(task.server.address.Port()))
	second.awaitReady()
	task.expectOldPaths("after the servers' return", "removed")
	if !task.takesOldPath(cached) {
		t.Errorf("%s, the cached address of the removed name, does not lead to its earlier destination", cached)
	}
}

// ECS can stop a task whose restarted sidecar still waits for its login, so that its proxy never runs.
func TestEmbedded_CloseWithoutRun(t *testing.T) {
	for status, want := range map[string][]string{taskmeta.Running: nil, taskmeta.Stopped: taskNames} {
		task := newNamedTask(t)
		task.setStatus(status)
		hosts, err := hostsfile.Open(task.hosts, "task")
		if err != nil {
			t.Fatal(err)
		}
		if err := hosts.Publish(taskNames...); err != nil {
			t.Fatal(err)
		}
		log, _ := logTo(t)
		proxy := &Embedded{Hosts: hosts, Relays: &Relays{Close: func() {}}, Env: envWith(task.variables), Log: log}
		terminated, cancel := context.WithCancel(t.Context())
		cancel()
		proxy.Close(terminated)
		task.expectOldPaths("with the status "+status, want...)
	}
}
