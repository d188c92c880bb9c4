package servicehistory

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/finding"
)

const (
	// stepTime is the longest pause between the steps of one change, such as from the stop of a task to the start of its successor.
	stepTime = 3 * time.Minute
	// retryTime is the time within which a revision that returns continues its rollout, as in a crash loop.
	retryTime = 10 * time.Minute

	maxFamilies = 8   // of a service
	maxFamily   = 255 // bytes, as in ECS
	maxRevision = 10  // bytes
)

// The keys of the changes in the number of tasks.
const (
	fewerTasks = "fewer"
	moreTasks  = "more"
	briefly    = "briefly" // one task was missing or added for a moment
	inRollout  = "rollout" // it is removed if the number returns
)

// family has the revisions of a family of task definitions.
type family struct {
	Current  string
	Incoming string `json:",omitempty"` // it runs beside Current
}

// rollout suspends the recording of each step in the number of tasks.
type rollout struct {
	Tasks       int       // before it
	Seen        time.Time // when the revisions last changed or were mixed
	Short, Step time.Time `json:",omitzero"` // since when there are fewer tasks; when their number last changed
}

// runningRevisions returns the sorted revisions by family, and the number of the tasks that do not stop.
func runningRevisions(tasks []Task) (revisions map[string][]string, count int) {
	revisions = map[string][]string{}
	for i := range tasks {
		t := &tasks[i]
		if t.Stopping {
			continue
		}
		count++
		valid := t.Revision != "" && len(t.Revision) <= maxRevision && len(t.Family) <= maxFamily
		if valid && !slices.Contains(revisions[t.Family], t.Revision) {
			revisions[t.Family] = append(revisions[t.Family], t.Revision)
		}
	}
	for i, name := range slices.Sorted(maps.Keys(revisions)) {
		slices.SortFunc(revisions[name], judge.CompareRevisions)
		if i >= maxFamilies {
			delete(revisions, name)
		}
	}
	return revisions, count
}

// adopt sets the number of tasks that a service had before the history began.
func (s *service) adopt(tasks []Task) { _, s.Tasks = runningRevisions(tasks) }

func (s *service) recordTasks(now time.Time, tasks []Task) {
	revisions, count := runningRevisions(tasks)
	s.recordFamilies(now, revisions)
	var changed, mixed bool
	for _, name := range slices.Sorted(maps.Keys(revisions)) {
		changed = s.recordRevisions(now, name, revisions[name]) || changed
		mixed = mixed || len(revisions[name]) > 1
	}

	if changed {
		s.continueRollout(now)
	}
	if s.Rollout != nil {
		s.recordCountInRollout(now, count, mixed)
	} else if count != s.Tasks {
		s.recordCount(now, count)
	}
	s.Tasks = count
}

// recordFamilies updates s.Families. A service without tasks keeps its last ones, for the comparison with its next tasks.
func (s *service) recordFamilies(now time.Time, revisions map[string][]string) {
	if len(revisions) == 0 {
		return
	}
	var joined, kept, left []string
	families := map[string]*family{}
	for _, name := range slices.Sorted(maps.Keys(revisions)) {
		if f := s.Families[name]; f != nil {
			kept = append(kept, name)
			families[name] = f
			continue
		}
		joined = append(joined, name)
		running := revisions[name]
		families[name] = &family{Current: running[0]}
		if len(running) > 1 { // the start of that rollout is unknown
			families[name].Incoming = running[len(running)-1]
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Families)) {
		if families[name] == nil {
			left = append(left, name)
		}
	}
	s.Families = families

	var what string
	switch {
	case len(joined) > 0 && len(left) > 0:
		what = fmt.Sprintf("tasks of %s replaced those of %s", nameFamilies(joined), nameFamilies(left))
	case len(joined) > 0 && len(kept) > 0:
		what = fmt.Sprintf("tasks of %s registered beside those of %s", nameFamilies(joined), nameFamilies(kept))
	case len(left) > 0:
		what = fmt.Sprintf("the last task of %s stopped, and those of %s remain", nameFamilies(left), nameFamilies(kept))
	default:
		return
	}
	s.add(now, event{Kind: finding.ChangeOfFamily, What: what, Key: what, Suspect: true})
}

func nameFamilies(names []string) string {
	return "the family " + plural.Join([]string{strconv.Quote(names[0])}, len(names), "")
}

