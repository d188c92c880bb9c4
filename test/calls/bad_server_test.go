//go:build linux && (ci || release)

package calls

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	leftWithin       = 15 * time.Second
	connectedMessage = "connected to a server"
)

// serverFault is something that happens to the one of three servers to which all tasks are connected.
type serverFault struct {
	name  string
	begin func(*testing.T, *harness.Task)
}

func freeze(t *testing.T, server *harness.Task) { server.Pause(t, "") }

// cutOff keeps the leader from reaching a follower.
func cutOff(t *testing.T, server *harness.Task) {
	iptables(t, server, "-A INPUT -p tcp --dport 8300 -j DROP")
}

// A name and its intention are written during the fault, so a call succeeds once both of its proxies have another server.
func TestBadServer_TasksLeave(t *testing.T) {
	tier.In(t, "release:bad-servers")
	harness.Need(t, "iptables")
	faults := []serverFault{{"frozen", freeze}, {"without a leader", cutOff}}
	together(t, faults, func(f serverFault) string { return f.name }, func(t *testing.T, f serverFault) {
		m := startBehindFollower(t)
		publish(t, m.system, []*target{{name: "other", protocol: "tcp"}}) // a fault right after a message takes longest to notice
		for _, k := range m.callers {
			resolve(t, k, "other")
		}
		began := time.Now()
		f.begin(t, m.follower)
		m.connect(t)
		took := time.Since(began).Round(100 * time.Millisecond)
		t.Logf("REPORT: %s: the tasks have their configuration from another server after %v", f.name, took)
		if took >= leftWithin {
			t.Errorf("the tasks need %v, want less than %v", took, leftWithin)
		}
	})
}

// The servers' name still leads to the frozen server, so the task's HTTP requests need the addresses that it has from gRPC.
func TestBadServer_TaskStops(t *testing.T) {
	tier.In(t, "release:bad-servers")
	m := startBehindFollower(t)
	freeze(t, m.follower)
	stopping := m.called.task
	stopping.Stop("the deployment replaces it")
	stopping.AwaitStopped(t)

	instances, _, err := m.system.API.Health().Connect(m.called.name, "", false, nil)
	harness.Must(t, err)
	log := stopping.Log(harness.SidecarContainer)
	if len(instances) > 0 || strings.Contains(log, "deregistration failed") {
		t.Errorf("%d instances are left, want a deregistration at the first attempt:\n%s", len(instances), log)
	}
}

// Without a quorum, tasks keep their configuration and seldom change servers.
func TestBadServer_NoLeaderAtAll(t *testing.T) {
	tier.In(t, "release:bad-servers")
	harness.Need(t, "iptables")
	// After its first connection, a task can leave each server as that becomes stale, two more after 7 s, and then one every 14 to 21 s.
	const outage, maxConnections = time.Minute, 1 + 3 + 2 + 2
	m := startBehindFollower(t)
	m.connect(t)
	for _, server := range m.system.Plane.Tasks() {
		cutOff(t, &harness.Task{Task: server})
	}
	for began := time.Now(); time.Since(began) < outage; <-time.After(pace) {
		harness.Must(t, m.called.tryRoutes(t))
	}
	for _, k := range m.tasks() {
		connections := strings.Count(k.Log(harness.SidecarContainer), connectedMessage)
		t.Logf("%s has connected %d times", k, connections)
		if connections < 2 || connections > maxConnections {
			t.Errorf("%s has connected %d times in %v, want 2 to %d", k, connections, outage, maxConnections)
		}
	}
}

// followerMesh is three servers, a service, and a caller for each proxy. The tasks use one follower, and the test another server.
type followerMesh struct {
	system   *harness.System
	follower *harness.Task
	called   *target
	callers  []*harness.Task
}

func startBehindFollower(t *testing.T) *followerMesh {
	system := newSystem(t, harness.Config{Servers: 3})
	_, followers := system.Plane.Leader()
	g := &target{name: "called", protocol: "tcp", proxy: bothProxies[0]}
	m := &followerMesh{system: system, follower: &harness.Task{Task: followers[0]}, called: g}
	var err error
	system.API, err = system.Plane.Client(followers[1])
	harness.Must(t, err)
	system.VPC.Runner.Attach(m.pinFollower)

	g.launch(t, system)
	for _, p := range bothProxies {
		m.callers = append(m.callers, launchCaller(t, system, p, round{}, nil))
	}
	g.startApp(t)
	for _, k := range m.tasks() {
		k.AwaitStarted(t, harness.AppContainer)
		if log := k.Log(harness.SidecarContainer); !strings.Contains(log, connectedMessage+": server="+m.follower.IPv4+":") {
			t.Fatalf("%s does not use the %s:\n%s", k, m.follower, log)
		}
	}
	harness.Await(t, "the service passes, and the tasks' server follows", func() error {
		leader, err := system.API.Status().Leader()
		if err != nil || leader == "" || leader == m.follower.IPv4+":8300" {
			_, err = system.API.Operator().RaftLeaderTransfer("", nil)
			return errors.Join(fmt.Errorf("the leader is %q", leader), err)
		}
		passing, _, err := system.API.Health().Connect(g.name, "", true, nil)
		if err == nil && len(passing) == 0 {
			err = errors.New("no instance passes")
		}
		return err
	})
	return m
}

// pinFollower makes a task resolve the servers' name to the follower, from which it then gets the addresses of the others.
func (m *followerMesh) pinFollower(k *taskrun.Task) (func(), error) {
	if k.Spec().Definition.Family == m.system.Plane.Name {
		return nil, nil
	}
	hosts, err := os.OpenFile(k.HostsFile(), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return nil, err
	}
	_, err = fmt.Fprintln(hosts, m.follower.IPv4, m.system.Plane.Config.DNSName)
	return nil, errors.Join(err, hosts.Close())
}

func (m *followerMesh) tasks() []*harness.Task {
	return append([]*harness.Task{m.called.task}, m.callers...)
}

// connect publishes the service's name, and waits until the callers reach it.
func (m *followerMesh) connect(t *testing.T) {
	publish(t, m.system, []*target{m.called})
	addRoutes(t, round{}, m.callers, []*target{m.called})
	m.called.awaitRoutes(t)
}
