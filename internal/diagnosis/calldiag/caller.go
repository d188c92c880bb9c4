package calldiag

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// errorCodes has a code for each cause of errors that a caller's proxy reports, the most specific first.
var errorCodes = []finding.Code{
	finding.OutboundNotHTTP, finding.HandshakeFails, finding.ProxyUnreachable, finding.OutboundLimit, finding.OutboundIdleTimeout,
	finding.OutboundTimeout, finding.ResponsesRejected, finding.ProxyHasNoInstance, finding.CallerGivesUp, finding.ResponsesTruncated,
	finding.CallsFail,
}

// trendCodes are those for calls that have not ended with an error.
var trendCodes = []finding.Code{
	finding.CallerGetsClientErrors, finding.CallsStalled, finding.ConnectionsSilent, finding.ConnectionsOneWay, finding.CallsSlow,
}

// callerFailures finds the worst problem that the proxies of each caller report.
func callerFailures(c *calls) (found []*problem) {
	for _, source := range sources(c.callers) {
		p := c.errorProblem(source)
		if p == nil || p.Severity == finding.Warning {
			if trend := c.trendProblem(source); p == nil || trend != nil && trend.Severity == finding.Error {
				p = trend
			}
		}
		if p != nil {
			c.nameCallingTasks(p)
			found = append(found, p)
		}
	}
	return found
}

// trendProblem returns the worst problem of the calls of source that have no error, or nil.
func (c *calls) trendProblem(source configentry.Service) (worst *problem) {
	for _, code := range trendCodes {
		all := c.callers[source][causeOf(code)]
		var total uint64
		if code == finding.CallerGetsClientErrors {
			total = c.totalOf(source, all)
		}
		health := all.health(total)
		if health == callstats.Healthy || worst != nil && health != callstats.Failing {
			continue
		}
		if code == finding.CallsStalled && health == callstats.Degraded {
			code = finding.ResponsesPending
		}
		worst = c.callerProblem(source, code, finding.Values{
			"figures": all.figures(total), "usual": fmt.Sprintf("%.0f ms", all[0].UsualMs),
			"usual_cause": usualCause(mainClientError(c.traffic(source))),
		})
		worst.rate(health)
		mayBeHealthy := code == finding.CallsSlow || code == finding.ResponsesPending
		worst.Blocks = !mayBeHealthy && all.complete(len(c.Service(source).healthyProxies()))
		if health == callstats.Failing {
			break
		}
	}
	return worst
}

// totalOf returns all calls of source if only some of its proxies have failures, otherwise 0.
func (c *calls) totalOf(source configentry.Service, failed failures) uint64 {
	if len(failed) < len(c.Service(source).Proxies()) {
		return countCalls(c.traffic(source))
	}
	return 0
}

// errors returns the failed calls of a caller, whatever their cause.
func (all failuresByCause) errors() failures {
	failed := all[callstats.Errors]
	for _, code := range errorCodes { // not every cause counts in Errors: calls can wait at a limit without ending
		if all[causeOf(code)].failed() > failed.failed() {
			failed = all[causeOf(code)]
		}
	}
	return failed
}

// mainError returns the code for the main cause of the failed calls of source, and all these calls. ok is false if they are too few.
func (c *calls) mainError(source configentry.Service) (code finding.Code, failed failures, ok bool) {
	all := c.callers[source]
	failed = all.errors()
	if failed.health(c.totalOf(source, failed)) == callstats.Healthy {
		return "", nil, false
	}
	i := slices.IndexFunc(errorCodes, func(code finding.Code) bool { return all[causeOf(code)].failed() > failed.failed()/4 })
	return errorCodes[i], failed, true
}

// errorProblem returns the main cause of the failed calls of source, or nil if they are too few.
func (c *calls) errorProblem(source configentry.Service) *problem {
	code, failed, ok := c.mainError(source)
	if !ok {
		return nil
	}
	total := c.totalOf(source, failed)
	var p *problem
	if missing := c.missingInstances(source, code == finding.ProxyHasNoInstance); missing != nil {
		p = c.absenceProblem(source, missing, failed.figures(total))
		p.Headline = c.callerProblem(source, code, nil).Headline // what the caller has noticed
	} else {
		p = c.reportedProblem(source, code, failed.figures(total))
	}
	p.rate(failed.health(total))

	p.Blocks = failed.complete(len(c.Service(source).healthyProxies())) || failed.complete(1) && failed.failed() >= total
	if n, calls := failed.sum(); p.is(callstats.Errors) && n < calls {
		p.Blocks = false // the next reports of the called proxies may have the cause
	}
	return p
}

// reportedProblem returns the problem for a cause that the proxies of source report, with the instances that do not respond.
func (c *calls) reportedProblem(source configentry.Service, code finding.Code, figures finding.Figures) *problem {
	values, traffic := finding.Values{"figures": figures}, c.traffic(source)
	switch results := traffic.Codes.Only(^traffic.Declared.Expected).Sorted(); {
	case code == finding.ProxyHasNoInstance && len(c.callers[source][unreadable]) > 0:
		code = finding.ProxyMayNotRead
	case code == finding.CallerGivesUp && c.suspectsIdleTimeout(source):
		code = finding.IdleTimeoutSuspected
	case code != finding.CallsFail:
		code = c.callerSetting(source, code, values)
	case len(results) > 0:
		code, values["result"] = finding.CallsFailWithResult, strconv.Quote(results[0].Name)
	case traffic.Errors == 0 && c.service.Reported:
		code = finding.CallsBeginToFail
	}
	p := c.callerProblem(source, code, values)
	if p.is(callstats.Overload) {
		return p
	}
	p.failures = c.failedAttempts(source)
	if p.is(callstats.Errors) && 4*p.failures.failed() < p.callerFailures().failed() {
		p.failures = nil // Most of the failed calls have had a response, and a busy caller always has a few late attempts.
	}
	if len(p.failures) > 0 {
		var tasks string
		tasks, p.Instances = c.describe(p.failures.worst().proxies())
		if p.is(callstats.Truncated) {
			p.What += " in " + tasks
		} else {
			p.What += ". No response from " + tasks
		}
	}
	return p
}

// suspectsIdleTimeout reports whether an idle timeout may have ended a large part of the abandoned calls of source.
func (c *calls) suspectsIdleTimeout(source configentry.Service) bool {
	all := c.callers[source]
	return all[callstats.IdleTimeoutSuspected].failed() > all[callstats.Abandoned].failed()/4
}

// callerFailures returns the failures of the calling proxies on which a caller's problem is based.
func (p *problem) callerFailures() failures {
	all := p.calls.callers[p.Source]
	if own := all[callstats.Cause(p.Cause)]; len(own) > 0 {
		return own
	}
	return all[callstats.Errors]
}
