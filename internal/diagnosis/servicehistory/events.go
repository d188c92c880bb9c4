package servicehistory

import (
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// event is a change, which is updated while it goes on.
type event struct {
	Time, Until time.Time // its first and its last step
	Kind        finding.ChangeKind
	What        string

	Key      string  `json:",omitempty"` // the same for the repetitions of a change
	From, To float64 `json:",omitempty"` // the figures in What
	Suspect  bool    `json:",omitempty"` // such a change can cause problems, and is not only their symptom

	Caller configentry.Service `json:",omitzero"` // it concerns only the calls of this service
	Entry  finding.Need        `json:",omitzero"` // the config entry that it describes
}

// quotas limits a service's events of each kind, so that a frequent kind does not push out the others.
var quotas = map[finding.ChangeKind]int{
	finding.ChangeOfRevision: 24, finding.ChangeOfFamily: 8, finding.ChangeOfTasks: 16, finding.ChangeOfEntry: 24,
	finding.ChangeOfRate: 8, finding.ChangeOfLatency: 8,
}

const (
	// fullQuotaServices is the number of services from which they share the room for events.
	fullQuotaServices = 512
	minQuota          = 2
)

// add adds an event of a single step.
func (s *service) add(at time.Time, e event) *event {
	e.Time, e.Until = at, at
	s.Events = append(s.Events, &e)
	return &e
}

// latest returns the last event that matches, or nil.
func (s *service) latest(matches func(*event) bool) *event {
	for _, e := range slices.Backward(s.Events) {
		if matches(e) {
			return e
		}
	}
	return nil
}

func (s *service) latestOf(kind finding.ChangeKind, key string) *event {
	return s.latest(func(e *event) bool { return e.Kind == kind && e.Key == key })
}

// remove removes an event, which may be nil.
func (s *service) remove(e *event) {
	s.Events = slices.DeleteFunc(s.Events, func(other *event) bool { return other == e })
}

// prune removes what is too old, and the events above the quotas for a number of services.
func (s *service) prune(now time.Time, services int) {
	s.Callers = slices.DeleteFunc(s.Callers, func(c *caller) bool { return now.Sub(c.Last) > retention })
	s.Events = slices.DeleteFunc(s.Events, func(e *event) bool { return now.Sub(e.Time) > retention })
	if len(s.Events) <= minQuota {
		return
	}
	for kind, quota := range quotas {
		s.trim(kind, max(minQuota, quota*fullQuotaServices/max(services, fullQuotaServices)))
	}
}

// trim removes the events of a kind above a quota, each time the oldest of those that are repeated most.
func (s *service) trim(kind finding.ChangeKind, quota int) {
	var all []*event
	repetitions := map[string]int{}
	for _, e := range s.Events {
		if e.Kind == kind {
			all = append(all, e)
			repetitions[e.Key]++
		}
	}
	for len(all) > quota {
		e := slices.MaxFunc(all, func(a, b *event) int { return repetitions[a.Key] - repetitions[b.Key] })
		all = slices.DeleteFunc(all, func(other *event) bool { return other == e })
		repetitions[e.Key]--
		s.remove(e)
		s.Dropped = later(s.Dropped, e.Until)
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Write is a write of a config entry that has changed it.
type Write struct {
	Index    uint64
	Time     time.Time
	What     string                // without secrets
	Entry    finding.Need          // the entry
	Services []configentry.Service // to which it applies; the name and the namespace may be "*"
	Caller   configentry.Service   // of an intention for one service
}

// recordWrite adds a write. h.mu must be held.
func (h *History) recordWrite(w *Write) {
	h.progress.Index = w.Index
	key := w.Entry.Scope.Namespace + "/" + configentry.Key(w.Entry.Entry, w.Entry.Name)
	e := event{Kind: finding.ChangeOfEntry, What: w.What, Key: key, Suspect: true, Caller: w.Caller.Folded(), Entry: w.Entry}
	for _, name := range w.Services {
		if s := h.service(name.Folded()); s != nil {
			s.add(w.Time.UTC(), e)
		}
	}
}
