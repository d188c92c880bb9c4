// Package view joins findings with what the tracker remembers, and completes their texts. The overview, the map, explain, the gauges and
// the alarms only select from its results, so they agree. It changes nothing. See decision 140.
package view

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/silence"
)

// View is the problems at one time, as one reader may see them.
type View struct {
	State  tracker.State
	Now    time.Time
	Reader servicehistory.Reader
	// ReadsCatalog is set if the reader may read all services and nodes. The leader's details about calls may name any of them.
	ReadsCatalog bool
	Changes      *servicehistory.History // may be nil

	// Silences has the silences by service, with those that have just expired.
	Silences map[configentry.Service]*silence.Silence
	// routes has the routers, splitters and resolvers that send calls to a service, by that service in lower case.
	routes map[configentry.Service][]*configentry.Entry
}

// Unrestricted returns the view for the leader's own gauges.
func Unrestricted(state tracker.State, now time.Time) *View {
	reader := servicehistory.Reader{
		Caller:     acl.Caller{Authorizer: acl.AllowAll()},
		ReadsEntry: func(acl.Caller, *configentry.Entry) bool { return true },
	}
	return &View{State: state, Now: now, Reader: reader, ReadsCatalog: true}
}

// Allowed reports whether the reader has some permissions.
func (v *View) Allowed(needs ...finding.Need) bool {
	return !slices.ContainsFunc(needs, func(n finding.Need) bool {
		if n.Entry != "" {
			return !v.Reader.ReadsEntry(v.Reader.Caller, &configentry.Entry{Kind: n.Entry, Name: n.Name, Scope: n.Scope})
		}
		return !v.Reader.Caller.Allowed(n.Scope, n.Permission, n.Name)
	})
}

func (v *View) reads(s configentry.Service) bool {
	return v.Reader.Caller.Allowed(s.Scope, acl.ServiceRead, s.Name)
}

func (v *View) readable(services []configentry.Service) []configentry.Service {
	return slices.DeleteFunc(slices.Clone(services), func(s configentry.Service) bool { return !v.reads(s) })
}

// Current returns what is listed for some findings, which the rules have just made for this reader: those that have lasted for their delay,
// and the last errors of each lasting problem that has none among them.
func (v *View) Current(found tracker.Findings) tracker.Findings {
	current := tracker.Findings{}
	for _, r := range v.listed(v.State.Lookup(found, v.Now)) {
		f := v.WithChanges(r.Item)
		f.TasksOf = v.readable(f.TasksOf)
		f.RoutedFrom = v.routedFrom(&f)
		f.Alarm = v.raisesAlarm(&r)
		if s := v.silenceOf(&r); s != nil {
			f.Silence = s.ShownTo(v.Reader.Caller)
		}
		current[r.List] = append(current[r.List], f)
	}
	return current
}

// Calls is Current for the findings about calls, on any server.
func (v *View) Calls(found []finding.Finding) []finding.Finding {
	current := v.Current(tracker.Findings{tracker.Calls: found})[tracker.Calls]
	slices.SortStableFunc(current, finding.Compare)
	return current
}

// listed returns current records with their final texts, and adds those of the same lists that stay listed.
func (v *View) listed(current map[tracker.List][]tracker.Record) (listed []tracker.Record) {
	paused := v.pausedErrors(current)
	for _, list := range tracker.SortedLists(current) {
		for _, r := range current[list] {
			if _, isPaused := paused[r.Key]; isPaused { // It has become a warning.
				continue
			}
			if r.Repaired && !v.Allowed(r.Needs...) {
				continue
			}
			if r.Repaired {
				r.Item = v.past(&r)
			}
			listed = append(listed, r)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(paused)) {
		listed = append(listed, paused[key])
	}
	return listed
}

// pausedErrors returns the last errors of the lasting problems without a current one, so that whoever an alarm wakes finds its cause.
// They are by Record.Key.
func (v *View) pausedErrors(current map[tracker.List][]tracker.Record) map[string]tracker.Record {
	// Each list decides for itself, since the map and explain do not run the rules of all.
	type problemInList struct {
		key  string
		list tracker.List
	}
	failing, found := map[problemInList]bool{}, map[string]bool{}
	for _, records := range current {
		for _, r := range records {
			if r.IsActiveError(v.Now) {
				found[r.Key] = true
				for _, key := range r.ProblemKeys() {
					failing[problemInList{key, r.List}] = true
				}
			}
		}
	}

	paused := map[string]tracker.Record{}
	for _, key := range slices.Sorted(maps.Keys(v.State.Problems)) {
		p := v.State.Problems[key]
		if p.Phase != tracker.Lasting {
			continue
		}
		for _, r := range p.Errors {
			_, requested := current[r.List]
			isCurrent := found[r.Key] || failing[problemInList{key, r.List}]
			if requested && !isCurrent && v.Allowed(r.Needs...) {
				r.Item = v.past(&r)
				r.Item.What = fmt.Sprintf("Last found at %s UTC, and %s. At that time: %s",
					r.Found.UTC().Format(time.TimeOnly), missingEvidence(&p), r.Item.What)
				paused[r.Key] = r
			}
		}
	}
	return paused
}

// missingEvidence returns why the errors of a lasting problem stay listed.
func missingEvidence(p *tracker.Problem) string {
	if p.Called.Name != "" && p.Succeeded.IsZero() {
		return "the leader has seen no successful call since"
	}
	return "listed until the recovery has lasted"
}

// past returns a finding that is listed although the rules no longer find it. The next call may arrive.
func (v *View) past(r *tracker.Record) finding.Finding {
	f := v.recorded(r)
	f.Last = cmp.Or(f.Last, r.Confirmed.UTC(), r.Found.UTC())
	f.Blocks, f.Failed, f.Counted = false, 0, 0
	if r.Repaired {
		f.Remedy = "this cause has just been removed: wait a minute for the next reports of the caller's proxies"
	}
	return f
}

// recorded returns the finding of a record, whose texts the leader has made with all permissions.
func (v *View) recorded(r *tracker.Record) finding.Finding {
	f := r.Item
	if r.List == tracker.Calls && !v.ReadsCatalog {
		f.What = f.Headline
		f.Remedy = "for the details, use a token that may read all services and nodes"
		f.Command = ""
		f.Instances = nil
		f.Effects = nil
		f.Rule = ""
	}
	f.TasksOf = v.readable(f.TasksOf)
	return f
}

// WithChanges adds what has changed for the services of a finding near the start of its cause.
func (v *View) WithChanges(f finding.Finding) finding.Finding {
	v.Changes.Attach(v.Now, &v.Reader, &f, cmp.Or(f.CauseStart(), v.Now))
	return f
}
