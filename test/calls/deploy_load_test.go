//go:build linux && (ci || release)

package calls

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/workload"
)

// way is how calls reach a service.
type way struct {
	caller    string
	keepAlive bool
}

func (w way) String() string {
	if w.keepAlive {
		return w.caller + " with keep-alive"
	}
	return w.caller + " without keep-alive"
}

// allWays lacks kept-alive connections through Envoy with tcp, which no proxy can move.
var allWays = []way{
	{viaBuiltin, true}, {viaBuiltin, false}, {viaEnvoyHTTP, true}, {viaEnvoyHTTP, false}, {viaEnvoyTCP, false}, {viaGateway, true},
}

// loadSpec describes the calls to a service.
type loadSpec struct {
	ways       []way
	rate       int  // calls a second, of all ways together
	noDeadline bool // instead of callTimeout
}

// deployCall is a call as its caller saw it.
type deployCall struct {
	way      way
	began    time.Time
	revision string // that has responded with success
	err      error
}

var errPending = errors.New("no response yet")

// deployLoad calls a service at a steady rate, whether or not earlier calls have returned. Its sockets are in the callers' networks.
type deployLoad struct {
	loadSpec
	stop func() // ends the calls; those without a response after callTimeout fail

	mu    sync.Mutex // guards calls
	calls []deployCall
}

// startLoad waits until calls succeed on each way, and begins to count them.
func startLoad(t *testing.T, system *harness.System, s *harness.Service, spec loadSpec) *deployLoad {
	t.Helper()
	var senders []sender
	url := "http://" + s.Name + "/"
	for _, w := range spec.ways {
		c := w.dial(t, system, s.Name).httpClient(t, w.keepAlive)
		c.Timeout = callTimeout
		harness.Await(t, fmt.Sprint(s.Name, " gets calls ", w), func() error {
			_, err := fetch(t.Context(), c, http.MethodGet, url, "")
			return err
		})
		if spec.noDeadline {
			c.Timeout = 0
		}
		senders = append(senders, sender{way: w, client: c, url: url})
	}
	return startSenders(t, spec, senders)
}

// sender makes the calls of one way.
type sender struct {
	way    way
	client *http.Client
	url    string
}

// startSenders begins a load whose senders take turns.
func startSenders(t *testing.T, spec loadSpec, senders []sender) *deployLoad {
	l := &deployLoad{loadSpec: spec}
	sending, stopSending := context.WithCancel(t.Context())
	waiting, stopWaiting := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		tick := time.NewTicker(time.Second / time.Duration(spec.rate))
		defer tick.Stop()
		for n := 0; sending.Err() == nil; n++ {
			running.Go(func() { l.call(waiting, senders[n%len(senders)]) })
			<-tick.C
		}
	})
	l.stop = sync.OnceFunc(func() {
		stopSending()
		timer := time.AfterFunc(callTimeout, stopWaiting)
		defer timer.Stop()
		running.Wait()
		for _, s := range senders {
			s.client.CloseIdleConnections()
		}
	})
	t.Cleanup(l.stop)
	return l
}

// dial connects to a service from the caller of startCallers, or through its load balancer.
func (w way) dial(t *testing.T, system *harness.System, service string) dialFunc {
	t.Helper()
	if w.caller == viaLoadBalancer {
		addr := system.Service(service).LoadBalancerAddr()
		return func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", addr) }
	}
	caller := system.Service(w.caller)
	k := caller.AwaitTasks(t, 1)[0]
	k.AwaitHealthy(t)
	if w.caller == viaGateway {
		return dialGateway(k)
	}
	return dialUpstream(t, k, caller.Spec(), service)
}

// call makes a POST, which no client or proxy may retry once it is sent.
func (l *deployLoad) call(ctx context.Context, s sender) {
	l.mu.Lock()
	index := len(l.calls)
	l.calls = append(l.calls, deployCall{way: s.way, began: time.Now(), err: errPending})
	l.mu.Unlock()
	revision, err := fetch(ctx, s.client, http.MethodPost, s.url, "order")
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls[index].revision = revision
	l.calls[index].err = err
}

