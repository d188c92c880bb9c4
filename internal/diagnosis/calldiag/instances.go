package calldiag

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// absence is a reason in the catalog why no instance gets the calls.
type absence struct {
	code   finding.Code
	values finding.Values
	note   string // follows the details
}

func (c *calls) absenceProblem(source configentry.Service, a *absence, figures finding.Figures) *problem {
	code := a.code
	a.values["figures"] = figures
	if code == finding.CalledUnknown && c.isUnknown() {
		if names := c.namesOf(source.Folded()); len(names) > 0 {
			code, a.values["host"] = finding.CalledNameUnknown, hostOf(names[0])
		}
	}
	p := c.callerProblem(source, code, a.values)
	p.What += a.note
	return p
}

// missingInstances returns why no instance gets the calls of source, or nil if the catalog shows no reason. reported is whether a
// proxy has found none.
func (c *calls) missingInstances(source configentry.Service, reported bool) *absence {
	if a := c.missingService(reported); a != nil || !reported {
		return a
	}
	return c.missingPort(source)
}

func (c *calls) missingService(reported bool) *absence {
	if c.to.Peer != "" || c.service.HasHealthyGateway {
		return nil
	}
	var redirect *configentry.ResolverTarget
	if e := c.service.Resolver; e != nil {
		redirect = e.ServiceResolver.Redirect
	}
	if reported {
		if redirect != nil && redirect.Datacenter != "" && redirect.Datacenter != c.Datacenter {
			return &absence{code: finding.CalledInOtherDatacenter, values: finding.Values{}}
		}
		if a := c.emptyTarget(); a != nil {
			return a
		}
	}
	if redirect != nil || c.service.Splitter != nil || !reported && c.service.Resolver != nil {
		return nil // the calls may go to other services
	}
	return c.absent(c.to)
}

// isUnknown reports whether the service does not exist, and no config entry sends its calls elsewhere.
func (c *calls) isUnknown() bool {
	a := c.missingService(false)
	return a != nil && a.code == finding.CalledUnknown && c.service.Router == nil
}

// absent returns why a service has no healthy sidecar or terminating gateway, or nil if it has one.
func (f *Facts) absent(name configentry.Service) *absence {
	s, a := f.Service(name), &absence{values: finding.Values{"target": name}}
	switch {
	case s.HasHealthyGateway || slices.ContainsFunc(s.Proxies(), func(p *Proxy) bool { return p.Healthy }):
		return nil
	case len(s.Sidecars) > 0:
		a.code = finding.CalledUnhealthy
	case len(s.TerminatingGateways) > 0:
		a.code, a.values["gateway"] = finding.CalledGatewayUnhealthy, "terminating gateway"
		if gateway := s.TerminatingGateways[0]; f.mayRead(gateway) {
			a.values["gateway"] = "terminating gateway " + gateway.String()
		}
	case s.Registered:
		a.code = finding.CalledWithoutSidecar
	case s.Reported || f.wasCalled(name):
		a.code = finding.CalledStopped
	default:
		a.code, a.note = finding.CalledUnknown, f.similar(name)
	}
	return a
}

// wasCalled reports whether a service has got a call in the last hour.
func (f *Facts) wasCalled(name configentry.Service) bool {
	return slices.ContainsFunc(f.Pairs, func(p callstats.Counts) bool {
		return p.Destination.Folded() == name && (p.Allowed > 0 || p.Made > p.Denied && p.Reason != callstats.DeniedAtSource)
	})
}

// emptyTarget returns a target of the service's splitter or resolver without a healthy instance, or nil.
func (c *calls) emptyTarget() *absence {
	for _, t := range c.service.Targets(c.to) {
		s := c.Service(t.Service)
		if !c.mayReadCalls(t.Service) || s.HasHealthyGateway {
			continue
		}
		serves := func(p *Proxy) bool { return p.Healthy && slices.Contains(p.Subsets, t.subset) }
		a := c.absent(t.Service)
		if a == nil && t.subset != "" && !slices.ContainsFunc(s.Sidecars, serves) {
			a = &absence{code: finding.CalledSubsetEmpty, values: finding.Values{"subset": t.subset, "target": t.Service}}
		}
		if a != nil {
			a.note += fmt.Sprintf(" (the %s of %s sends calls there)", t.kind, c.to)
			return a
		}
	}
	return nil
}

// similar returns a suggestion for a service that does not exist: one with that name in another namespace, or with a similar name.
func (f *Facts) similar(to configentry.Service) string {
	var names []string
	for _, n := range f.Partitions[to.Partition].Names {
		switch {
		case n.Kind != "" || !f.mayRead(configentry.Service{Name: n.Name, Scope: n.Scope}):
		case tenancy.SameName(n.Name, to.Name):
			return fmt.Sprintf(": did you mean the one in namespace %s?", n.Namespace)
		case n.Scope == to.Scope:
			names = append(names, n.Name)
		}
	}
	return strict.Suggest(to.Name, names...)
}

// namesOf returns the entries of the name table with which the tasks of source can call the service.
func (c *calls) namesOf(source configentry.Service) []configentry.Name {
	e := c.Partitions[source.Partition].ProxyDefaults
	if e == nil {
		return nil
	}
	return slices.DeleteFunc(e.ProxyDefaults.NamesFor(source.Namespace), func(n configentry.Name) bool {
		return n.Destination(source.Partition) != c.to || !slices.ContainsFunc(c.Service(source).Sidecars, func(p *Proxy) bool {
			task := proxycfg.NewNameTask(p.Scope, &p.Proxy)
			return task.Use(&n) == proxycfg.ToMesh
		})
	})
}

func hostOf(n configentry.Name) string { return fmt.Sprintf("%s:%d", n.Name, n.Port) }

// missingPort returns a reason if a host name or an upstream of source is for a port that no healthy instance has.
func (c *calls) missingPort(source configentry.Service) *absence {
	missing := func(port string) bool {
		named := func(p catalog.ServicePort) bool { return strings.EqualFold(p.Name, port) }
		return port != "" && !slices.ContainsFunc(c.service.Sidecars, func(p *Proxy) bool {
			return p.Healthy && slices.ContainsFunc(p.Proxy.LocalServicePorts, named)
		})
	}
	for _, n := range c.namesOf(source) {
		if missing(n.ServicePort) {
			return &absence{code: finding.CalledNamePortMissing, values: finding.Values{"port": strconv.Quote(n.ServicePort), "host": hostOf(n)}}
		}
	}
	for _, p := range c.Service(source).Sidecars {
		for i := range p.Proxy.Upstreams {
			if u := &p.Proxy.Upstreams[i]; p.UpstreamService(u) == c.to && missing(u.DestinationPort) {
				return &absence{code: finding.CalledPortMissing, values: finding.Values{"port": strconv.Quote(u.DestinationPort)}}
			}
		}
	}
	return nil
}
