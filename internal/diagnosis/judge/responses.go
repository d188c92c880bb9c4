package judge

import (
	"math"

	"github.com/lictor/lictor/internal/mesh/callstats"
)

// The classes of responses that are no errors, but can take the place of successes. They are counted apart, so that a scanner's 404
// does not hide the 401 of customers.
const (
	classNotFound = iota
	classRejected // any other client error
	classRedirect
	classes
)

const (
	// VanishedShare is the part of the usual successes that may remain, such as a login page and the requests of a monitor.
	VanishedShare = 0.1
	// minReplaced is the number of other responses from which they count.
	minReplaced = 5
	// maxRetries and maxRedirects are how many other responses can stand for one success. A browser follows 20 redirects.
	maxRetries   = 10
	maxRedirects = 30
)

// Responses counts the responses of a minute.
type Responses struct {
	Accepted  float64 `json:",omitempty"` // no error of either side, so with redirects
	Confirmed float64 `json:",omitempty"` // those of them that are known not to be redirects

	others [classes]float64
	errors float64
}

// ResponsesOf returns the responses of some traffic as the proxies have reported it.
func ResponsesOf(t callstats.Traffic) Responses {
	t.ResolveRejections(nil)
	r := Responses{Accepted: float64(Succeeded(&t)), Confirmed: float64(t.Confirmed()), errors: float64(t.Errors)}
	notFound := t.Undeclared().NotFound()
	r.others[classNotFound] = float64(notFound)
	r.others[classRejected] = float64(t.Rejected() - notFound)
	r.others[classRedirect] = float64(t.Redirects())
	return r
}

// Add adds the responses of other tasks.
func (r *Responses) Add(other Responses) {
	r.Accepted += other.Accepted
	r.Confirmed += other.Confirmed
	r.errors += other.errors
	for class, n := range other.others {
		r.others[class] += n
	}
}

// mayRedirect reports whether redirects are successes at a service with these usual responses. They also are if its proxies have not
// counted them, or else the upgrade of its sidecars would look like an outage.
func (r Responses) mayRedirect() bool { return 4*r.Confirmed <= r.Accepted }

// Successes returns the number of responses that are successes at a service with some usual responses.
func (r Responses) Successes(usual Responses) float64 {
	if usual.mayRedirect() {
		return r.Accepted
	}
	return max(r.Confirmed, r.Accepted-r.others[classRedirect])
}

// Sample returns the calls, of which all but the Successes count as failed.
func (r Responses) Sample(usual Responses) Sample {
	calls := r.Accepted + r.others[classNotFound] + r.others[classRejected] + r.errors
	return Sample{Calls: uint64(calls), Failed: less(uint64(calls), uint64(r.Successes(usual)))}
}

// OthersRose reports whether a minute has more client errors or redirects than an earlier one, beyond chance.
func OthersRose(minute, earlier Responses) bool {
	var extra float64
	for class, before := range earlier.others {
		extra += max(0, minute.others[class]-1.25*before-2*math.Sqrt(before))
	}
	return extra >= minReplaced
}

// LacksSuccesses reports whether a candidate, such as a new revision, has client errors or redirects where a baseline has successes.
// Both their number and their share must have vanished: a canary has a small number, and a scanner makes the share small.
func LacksSuccesses(candidate, baseline Responses) bool {
	got, want := candidate.Sample(baseline), baseline.Sample(baseline)
	others := float64(got.Failed) - candidate.errors
	replaced := others >= minReplaced && others <= maxRedirects*float64(want.Calls)
	few := candidate.Successes(baseline) <= VanishedShare*baseline.Successes(baseline)
	rare := 1-failures(got).share() <= VanishedShare*(1-failures(want).share())
	return replaced && few && rare && baseline.Successes(baseline) >= minReplaced && FailsMore(got, want)
}
