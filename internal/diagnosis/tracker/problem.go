package tracker

import (
	"cmp"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
)

const (
	// shortPause is how long a problem may have no error: while its cause changes, or a new leader awaits reports.
	shortPause = 90 * time.Second
	// longPause replaces it while nothing shows a recovery: between the calls of a quiet service, and between two failed tasks.
	longPause = 5 * time.Minute
	// oneCall is how long a single successful call can be in the proxies' reports.
	oneCall = 75 * time.Second
)

// Anybody can send a public service a request that it fails, so calls from outside count only beyond a rate. Each round with calls adds
// the failures of the last minute to Problem.Surplus, and subtracts strayRate.
const (
	// strayRate lies between one call a minute, which a report sometimes counts twice, and two.
	strayRate = 1.25
	// minSurplus is needed for a problem to last. Two failed calls a minute reach it in 160 s.
	minSurplus = 6
	// maxSurplus keeps a burst from counting for long.
	maxSurplus = 9
)

// Phase is the stage of a problem.
type Phase string

// The phases.
const (
	// Failing is the phase until the errors have gone on for lasting.After, or for the declared time.
	Failing Phase = "failing"
	// Lasting is the only phase with an alarm. The last errors stay listed while no others are found.
	Lasting Phase = "lasting"
	// Recovering follows when there is evidence that the errors have ended. The next one leads back to Lasting.
	Recovering Phase = "recovering"
	// Ended is the phase of a subject without a problem. Each of the others can lead to it.
	Ended Phase = ""
)

// Problem is the errors of one subject, whatever their codes and causes, with the pauses between them. Servers of different releases copy
// it from each other.
type Problem struct {
	Phase  Phase     `json:",omitempty"`
	Since  time.Time `json:",omitzero"`  // that of its first error
	Errors []Record  `json:",omitempty"` // those of the latest round that had any

	First   time.Time `json:",omitzero"` // when its first error has occurred
	Last    time.Time // when the latest one has
	Lasting time.Time `json:",omitzero"` // when it began to last

	Pause  time.Duration       // after Last, from which it may end
	Called configentry.Service `json:",omitzero"` // set if Errors has one about calls to this service

	// Unobserved is the time after Last in which no leader has looked for errors.
	Unobserved time.Duration `json:",omitempty"`

	// Succeeded is the first round after Last with evidence of a recovery.
	Succeeded time.Time `json:",omitzero"`
	// Relapsed is set once an error has followed such a round.
	Relapsed bool `json:",omitempty"`
	// Surplus measures the failed calls beyond strayRate.
	Surplus float64 `json:",omitempty"`
}

// IsActiveError reports whether a current record is an error that has occurred lately. A finding about past events outlasts them.
func (r *Record) IsActiveError(now time.Time) bool {
	return r.Item.Severity == finding.Error && now.Sub(r.occurred()) < r.pause()
}

func (r *Record) alarmAfter() time.Duration { return cmp.Or(r.Item.AlarmAfter, lasting.After) }

// isStray reports whether a record is of a single failed call from outside.
func (r *Record) isStray() bool { return r.Item.FailedOutside == 1 }

// occurred returns the latest time at which the error of a record is known to have existed.
func (r *Record) occurred() time.Time {
	if r.Item.Code.Definition().Past && r.Item.Last.Before(r.Found) {
		return r.Item.Last
	}
	return r.Found
}

// pause is short for logins, which a task retries within seconds. Two mistakes of a person are no outage.
func (r *Record) pause() time.Duration {
	if r.Item.Code.Definition().Past && r.Item.About != finding.AboutLogin {
		return longPause
	}
	return shortPause
}

// advanceProblems returns the problems after a round, whose records the state already has.
func (s *State) advanceProblems(round *Round) map[string]Problem {
	errors := map[string][]Record{}
	for key := range s.Problems {
		errors[key] = nil
	}
	current := s.Current()
	for _, list := range SortedLists(current) {
		for _, r := range current[list] {
			if r.IsActiveError(round.Now) {
				for _, key := range round.problemKeys(&r) {
					errors[key] = append(errors[key], r)
				}
			}
		}
	}

	next := map[string]Problem{}
	for key, found := range errors {
		p := s.Problems[key]
		if p.weigh(found, round) {
			p.fail(key, found, round.Now)
		} else if round.showsRecovery(&p) {
			p.recover(round.Now, s.elected)
		}
		if p.Phase != Ended && p.quietFor(round.Now) <= longPause {
			next[key] = p
		}
	}
	return next
}

