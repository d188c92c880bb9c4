package servicehistory

import (
	"cmp"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Reader is who gets the changes.
type Reader struct {
	Caller     acl.Caller
	ReadsEntry func(acl.Caller, *configentry.Entry) bool
}

func (r *Reader) readsService(s configentry.Service) bool {
	return r.Caller.Allowed(s.Scope, acl.ServiceRead, s.Name)
}

// reads reports whether the reader may get a change. The figures of calls need what they need on the map.
func (r *Reader) reads(c *change) bool {
	switch {
	case !r.readsService(c.service):
		return false
	case c.Kind == finding.ChangeOfEntry:
		return r.ReadsEntry(r.Caller, &configentry.Entry{Kind: c.Entry.Entry, Name: c.Entry.Name, Scope: c.Entry.Scope})
	case c.Kind == finding.ChangeOfRate || c.Kind == finding.ChangeOfLatency:
		readsCaller := c.Caller.Name == "" || r.readsService(c.Caller)
		return readsCaller && r.Caller.Allowed(c.service.Scope, acl.IntentionRead, c.service.Name)
	}
	return true
}

// change is an event that applies to a service.
type change struct {
	*event
	service configentry.Service
}

// owner returns the service that has changed. The rate of calls is up to their caller.
func (c *change) owner() configentry.Service {
	if c.Kind == finding.ChangeOfRate && c.Caller.Name != "" {
		return c.Caller
	}
	return c.service
}

func (c *change) view() finding.Change {
	return finding.Change{Time: c.Time, Service: c.owner(), Kind: c.Kind, What: c.What}
}

// logsOf returns the history of a service, and those of the config entries that it shares with others. h.mu must be held.
func (h *History) logsOf(name configentry.Service) (logs []*service) {
	namespace := configentry.Service{Name: tenancy.Wildcard, Scope: name.Scope, Peer: name.Peer}
	partition := namespace
	partition.Namespace = tenancy.Wildcard
	for _, key := range slices.Compact([]configentry.Service{name, namespace, partition}) {
		if s := h.services[key]; s != nil {
			logs = append(logs, s)
		}
	}
	return logs
}

// changesOf returns the changes that apply to a service, whoever may read them. h.mu must be held.
func (h *History) changesOf(name configentry.Service) (all []change) {
	for _, s := range h.logsOf(name) {
		for _, e := range s.Events {
			all = append(all, change{event: e, service: name})
		}
	}
	return all
}

// completeSince returns the time from which changesOf has all changes of a service, zero if there is none. h.mu must be held.
func (h *History) completeSince(now time.Time, name configentry.Service) time.Time {
	if !h.isCurrent(now) || name.Peer != "" || isTooLong(name) {
		return time.Time{}
	}
	since := later(h.progress.Complete, now.Add(-retention).UTC())
	for _, s := range h.logsOf(name) {
		since = later(since, s.Dropped)
	}
	return since
}

// Changes returns the changes of a service and of its calls that a reader may get, the newest first, and the time from which they are
// complete. That is zero if the history is not current. h may be nil.
func (h *History) Changes(now time.Time, r *Reader, name configentry.Service) (changes []finding.Change, since time.Time) {
	if h == nil {
		return nil, time.Time{}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	name = name.Folded()
	all := h.changesOf(name)
	for _, s := range h.services {
		for _, e := range s.Events {
			if e.Kind == finding.ChangeOfRate && e.Caller == name && s.Name != name {
				all = append(all, change{event: e, service: s.Name})
			}
		}
	}

	for i := range all {
		if r.reads(&all[i]) {
			changes = append(changes, all[i].view())
		}
	}
	slices.SortFunc(changes, func(a, b finding.Change) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.What, b.What)) })
	return changes, h.completeSince(now, name)
}
