package calldiag

import (
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
)

// missingPaths finds a revision that responds with 404 far more often than the previous one did.
func missingPaths(c *calls) []*problem {
	revision := c.service.NotFound.Difference
	proxies := slices.DeleteFunc(c.service.healthyProxies(), func(p *Proxy) bool { return p.Revision() != revision.Name })
	// A proxy that reports client errors has seen its own task succeed, or they are no 404.
	if !revision.Verdict.Worse() || len(proxies) == 0 || len(c.inbound[callstats.ClientErrors]) > 0 {
		return nil
	}
	if c.service.Declared.Expected&callstats.CodesOf("404") != 0 {
		return nil
	}

	tasks, ids := c.describe(proxies)
	p := c.problem(finding.AppClientErrors, nil)
	p.What = fmt.Sprintf("Calls to %s fail: the application responds with status 404 in %s. Failed calls: %s",
		c.to, tasks, failedCalls(revision.Group))
	p.Remedy = "check in its log which path the callers request, and restore that path"
	mayHaveEnded := c.Now.Sub(c.service.NotFound.Last) > time.Minute // the figures of a quiet service keep a burst for long
	if mayHaveEnded || 4*revision.Group.Failed < revision.Group.Calls {
		p.Severity = finding.Warning
	}
	revision.Tasks = len(proxies)
	p.Instances, p.revision, p.differs = ids, revision, true
	return []*problem{p}
}

// risingRejections finds the callers that get far more client errors than they used to, but not for most requests.
func risingRejections(c *calls) (found []*problem) {
	for _, source := range sources(c.service.Rejected) {
		traffic := c.traffic(source)
		all := failures{{Failure: callstats.Failure{Cause: callstats.ClientErrors, Failed: traffic.Rejected(), Calls: traffic.Requests}}}
		if all.health(0) != callstats.Failing || len(c.callers[source][callstats.ClientErrors]) > 0 {
			continue
		}
		values := finding.Values{"figures": all.figures(0).Text, "usual": fmt.Sprintf("%.0f%%", 100*c.service.Rejected[source])}
		values["usual_cause"] = usualCause(mainClientError(traffic))
		found = append(found, c.callerProblem(source, finding.ClientErrorsRise, values))
	}
	return found
}

// addSlowdown adds the slow requests of a minute as failures, if the latency has crept up from usualMs. A proxy notices only a jump,
// and forgets it. proxy is nil for the calls of a pair.
func (all failuresByCause) addSlowdown(usualMs float64, minute *callstats.Traffic, proxy *Proxy) {
	slow, requests := judge.SampleOf(minute).SlowRequests(usualMs)
	if slow > 0 && 4*slow >= requests {
		f := callstats.Failure{Cause: callstats.Slow, Failed: slow, Calls: requests, UsualMs: usualMs}
		all[callstats.Slow] = append(all[callstats.Slow], proxyFailure{Failure: f, proxy: proxy, lasting: true})
	}
}

// reportsJump reports whether the proxies themselves have found enough slow requests.
func (all failuresByCause) reportsJump() bool {
	return all[callstats.Slow].health(0) != callstats.Healthy
}