// recordRevisions records the rollout of a family as one event, and reports whether one is under way or has just ended.
func (s *service) recordRevisions(now time.Time, name string, running []string) bool {
	f := s.Families[name]
	withdrawn := f.Incoming != "" && !slices.Contains(running, f.Incoming)
	if withdrawn {
		s.describeRollout(now, name, "revision %s ran beside revision %s, and its tasks have stopped")
		f.Incoming = ""
	}
	others := slices.DeleteFunc(slices.Clone(running), func(revision string) bool { return revision == f.Current })
	if len(others) == 0 {
		return withdrawn
	}

	target := others[len(others)-1]
	begins := target != f.Incoming
	f.Incoming = target
	if begins {
		s.beginRollout(now, name)
	}
	if len(running) > 1 {
		s.describeRollout(now, name, "revision %s began to replace revision %s")
		return true
	}
	if s.latestOf(finding.ChangeOfRevision, f.key(name)) == nil { // it has begun before the history
		s.beginRollout(now, name)
	}
	s.describeRollout(now, name, "revision %s replaced revision %s")
	*f = family{Current: target}
	return true
}

func (f *family) key(name string) string {
	return strings.Join([]string{name, f.Current, f.Incoming}, " ")
}

func (s *service) beginRollout(now time.Time, name string) {
	key := s.Families[name].key(name)
	last := s.latest(func(e *event) bool { return e.Kind == finding.ChangeOfRevision })
	if last == nil || last.Key != key || now.Sub(last.Until) > retryTime {
		s.add(now, event{Kind: finding.ChangeOfRevision, Key: key, Suspect: true})
	}
}

// describeRollout updates the event of a family's rollout, if it has one. format gets the incoming and the current revision.
func (s *service) describeRollout(now time.Time, name, format string) {
	f := s.Families[name]
	e := s.latestOf(finding.ChangeOfRevision, f.key(name))
	if e == nil {
		return
	}
	e.Until = now
	e.What = fmt.Sprintf(format, f.Incoming, f.Current)
	if len(s.Families) > 1 {
		e.What += " in " + nameFamilies([]string{name})
	}
}

func (s *service) latestCount() *event {
	return s.latest(func(e *event) bool { return e.Kind == finding.ChangeOfTasks })
}

// continueRollout sets s.Rollout. With a minimumHealthyPercent below 100, ECS has stopped old tasks before the first new one registers.
func (s *service) continueRollout(now time.Time) {
	if s.Rollout == nil {
		s.Rollout = &rollout{Tasks: s.Tasks}
		if e := s.latestCount(); e != nil && e.Key == fewerTasks && now.Sub(e.Until) <= stepTime {
			s.Rollout = &rollout{Tasks: int(e.From), Short: e.Time, Step: e.Until}
			s.remove(e)
		}
	}
	s.Rollout.Seen = now
}

// recordCountInRollout shows missing tasks while they are missing, and additional ones only if they remain after the rollout.
func (s *service) recordCountInRollout(now time.Time, count int, mixed bool) {
	r := s.Rollout
	s.remove(s.latestOf(finding.ChangeOfTasks, inRollout))
	if count != s.Tasks {
		r.Step = now
	}
	if count >= r.Tasks {
		r.Short = time.Time{}
	} else if r.Short.IsZero() {
		r.Short = now
	}

	ended := !mixed && (count >= r.Tasks || now.Sub(r.Seen) > stepTime)
	if ended {
		s.Rollout = nil
	}
	switch {
	case count < r.Tasks:
		e := s.add(r.Short, countEvent(r.Tasks, count))
		e.Until = r.Step
		if !ended {
			e.Key = inRollout
		}
	case count > r.Tasks && ended:
		s.add(now, countEvent(r.Tasks, count))
	}
}

// recordCount records a change of s.Tasks. Steps in one direction are one event.
func (s *service) recordCount(now time.Time, count int) {
	step := countEvent(s.Tasks, count)
	last := s.latestCount()
	if last == nil || now.Sub(last.Until) > stepTime || last.Key == briefly {
		s.add(now, step)
		return
	}

	from, to := int(last.From), int(last.To)
	switch {
	case last.Key == step.Key:
		whole := countEvent(from, count)
		whole.Time, whole.Until = last.Time, now
		*last = whole
	case count == from && count > 0 && max(from, to)-min(from, to) == 1: // the loss of the last task is no return
		last.Key = briefly
		last.Until = now
		last.What += fmt.Sprintf(", and %d again after %s", count, now.Sub(last.Time).Round(time.Second))
		last.Suspect = false
	default:
		s.add(now, step)
	}
}

func countEvent(from, to int) event {
	e := event{Kind: finding.ChangeOfTasks, Key: moreTasks, From: float64(from), To: float64(to)}
	if to < from {
		e.Key = fewerTasks
		e.Suspect = true
	}
	e.What = fmt.Sprintf("%d tasks became %d", from, to)
	if from == 1 {
		e.What = fmt.Sprintf("1 task became %d", to)
	}
	return e
}
