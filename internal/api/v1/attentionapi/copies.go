package attentionapi

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
)

// fetchTimeout is how long a server waits for the history of the others. The leader's later rounds get that of a slower one.
const fetchTimeout = 3 * time.Second

// historyCopy is what the other servers get.
type historyCopy struct {
	tracker.Copy
	Controllers []controllerReport

	LoadBalancers []loadbalancer.Report `json:",omitempty"`
	ECSClusters   []ecsCluster          `json:",omitempty"`

	Changes *servicehistory.History `json:",omitempty"`
}

// tracked returns the state of the tracker, which has no Time if the other server has no history.
func (c *historyCopy) tracked() tracker.State {
	s := c.State()
	if s.Time.IsZero() && c.Changes != nil { // from 0.7.0, whose rounds also record the changes
		s.Begun, s.Time = c.Changes.Span()
	}
	return s
}

// historyCopy returns nil if this server has no history.
func (a *API) historyCopy() *historyCopy {
	h := a.History
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.tracked.Time.IsZero() {
		return nil
	}
	return &historyCopy{
		Copy: h.tracked.Copy(), Controllers: slices.Clone(h.controllers), ECSClusters: slices.Clone(h.clusters),
		LoadBalancers: a.LoadBalancers.Reports(), Changes: a.Changes,
	}
}

// copyHistory handles GET /internal/attention, a request from another server.
func (a *API) copyHistory(*httpserver.Request) (any, error) {
	if history := a.historyCopy(); history != nil {
		return history, nil
	}
	return struct{}{}, nil // A server of 0.7.0 replaces its history with any response that has Records or Changes.
}

// follow replaces the history with the leader's, unless that has begun without it: the leader will then fetch this one.
func (a *API) follow(leaders *historyCopy) {
	a.History.updating.Lock()
	defer a.History.updating.Unlock()
	own, copied := a.History.state(), leaders.tracked()
	if !copied.Time.IsZero() && !copied.Misses(&own) {
		a.replaceHistory(copied, leaders)
	}
}

// adopt replaces the history with that of another server, if that has more.
func (a *API) adopt(others *historyCopy) {
	a.History.updating.Lock()
	defer a.History.updating.Unlock()
	own, copied := a.History.state(), others.tracked()
	if next, adopted := own.Continue(&copied); adopted {
		a.replaceHistory(next, others)
	}
}

func (a *API) replaceHistory(tracked tracker.State, with *historyCopy) {
	a.LoadBalancers.Replace(with.LoadBalancers)
	if a.Changes != nil && with.Changes != nil {
		a.Changes.Replace(with.Changes)
	}

	h := a.History
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tracked = tracked
	h.controllers = with.Controllers
	h.clusters = with.ECSClusters
	h.instances = nil
}

// Survivors are the other servers, which may have a history that this one has lost in a restart. All exported fields are required.
type Survivors struct {
	Term      func() uint64 // in which this server leads, and otherwise 0
	Addresses func() []string
	Fetch     func(ctx context.Context, address string, response any) error // requests GET /internal/attention

	mu    sync.Mutex // guards the field below
	fetch *firstFetch
}

// firstFetch is the request for the others' history after the start of this server, or after its election.
type firstFetch struct {
	term uint64
	once sync.Once
	done atomic.Bool
}

func (s *Survivors) firstFetch() *firstFetch {
	s.mu.Lock()
	defer s.mu.Unlock()
	if term := s.Term(); s.fetch == nil || term > s.fetch.term {
		s.fetch = &firstFetch{term: term}
	}
	return s.fetch
}

// CatchUp fetches the history of the other servers, once after the start and once after each election. Whoever calls it meanwhile waits
// too, since an empty history would end the alarms.
func (a *API) CatchUp(ctx context.Context) {
	if a.Survivors == nil {
		return
	}
	fetch := a.Survivors.firstFetch()
	fetch.once.Do(func() {
		a.History.interrupt()
		a.fetchHistories(context.WithoutCancel(ctx)) // Others depend on it, so a reader that leaves must not end it.
		fetch.done.Store(true)
	})
}

// HasCaughtUp reports whether CatchUp would return at once.
func (a *API) HasCaughtUp() bool { return a.Survivors == nil || a.Survivors.firstFetch().done.Load() }

func (a *API) fetchHistories(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	var requests sync.WaitGroup
	for _, address := range a.Survivors.Addresses() {
		requests.Go(func() {
			var others historyCopy
			if a.Survivors.Fetch(ctx, address, &others) == nil { // It may be one of the lost servers.
				a.adopt(&others)
			}
		})
	}
	requests.Wait()
}
