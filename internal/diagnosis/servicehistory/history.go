// Package servicehistory keeps what has changed for each service in the last day, and the baselines with which its calls are compared.
// It has no I/O and no clock. See decision 135.
package servicehistory

import (
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
)

const (
	retention = 24 * time.Hour
	// maxPause is the time without an observation after which a change may have been missed.
	maxPause = 2 * time.Minute

	maxServices = 4096
	maxCallers  = 128   // of a service
	maxPairs    = 16384 // callers of all services
	maxName     = 512   // bytes of a service's name and scope
)

// Observation is the state of all services at one time. Their names are in lower case.
type Observation struct {
	Now   time.Time
	Tasks map[configentry.Service][]Task
	Calls []callstats.Counts // of the last minute, one for each pair; those of a load balancer have no source

	Writes      []Write   // after History.Index, the oldest first
	WritesSince time.Time // earlier writes may be missing
}

// Task is a registered task, or another instance.
type Task struct {
	ID               string
	Family, Revision string // of its task definition; "" if they are unknown
	Stopping         bool
	Entrance         bool // it is of a gateway that passes on the calls of anybody

	Inbound, LoadBalancer judge.Sample    // its calls of the last minute
	Responses             judge.Responses // to the calls in Inbound
	BalancedResponses     judge.Responses // to those in LoadBalancer
}

// History has the changes of all services. The leader records them, and the other servers copy its JSON. The zero value is empty.
type History struct {
	mu       sync.Mutex // guards the fields below
	progress progress
	services map[configentry.Service]*service // the name "*" has the config entries of a namespace, or of all
}

// progress is what a History covers.
type progress struct {
	Begun    time.Time // the first observation after a pause
	Complete time.Time // no change has been missed since then
	Updated  time.Time // the last observation
	Index    uint64    // of the last write
}

// service is the history of one service.
type service struct {
	Name    configentry.Service
	Events  []*event  `json:",omitempty"` // the oldest first
	Dropped time.Time `json:",omitzero"`  // the end of the latest event that had no room

	Tasks    int                `json:",omitempty"`
	Families map[string]*family `json:",omitempty"`
	Rollout  *rollout           `json:",omitempty"`

	Callers                  []*caller       `json:",omitempty"`
	Revisions, LoadBalanced  judge.Revisions `json:",omitzero"` // for the calls of the mesh and of a load balancer
	Polls, BalancedPolls     judge.Polls     `json:",omitzero"` // the same
	Leaving, BalancedLeaving judge.Leaving   `json:",omitzero"` // the same
	Successes                judge.Successes `json:",omitzero"` // of all calls of the mesh

	Unfit, BalancedUnfit judge.UnfitRevisions `json:",omitempty"` // by the calls of the mesh and of a load balancer
}

// Index returns the raft index of the last write that the history has.
func (h *History) Index() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.progress.Index
}

// Span returns the first and the last of the observations since the last pause.
func (h *History) Span() (first, last time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.progress.Begun, h.progress.Updated
}

// Replace replaces the history with a copy, which must not be used afterwards.
func (h *History) Replace(copied *History) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.progress = copied.progress
	h.services = copied.services
}

// Record adds the changes since the last observation. Call it every few seconds.
func (h *History) Record(o *Observation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := o.Now.UTC()
	first := h.progress.Updated.IsZero()
	elapsed := now.Sub(h.progress.Updated)
	if first || elapsed.Abs() > maxPause {
		h.progress.Begun = now
		h.progress.Complete = now
		elapsed = 0
	}
	if o.WritesSince.After(h.progress.Updated) {
		h.progress.Complete = now
	}
	h.progress.Updated = now

	for i := range o.Writes {
		h.recordWrite(&o.Writes[i])
	}
	for name, tasks := range o.Tasks {
		if s := h.service(name); s != nil && first {
			s.adopt(tasks)
		}
	}
	h.recordCalls(now, max(elapsed, 0), o)
	for name, s := range h.services {
		s.recordTasks(now, o.Tasks[name])
		s.recordInbound(now, max(elapsed, 0), o.Tasks[name])
		s.prune(now, len(h.services))
		if s.Tasks == 0 && len(s.Events)+len(s.Callers) == 0 {
			delete(h.services, name)
		}
	}
}

// service returns the history of a service, which it creates if necessary. It is nil beyond the limits. h.mu must be held.
func (h *History) service(name configentry.Service) *service {
	if s := h.services[name]; s != nil || isTooLong(name) {
		return s
	}
	if len(h.services) >= maxServices {
		h.progress.Complete = h.progress.Updated
		return nil
	}
	if h.services == nil {
		h.services = map[configentry.Service]*service{}
	}
	h.services[name] = &service{Name: name}
	return h.services[name]
}

func isTooLong(s configentry.Service) bool {
	return len(s.Name)+len(s.Namespace)+len(s.Partition)+len(s.Peer) > maxName
}

