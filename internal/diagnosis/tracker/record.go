package tracker

import (
	"cmp"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// changeTime is how long proxies report the failed calls of a cause that has ended: the minute of their counts, and a round.
const changeTime = 90 * time.Second

// Record is one finding from its start to its end. Servers of different releases copy it from each other.
type Record struct {
	Item  finding.Finding
	List  List           `json:",omitzero"`
	Key   string         // the ID of the finding as text
	Needs []finding.Need // to read Item, whose object may be gone by then

	Began     time.Time `json:",omitzero"` // the start of this finding, while Item.Since may be that of an earlier one
	Found     time.Time // the last time that it was found
	Confirmed time.Time `json:",omitzero"` // the last time that its cause was found too

	Explained  time.Time      `json:",omitzero"`  // the last time that Item was the effect of another finding
	CauseNeeds []finding.Need `json:",omitempty"` // to read that finding

	CauseSubject finding.Subject `json:",omitzero"` // the subject of that finding

	Repaired        bool `json:",omitempty"` // its cause is gone, while the proxies still count its failed calls
	EndedByElection bool `json:",omitempty"` // it is resolved, and only an earlier leader has found it
	Aftermath       bool `json:",omitempty"` // it continues a record that says more about its cause

	// Peak is the record before its finding began to fade, for up to changeTime.
	Peak *Record `json:",omitempty"`

	// Dated is set once Item.Since is final.
	Dated bool `json:",omitempty"`
	// Closed is set once a new finding no longer continues it. A round decides that, so that readers before the next one agree with it.
	Closed bool `json:",omitempty"`
}

func (r *Record) isResolved() bool { return !r.Item.Resolved.IsZero() }

// CausingServices returns the services whose effect a record is, or was a moment ago: callers report their failed calls for a minute
// longer than the service that has caused them. They are in lower case.
func (r *Record) CausingServices(now time.Time) (services []configentry.Service) {
	causes := []finding.Subject{r.Item.Origin}
	if now.Sub(r.Explained) < changeTime {
		causes = append(causes, r.CauseSubject)
	}
	for _, cause := range causes {
		if cause.About == finding.AboutService {
			services = append(services, cause.Service().Folded())
		}
	}
	return services
}

// match returns the state with the timers and the records that the findings of a round lead to.
func (s *State) match(round *Round) State {
	next := *s
	next.Records = cloneMap(s.Records)
	next.timers = cloneMap(s.timers)
	for list := range round.Found {
		due, timers := s.due(list, round)
		next.timers[list] = timers
		next.Records[list] = s.matchList(list, due, round)
	}
	next.inheritStarts(round.Now)
	next.linkEffects(round)
	return next
}

// matchList returns the records of a list after a round. Those of new findings have no Since yet.
func (s *State) matchList(list List, due []finding.Finding, round *Round) (records []Record) {
	earlier := s.Records[list]
	current := map[string]Record{}
	for _, r := range earlier {
		if !r.isResolved() {
			current[r.Key] = r
		}
	}

	found := map[string]bool{}
	for _, f := range due {
		r, isRepaired := repairedCause(earlier, &f, round.Now)
		if !isRepaired {
			key := recordKey(&f)
			r = current[key]
			r.List = list
			r.Key = key
			r.update(f, round.Now)
		}
		r.Repaired = isRepaired
		r.Found = round.Now
		found[r.Key] = true
		records = append(records, r)
	}

	for _, r := range earlier {
		if !r.isResolved() && found[r.Key] {
			continue
		}
		if !r.isResolved() && !round.Partial[list] {
			r.restorePeak()
			r.Item.Resolved = round.Now.UTC()
			r.EndedByElection = r.Found.Before(s.elected)
		}
		records = append(records, r)
	}
	return records
}

// update replaces the finding of a record, and keeps its start.
func (r *Record) update(f finding.Finding, now time.Time) {
	r.Began = cmp.Or(r.Began, f.Since)
	r.notePeak(&f, now)
	r.detachLoneEffect(now)
	f.Since = r.Item.Since
	f.CauseSince = r.Item.CauseSince
	r.Item = f
	r.Needs = f.Required()
	if f.Code != finding.ProxyHasNoInstance {
		r.Confirmed = now
	}
}

// noInstanceCauses are the causes of the findings that explain finding.ProxyHasNoInstance.
var noInstanceCauses = []callstats.Cause{callstats.NoInstance, callstats.NoService, callstats.NoSidecar}

// repairedCause returns the record whose failed calls a finding still counts after the repair of their cause.
func repairedCause(records []Record, f *finding.Finding, now time.Time) (cause Record, found bool) {
	if f.Code != finding.ProxyHasNoInstance {
		return Record{}, false
	}
	for _, r := range records {
		sameCalls := r.Item.Subject == f.Subject && r.Item.Source == f.Source
		explains := slices.Contains(noInstanceCauses, callstats.Cause(r.Item.Cause))
		if sameCalls && explains && !r.isResolved() && now.Sub(r.Confirmed) < changeTime {
			return r, true
		}
	}
	return Record{}, false
}

// linkEffects notes which findings of a round are effects, so that a problem is one finding in the history too. A new cause
// begins with its effects. The other lists are shared with the previous state, and stay as they are.
func (s *State) linkEffects(round *Round) {
	var all []finding.Finding
	ofRound := map[finding.ID]*Record{}
	current := s.Current()
	for _, list := range SortedLists(current) {
		_, inRound := round.Found[list]
		for n := range current[list] {
			r := &current[list][n]
			all = append(all, r.Item)
			if inRound {
				ofRound[r.Item.ID()] = r
			}
		}
	}

	for _, group := range finding.Group(all) {
		if cause := ofRound[group.Cause.ID()]; cause != nil && !cause.Dated {
			cause.Item.Since, cause.Item.CauseSince = group.Start()
		}
		needs := group.Cause.Required()
		for n := range group.Effects {
			if effect := ofRound[group.Effects[n].ID()]; effect != nil {
				effect.Explained = round.Now
				effect.CauseNeeds = needs
				effect.CauseSubject = group.Cause.Subject
			}
		}
	}
}
