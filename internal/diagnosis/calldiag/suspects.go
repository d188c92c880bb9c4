package calldiag

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

func (g *graph) indexSuspects() {
	g.changes = map[configentry.Service][]requestChange{}
	for _, owner := range sources(g.Services) {
		for _, e := range g.Services[owner].Routing {
			if !g.ReadsEntry(g.Reader, e) {
				continue
			}
			for _, change := range requestChanges(e) {
				change.owner = owner
				g.changes[change.to] = append(g.changes[change.to], change)
				for _, t := range g.Service(change.to).Targets(change.to) {
					g.changes[t.Service] = append(g.changes[t.Service], change)
				}
			}
		}
	}

	g.made = map[configentry.Service][]*callstats.Counts{}
	for i := range g.Pairs {
		source := g.Pairs[i].Source.Folded()
		g.made[source] = append(g.made[source], &g.Pairs[i])
	}
}

// nameClientError adds the status to a problem that the proxies report, whose remedy depends on it.
func (p *problem) nameClientError() {
	status := p.mainClientError()
	if p.is(callstats.ClientErrors) && status != "" && p.Code != finding.AppClientErrors { // That one has it in its text.
		p.What += ". The most frequent such response is " + describeStatus(status)
	}
}

// suspectRoutes names the config entries whose changes of requests may be why a service rejects them.
func (g *graph) suspectRoutes(p *problem) {
	if !p.is(callstats.ClientErrors, callstats.BadJWT) || p.differs { // a route would affect all tasks
		return
	}
	status := p.mainClientError()
	var changes []requestChange
	for _, change := range g.changes[p.calls.to] {
		if change.mayCause(p, status) && p.passes(change) {
			changes = append(changes, change)
		}
	}
	if len(changes) == 0 {
		return
	}

	code := finding.RouteChangesHeaders
	var texts []string
	for _, change := range changes {
		if change.header == "" {
			code = finding.RouteRewritesPath
		}
		if text := change.describe(); !slices.Contains(texts, text) {
			texts = append(texts, text)
			p.Needs = append(p.Needs, finding.Need{Scope: change.entry.Scope, Entry: change.entry.Kind, Name: change.entry.Name})
		}
	}
	if p.Code == finding.ClientErrorsRise { // a route usually applies to only some of the requests
		p.Severity = finding.Error
		p.rateAsDeclared()
	}
	p.Finding = p.Recast(code, finding.Values{"service": p.calls.to, "changes": listFirst(texts, len(texts), ", and ")})
}

// mainClientError returns the name of the most frequent client error in the calls of a problem.
func (p *problem) mainClientError() string {
	traffic := &p.calls.total
	if p.Source.Name != "" {
		traffic = p.calls.traffic(p.Source)
	}
	return mainClientError(traffic)
}

func mainClientError(traffic *callstats.Traffic) string {
	var most callstats.CodeCount
	if traffic.Replaced > traffic.Rejected() && traffic.Redirects() > 0 {
		most = callstats.CodeCount{Name: "3xx", Count: uint32(traffic.Redirects())}
	}
	for _, code := range resolvedCodes(*traffic).ClientErrors() {
		if code.Count > most.Count {
			most = code
		}
	}
	return most.Name
}

// resolvedCodes returns the undeclared codes of some traffic, with those such as 401 among the client errors.
func resolvedCodes(t callstats.Traffic) callstats.Codes {
	t.ResolveRejections(nil)
	return t.Undeclared()
}

// usualCause returns what to check for the name of a client error or redirect.
func usualCause(status string) string {
	switch status {
	case "401", "403", "gRPC Unauthenticated", "gRPC PermissionDenied":
		return "whether a credential has expired or was rotated"
	case "404", "gRPC NotFound":
		return "whether a path or a resource has changed"
	case "429", "gRPC ResourceExhausted":
		return "the application's rate limits and quotas"
	case "3xx":
		return "where the redirect leads"
	}
	return "in the application's log why it rejects the requests"
}

