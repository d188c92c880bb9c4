package userevent

import (
	"regexp"
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/lib/filter"
	"github.com/lictor/lictor/internal/lib/notify"
)

// maxEvents is the maximum number of stored events.
const maxEvents = 256

// Log has the last events received by an agent. Set the fields before the first call. It is safe for concurrent use.
type Log struct {
	Node string
	// Services calls has for each service of the agent until has returns true, and returns the last result of has.
	Services func(has func(name string, tags []string) bool) bool
	// Send broadcasts an encoded event to all agents, including this one.
	Send func(text []byte) error

	mu      sync.Mutex // guards the fields below
	events  []Event    // the oldest first
	changed notify.Signal
}

// Fire broadcasts an event returned by New.
func (l *Log) Fire(e Event) error {
	text, err := e.encode()
	if err != nil {
		return err
	}
	return l.Send(text)
}

// Receive adds an encoded event with the Lamport time at, if the filters match this agent. It returns errs.Invalid for
// an invalid event.
func (l *Log) Receive(text []byte, at uint64) error {
	e, f, err := decode(text)
	if err != nil || !l.matches(f) {
		return err
	}
	e.LTime = at
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(l.events, func(old Event) bool { return old.ID == e.ID }) {
		return nil
	}
	l.events = append(l.events, e)
	if len(l.events) > maxEvents {
		l.events = slices.Clone(l.events[len(l.events)-maxEvents:])
	}
	l.changed.Notify()
	return nil
}

// matches reports whether the filters match this agent.
func (l *Log) matches(f filters) bool {
	if f.node != nil && !f.node.MatchString(l.Node) {
		return false
	}
	return f.service == nil || l.Services(func(name string, tags []string) bool {
		return f.service.MatchString(name) && (f.tag == nil || slices.ContainsFunc(tags, f.tag.MatchString))
	})
}

// List returns the events, the oldest first, and a channel closed by the next event.
func (l *Log) List() ([]Event, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.events), l.changed.Next()
}

// Filter selects events by name and by their filters. Empty fields match all events. It is not safe for concurrent use.
type Filter struct {
	Name, Node, Service, Tag string

	patterns map[string]*regexp.Regexp // compiled filters of events; nil for an invalid filter
}

// Match reports whether the event matches.
func (f *Filter) Match(e *Event) bool {
	return (f.Name == "" || f.Name == e.Name) &&
		f.matchesFilter(f.Node, e.NodeFilter) && f.matchesFilter(f.Service, e.ServiceFilter) && f.matchesFilter(f.Tag, e.TagFilter)
}

// matchesFilter reports whether an event's filter equals the wanted value, or matches it as a regular expression.
func (f *Filter) matchesFilter(wanted, own string) bool {
	if wanted == "" || wanted == own {
		return true
	}
	if own == "" {
		return false
	}
	pattern, known := f.patterns[wanted]
	if !known {
		if f.patterns == nil {
			f.patterns = map[string]*regexp.Regexp{}
		}
		pattern, _ = filter.Pattern(wanted)
		f.patterns[wanted] = pattern
	}
	return pattern != nil && pattern.MatchString(own)
}
