//go:build linux && release

package calls

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

// More new connections arrive than a built-in proxy with a quarter of a core can serve. The oracle is what the same tasks serve when
// their clients wait for each other.
func TestHandshakes_Overload(t *testing.T) {
	tier.In(t, "release:handshakes")
	system := newSystem(t, harness.Config{QuarterCore: true})
	targets := []*target{{name: "small", protocol: "tcp"}, {name: "large", protocol: "tcp"}}
	const small, large = 0, 1
	publish(t, system, targets)
	system.TurnOffReuse(t)
	startEmptyApp(t, system, "small", nil)
	startEmptyApp(t, system, "large", withTwoCores)
	smallCaller := launchCaller(t, system, proxy{name: "small"}, round{upstreams: true, limitCallers: true}, targets)
	var largeCallers []*harness.Task // the queue of a single caller would protect the called task
	for n := range 5 {
		largeCallers = append(largeCallers, launchCaller(t, system, proxy{name: fmt.Sprint("large", n)}, round{upstreams: true}, targets))
	}

	for _, test := range []struct {
		name    string
		callers []*harness.Task
		target  int
	}{
		{name: "caller", callers: []*harness.Task{smallCaller}, target: large},
		{name: "called", callers: largeCallers, target: small},
	} {
		t.Run(test.name, func(t *testing.T) {
			call := newConnectionCall(t, test.callers, test.target)
			capacity := call.capacity()
			served := call.servedAt(capacity * 5 / 2)
			t.Logf("REPORT: %d calls a second succeed in the overload, and %d without one", served, capacity)
			if served < capacity/2 {
				t.Error("want at least half as many")
			}
		})
	}
}

// The burst takes the task much longer than the connect timeout, so most of it has to wait at the caller.
func TestHandshakes_Burst(t *testing.T) {
	tier.In(t, "release:handshakes")
	system := newSystem(t, harness.Config{QuarterCore: true})
	targets := []*target{{name: "small", protocol: "tcp"}}
	publish(t, system, targets)
	system.TurnOffReuse(t)
	startEmptyApp(t, system, "small", nil)
	caller := launchCaller(t, system, proxy{name: "large"}, round{upstreams: true}, targets)
	call := newConnectionCall(t, []*harness.Task{caller}, 0)

	const calls = 4000
	var failed atomic.Int64
	var clients sync.WaitGroup
	for range calls {
		clients.Go(func() {
			if call(hangTimeout) != nil {
				failed.Add(1)
			}
		})
	}
	clients.Wait()
	if n := failed.Load(); n > 0 {
		t.Errorf("%d of %d calls have failed, want none", n, calls)
	}
}

// startEmptyApp starts a task whose application costs it no CPU time.
func startEmptyApp(t *testing.T, system *harness.System, service string, edit editDefinition) *harness.Task {
	return startApp(t, system, service, edit, func(http.ResponseWriter, *http.Request) {})
}

type editDefinition = func(*ecs.RegisterTaskDefinitionInput)

// startApp starts a task whose application runs in the test's process.
func startApp(t *testing.T, system *harness.System, service string, edit editDefinition, handle http.HandlerFunc) *harness.Task {
	spec := harness.ServiceSpec{Name: service, Port: appPort, Command: placeholder, Flags: proxy{}.flags(), EditDefinition: edit}
	task := system.Run(t, system.Register(t, spec))
	go http.Serve(task.Listen(t, fmt.Sprint("0.0.0.0:", appPort)), handle)
	return task
}

// connectionCall makes a call on a new connection.
type connectionCall func(timeout time.Duration) error

// newConnectionCall returns a call that the callers make in turn, once it succeeds for each.
func newConnectionCall(t *testing.T, callers []*harness.Task, upstream int) connectionCall {
	var turn atomic.Int64
	call := func(timeout time.Duration) error {
		caller := callers[int(turn.Add(1))%len(callers)]
		transport := &http.Transport{DialContext: caller.DialContext, DisableKeepAlives: true}
		client := http.Client{Transport: transport, Timeout: timeout}
		response, err := client.Get(fmt.Sprint("http://127.0.0.1:", firstUpstream+upstream))
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
	harness.Await(t, "a call of each caller", func() (err error) {
		for range callers {
			err = errors.Join(err, call(time.Second))
		}
		return err
	})
	return call
}

// capacity returns the successful calls a second of four clients.
func (call connectionCall) capacity() int {
	const seconds = 3
	ctx, cancel := context.WithTimeout(context.Background(), seconds*time.Second)
	defer cancel()
	var succeeded atomic.Int64
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for ctx.Err() == nil {
				if call(hangTimeout) == nil {
					succeeded.Add(1)
				}
			}
		})
	}
	clients.Wait()
	return int(succeeded.Load()) / seconds
}

// servedAt begins rate calls a second, with a timeout of one. It returns how many of them succeed once the queues have filled.
func (call connectionCall) servedAt(rate int) int {
	const filling, measured = 5, 5 // seconds
	var succeeded atomic.Int64
	var clients sync.WaitGroup
	for n := range (filling + measured) * rate {
		clients.Add(1)
		time.AfterFunc(time.Duration(n)*time.Second/time.Duration(rate), func() {
			defer clients.Done()
			if call(time.Second) == nil && n >= filling*rate {
				succeeded.Add(1)
			}
		})
	}
	clients.Wait()
	return int(succeeded.Load()) / measured
}