// Baselines is what the calls to a service are compared with.
type Baselines struct {
	Previous, PreviousAtLoadBalancer judge.Baseline // see judge.ByRevision
	NotFound, NotFoundAtLoadBalancer judge.MissingPaths

	// Slowed has the callers whose calls have become slow, with their earlier 95th percentile in milliseconds. The zero service is the
	// load balancer.
	Slowed map[configentry.Service]float64
	// Rejected has the callers that get far more client errors than before, with their earlier share.
	Rejected map[configentry.Service]float64
	// WatchesSuccesses is set if the history would notice that the usual successes vanish.
	WatchesSuccesses bool
	// Unfit has the revisions that are no baseline for any calls; see judge.UnfitRevisions.
	Unfit []string
}

// Baselines returns the baselines of a service, whose name is in lower case. h may be nil.
func (h *History) Baselines(now time.Time, name configentry.Service) Baselines {
	if h == nil {
		return Baselines{}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.services[name]
	if s == nil || !h.isCurrent(now) {
		return Baselines{}
	}

	b := Baselines{Previous: s.Revisions.Baseline(), PreviousAtLoadBalancer: s.LoadBalanced.Baseline()}
	b.Unfit = slices.AppendSeq(slices.Collect(maps.Keys(s.Unfit)), maps.Keys(s.BalancedUnfit))
	if found := s.Revisions.NotFound(now); !slices.Contains(b.Unfit, found.Others.Revision) {
		b.NotFound = found
	}
	if found := s.LoadBalanced.NotFound(now); !slices.Contains(b.Unfit, found.Others.Revision) && !s.LoadBalanced.Scanned {
		b.NotFoundAtLoadBalancer = found
	}
	b.WatchesSuccesses = true
	b.Slowed, b.Rejected = map[configentry.Service]float64{}, map[configentry.Service]float64{}
	for _, c := range s.Callers {
		if c.Latency.hasSlowed(now) {
			b.Slowed[c.Name] = c.Latency.BeforeMs
		}
		if !c.Rejections.Rose.IsZero() {
			b.Rejected[c.Name] = c.Rejections.Usual
		}
	}
	return b
}

// Usual returns what is usual for the calls to each service. It is empty if the history is not current, so that every failure counts.
func (h *History) Usual(now time.Time) judge.Usual {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.isCurrent(now) {
		return nil
	}

	usual := judge.Usual{}
	for name, s := range h.services {
		calls := s.usualAbandoned(now)
		vanished, found := s.vanished()
		calls.Vanished = vanished
		if found || calls.ExcusesAbandoned() {
			usual[name] = calls
		}
	}
	return usual
}

// usualAbandoned returns the callers whose abandoned calls are usual. Only the service's own counts show a single task that hangs.
func (s *service) usualAbandoned(now time.Time) judge.UsualCalls {
	usual := judge.UsualCalls{
		Polls:   judge.Callers{Mesh: s.Polls.AsUsual(now), LoadBalancer: s.BalancedPolls.AsUsual(now)},
		Leaving: judge.Callers{Mesh: s.Leaving.AsUsual(), LoadBalancer: s.BalancedLeaving.AsUsual()},
	}
	for _, c := range s.Callers {
		if c.Polls.AsUsual(now) && !s.Polls.Unusual(now) {
			usual.Polls.Services = append(usual.Polls.Services, c.Name)
		}
		if c.Leaving.AsUsual() && !s.Leaving.Outlier {
			usual.Leaving.Services = append(usual.Leaving.Services, c.Name)
		}
	}
	return usual
}

// vanished returns the calls whose usual successes have vanished, and whether there are any.
func (s *service) vanished() (v judge.Vanished, found bool) {
	v.Mesh = s.Successes.Vanished()
	for _, c := range s.Callers {
		if c.Successes == nil {
			continue
		}
		switch replacement := c.Successes.Vanished(); {
		case replacement == nil:
		case c.Name.Name == "":
			v.LoadBalancer = replacement
		case v.Gateways == nil:
			v.Gateways = map[configentry.Service]*judge.Replacement{c.Name: replacement}
		default:
			v.Gateways[c.Name] = replacement
		}
	}
	return v, v.Mesh != nil || v.LoadBalancer != nil || v.Gateways != nil
}

// isCurrent is false on a server that cannot copy the leader's history. h.mu must be held.
func (h *History) isCurrent(now time.Time) bool { return now.Sub(h.progress.Updated).Abs() <= maxPause }

// historyJSON is what servers exchange. Servers of different releases do, so fields are only added.
type historyJSON struct {
	progress
	Services []*service
}

// MarshalJSON implements json.Marshaler.
func (h *History) MarshalJSON() ([]byte, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return json.Marshal(historyJSON{progress: h.progress, Services: slices.Collect(maps.Values(h.services))})
}

// UnmarshalJSON replaces the history.
func (h *History) UnmarshalJSON(data []byte) error {
	var copied historyJSON
	if err := json.Unmarshal(data, &copied); err != nil {
		return err
	}
	services := make(map[configentry.Service]*service, len(copied.Services))
	for _, s := range copied.Services {
		services[s.Name] = s
	}
	h.Replace(&History{progress: copied.progress, services: services})
	return nil
}
