package callstats

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Kinds of proxies.
const (
	EnvoyProxy   = "envoy"
	BuiltInProxy = "built-in"
)

// Status is what one proxy has measured in the last minute. Each status replaces the previous one, so it does not matter
// which server receives it.
type Status struct {
	ID       string    // of the proxy's registration
	Node     string    `json:",omitempty"` // of the registration; "" is the node of the agent that receives the report
	Proxy    string    // EnvoyProxy or BuiltInProxy
	Inbound  Traffic   `json:",omitzero"`  // allowed calls to the application
	Failures []Failure `json:",omitempty"` // failed calls by cause
	Staying  []Staying `json:",omitempty"` // the called services whose calls miss a new revision; must not be changed

	LoadBalancer *LoadBalancerCalls `json:",omitempty"` // nil unless the task has a port for a load balancer; must not be changed
}

// Failure counts the calls that failed for one cause.
type Failure struct {
	Cause    Cause               // why the calls failed
	Upstream configentry.Service `json:",omitzero"` // the called service; zero for inbound calls
	Failed   uint64              // number of failed calls
	Calls    uint64              // all calls to Upstream, or all inbound calls
	All      bool                `json:",omitempty"` // all of the latest calls have failed; "stalled" ones for longer than a long poll
	Address  string              `json:",omitempty"` // of the instance, for the cause "attempt"
	UsualMs  float64             `json:",omitempty"` // the earlier 95th percentile of the latency, for the causes "slow" and "stalled"

	Derived bool `json:"-"` // a server has added it to the report
}

// KnownStatus is a Status that an agent has received.
type KnownStatus struct {
	Service configentry.Service // on which the token of the report had service:write
	Status
	Age time.Duration // since the report; the clocks of agents may differ
}

const (
	heartbeat   = 5 * time.Minute           // interval of the reports of an idle proxy
	statusTTL   = 2*heartbeat + time.Minute // how long an agent keeps a status
	figuresTTL  = 3 * maxPollInterval       // how long it keeps the figures of a status
	maxStatuses = 32768
	maxFailures = 64   // of a status
	maxNames    = 1024 // bytes of the names in a status or a failure

	// Any token with service:write can report, and servers send each other all failures for each read.
	maxFailureBytes = 16 << 20
	failureBytes    = 128 // of a failure without its names
)

// Statuses keeps the latest status of a limited number of proxies. The zero value is empty.
type Statuses struct {
	mu      sync.Mutex // guards the fields below
	latest  map[statusKey]*storedStatus
	cleared time.Time // of the last removal of old statuses
	size    int       // sum of storedStatus.size
	usages  map[configentry.Service]*usage
}

// usage is what the statuses of one service take up. A service gets at most as much as it leaves free, so that its made-up
// proxies cannot keep out the statuses by which another service's deployment is judged.
type usage struct{ statuses, size int }

type statusKey struct {
	service  string
	scope    tenancy.Scope
	node, id string
}

type storedStatus struct {
	received time.Time
	proxy    string
	inbound  Traffic
	failures []Failure
	staying  []Staying
	size     int    // bytes of failures
	usage    *usage // of its service

	loadBalancer *LoadBalancerCalls
}

// Set replaces the status of a proxy of service. It ignores what exceeds the limits.
func (s *Statuses) Set(now time.Time, service configentry.Service, status *Status) {
	if (Pair{Source: service}).size()+len(status.ID)+len(status.Node)+len(status.Proxy) > maxNames {
		return
	}
	stored := &storedStatus{received: now, proxy: status.Proxy, inbound: status.Inbound, loadBalancer: status.LoadBalancer.limited()}
	stored.staying = limitStaying(status.Staying)
	for _, f := range status.Failures {
		names := (Pair{Destination: f.Upstream}).size() + len(f.Cause) + len(f.Address)
		if len(stored.failures) < maxFailures && names <= maxNames {
			stored.failures = append(stored.failures, f)
			stored.size += failureBytes + names
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil {
		s.latest = map[statusKey]*storedStatus{}
		s.usages = map[configentry.Service]*usage{}
	}
	if now.Sub(s.cleared).Abs() > time.Minute {
		s.cleared = now
		for key, old := range s.latest {
			if now.Sub(old.received) > figuresTTL {
				s.dropFailures(old)
			}
			if now.Sub(old.received) > statusTTL {
				delete(s.latest, key)
				old.usage.statuses--
			}
		}
		maps.DeleteFunc(s.usages, func(_ configentry.Service, u *usage) bool { return u.statuses == 0 })
	}
	service.Name = tenancy.Fold(service.Name)
	key := statusKey{service.Name, service.Scope, status.Node, status.ID}
	stored.usage = cmp.Or(s.usages[service], &usage{})
	switch old := s.latest[key]; {
	case old != nil:
		s.dropFailures(old)
	case stored.usage.statuses >= maxStatuses-len(s.latest):
		return
	default:
		stored.usage.statuses++
	}
	s.latest[key] = stored
	s.usages[service] = stored.usage
	s.size += stored.size
	stored.usage.size += stored.size
	if stored.usage.size > maxFailureBytes-s.size {
		s.dropFailures(stored)
	}
}

// dropFailures releases the failures of a status. s.mu must be held.
func (s *Statuses) dropFailures(stored *storedStatus) {
	s.size -= stored.size
	stored.usage.size -= stored.size
	stored.failures, stored.size = nil, 0
}

// All returns the statuses, unordered, with service names in lower case.
func (s *Statuses) All(now time.Time) []KnownStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]KnownStatus, 0, len(s.latest))
	for key, stored := range s.latest {
		known := KnownStatus{
			Service: configentry.Service{Name: key.service, Scope: key.scope},
			Status:  Status{ID: key.id, Node: key.node, Proxy: stored.proxy, Staying: stored.staying}, Age: now.Sub(stored.received),
		}
		if known.Age <= figuresTTL {
			known.Inbound, known.Failures = stored.inbound, stored.failures
			known.LoadBalancer = stored.loadBalancer
		}
		if known.Age <= statusTTL {
			all = append(all, known)
		}
	}
	return all
}
