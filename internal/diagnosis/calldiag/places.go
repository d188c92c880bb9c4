package calldiag

import (
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// namePlaces replaces the problems that only one zone or revision has with findings about that.
func namePlaces(roots []*problem) (found []*problem) {
	affected := affectedZones(roots)
	inZone := map[finding.Subject][]*problem{}
	for _, p := range roots {
		zone := p.zoneSubject()
		if affected[zone] && p.zone.Tasks >= p.revision.Tasks {
			inZone[zone] = append(inZone[zone], p)
			continue
		}
		if p.revision.Verdict.Worse() {
			p.nameRevision()
		} else if p.differs && p.Code == finding.AppErrors && !p.calls.runsUnfitRevision() {
			// The figures are only those of the affected tasks.
			p.What += ". The other tasks of the service fail far fewer calls, or none"
			p.Remedy += ". If the others can carry the load, stop the affected tasks, so that they are replaced"
		}
		found = append(found, p)
	}
	for zone, problems := range inZone {
		found = append(found, zoneProblem(zone, problems))
	}
	return found
}

// runsUnfitRevision reports whether some tasks have few errors only because they lack the usual successes.
func (c *calls) runsUnfitRevision() bool {
	return slices.ContainsFunc(c.service.healthyProxies(), func(p *Proxy) bool { return slices.Contains(c.service.Unfit, p.Revision()) })
}

// affectedZones returns the zones with problems of several tasks or services. Every task is in some zone, and new ones often in the
// same, so a problem counts only if its zone explains more tasks than its revision.
func affectedZones(roots []*problem) map[finding.Subject]bool {
	affected := map[finding.Subject]bool{}
	first := map[finding.Subject]configentry.Service{}
	for _, p := range roots {
		if p.zone.Tasks <= p.revision.Tasks {
			continue
		}
		zone := p.zoneSubject()
		if _, found := first[zone]; !found {
			first[zone] = p.calls.to
		}
		affected[zone] = affected[zone] || p.zone.Tasks > 1 || first[zone] != p.calls.to
	}
	return affected
}

func (p *problem) zoneSubject() finding.Subject {
	scope := tenancy.Scope{Partition: p.Partition, Namespace: tenancy.DefaultName}
	return finding.Subject{About: finding.AboutZone, Name: p.zone.Name, Scope: scope}
}

// nameRevision advises a rollback, unless a fix or a rollback is already replacing the revision: a rollback would stop that.
func (p *problem) nameRevision() {
	newest := p.calls.Service(p.calls.to).newestRevision()
	if newest != "" && newest != p.revision.Name {
		if !p.is(callstats.Slow) {
			values := finding.Values{"service": p.calls.to, "revision": p.revision.Name, "newest": newest}
			p.Finding = p.Recast(finding.ReplacedRevisionFails, values)
		}
		return
	}

	code := finding.RevisionFails
	if p.is(callstats.Slow) {
		code = finding.RevisionSlow
	}
	p.Finding = p.Recast(code, finding.Values{
		"service": p.calls.to, "revision": p.revision.Name, "previous": p.revision.Others.Revision,
		"figures": failedCalls(p.revision.Others.Sample),
	})
}

// newestRevision returns the highest revision among the tasks that ECS keeps running, or "".
func (s *Service) newestRevision() (newest string) {
	for _, p := range s.Proxies() {
		if !p.Stopping && !p.Draining && judge.CompareRevisions(p.Revision(), newest) > 0 {
			newest = p.Revision()
		}
	}
	return newest
}

func failedCalls(s judge.Sample) string { return fmt.Sprintf("%d of %d", s.Failed, s.Calls) }

// zoneProblem merges the problems of a zone, of which the gravest is the first.
func zoneProblem(zone finding.Subject, problems []*problem) *problem {
	merged, code := &problem{}, finding.ZoneSlow
	var services []configentry.Service
	var names, symptoms, instances []string
	var inside, outside judge.Sample
	for _, p := range problems {
		if !p.is(callstats.Slow) {
			code = finding.ZoneFails
		}
		if !slices.Contains(services, p.calls.to) {
			services = append(services, p.calls.to)
			names = append(names, p.calls.to.String())
			instances = append(instances, p.Instances...)
			inside.Add(p.zone.Group)
			outside.Add(p.zone.Others.Sample)
		}
		symptoms = append(symptoms, p.Headline)
		merged.consequences = append(merged.consequences, p.consequences...)
	}

	merged.Finding = finding.New(code, zone, finding.Values{
		"services": listFirst(names, len(names), ", "), "symptoms": listFirst(symptoms, len(symptoms), "; "),
		"figures":   finding.Figures{Failed: inside.Failed, Counted: inside.Calls, Text: failedCalls(inside)},
		"elsewhere": failedCalls(outside), "latency": latency(inside), "usual": latency(outside),
	})
	merged.Severity, merged.Cause = problems[0].Severity, problems[0].Cause
	merged.Services, merged.Instances = services, instances[:min(len(instances), maxInstances)]
	merged.LoadBalancer = !slices.ContainsFunc(problems, func(p *problem) bool { return !p.LoadBalancer })
	for _, p := range problems {
		merged.Needs = append(merged.Needs, p.Required()...)
	}
	return merged
}
