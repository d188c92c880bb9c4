//go:build linux && (ci || release)

package calls

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
)

// pace is the mean time between two calls of a client.
const pace = 500 * time.Millisecond

// outcome is the result of a call.
type outcome struct {
	id       string // of a POST
	addr     string // that the client has called
	session  int    // index among the client's sessions through the mesh
	began    time.Time
	duration time.Duration
	instance string // that has responded
	err      error
}

// clientLoad is the calls of one client. Each is made twice at the same time, through the mesh and directly, and whether earlier ones
// have returned does not matter: both sides have the same number of calls, at the same times, with the same deadline.
type clientLoad struct {
	client
	service *service
	random  *rand.Rand          // for the calls
	order   *rand.Rand          // for the oracle, whose use of it depends on the catalog
	mesh    []*session          // used in turn; at the start each has its connection to another instance
	direct  map[string]*session // by address
	shuffle []string            // addresses for the next direct calls
	stop    func()

	mu                     sync.Mutex // guards the fields below
	meshCalls, directCalls []outcome
}

// startClientLoad calls a service with these tasks until stop is called, which waits for the last response.
func (s *service) startClientLoad(t *testing.T, c client, tasks []*harness.Task, random *rand.Rand) *clientLoad {
	t.Helper()
	w := &clientLoad{client: c, service: s, random: random, order: rand.New(rand.NewPCG(random.Uint64(), 0)), direct: map[string]*session{}}
	// Otherwise luck would decide whether none or all of the open connections lead to the instance that fails.
	for _, k := range tasks {
		harness.Await(t, fmt.Sprintf("%s reaches %s", c, k), func() (err error) {
			for range 2 * len(tasks) {
				opened := c.open(s.caller, s.meshAddr())
				result := opened.call("")
				if result.instance == k.Hostname() {
					w.mesh = append(w.mesh, opened)
					return nil
				}
				opened.close()
				err = fmt.Errorf("the response is %q, %v", result.instance, result.err)
			}
			return err
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.run(ctx) })
	w.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(w.stop)
	return w
}

func (w *clientLoad) run(ctx context.Context) {
	var calls sync.WaitGroup
	for n := 0; ctx.Err() == nil; n++ {
		post, index := w.random.IntN(3) > 0, n%len(w.mesh)
		calls.Go(func() { w.record(&w.meshCalls, w.mesh[index].call(newID(post)), index) })
		if direct := w.pick(); direct != nil {
			calls.Go(func() { w.record(&w.directCalls, direct.call(newID(post)), 0) })
		}
		<-time.After(pace/2 + time.Duration(w.random.Int64N(int64(pace))))
	}
	calls.Wait()
	for _, s := range w.mesh {
		s.close()
	}
	for _, s := range w.direct {
		s.close()
	}
}

// pick is the oracle: it returns the session with a random passing instance. It goes through the instances in a new random order
// each time, so that each gets its exact share, and only the mesh's result is left to chance.
func (w *clientLoad) pick() *session {
	passing := w.service.passingAddrs()
	w.shuffle = slices.DeleteFunc(w.shuffle, func(addr string) bool { return !slices.Contains(passing, addr) })
	if len(w.shuffle) == 0 {
		for _, i := range w.order.Perm(len(passing)) {
			w.shuffle = append(w.shuffle, passing[i])
		}
	}
	if len(w.shuffle) == 0 {
		return nil
	}
	addr := w.shuffle[0]
	w.shuffle = w.shuffle[1:]
	if w.direct[addr] == nil {
		w.direct[addr] = w.open(w.service.caller, addr)
	}
	return w.direct[addr]
}

func (w *clientLoad) record(list *[]outcome, result outcome, session int) {
	result.session = session
	w.mu.Lock()
	defer w.mu.Unlock()
	*list = append(*list, result)
}

// awaitResponse waits for a response of a task through the mesh, to one of the loads.
func awaitResponse(t *testing.T, loads []*clientLoad, k *harness.Task) {
	t.Helper()
	harness.Await(t, k.String()+" gets calls through the mesh", func() error {
		for _, w := range loads {
			w.mu.Lock()
			found := slices.ContainsFunc(w.meshCalls, func(o outcome) bool { return o.instance == k.Hostname() })
			w.mu.Unlock()
			if found {
				return nil
			}
		}
		return fmt.Errorf("none so far")
	})
}

var (
	lastID    atomic.Int64
	idPattern = regexp.MustCompile(`post-\d+-end`)
)

func newID(post bool) string {
	if !post {
		return ""
	}
	return fmt.Sprintf("post-%d-end", lastID.Add(1))
}

// checkLedger compares what the applications have executed with the responses that the clients have received.
func (s *service) checkLedger(t *testing.T, loads []*clientLoad) {
	t.Helper()
	executed := map[string][]string{} // host names by ID
	for instance, ledger := range s.ledgers {
		text, err := io.ReadAll(ledger)
		harness.Must(t, err)
		for _, id := range idPattern.FindAllString(string(text), -1) {
			executed[id] = append(executed[id], instance)
		}
	}
	for _, w := range loads {
		for _, o := range w.meshCalls {
			switch hosts := executed[o.id]; {
			case len(hosts) > 1:
				t.Errorf("SAFETY: %s of %s, begun at %s, has arrived %d times: %q", o.id, w.client, o.began.Format(time.StampMilli), len(hosts), hosts)
			case len(hosts) == 0 && o.id != "" && o.err == nil:
				t.Errorf("SAFETY: %s of %s has succeeded, and no application has executed it", o.id, w.client)
			}
		}
	}
}
