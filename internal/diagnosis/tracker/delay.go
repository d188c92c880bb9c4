package tracker

import (
	"cmp"
	"maps"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/model/finding"
)

// timer counts the delay of a finding.
type timer struct {
	since time.Time
	due   bool // the finding has lasted for its delay, which may become longer afterwards
}

// timers has the timers of a list, by Record.Key.
type timers map[string]timer

// due returns the findings of a list that have lasted for their delay, each with its own start as Since, and the timers of all.
func (s *State) due(list List, round *Round) (due []finding.Finding, next timers) {
	next = timers{}
	if round.Partial[list] {
		maps.Copy(next, s.timers[list])
	}
	for _, f := range round.Found[list] {
		key := recordKey(&f)
		t, known := s.timers[list][key]
		if !known {
			t = timer{since: cmp.Or(f.Since, round.Now).UTC()}
		}
		t.due = t.due || f.Delay == 0 || round.Now.Sub(t.since) >= f.Delay
		next[key] = t
		if t.due {
			f.Since = t.since
			due = append(due, f)
		}
	}

	// The delay counts for each task, since a deployment passes through them one after another. The record is that of the service,
	// whose tasks may change.
	if list.isByTask() {
		due = clusterdiag.MergeTasks(due)
	}
	return due, next
}

// isByTask reports whether the rules of a list return a finding for each task.
func (l List) isByTask() bool { return l.Kind == "proxies" || l.Kind == "checks" }
