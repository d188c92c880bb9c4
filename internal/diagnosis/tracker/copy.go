package tracker

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/finding"
)

// timersPrefix starts the name of a list in a Copy whose records only count delays.
const timersPrefix = "tasks/"

// Copy is a state as the other servers get it from the leader.
type Copy struct {
	Records map[string][]copiedRecord // by the name of their list
	Outages map[string]Problem        `json:",omitempty"`

	Begun, Time time.Time `json:",omitzero"` // as in State; 0.7.0 does not send them
}

type copiedRecord struct {
	Record
	Pending bool // the finding has not lasted for its delay yet
}

func (l List) name() string { return path.Join(l.Kind, l.Partition) }

func parseList(name string) List {
	kind, partition, _ := strings.Cut(name, "/")
	if kind == Calls.Kind {
		return Calls
	}
	return List{Kind: kind, Partition: partition}
}

// Copy returns the state for another server.
func (s *State) Copy() Copy {
	c := Copy{Records: map[string][]copiedRecord{}, Outages: maps.Clone(s.Problems), Begun: s.Begun, Time: s.Time}
	for list, records := range s.Records {
		for _, r := range records {
			for _, name := range listNames(list, &r.Item) {
				c.Records[name] = append(c.Records[name], copiedRecord{Record: r})
			}
		}
	}
	for list, timers := range s.timers {
		c.addTimers(list, timers)
	}
	return c
}

// listNames returns the lists of a Copy that have a finding. Calls between two partitions are in the lists of both.
func listNames(list List, f *finding.Finding) (names []string) {
	if list != Calls {
		return []string{list.name()}
	}
	for _, partition := range slices.Compact([]string{f.Partition, f.Source.Partition}) {
		if partition != "" {
			names = append(names, List{Kind: list.Kind, Partition: partition}.name())
		}
	}
	return names
}

// addTimers adds the timers of a list that its records do not imply.
func (c *Copy) addTimers(list List, all timers) {
	name := list.name()
	if list.isByTask() {
		name = timersPrefix + name
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if t := all[key]; list.isByTask() || !t.due {
			r := Record{Key: key, Item: finding.Finding{Since: t.since}}
			c.Records[name] = append(c.Records[name], copiedRecord{Record: r, Pending: !t.due})
		}
	}
}

// State returns the state that another server has sent.
func (c *Copy) State() State {
	s := State{
		Begun: c.Begun, Time: c.Time, Records: map[List][]Record{}, Problems: map[string]Problem{}, timers: map[List]timers{},
		interrupted: true,
	}
	for _, name := range slices.Sorted(maps.Keys(c.Records)) {
		s.addCopied(name, c.Records[name])
	}
	sortRecords(s.Records[Calls])
	for key, p := range c.Outages {
		for n := range p.Errors {
			p.Errors[n].restoreID()
		}
		if len(p.Errors) > 0 {
			s.Problems[key] = p
		}
	}
	return s
}

func (s *State) addCopied(name string, records []copiedRecord) {
	// The kind "tasks" has the same prefix, but no further slash.
	onlyTimers := strings.Count(name, "/") > 1
	list := parseList(name)
	if onlyTimers {
		list = parseList(strings.TrimPrefix(name, timersPrefix))
	}
	if s.timers[list] == nil {
		s.timers[list] = timers{}
	}

	for _, r := range records {
		r.restoreID()
		if !r.isResolved() && onlyTimers == list.isByTask() {
			s.timers[list][r.Key] = timer{since: cmp.Or(r.Began, r.Item.Since), due: !r.Pending}
		}
		inOtherList := len(listNames(list, &r.Item)) > 1 && slices.ContainsFunc(s.Records[list], func(other Record) bool {
			return other.Key == r.Key && other.Item.Resolved.Equal(r.Item.Resolved)
		})
		if !onlyTimers && !r.Pending && !inOtherList {
			s.Records[list] = append(s.Records[list], r.Record)
		}
	}
}
