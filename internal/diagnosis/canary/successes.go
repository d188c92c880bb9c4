package canary

import (
	"time"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/deployment"
)

// successCheck notices a target that responds with client errors or redirects where its sources have succeeded. That may be intended,
// so it changes only the reported verdict, and neither weights nor withdrawals.
type successCheck struct {
	before   judge.Responses // the last minute of the sources before the target had calls
	baseline judge.Responses // the latest minute of the sources before their calls ran out
	peak     float64         // their most successes in a minute, since the target's first calls
	proven   bool            // the target has had a comparable number

	failure     deployment.Verdict // the one with the most such responses, until successes outweigh them
	notRestored deployment.Verdict // the same for ReasonNotRestored
	expected    bool               // nearly all of the target's latest client errors and redirects are declared as expected
}

// LacksSuccesses reports whether the failed calls of a verdict include client errors or redirects.
func LacksSuccesses(v deployment.Verdict) bool {
	return v.ReasonCode == ReasonNoSuccesses || IsNotRestored(v)
}

// IsNotRestored reports whether a verdict has ReasonNotRestored.
func IsNotRestored(v deployment.Verdict) bool { return v.ReasonCode == ReasonNotRestored }

func verdictOnSuccesses(now time.Time, reason deployment.ReasonCode, target, source judge.Sample) deployment.Verdict {
	return deployment.Verdict{
		Result: deployment.NotJudged, ReasonCode: reason, At: now,
		Target: deployment.Counts{Calls: target.Calls, Failed: target.Failed},
		Source: deployment.Counts{Calls: source.Calls, Failed: source.Failed},
	}
}

func (c *successCheck) resume(stored deployment.Verdict) {
	if IsNotRestored(stored) {
		c.notRestored = stored
		return
	}
	c.failure = stored
	c.peak = float64(stored.Source.Calls - stored.Source.Failed)
	c.baseline = judge.Responses{Accepted: c.peak, Confirmed: c.peak}
}

// update takes one caller's calls of the last minute.
func (c *successCheck) update(now time.Time, targetCalls, sourceCalls *callstats.Traffic, vanished *judge.Replacement) {
	target, source := judge.ResponsesOf(*targetCalls), judge.ResponsesOf(*sourceCalls)
	if targetCalls.Requests == 0 && sourceCalls.Requests > 0 && c.failure.Result == "" {
		*c = successCheck{before: source, notRestored: c.notRestored}
	}
	c.updateNotRestored(now, target, source, vanished)
	if n := source.Successes(source); 2*n >= c.peak {
		c.baseline = source
		c.peak = max(c.peak, n)
	}

	got, want := target.Sample(c.baseline), c.baseline.Sample(c.baseline)
	successes := got.Calls - got.Failed
	c.proven = c.proven || float64(successes) > judge.VanishedShare*c.peak
	lacks := !c.proven && !vanished.Affects(c.baseline) && judge.LacksSuccesses(target, c.baseline)
	// The first report of a small canary can have a scanner's calls, of which the sources' whole minute still has few.
	refuted := !lacks && successes > 0 && got.Calls >= c.failure.Target.Calls
	// When customers leave during a deployment, the target gets only what the sources had beside them, such as a monitor's redirects.
	both := source
	both.Add(target)
	switch {
	case lacks && got.Failed >= c.failure.Target.Failed && judge.OthersRose(both, c.before):
		c.failure = verdictOnSuccesses(now, ReasonNoSuccesses, got, want)
	case c.proven, refuted, 2*successes >= c.failure.Target.Calls:
		c.failure = deployment.Verdict{}
	}
}

// updateExpected takes the target's calls of the last minute, and the statuses that its service-alarm expects.
func (c *successCheck) updateExpected(target callstats.Traffic, statuses callstats.CodeSet) {
	target.ResolveRejections(nil)
	if others := target.Rejected() + target.Redirects(); others > 0 {
		c.expected = float64(target.Codes.ClientErrorsIn(statuses)) >= (1-judge.VanishedShare)*float64(others)
	}
}

// report returns one of the check's verdicts as users get it. With expected statuses it has no failed calls, and stays not judged:
// a declaration for all services must not pass a revision that has lost its successes as no worse.
func (c *successCheck) report(v deployment.Verdict) deployment.Verdict {
	if c.expected {
		v.ReasonCode = ReasonExpected
		v.Target.Failed = 0
		v.Source.Failed = 0
	}
	return v
}

// updateNotRestored compares the target with the service's usual successes, since the sources may lack them too. Few calls are enough:
// the outage is known, and a deployment without a probation ends within seconds.
func (c *successCheck) updateNotRestored(now time.Time, target, source judge.Responses, vanished *judge.Replacement) {
	if vanished == nil {
		c.notRestored = deployment.Verdict{}
		return
	}
	got, earlier := target.Sample(vanished.Usual), c.notRestored.Target
	successes := got.Calls - got.Failed
	switch lacks := vanished.Affects(target); {
	case lacks && got.Failed >= earlier.Failed:
		c.notRestored = verdictOnSuccesses(now, ReasonNotRestored, got, source.Sample(vanished.Usual))
	case !lacks && successes > 0 && max(got.Calls, 2*successes) >= earlier.Calls:
		c.notRestored = deployment.Verdict{}
	}
}

// addErrors adds the responses that the check's verdict counts as failed to the errors of a revision.
func (c *successCheck) addErrors(t *callstats.Traffic, vanished *judge.Replacement) {
	switch responses := judge.ResponsesOf(*t); {
	case c.failure.Result != "":
		t.Errors = responses.Sample(c.baseline).Failed
	case c.notRestored.Result != "" && vanished != nil:
		t.Errors = responses.Sample(vanished.Usual).Failed
	}
}

// reportedVerdict returns the verdict on errors, unless that shows no failure and the target lacks successes.
func (j *Judge) reportedVerdict(now time.Time, s *survey, onErrors deployment.Verdict) deployment.Verdict {
	if len(s.Services) <= 1 { // The responses of different services cannot be compared.
		target, source := s.sides()
		j.meshSuccesses.update(now, &target.mesh, &source.mesh, s.vanished.Mesh)
		j.balancerSuccesses.update(now, &target.loadBalancer, &source.loadBalancer, s.vanished.LoadBalancer)
		j.meshSuccesses.updateExpected(target.mesh, s.expected)
		j.balancerSuccesses.updateExpected(target.loadBalancer, s.expected)
	}
	mesh, balancer := &j.meshSuccesses, &j.balancerSuccesses
	meshFails := mesh.failure.Result != "" && !mesh.expected
	switch {
	case onErrors.Result == deployment.Worse, ShowsFailure(onErrors):
	case balancer.expected && meshFails:
		return mesh.failure
	case balancer.failure.Result != "":
		return namingLoadBalancer(balancer.report(balancer.failure))
	case mesh.failure.Result != "":
		return mesh.report(mesh.failure)
	case balancer.notRestored.Result != "":
		return namingLoadBalancer(balancer.report(balancer.notRestored))
	case mesh.notRestored.Result != "":
		return mesh.report(mesh.notRestored)
	}
	return onErrors
}
