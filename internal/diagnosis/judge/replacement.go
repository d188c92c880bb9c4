package judge

import (
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Replacement stands for the client errors that have taken the place of some calls' usual successes. They are failures. nil has none.
type Replacement struct {
	Redirects bool      // redirects have too
	Usual     Responses // in a minute before that
}

// Affects reports whether some of the calls, such as those to one revision, have such responses and hardly any successes.
func (r *Replacement) Affects(minute Responses) bool {
	if r == nil {
		return false
	}
	all := minute.Sample(r.Usual)
	expected := min(float64(all.Calls), r.Usual.Successes(r.Usual)) // A scanner adds calls, but no successes.
	return float64(all.Failed) > minute.errors && minute.Successes(r.Usual) <= VanishedShare*expected
}

// Vanished has the calls to a service whose usual successes have vanished; see Successes.
type Vanished struct {
	Mesh, LoadBalancer *Replacement
	Gateways           map[configentry.Service]*Replacement
}

// addErrors adds the responses to the errors of some traffic, unless they are the minority there, as at a task with the fix.
func (r *Replacement) addErrors(t *callstats.Traffic) {
	if r == nil {
		return
	}
	others := ResponsesOf(*t).others
	failed := uint64(others[classNotFound] + others[classRejected])
	if r.Redirects {
		failed += t.Redirects()
	}
	if 2*failed >= t.Requests {
		t.Replaced = min(failed, less(t.Requests+t.Connections, t.Errors))
		t.Learned = t.Replaced
		t.Errors += t.Replaced
	}
}

// apply adds the responses to the errors of a task's inbound traffic, and returns its failures with them.
func (r *Replacement) apply(inbound *callstats.Traffic, all []callstats.Failure) []callstats.Failure {
	r.addErrors(inbound)
	failed := inbound.Replaced
	isReported := func(f callstats.Failure) bool { return f.Cause == callstats.ClientErrors && f.Upstream.Name == "" }
	if failed == 0 || slices.ContainsFunc(all, isReported) {
		return all
	}
	return append(slices.Clip(all), callstats.Failure{Cause: callstats.ClientErrors, Failed: failed, Calls: inbound.Requests, Derived: true})
}

const maxUnfit = 16

// UnfitRevisions has the revisions whose last calls lacked the usual successes. They have few errors, but are no baseline, and nothing
// to roll back to. Servers exchange it as JSON. nil has none.
type UnfitRevisions map[string]unfitRevision

type unfitRevision struct {
	Replacement
	Seen time.Time
}

// Update adds the last minute of each revision. vanished is nil while the service has its successes, which may be those of a fix.
func (u *UnfitRevisions) Update(now time.Time, vanished *Replacement, minutes map[string]Responses) {
	maps.DeleteFunc(*u, func(revision string, r unfitRevision) bool {
		minute := minutes[revision]
		recovered := minute.Successes(r.Usual) >= r.enough() && !r.Affects(minute)
		return recovered || now.Sub(r.Seen) > retention
	})
	for revision, minute := range minutes {
		if !vanished.Affects(minute) || float64(minute.Sample(vanished.Usual).Calls) < vanished.enough() || len(*u) >= maxUnfit {
			continue
		}
		if *u == nil {
			*u = UnfitRevisions{}
		}
		(*u)[revision] = unfitRevision{Replacement: *vanished, Seen: now}
	}
}

// enough returns how many calls in a minute show how a revision does. The few of a draining task may be a monitor's or a scanner's.
func (r *Replacement) enough() float64 { return min(minReplaced, r.Usual.Successes(r.Usual)/2) }
