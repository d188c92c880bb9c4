package view

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
)

const (
	// An error is another outage if one has already lasted for separation. The errors of one fault begin closer to each other.
	separation = 2 * time.Minute
	// anotherTime is how long it counts as that, so that an alarm fires and is ready for the next one.
	anotherTime = 3 * time.Minute
)

// lastRound returns what is listed for the findings of the leader's last round, in all partitions.
func (v *View) lastRound() (groups []finding.Problem, records map[finding.ID]tracker.Record) {
	var all []finding.Finding
	records = map[finding.ID]tracker.Record{}
	for _, r := range v.listed(v.State.Current()) {
		if _, repeated := records[r.Item.ID()]; !repeated && v.Allowed(r.Needs...) {
			records[r.Item.ID()] = r
			all = append(all, r.Item)
		}
	}
	return finding.Group(all), records
}

// Counts is a number of findings by code and severity.
type Counts map[finding.Code]map[finding.Severity]int

func (c Counts) add(f *finding.Finding) {
	if c[f.Code] == nil {
		c[f.Code] = map[finding.Severity]int{}
	}
	c[f.Code][f.Severity]++
}

// Counts returns the listed findings of all partitions that follow from no other one. muted is the part of them that is silenced, or has
// not lasted for its declared time.
func (v *View) Counts() (all, muted Counts) {
	all, muted = Counts{}, Counts{}
	groups, records := v.lastRound()
	for _, g := range groups {
		all.add(&g.Cause)
		cause := records[g.Cause.ID()]
		waits := g.Cause.AlarmAfter > 0 && len(v.lastingProblems(&g, records)) == 0
		if waits || v.silenceOf(&cause) != nil {
			muted.add(&g.Cause)
		}
	}
	return all, muted
}

// alarm is a listed error that is part of a lasting problem, or its cause.
type alarm struct {
	lasting.Error
	began time.Time
	rank  int // the most urgent has the lowest
}

// Alarms returns the lasting errors of all partitions.
func (v *View) Alarms() lasting.Report {
	alarms := v.alarms()
	slices.SortFunc(alarms, func(a, b *alarm) int { return cmp.Or(a.began.Compare(b.began), b.rank-a.rank) })
	report := lasting.Report{Count: len(alarms), Errors: []lasting.Error{}}
	for _, a := range alarms {
		if v.Now.Sub(a.began) < anotherTime && a.began.Sub(alarms[0].began) >= separation {
			report.Another++
		}
	}

	newest := alarms[max(0, len(alarms)-lasting.MaxErrors):] // Standing errors must not displace a new one.
	slices.SortFunc(newest, func(a, b *alarm) int { return a.rank - b.rank })
	for _, a := range newest {
		report.Errors = append(report.Errors, a.Error)
	}
	return report
}

// alarms returns one alarm for each subject that has the most urgent cause of a lasting problem.
func (v *View) alarms() []*alarm {
	groups, records := v.lastRound()
	bySubject, described := map[string]*alarm{}, map[string]bool{}
	for rank, group := range groups {
		cause := records[group.Cause.ID()]
		subject := cause.Subject()
		if v.silenceOf(&cause) != nil {
			continue
		}
		for _, key := range v.lastingProblems(&group, records) {
			if described[key] {
				continue
			}
			described[key] = true

			began := v.State.Problems[key].Lasting
			if ended := v.Silences[cause.Item.Service().Folded()]; ended != nil && ended.Expires.After(began) {
				began = ended.Expires
			}
			if a := bySubject[subject]; a == nil {
				bySubject[subject] = &alarm{Error: v.lastingError(group.Summary(), subject), began: began, rank: rank}
			} else if began.Before(a.began) {
				a.began = began
			}
		}
	}
	return slices.Collect(maps.Values(bySubject))
}

// lastingProblems returns the keys of the lasting problems that have an error in a group.
func (v *View) lastingProblems(group *finding.Problem, records map[finding.ID]tracker.Record) (keys []string) {
	for _, f := range slices.Concat([]finding.Finding{group.Cause}, group.Effects) {
		r := records[f.ID()]
		keys = append(keys, v.alarmKeys(&r)...)
	}
	return keys
}

// alarmKeys returns the keys of the lasting problems that have the error of a record, unless it is silenced.
func (v *View) alarmKeys(r *tracker.Record) (keys []string) {
	isRecord := func(last tracker.Record) bool { return last.Key == r.Key }
	for _, key := range r.ProblemKeys() {
		p := v.State.Problems[key]
		if p.Phase == tracker.Lasting && (r.IsActiveError(v.Now) || slices.ContainsFunc(p.Errors, isRecord)) && v.silenceOf(r) == nil {
			keys = append(keys, key)
		}
	}
	return keys
}

func (v *View) raisesAlarm(r *tracker.Record) bool { return len(v.alarmKeys(r)) > 0 }

func (v *View) lastingError(f finding.Finding, subject string) lasting.Error {
	if !v.ReadsCatalog {
		f.What = ""
	}
	since := f.Since
	if p, found := v.State.Problems[subject]; found && p.Since.Before(since) {
		since = p.Since
	}
	return lasting.NewError(&f, subject, since)
}
