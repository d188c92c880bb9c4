//go:build linux && release

package calls

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

// The end that closes a connection first keeps its port for a minute. The values are the paths of the requests.
const (
	callerCloses      = "caller-closes"
	applicationCloses = "application-closes"
)

// The tasks under test have half of Linux's ports, since two slow cores manage too few TLS handshakes to use up all of them.
const (
	taskPorts      = 14100
	portsPerSecond = taskPorts / 60 // at which closed connections use them up
)

// New connections use up no ports. The load lasts twice as long as a closed connection keeps one. A load with a TLS handshake for each
// call needs both cores, so only the others run side by side.
func TestConnections_ThousandASecond(t *testing.T) {
	tier.In(t, "release:connections")
	system := newSystem(t, harness.Config{})
	for _, closer := range []string{callerCloses, applicationCloses} {
		for _, p := range proxies {
			t.Run(p.name+"/"+closer, func(t *testing.T) {
				loads := startConnectionLoads(t, system, p, closer)
				var running sync.WaitGroup
				for _, load := range loads {
					harness.Await(t, "a call of each caller: "+load.name, load.try)
				}
				for _, load := range loads {
					running.Go(func() { load.check(t) })
				}
				running.Wait()
			})
		}
	}
}

// connectionLoad is calls to one task, each on a new connection.
type connectionLoad struct {
	name    string
	callers []*harness.Task
	addr    string
	closer  string
}

func startConnectionLoads(t *testing.T, system *harness.System, p proxy, closer string) []connectionLoad {
	called := &target{name: p.name + "-" + closer, protocol: "tcp"}
	if p.layer7 {
		called.protocol = "http"
	}
	publish(t, system, []*target{called})
	startClosingApp(t, system, harness.ServiceSpec{Name: called.name, Flags: p.flags()})

	// Also without the mesh, a task that closes first has ports for only 470 connections a second to one address. A called Envoy
	// leaves the first close of a TCP connection to its caller's proxy, which is a listed limit.
	callers, r := make([]*harness.Task, 1), round{upstreams: true, callerPorts: taskPorts}
	if closer == callerCloses || p.envoy && !p.layer7 {
		callers, r.callerPorts = make([]*harness.Task, 5), 0
	}
	for i := range callers {
		own := proxy{name: fmt.Sprint(called.name, i), envoy: p.envoy}
		callers[i] = launchCaller(t, system, own, r, []*target{called})
	}
	loads := []connectionLoad{{name: "the mesh", callers: callers, addr: fmt.Sprint("127.0.0.1:", firstUpstream), closer: closer}}
	if !p.layer7 {
		return loads
	}

	// The relay is the same with both proxies, so each has one of the two cases.
	const port = 20080
	flags := proxy{envoy: closer == applicationCloses}.flags()
	balanced := startClosingApp(t, system, harness.ServiceSpec{Name: "balanced-" + closer, Flags: flags, LoadBalancerPort: port})
	addr := fmt.Sprint(balanced.IPv4, ":", port)
	return append(loads, connectionLoad{name: "load_balancer_port", callers: callers, addr: addr, closer: closer})
}

// startClosingApp starts an application that accepts only calls from the task's address, since those from localhost have more ports.
func startClosingApp(t *testing.T, system *harness.System, spec harness.ServiceSpec) *harness.Task {
	spec.Port = appPort
	spec.Command = placeholder
	spec.EditDefinition = withTwoCores
	spec.EditInput = withPorts(taskPorts)
	task := system.Run(t, system.Register(t, spec))
	go http.Serve(task.Listen(t, fmt.Sprint("0.0.0.0:", appPort)), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/"+applicationCloses {
			w.Header().Set("Connection", "close")
		}
		if !strings.HasPrefix(r.RemoteAddr, task.IPv4+":") {
			http.Error(w, "the call comes from "+r.RemoteAddr, http.StatusForbidden)
		}
	}))
	return task
}

func (l connectionLoad) try() (err error) {
	for _, caller := range l.callers {
		err = errors.Join(err, caller.InNetwork(l.call))
	}
	return err
}

// call has to run in the network of a caller.
func (l connectionLoad) call() error {
	const timeout = 10 * time.Second
	conn, err := (&net.Dialer{Timeout: timeout, KeepAlive: -1}).Dial("tcp", l.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(timeout)) // fails only for a closed connection

	request := "GET /" + l.closer + " HTTP/1.1\r\nHost: app\r\n"
	if l.closer == applicationCloses {
		request += "Connection: close\r\n" // for a calling Envoy with http, which does not pass the application's close on
	}
	if _, err := io.WriteString(conn, request+"\r\n"); err != nil {
		return err
	}
	reader := bufio.NewReaderSize(conn, 512)
	response, err := http.ReadResponse(reader, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
		return errors.Join(fmt.Errorf("%s: %s", response.Status, body), err)
	}
	if l.closer == applicationCloses {
		_, err = io.Copy(io.Discard, reader)
	}
	return err
}

// check sends the load. Its clients are limited, so that a slow machine lowers the rate instead of failing calls.
func (l connectionLoad) check(t *testing.T) {
	const clients = 30
	rate, duration := 1000, 2*time.Minute
	if !tier.Release.Enabled() {
		rate, duration = 50, 2*time.Second
	}

	var (
		mu            sync.Mutex // guards the counts
		calls, failed int
		firstFailure  error
		running       sync.WaitGroup
	)
	turns := make([]chan struct{}, len(l.callers))
	for i, caller := range l.callers {
		turns[i] = make(chan struct{})
		client := func() error {
			for range turns[i] {
				err := l.call()
				mu.Lock()
				calls++
				if err != nil {
					failed++
					firstFailure = cmp.Or(firstFailure, fmt.Errorf("call %d: %w", calls, err))
				}
				mu.Unlock()
			}
			return nil
		}
		for range clients / len(l.callers) {
			running.Go(func() {
				if err := caller.InNetwork(client); err != nil { // once for all its calls, since that is expensive
					t.Error(err)
				}
			})
		}
	}

	began := time.Now()
	pace := time.NewTicker(5 * time.Millisecond)
	defer pace.Stop()
	for n := 0; time.Since(began) < duration; {
		if float64(n) >= float64(rate)*time.Since(began).Seconds() {
			<-pace.C
			continue
		}
		select {
		case turns[n%len(turns)] <- struct{}{}:
			n++
		case <-pace.C: // all clients of that caller are busy
		}
	}
	for _, turn := range turns {
		close(turn)
	}
	running.Wait()

	reached := float64(calls) / duration.Seconds()
	t.Logf("REPORT: %s: %.0f new connections a second for %v; %d of %d calls have failed", l.name, reached, duration, failed, calls)
	if failed > 0 {
		t.Errorf("%s: %d calls have failed, want none; the first is %v", l.name, failed, firstFailure)
	}
	// With a TLS handshake for each call, two cores may not manage the whole rate. It has to be one at which ports would run out.
	if least := min(0.9*float64(rate), 1.1*portsPerSecond); reached < least {
		t.Errorf("%s: the rate is %.0f a second, want at least %.0f", l.name, reached, least)
	}
}