func (c *requestChange) mayCause(p *problem, status string) bool {
	if p.is(callstats.BadJWT) {
		return c.header == "authorization"
	}
	switch status {
	case "404", "gRPC NotFound":
		return c.header == "" || c.header == "host"
	case "401", "403", "gRPC Unauthenticated", "gRPC PermissionDenied":
		return c.header != ""
	}
	return status == "400" || status == "other 4xx"
}

func (c *requestChange) describe() string {
	return fmt.Sprintf("the %s %s %s", c.entry.Kind, c.entry.Destination(), c.text)
}

// passes reports whether the calls of a problem may pass the entry of a change.
func (p *problem) passes(change requestChange) bool {
	callers := []configentry.Service{p.Source}
	if p.Source.Name == "" {
		callers = slices.Concat(sources(p.calls.recent), sources(p.calls.callers))
	}
	if change.entry.IngressGateway != nil || change.entry.HTTPRoute != nil {
		return slices.Contains(callers, change.owner)
	}
	applies := func(proxy *Proxy) bool {
		unlisted := len(proxy.Proxy.Upstreams) == 0 // as those of a gateway
		return proxy.Status.Proxy != callstats.BuiltInProxy &&
			(change.owner == p.calls.to || unlisted || slices.Contains(proxy.upstreams(), change.owner))
	}
	return slices.ContainsFunc(callers, func(s configentry.Service) bool { return slices.ContainsFunc(p.calls.Service(s).Proxies(), applies) })
}

// suspectUpstreams names the upstreams that may cause an application's errors unnoticed.
func (g *graph) suspectUpstreams(p *problem) {
	if p.Code != finding.AppErrors {
		return
	}
	upstreams := g.upstreamTraffic(p.calls)
	var unmeasured []configentry.Service
	for _, to := range sources(upstreams) {
		health := judge.Health(upstreams[to])
		if health == callstats.NotMeasured && g.mayReadCalls(to) {
			unmeasured = append(unmeasured, to)
		}
	}
	if len(unmeasured) == 0 || p.differs { // an upstream would affect all tasks
		return
	}

	// An application replaces a connection that has failed.
	failed := p.failures.failed()
	distance := func(to configentry.Service) uint64 {
		return max(failed, upstreams[to].Connections) - min(failed, upstreams[to].Connections)
	}
	matches := func(to configentry.Service) bool { return 4*distance(to) <= failed }
	slices.SortStableFunc(unmeasured, func(a, b configentry.Service) int { return cmp.Compare(distance(a), distance(b)) })
	names := make([]string, len(unmeasured))
	for i, to := range unmeasured {
		names[i] = to.String()
		if matches(to) {
			names[i] += fmt.Sprintf(" (%d new connections, about one for each failed call)", upstreams[to].Connections)
		}
	}
	p.Finding = p.Recast(finding.UpstreamSuspected, finding.Values{"upstreams": listFirst(names, len(names), ", ")})
	p.Suspects = unmeasured
}

// upstreamTraffic returns the last minute's calls of a service by upstream. It leaves out those that are known to have had none, which
// needs HTTP: a connection may have been open for days.
func (g *graph) upstreamTraffic(c *calls) map[configentry.Service]*callstats.Traffic {
	all := map[configentry.Service]*callstats.Traffic{}
	for _, proxy := range c.service.Sidecars {
		for _, to := range proxy.upstreams() {
			all[to] = &callstats.Traffic{}
		}
	}
	for _, pair := range g.made[c.to] {
		all[pair.Destination.Folded()] = &pair.Traffic
	}
	for to, traffic := range all {
		isIdle := countCalls(traffic)+traffic.Errors+traffic.Waiting == 0
		if to == c.to || isIdle && g.usesHTTP(to) {
			delete(all, to)
		}
	}
	return all
}

func (f *Facts) usesHTTP(name configentry.Service) bool {
	var protocol string
	if e := f.Partitions[name.Partition].ProxyDefaults; e != nil {
		protocol, _ = e.ProxyDefaults.Config["protocol"].(string)
	}
	if e := f.Service(name).Defaults; e != nil {
		protocol = cmp.Or(e.ServiceDefaults.Protocol, protocol)
	}
	return protocol != "" && protocol != "tcp"
}
