package requeststats

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Known is a Report that an agent has received. Its maps and slices must not be changed.
type Known struct {
	Service configentry.Service // on which the token of the report had service:write, in lower case
	Report
	Task, Revision string        `json:",omitempty"` // from the registration, which the report outlives
	Stopped        bool          `json:",omitempty"` // the statuses follow Later
	Age            time.Duration // since the report; the clocks of agents may differ
}

// Current reports whether the counts of the last minute still hold.
func (k *Known) Current() bool { return k.Age <= 3*interval || k.Stopped && k.Age < time.Minute }

// setAge also replaces the statuses of a proxy that has stopped with those that remain.
func (k *Known) setAge(age time.Duration) {
	k.Age = age
	k.Stopped = len(k.Later) > 0
	if periods := min(int(age/interval), len(k.Later)); periods > 0 {
		k.setStatuses(k.Later[periods-1])
	}
}

// MayRun reports whether the proxy may still be running. An idle one reports seldom.
func (k *Known) MayRun() bool { return k.Age <= 2*heartbeat+time.Minute }

// Limits of a Store. Any token with service:write can report.
const (
	maxStoredBytes = 16 << 20
	maxFailures    = 2 * reportedPaths // of a report, with its sums by status
	maxNames       = 1024              // bytes of the names of a proxy or a caller

	// These are estimates without names.
	reportBytes  = 768
	elementBytes = 256
	countBytes   = 32
)

// Store keeps the latest report of each proxy in memory. One with failures stays for a day, since a bad revision has often been rolled
// back before anybody looks. The zero value is empty.
type Store struct {
	mu      sync.Mutex // guards the fields below
	latest  map[proxyKey]*stored
	size    int       // sum of stored.size
	cleared time.Time // of the last removal of old reports
}

type proxyKey struct {
	service  configentry.Service
	node, id string
}

func (k *Known) key() proxyKey { return proxyKey{k.Service, tenancy.Fold(k.Node), k.ID} }

type stored struct {
	known    Known
	received time.Time
	size     int
	deleted  time.Time // when DeleteFailures last deleted the proxy's paths
}

// Set replaces the report of a proxy. It folds the paths again, so that they are harmless whatever has sent them.
func (s *Store) Set(now time.Time, k Known) {
	if nameBytes(k.Service)+len(k.ID)+len(k.Node) > maxNames {
		return
	}
	k.Service = k.Service.Folded()
	received := now.Add(-max(0, k.Age))
	k.Failures = checked(k.Failures, received)

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil {
		s.latest = map[proxyKey]*stored{}
	}
	if now.Sub(s.cleared).Abs() > time.Minute {
		s.expire(now)
	}
	var deleted time.Time
	if old := s.latest[k.key()]; old != nil {
		deleted = old.deleted
		k.Task = cmp.Or(k.Task, old.known.Task) // The last report can follow the deregistration.
		k.Revision = cmp.Or(k.Revision, old.known.Revision)
		s.remove(old)
	}
	if received.Before(deleted) { // A client agent repeats the last report of a stopped proxy.
		k.Failures = nil
	}
	added := &stored{known: k, received: received, size: k.size(), deleted: deleted}
	s.latest[k.key()] = added
	s.size += added.size
	if s.size > maxStoredBytes {
		s.trim()
	}
}

func checked(reported []Failure, received time.Time) (all []Failure) {
	for _, f := range reported[:min(len(reported), maxFailures)] {
		if nameBytes(f.Caller.Service) > maxNames {
			f.Caller = Caller{}
		}
		f.Request = f.folded()
		if f.Last.After(received) {
			f.Last = received.UTC().Truncate(time.Second)
		}
		all = append(all, f)
	}
	return slices.Clone(all) // append has left unused room.
}

func nameBytes(s configentry.Service) int {
	return len(s.Name) + len(s.Namespace) + len(s.Partition) + len(s.Peer)
}

func (k *Known) size() int {
	n := reportBytes + nameBytes(k.Service) + len(k.ID) + len(k.Node) + len(k.Task) + len(k.Revision)
	n += Statuses{k.Inbound, k.LoadBalancer, k.Outbound}.size()
	for _, s := range k.Later {
		n += s.size()
	}
	for i := range k.Failures {
		n += elementBytes + nameBytes(k.Failures[i].Caller.Service) + len(k.Failures[i].Path)
	}
	return n
}

func (s Statuses) size() int {
	n := elementBytes + countBytes*(len(s.Inbound)+len(s.LoadBalancer))
	for _, u := range s.Outbound {
		n += elementBytes + nameBytes(u.Service) + countBytes*len(u.Counts)
	}
	return n
}

// remove removes a report. s.mu must be held.
func (s *Store) remove(r *stored) {
	s.size -= r.size
	delete(s.latest, r.known.key())
}

// expire updates the ages, and removes old reports. s.mu must be held.
func (s *Store) expire(now time.Time) {
	s.cleared = now
	for _, r := range s.latest {
		r.known.setAge(now.Sub(r.received))
		if r.known.Age > Retention || len(r.known.Failures) == 0 && !r.known.MayRun() {
			s.remove(r)
		}
	}
}

// trim frees an eighth of the store. It removes the oldest reports of the services that take up the most. s.mu must be held.
func (s *Store) trim() {
	all := slices.SortedFunc(maps.Values(s.latest), func(a, b *stored) int { return b.received.Compare(a.received) })
	sums := map[configentry.Service]int{}
	withNewer := map[*stored]int{}
	for _, r := range all {
		sums[r.known.Service] += r.size
		withNewer[r] = sums[r.known.Service]
	}
	slices.SortFunc(all, func(a, b *stored) int { return cmp.Compare(withNewer[b], withNewer[a]) })
	for _, r := range all {
		if s.size > maxStoredBytes/8*7 {
			s.remove(r)
		}
	}
}

// All returns the reports, unordered.
func (s *Store) All(now time.Time) []Known {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire(now)
	all := make([]Known, 0, len(s.latest))
	for _, r := range s.latest {
		all = append(all, r.known)
	}
	return all
}

// DeleteFailures deletes the paths of the services for which isOff is true.
func (s *Store) DeleteFailures(now time.Time, isOff func(configentry.Service) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.latest {
		if len(r.known.Failures) > 0 && isOff(r.known.Service) {
			r.known.Failures = nil // Its size counts until it is replaced or expires.
			r.deleted = now
		}
	}
}

// Latest returns the newest report of each proxy among those of several servers, unordered.
func Latest(all []Known) []Known {
	latest := map[proxyKey]Known{}
	for _, k := range all {
		if other, found := latest[k.key()]; !found || k.Age < other.Age {
			latest[k.key()] = k
		}
	}
	return slices.Collect(maps.Values(latest))
}
