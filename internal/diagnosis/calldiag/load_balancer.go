package calldiag

import (
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// loadBalancerCodes has the codes for the causes whose remedy is another one than in the mesh.
var loadBalancerCodes = map[finding.Code]finding.Code{
	finding.InboundConnectionLimit: finding.LoadBalancerLimit,
	finding.AppWrongProtocol:       finding.LoadBalancerProtocol,
}

// forLoadBalancer returns a copy of a proxy whose inbound calls are those of the load balancer. p.Status.LoadBalancer is not nil.
func (p *Proxy) forLoadBalancer() *Proxy {
	status := &callstats.Status{Proxy: p.Status.Proxy, Inbound: p.Status.LoadBalancer.Traffic}
	status.Failures = slices.Clone(p.Status.LoadBalancer.Failures)
	for _, f := range p.Status.Failures {
		if f.Upstream.Name != "" || slices.Contains(exhaustion, f.Cause) {
			status.Failures = append(status.Failures, f)
		}
	}

	copied := *p
	copied.Status = status
	copied.Healthy = !p.Stopping // a load balancer ignores the checks of the mesh
	return &copied
}

// fromLoadBalancer returns the calls of the load balancer to the service, or nil if no sidecar reports any. The rules for inbound
// calls apply to them apart from those of the mesh, so that neither caller's successes hide the other's failures.
func (c *calls) fromLoadBalancer() *calls {
	service := &Service{Registered: true, Reported: true, LongPolls: c.service.LongPolls, Declared: c.service.Declared}
	service.NotFound = c.service.NotFoundAtLoadBalancer
	service.Previous = c.service.PreviousAtLoadBalancer
	service.Unfit = c.service.Unfit
	balanced := &calls{Facts: c.Facts, to: c.to, service: service, inbound: failuresByCause{}, copies: map[*Proxy]*Proxy{}}
	for _, p := range c.service.Sidecars {
		if p.Status.LoadBalancer != nil {
			copied := p.forLoadBalancer()
			balanced.copies[p] = copied
			service.LongPolls = service.LongPolls || judge.HasLateResponse(&copied.Status.Inbound)
			service.Sidecars = append(service.Sidecars, copied)
		}
	}
	if len(service.Sidecars) == 0 {
		return nil
	}

	balanced.addInbound()
	if usualMs := c.service.Slowed[configentry.Service{}]; usualMs > 0 && !balanced.inbound.reportsJump() {
		delete(balanced.inbound, callstats.Slow)
		for _, p := range service.healthyProxies() {
			balanced.inbound.addSlowdown(usualMs, &p.Status.Inbound, p)
		}
	}
	return balanced
}

func (c *calls) isFromLoadBalancer() bool { return c.copies != nil }

// own returns the proxy of c for a proxy of the facts.
func (c *calls) own(p *Proxy) *Proxy {
	if copied := c.copies[p]; copied != nil {
		return copied
	}
	return p
}

// loadBalancerProblems finds the problems of the calls of the service's load balancer.
func (c *calls) loadBalancerProblems() []*problem {
	balanced := c.balanced
	if balanced == nil {
		return nil
	}
	found := balanced.apply(inboundRules)
	if !slices.ContainsFunc(found, func(p *problem) bool { return p.Code == finding.TasksSlow }) {
		found = append(found, slowerThanUsual(balanced)...)
	}
	return found
}

// slowerThanUsual finds a rise of the latency. In the mesh, that is a problem of each caller.
func slowerThanUsual(c *calls) []*problem {
	all := c.inbound[callstats.Slow]
	if all.health(0) == callstats.Healthy {
		return nil
	}
	tasks, ids := c.describe(all.proxies())
	values := finding.Values{"tasks": tasks, "figures": all.figures(0), "usual": fmt.Sprintf("%.0f ms", all[0].UsualMs)}
	p := c.problem(finding.LoadBalancerCallsSlow, values)
	p.Instances = ids
	return []*problem{p}
}

// mergeLoadBalancers removes each problem of a load balancer's calls that the calls of the mesh have too, and names it in theirs.
func mergeLoadBalancers(ofService []*problem) (merged []*problem) {
	for _, p := range ofService {
		i := slices.IndexFunc(ofService, func(other *problem) bool { return p.LoadBalancer && other.includes(p) })
		if i < 0 {
			merged = append(merged, p)
			continue
		}
		ofService[i].What += ". The load balancer's calls are affected too"
		if len(p.failures) > 0 {
			ofService[i].What += ": " + p.failures.worst().figures(0).Text
		}
	}
	return merged
}

// includes reports whether p is about the calls of the mesh, and has the cause, the tasks and at least the severity of other.
func (p *problem) includes(other *problem) bool {
	if p.LoadBalancer || p.Source.Name != "" || p.Severity.Compare(other.Severity) < 0 {
		return false
	}
	sameCause := p.Code == other.Code && slices.Equal(p.upstreams, other.upstreams)
	samePlace := p.revision.Name == other.revision.Name && p.zone.Name == other.zone.Name && slices.Equal(p.Instances, other.Instances)
	return sameCause && samePlace
}
