package calldiag

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/finding"
)

// listenGrace is the time after the start of a task in which its application may not listen while others get the calls.
const listenGrace = 5 * time.Minute

// inboundCodes has a code for each cause that a called proxy reports.
var inboundCodes = []finding.Code{
	finding.AppNotListening, finding.AppDropsCalls, finding.AppWrongProtocol, finding.AppTruncates, finding.InboundNotHTTP,
	finding.AppErrors, finding.AppClientErrors, finding.AppTooLate, finding.AppStalled, finding.AppSilent, finding.InboundTimeout,
	finding.InboundIdleTimeout, finding.InvalidJWT, finding.NoJWTKeys, finding.InboundRateLimit, finding.InboundConnectionLimit,
}

func causeOf(code finding.Code) callstats.Cause { return callstats.Cause(code.Definition().Cause) }

// inboundFailures finds the failures that the proxies of the called service report.
func inboundFailures(c *calls) (found []*problem) {
	for _, code := range inboundCodes {
		all := c.inbound[causeOf(code)]
		if len(all) > 0 && !c.mayAffectCallers() {
			all = slices.DeleteFunc(slices.Clone(all), c.planned)
		}
		if code == finding.AppStalled && c.inbound[callstats.Abandoned].failed() > 0 && len(found) > 0 {
			continue
		}
		if p := c.inboundProblem(code, all); p != nil {
			found = append(found, p)
		}
	}
	return found
}

// inboundProblem returns the problem for some failures with the cause of a code, or nil if they are too few.
func (c *calls) inboundProblem(code finding.Code, all failures) *problem {
	health := all.health(countCalls(&c.total))
	if health == callstats.Healthy {
		return nil
	}
	if code == finding.AppStalled && health == callstats.Degraded {
		code = finding.AppResponsesPending
	}
	worst := all.worst()
	tasks, ids := c.describe(worst.proxies())
	proxy := &worst[0].proxy.Proxy
	values := finding.Values{
		"tasks": tasks, "figures": worst.figures(0), "status": worst.status(), "usual_cause": usualCause(mainClientError(worst.inbound())),
		"app": appAddresses(proxy),
	}
	p := c.problem(c.inboundSetting(code, all, values), values)
	p.failures, p.Instances = all, ids
	p.rate(health)

	complete := worst.complete(len(c.service.healthyProxies()))
	mayBeHealthy := p.Code == finding.EndedByCallingProxy || p.Code == finding.AppResponsesPending
	p.Blocks = complete && !mayBeHealthy && !p.LoadBalancer // readers take it for all callers
	if !p.Blocks && c.savedByRetries(p) {
		p.Severity, p.Failed, p.Counted = finding.Warning, 0, 0
		p.What += ". No caller reports errors so far, so retries may have saved these calls"
	}
	return p
}

// inbound returns the calls to the tasks with the failures. Other tasks may fail in another way.
func (all failures) inbound() *callstats.Traffic {
	var t callstats.Traffic
	for _, f := range all {
		t.Add(&f.proxy.Status.Inbound)
	}
	return &t
}

// status names the most frequent status of the failures.
func (all failures) status() string {
	t := all.inbound()
	codes := resolvedCodes(*t)
	if all[0].Cause == callstats.ClientErrors {
		return all.describeAmong(cmp.Or(mainClientError(t), "4xx"), codes.ClientErrors())
	}
	for _, part := range []string{"gRPC", "5"} { // Beside gRPC, a status of HTTP is usually the proxy's own.
		matching := slices.DeleteFunc(codes.Sorted(), func(code callstats.CodeCount) bool { return !strings.Contains(code.Name, part) })
		if len(matching) > 0 {
			return all.describeAmong(matching[0].Name, matching)
		}
	}
	return describeStatus("5xx")
}

// describeAmong is describeStatus with a note if some of the failures have another of the codes.
func (all failures) describeAmong(name string, codes []callstats.CodeCount) string {
	hasOthers := slices.ContainsFunc(codes, func(code callstats.CodeCount) bool { return code.Name != name })
	coversAll := slices.ContainsFunc(codes, func(code callstats.CodeCount) bool { return uint64(code.Count) >= all.failed() })
	if hasOthers && !coversAll {
		return describeStatus(name) + " (the most frequent of several)"
	}
	return describeStatus(name)
}

// describeStatus returns the words for the name of a code.
func describeStatus(name string) string {
	switch {
	case name == "3xx":
		return "a redirect"
	case name == "other gRPC":
		return "a client error of gRPC"
	case strings.HasPrefix(name, "gRPC"):
		return "the status " + name
	}
	return "status " + strings.TrimPrefix(name, "other ")
}

// savedByRetries reports whether the callers have not noticed a problem of some tasks.
func (c *calls) savedByRetries(p *problem) bool {
	if p.is(callstats.AppRefused) && len(p.failures) < len(c.service.healthyProxies()) && !c.mayAffectCallers() &&
		!slices.ContainsFunc(p.failures, func(f proxyFailure) bool { return !retriesRefusals(f.proxy) }) {
		return true // also for callers that do not measure their calls
	}
	return p.is(callstats.AppErrors, callstats.AppRefused, callstats.AppClosed) && c.callersSucceed()
}

// retriesRefusals reports whether callers try another task if the application of a proxy does not listen.
func retriesRefusals(p *Proxy) bool {
	return p.Status.Proxy == callstats.BuiltInProxy || p.Status.Inbound.Requests > 0
}

// planned reports whether an inbound failure is part of a deployment if no running caller has errors: a caller has stopped, or the
// application does not listen yet.
func (c *calls) planned(f proxyFailure) bool {
	started, err := time.Parse(time.RFC3339, f.proxy.Meta[catalog.MetaTaskStarted])
	starting := err == nil && c.Now.Sub(started) < listenGrace
	// Callers avoid a task that hangs while others work, so they have only isolated errors.
	hangs := f.All && len(c.inbound[f.Cause]) < len(c.service.healthyProxies())
	return f.Cause == callstats.Abandoned && !hangs || f.Cause == callstats.AppRefused && starting && retriesRefusals(f.proxy)
}

// exhaustedProxies finds the proxies that have run out of a resource. That may be why their checks fail.
func exhaustedProxies(c *calls) (found []*problem) {
	for _, code := range []finding.Code{finding.ProxyOutOfFiles, finding.ProxyOutOfPorts} {
		proxies := slices.DeleteFunc(slices.Clone(c.service.Proxies()), func(p *Proxy) bool { return p.Stopping || !p.reports(causeOf(code)) })
		if len(proxies) > 0 {
			tasks, ids := c.describe(proxies)
			p := c.problem(code, finding.Values{"tasks": tasks})
			p.Instances = ids
			found = append(found, p)
		}
	}
	return found
}

func (p *Proxy) reports(causes ...callstats.Cause) bool {
	return slices.ContainsFunc(p.Status.Failures, func(f callstats.Failure) bool { return slices.Contains(causes, f.Cause) })
}

// appAddresses returns where a proxy calls its application. A report does not say at which of several ports the calls have failed.
func appAddresses(proxy *catalog.Proxy) string {
	if len(proxy.LocalServicePorts) < 2 {
		return Address(proxy.LocalServiceAddress, proxy.LocalServicePort, proxy.LocalServiceSocketPath)
	}
	var all []string
	for _, p := range proxy.LocalServicePorts {
		all = append(all, Address(proxy.LocalServiceAddress, p.Port, ""))
	}
	return strings.Join(all, " or ")
}
