//go:build linux && (ci || release)

package calls

import (
	"errors"
	"net"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
)

const (
	avoidedWithin = 10 * time.Second // calls that begin later do not go to a vanished host
	endedWithin   = 30 * time.Second // streams to it

	// drainedWithin is half of the time for which the application of a stopping task keeps running. A call that still goes there
	// succeeds only by luck, so the test need not wait for the one that is in progress at the exit.
	drainedWithin = 1500 * time.Millisecond
)

// event is something that happens to one task of a service, and ends with its replacement.
type event struct {
	name string
	run  func(*testing.T, *episode)
}

// events has the kinds of events. The seed chooses one variant of each kind for each service.
var events = [][]event{
	{{"deployment", deploy}},
	{{"crash of the application", crashApplication}, {"crash of the task", crashTask}},
	{{"hanging application", hang(harness.AppContainer)}, {"hanging task", hang("")}},
	{{"closed port", closePort}},
	{{"vanished host", vanish}},
}

// deploy replaces the task as a rolling deployment does.
func deploy(t *testing.T, e *episode) {
	e.succeed, e.succeedOpaque, e.victimCloses = since(e.began), since(e.began), true
	e.replacement = e.start(t)
	e.replacement.AwaitHealthy(t)
	e.victim.Stop("the deployment replaces it")
	e.awaitPassing(t, e.victim, false)
	e.drained = since(time.Now().Add(drainedWithin))
	e.victim.AwaitStopped(t)
	<-time.After(instances * pace) // each session makes another call
}

// replace stops a task that has failed, and starts another one.
func (e *episode) replace(t *testing.T) {
	e.victim.Stop("it is unhealthy")
	e.replacement = e.start(t)
}

func crashApplication(t *testing.T, e *episode) {
	e.victim.KillContainer(harness.AppContainer)
	<-time.After(3 * time.Second)
	e.replace(t)
}

// crashTask leaves the instance in the catalog until the controller removes it.
func crashTask(t *testing.T, e *episode) {
	e.victim.Kill()
	<-time.After(3 * time.Second)
	e.replace(t)
}

// hang stops a container, or all for "". The kernel still accepts connections, and the catalog has the instance as passing. The calls
// that have waited arrive in the end.
func hang(container string) func(*testing.T, *episode) {
	return func(t *testing.T, e *episode) {
		resume := e.victim.Pause(t, container)
		<-time.After(3 * callTimeout)
		resume()
		e.replace(t)
	}
}

// closePort stops the application, but neither its container nor its proxy. A call that reaches no application goes to another one.
func closePort(t *testing.T, e *episode) {
	e.victim.Shell(t, harness.AppContainer, "kill -USR1 1; while [ ! -e /closed ]; do sleep 0.05; done")
	if _, err := net.Dial("tcp", appAddr(e.victim)); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Fatalf("the port of %s is not closed: %v", e.victim, err)
	}
	if e.proxy.retries {
		e.succeed, e.succeedOpaque, e.victimCloses = since(time.Now()), since(time.Now()), true
	}
	<-time.After(6 * time.Second) // the task notices it within 5 s
	e.replace(t)
}

// vanish drops all packets of the task, so that neither a reset nor an ICMP error reaches its callers. It lasts longer than the first
// ejection of an outlier. Then the packets pass again, and retransmissions deliver what the proxies may have sent elsewhere.
func vanish(t *testing.T, e *episode) {
	var streams []*stream
	for _, kind := range e.streams {
		streams = append(streams, e.openStream(t, kind, e.victim))
	}
	iptables(t, e.victim, "-A INPUT -i eth0 ! -s 169.254.170.2 -j DROP")
	iptables(t, e.victim, "-A OUTPUT -o eth0 ! -d 169.254.170.2 -j DROP")
	e.began = time.Now()
	<-time.After(endedWithin + 2*callTimeout)
	for _, s := range streams {
		select {
		case <-s.ended:
			after := s.at.Sub(e.began).Round(time.Millisecond)
			if t.Logf("%s: the %s ends after %v", e, s.kind, after); after > endedWithin {
				e.problemf("the %s ends after %v, want at most %v", s.kind, after, endedWithin)
			}
		default:
			e.problemf("the %s is still open after %v", s.kind, time.Since(e.began).Round(time.Second))
		}
		s.close()
	}
	// An opaque connection is a stream.
	e.succeed, e.succeedOpaque = period{e.began.Add(avoidedWithin), time.Now()}, period{e.began.Add(endedWithin), time.Now()}
	iptables(t, e.victim, "-F")
	e.replace(t)
}

// iptables changes the packet filter of a task from outside, since Fargate gives no container the capability for that.
func iptables(t *testing.T, k *harness.Task, args string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "iptables", strings.Fields("-w "+args)...)
	cmd.Stderr = t.Output()
	harness.Must(t, k.InNetwork(cmd.Run))
}