// between returns the calls that began in a time, the oldest first.
func (l *deployLoad) between(from, to time.Time) deployCalls {
	l.mu.Lock()
	defer l.mu.Unlock()
	return deployCalls(l.calls).where(func(c deployCall) bool { return !c.began.Before(from) && c.began.Before(to) })
}

// measure waits until a time has passed, and returns its calls once they have ended.
func (l *deployLoad) measure(t *testing.T, from time.Time, length time.Duration) (calls deployCalls) {
	t.Helper()
	harness.Await(t, "the calls end", func() error {
		if left := time.Until(from.Add(length)); left > 0 {
			return fmt.Errorf("more begin for %v", left)
		}
		calls = l.between(from, from.Add(length))
		if slices.ContainsFunc(calls, func(c deployCall) bool { return errors.Is(c.err, errPending) }) {
			return errPending
		}
		return nil
	})
	return calls
}

// finish stops the load, and returns all its calls.
func (l *deployLoad) finish() deployCalls {
	l.stop()
	return l.between(time.Time{}, time.Now())
}

type deployCalls []deployCall

func (calls deployCalls) where(match func(deployCall) bool) (found deployCalls) {
	for _, c := range calls {
		if match(c) {
			found = append(found, c)
		}
	}
	return found
}

func (calls deployCalls) on(w way) deployCalls {
	return calls.where(func(c deployCall) bool { return c.way == w })
}

func (calls deployCalls) to(r appRevision) deployCalls {
	return calls.where(func(c deployCall) bool { return c.revision == r.name })
}

func (calls deployCalls) failed() deployCalls {
	return calls.where(func(c deployCall) bool { return c.err != nil })
}

func (calls deployCalls) count() workload.Count {
	return workload.Count{Failed: len(calls.failed()), Calls: len(calls)}
}

func (calls deployCalls) percentOf(all deployCalls) float64 {
	return 100 * float64(len(calls)) / float64(len(all))
}

// expectNoFailure reports the first calls that have failed.
func (calls deployCalls) expectNoFailure(t *testing.T) {
	t.Helper()
	failed := calls.failed()
	for _, c := range failed[:min(len(failed), 10)] {
		t.Errorf("%d of %d calls fail, such as %s at %s: %v", len(failed), len(calls), c.way, c.began.Format(time.StampMilli), c.err)
	}
}

// shareSignificance is the probability that chance fails one side of one comparison. A run has about 300.
const shareSignificance = 1e-5

// tooMany reports whether chance cannot explain that so many calls are part of all, at a share in percent.
func tooMany(part, all deployCalls, percent float64) bool {
	return workload.Binomial(len(part), len(all), len(all), percent) < shareSignificance
}

func tooFew(part, all deployCalls, percent float64) bool {
	return workload.Binomial(0, len(part), len(all), percent) < shareSignificance
}

// byWay returns the calls of each way, and all of them, by a name for messages.
func (l *deployLoad) byWay(calls deployCalls) map[string]deployCalls {
	groups := map[string]deployCalls{"on all ways": calls}
	for _, w := range l.ways {
		groups[w.String()] = calls.on(w)
	}
	return groups
}

// expectShare checks the share of a revision among calls, for each way and for all. 0 and 100 percent allow no exception.
func (l *deployLoad) expectShare(t *testing.T, calls deployCalls, r appRevision, percent float64) {
	t.Helper()
	for name, all := range l.byWay(calls) {
		if part := all.to(r); len(all) == 0 || tooMany(part, all, percent) || tooFew(part, all, percent) {
			t.Errorf("%s gets %d of %d calls %s, want %v %%", r.name, len(part), len(all), name, percent)
		}
	}
}