// quietFor returns for how long leaders have found no error of a problem.
func (p *Problem) quietFor(now time.Time) time.Duration { return now.Sub(p.Last) - p.Unobserved }

// problemKeys returns the keys of the problems that an error keeps going. What a silenced service causes counts for no other subject:
// otherwise a caller's first error of its own would have lasted for as long as the maintenance.
func (r *Round) problemKeys(record *Record) []string {
	keys := record.ProblemKeys()
	for _, cause := range record.CausingServices(r.Now) {
		if r.Silences[cause].IsActive(r.Now) {
			return slices.DeleteFunc(keys, func(key string) bool { return key != keyOfSubject(finding.OfService(cause)) })
		}
	}
	return keys
}

// weigh updates the surplus, and reports whether some errors are more than stray calls from outside.
func (p *Problem) weigh(errors []Record, round *Round) bool {
	var failed float64
	for _, r := range errors {
		// A bot's single calls leave gaps between their findings. Those of an uptime check at a dead service do not.
		unbroken := round.Now.Sub(r.Began) >= longPause
		if r.Item.FailedOutside == 0 || unbroken {
			p.Surplus = maxSurplus
			return true
		}
		failed = max(failed, float64(r.Item.FailedOutside))
	}
	if _, hasCalls := round.Found[Calls]; hasCalls {
		p.Surplus = min(max(p.Surplus+failed-strayRate, 0), maxSurplus)
	}
	return failed > strayRate
}

// fail takes the errors of a round.
func (p *Problem) fail(key string, errors []Record, now time.Time) {
	if p.Phase == Ended {
		first := slices.MinFunc(errors, func(a, b Record) int { return a.Item.Since.Compare(b.Item.Since) })
		p.Phase = Failing
		p.Since = first.Item.Since
		p.First = first.occurred()
	}
	p.Relapsed = p.Relapsed || !p.Succeeded.IsZero()
	p.Succeeded = time.Time{}

	p.Errors = errors
	p.Pause = 0
	p.Called = configentry.Service{}
	after := errors[0].alarmAfter()
	for _, r := range errors {
		after = min(after, r.alarmAfter())
		p.Pause = max(p.Pause, r.pause())
		p.Called = cmp.Or(p.Called, calledService(&r.Item, key))
		if r.occurred().After(p.Last) {
			p.Last = r.occurred()
			p.Unobserved = 0
		}
	}

	if p.Last.Sub(p.First) >= after && p.Surplus >= minSurplus {
		p.Phase = Lasting
		p.Lasting = cmp.Or(p.Lasting, now)
	}
}

// calledService returns the service with a problem's key if a finding is about calls to it, and otherwise the zero value.
func calledService(f *finding.Finding, key string) configentry.Service {
	for _, s := range f.Called() {
		if f.Code.Definition().Group == Calls.Kind && keyOfSubject(finding.OfService(s)) == key {
			return s.Folded()
		}
	}
	return configentry.Service{}
}

// showsRecovery reports whether a round without an error of a problem is evidence of its end. For calls that needs a success: the findings
// of a quiet service end between its calls, and a gRPC client waits for up to two minutes before it connects again.
func (r *Round) showsRecovery(p *Problem) bool {
	if p.Called.Name != "" {
		return r.Succeeding[p.Called]
	}
	unchecked := slices.ContainsFunc(p.Errors, func(last Record) bool { return !r.isComplete(last.List) })
	return !unchecked || !p.Succeeded.IsZero()
}

// recover takes evidence of a recovery, which normally ends the alarm at once. But each new alarm notifies again, so it waits for the end
// of a problem that has returned before, and for a new leader to get all reports. One successful call may be the exception, so the
// problem ends only after more of them.
func (p *Problem) recover(now, elected time.Time) {
	p.Succeeded = cmp.Or(p.Succeeded, now)
	steady := p.Called.Name == "" || now.Sub(p.Succeeded) > oneCall
	switch {
	case steady && p.quietFor(now) >= p.Pause:
		p.Phase = Ended
	case p.Phase == Lasting && !p.Relapsed && now.Sub(elected) >= shortPause:
		p.Phase = Recovering
	}
}
