package calldiag

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// withoutEffects passes the causes that the figures show to finding.Group, and returns the problems that follow from no other one,
// the gravest first, each with its consequences. A problem that several callers share is returned for each of them.
func (g *graph) withoutEffects(all []*problem) (roots []*problem) {
	byID := map[finding.ID]*problem{}
	findings := make([]finding.Finding, len(all))
	for n, p := range all {
		byID[p.ID()] = p
		findings[n] = p.Finding
		findings[n].Unexplained = p.unexplained
		for _, cause := range g.causesOf(p) {
			findings[n].Follows = append(findings[n].Follows, cause.ID())
		}
	}

	for _, group := range finding.Group(findings) {
		root := byID[group.Cause.ID()]
		if root.Severity != group.Cause.Severity {
			root.Severity = group.Cause.Severity
			root.raisedBy = byID[group.Effects[slices.IndexFunc(group.Effects, isError)].ID()]
		}
		roots = append(roots, root)
		for n := range group.Effects {
			if effect := &group.Effects[n]; group.SharedWith(effect) {
				roots = append(roots, byID[effect.ID()])
			} else {
				root.consequences = append(root.consequences, byID[effect.ID()])
			}
		}
	}
	return roots
}

func isError(f finding.Finding) bool { return f.Severity == finding.Error }

// withConsequences returns the finding of a root, and those of its consequences, which name it.
func (p *problem) withConsequences() []finding.Finding {
	all := []finding.Finding{p.named()}
	for _, effect := range p.consequences {
		f := effect.named()
		if f.Code == finding.CalledUnhealthy && p.Subject != f.Subject && p.Service() != f.Source {
			f.Explains = finding.ChecksCallUpstream
		}
		all = append(all, f.Following(&all[0]))
	}
	return all
}

// named returns the finding of a problem with its final texts.
func (p *problem) named() finding.Finding {
	f := p.Finding
	if p.calls != nil && !p.calls.service.Declared.CountsStrayCalls() {
		f.FailedOutside = p.failedOutside()
	}
	if decisive := cmp.Or(p.raisedBy, p); f.Severity == finding.Error && decisive.calls != nil {
		f.Rule = decisive.describeRule()
		f.AlarmAfter = decisive.calls.service.Declared.For
	}
	if f.LoadBalancer {
		f.NameLoadBalancer()
	}
	return f
}

// visible returns the problems of the calls to one service. A caller's finding that only repeats what the called proxies or a
// terminating gateway report is not among them: their finding lists it as an effect.
func (c *calls) visible(all []*problem) (shown []*problem) {
	inbound := slices.DeleteFunc(slices.Clone(all), func(p *problem) bool { return p.Source.Name != "" })
	causes := c.causesAtCalled(all)
	hasError := map[configentry.Service]bool{}
	for _, p := range all {
		if p.Source.Name == "" {
			shown = append(shown, p)
			continue
		}
		if hasError[p.Source] {
			continue
		}
		cause := causes[p.ID()]
		if cause == nil {
			cause = c.likelyCause(inbound, p)
		}
		if cause == nil {
			hasError[p.Source] = p.Severity == finding.Error
			shown = append(shown, p)
			continue
		}

		if p.Severity == finding.Error {
			cause.Severity = finding.Error // a service has the state of its worst caller
		}
		if c.mayRead(p.Source) {
			folded := finding.Problem{Cause: cause.Finding, Effects: []finding.Finding{p.Finding}}
			cause.Finding = folded.Summary()
		}
	}
	return shown
}

// causesAtCalled returns, for the problems of callers, the problem of the called proxies or of a terminating gateway that explains each.
func (c *calls) causesAtCalled(all []*problem) map[finding.ID]*problem {
	atCalled := map[finding.ID]*problem{}
	var findings []finding.Finding
	for _, p := range all {
		f := p.Finding
		if f.Source.Name != "" && c.isTerminating(f.Source) {
			if !c.mayRead(f.Source) || !p.is(callstats.Unreachable, callstats.Handshake, callstats.NoInstance) {
				continue
			}
			// Like a sidecar whose application does not listen, the gateway closes the caller's connection.
			f.Code = finding.AppNotListening
			f.Key = f.Source.String()
			f.Source = configentry.Service{}
		}
		if f.Source.Name == "" {
			atCalled[f.ID()] = p
		}
		findings = append(findings, f)
	}

	causes := map[finding.ID]*problem{}
	for _, group := range finding.Group(findings) {
		for n := range group.Effects {
			causes[group.Effects[n].ID()] = atCalled[group.Cause.ID()]
		}
	}
	return causes
}
