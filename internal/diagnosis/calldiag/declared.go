package calldiag

import (
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// uncounted are the causes that are errors whatever the number of failed calls, since the proxies may not count these.
var uncounted = slices.Concat(exhaustion, []callstats.Cause{callstats.Denied, callstats.NeedsEnvoy, callstats.NoRoute})

// tally is the last minute of one caller, as the plain rule counts it.
type tally struct {
	source  configentry.Service // zero for a load balancer, and for the sum of callers that measure nothing
	traffic *callstats.Traffic

	judge.Sample
	// ongoing is the part of Failed that proxies still report. They stop as soon as enough calls succeed again.
	ongoing uint64
}

// cannotConnect reports whether a caller has only failed connections. Their number says nothing about its calls: a gRPC client fails
// these itself, and tries to connect ever more rarely.
func (t *tally) cannotConnect() bool {
	return t.traffic.Requests == 0 && t.traffic.Connections > 0 && t.Failed >= t.Calls
}

// tallies returns the calls of each caller. A status is more recent than the traffic of a pair, which has what only the servers count.
func (c *calls) tallies() (all []tally) {
	if c.isFromLoadBalancer() {
		return []tally{c.inboundTally()}
	}
	callers := slices.Concat(sources(c.measured), sources(c.callers))
	slices.SortFunc(callers, configentry.Service.Compare)
	for _, source := range slices.Compact(callers) {
		t := tally{source: source, traffic: &callstats.Traffic{}}
		if measured := c.measured[source]; measured != nil {
			t.traffic = measured
		}
		failed, calls := c.callers[source].errors().sum()
		t.Sample = judge.PlainSample(t.traffic)
		t.Failed = max(t.Failed, failed)
		t.Calls = max(t.Calls, calls)
		t.ongoing = failed + t.traffic.Waiting
		if t.Calls > 0 {
			all = append(all, t)
		}
	}
	if len(all) == 0 {
		return []tally{c.inboundTally()}
	}
	return all
}

// inboundTally returns the calls that the service's own proxies have counted.
func (c *calls) inboundTally() tally {
	t := tally{traffic: new(c.total)}
	if c.inbound[callstats.Stalled].health(0) == callstats.Failing {
		t.traffic.Waiting = c.inbound[callstats.Stalled].failed()
	}
	t.traffic.Waiting += c.inbound[callstats.Silent].failed()
	t.ongoing = t.traffic.Waiting
	for cause, all := range c.inbound {
		if slices.Contains(inTraffic, cause) {
			t.ongoing += all.failed()
		} else if slices.Contains(rejections, cause) {
			t.traffic.Requests += all.failed()
			t.traffic.Errors += all.failed()
		}
	}
	t.Sample = judge.PlainSample(t.traffic)
	return t
}

// rejections are the causes for which the called proxy does not pass a call to the application, so that its traffic lacks the call.
var rejections = []callstats.Cause{callstats.NotHTTP, callstats.BadJWT, callstats.NoJWTKeys, callstats.RateLimit, callstats.Overload}

// rateAsDeclared makes an error a warning if its calls are within the declared limit, or if nothing learned may be one.
func (p *problem) rateAsDeclared() {
	d := &p.calls.service.Declared
	if p.Severity != finding.Error || !d.HasLimit() || p.is(uncounted...) {
		return
	}
	isLearned := p.is(callstats.ClientErrors)
	exceeds := func(t tally) bool {
		if isLearned {
			t.Failed += max(t.traffic.Learned, t.traffic.Rejected())
		}
		return (p.Source.Name == "" || p.Source == t.source) && (d.IsError(t.Sample) || t.cannotConnect())
	}
	if isLearned && d.PlainOnly || !slices.ContainsFunc(p.calls.tallies(), exceeds) {
		p.warn()
	}
}

// declaredProblems returns a problem for each caller whose calls are an error only by the declaration. found are the other problems.
func (c *calls) declaredProblems(found []*problem) (declared []*problem) {
	d := &c.service.Declared
	if !d.HasLimit() && d.Failed == 0 && d.SlowAfter == 0 {
		return nil
	}
	for _, way := range []*calls{c, c.balanced} {
		if way == nil {
			continue
		}
		for _, t := range way.tallies() {
			if p := way.declaredProblem(t, found); p != nil && (t.source.Name == "" || c.mayRead(t.source)) {
				declared = append(declared, p)
			}
		}
	}
	return declared
}

func (c *calls) declaredProblem(t tally, found []*problem) *problem {
	d := &c.service.Declared
	statuses, slow := t.traffic.Codes.ClientErrorsIn(d.Failed), d.SlowRequests(t.traffic)
	t.Failed = min(t.Failed, max(t.ongoing+statuses, slow))
	related := slices.DeleteFunc(slices.Clone(found), func(p *problem) bool {
		return p.calls != c || p.Source.Name != "" && p.Source != t.source
	})
	hasError := slices.ContainsFunc(related, func(p *problem) bool { return p.Severity == finding.Error })
	if hasError || !d.IsError(t.Sample) || !d.HasLimit() && statuses+slow == 0 {
		return nil
	}

	values := finding.Values{"figures": describeShare(t.Failed, t.Calls), "from": ""}
	var explains func(*problem) bool
	switch {
	case slow > max(t.ongoing, statuses):
		values["figures"] = describeShare(t.Failed, t.Calls).Text
		values["failure"] = "take longer than " + d.SlowAfter.String()
		values["usual_cause"] = "the application's CPU, and the services that it calls"
		explains = func(p *problem) bool { return p.is(callstats.Slow) }
	case statuses > t.ongoing:
		status := mainDeclaredStatus(*t.traffic, d.Failed)
		values["failure"] = "get " + describeStatus(status)
		values["usual_cause"] = usualCause(status)
		explains = func(p *problem) bool { return p.is(callstats.ClientErrors) }
	default:
		values["failure"] = "get an error or no response"
		values["usual_cause"] = "the logs of the application and its proxy"
		explains = func(p *problem) bool {
			return !p.is(callstats.Slow, callstats.ClientErrors, callstats.NeedsEnvoy, callstats.OneWay)
		}
	}

	if t.source.Name != "" {
		values["from"] = " from " + t.source.String()
	}
	p := c.problem(finding.DeclaredFailures, values)
	p.Source = t.source
	p.counted = t.Sample
	p.causes = slices.DeleteFunc(related, func(p *problem) bool { return !explains(p) })
	return p
}

// mainDeclaredStatus returns the name of the most frequent client error or redirect in a set.
func mainDeclaredStatus(t callstats.Traffic, set callstats.CodeSet) string {
	t.Codes = t.Codes.Only(set)
	t.Declared = callstats.Declared{}
	if all := resolvedCodes(t).ClientErrors(); len(all) > 0 && uint64(all[0].Count) >= t.Redirects() {
		return all[0].Name
	}
	return "3xx"
}

// describeRule returns why an error raises an alarm, and how to change that.
func (p *problem) describeRule() string {
	d, entry := &p.calls.service.Declared, "the service-alarm "+p.calls.to.String()
	origin := "default"
	if len(d.Entries) > 0 {
		origin = "service-alarm " + d.EntryNames()
	}

	var condition, fields string
	switch {
	case p.calls.to.Peer != "":
		return fmt.Sprintf("default: calls to the service of a peer fail for %v", d.AlarmAfter())
	case p.is(uncounted...), p.Code == finding.CallerStarved:
		condition, fields = "this error lasts", "For"
	case p.is(callstats.ClientErrors):
		origin, condition, fields = "learned", "these responses are unusual", "ExpectedStatuses or LearnedFindings"
	case p.is(callstats.Abandoned):
		condition, fields = describeLimit(d), "AbandonedCalls, FailedPercent, FailedCalls or For"
	case p.Code == finding.DeclaredFailures:
		condition, fields = describeLimit(d), "FailedStatuses, SlowAfter, FailedPercent, FailedCalls or For"
	default:
		condition, fields = describeLimit(d), "ExpectedStatuses, FailedPercent, FailedCalls or For"
	}
	return fmt.Sprintf("%s: %s for %v. To change that, set %s in %s", origin, condition, d.AlarmAfter(), fields, entry)
}

func describeLimit(d *judge.Declaration) string {
	calls := fmt.Sprintf("%g%% of a caller's calls", d.LimitPercent())
	if d.Calls != nil {
		calls += fmt.Sprintf(", and at least %d in a minute,", *d.Calls)
	}
	if d.SlowAfter > 0 {
		return fmt.Sprintf("%s fail or take over %v", calls, d.SlowAfter)
	}
	return calls + " fail"
}
