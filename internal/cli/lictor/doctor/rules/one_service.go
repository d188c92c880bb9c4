package rules

import (
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/diagnosis/view"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ServiceReport is what the rules have found for lictor doctor SERVICE.
type ServiceReport struct {
	*Report
	Elsewhere []finding.Finding // errors without a known effect on the service
	Mentioned bool              // a current or resolved finding concerns the service itself
}

// serviceKinds are the kinds of problems without which the report about a service is incomplete.
var serviceKinds = []string{
	attentionapi.Servers, attentionapi.Calls, attentionapi.Tasks, attentionapi.Proxies, attentionapi.Checks, attentionapi.Deployments,
}

// FindForService selects the servers' findings that concern one service. It judges nothing itself, so it agrees with the overview and
// with explain.
func FindForService(f *facts.Facts) *ServiceReport {
	s := &f.OneService
	out := &ServiceReport{Report: Find(f)}
	hasFailed := slices.ContainsFunc(out.Results, func(r Result) bool { return r.Check == facts.CheckServers && r.Level == finding.Error })
	r := report{out: out.Report, check: facts.CheckAttention, subject: ofPartition(s.ID.Partition)}

	concerns, err := f.Partitions.Concerns[s.ID.Partition].Get()
	switch {
	case !f.Servers.Up():
		r.skipWithoutServers(f)
	case err != nil && hasFailed:
		r.skipUnread(err, "cannot read the servers' findings")
	case err != nil:
		r.fail(err, "cannot read the servers' findings")
	}
	for i := range concerns {
		out.addConcern(r, f, &concerns[i])
		skipUnlisted(r, &concerns[i])
	}
	if f.Servers.Up() && !hasFailed {
		skipUnreadOfService(r, s)
		r.check = facts.CheckNames
		unusableNames(r, s.Unreachable, &s.ID)
	}
	return out
}

func (out *ServiceReport) addConcern(r report, f *facts.Facts, c *attentionapi.Concern) {
	s := &f.OneService
	for _, item := range c.Items {
		result := weigh(r, f, nil, c, item)
		switch {
		case concernsService(s, &item):
			out.Mentioned = true
			r.addResult(result)
		case result.Level != finding.Error:
		case c.Cluster, c.Kind == attentionapi.Issuers:
			r.addResult(result)
		default:
			out.Elsewhere = append(out.Elsewhere, item)
		}
	}
	for _, item := range c.Resolved {
		if concernsService(s, &item) {
			out.Mentioned = true
			out.Resolved = append(out.Resolved, item)
		}
	}
	for _, item := range c.Advice {
		limitsChecks := item.Code.IsUnmeasured() || item.Code.IsAboutRollback()
		if limitsChecks && item.Service().Folded() == s.ID {
			advice := r.ofServers(c.Kind, item)
			advice.Check = facts.Check(c.Kind)
			out.Advice = append(out.Advice, advice)
		}
	}
}

// skipUnlisted adds why the servers may have omitted a problem of the service.
func skipUnlisted(r report, c *attentionapi.Concern) {
	r.check = facts.Check(c.Kind)
	switch {
	case c.Count > len(c.Items):
		r.skip(finding.SkippedAtLimit, "the servers list only %d of %d problems", len(c.Items), c.Count)
	case !slices.Contains(serviceKinds, c.Kind):
	case c.Needs != "":
		r.skip(finding.SkippedForToken, "the token lacks %s", c.Needs)
	case c.Unknown != "":
		r.skip(finding.SkippedByServers, "%s", c.Unknown)
	}
}

func skipUnreadOfService(r report, s *facts.OneService) {
	r = r.about(finding.OfService(s.ID))
	r.check = attentionapi.Calls
	if err := s.Requests.Err(); err != nil {
		r.skipUnread(err, "cannot read the statuses and the failing requests")
	}
	if err := s.Map.Err(); err != nil {
		r.skipUnread(err, "cannot read the upstreams")
	}
	r.check = attentionapi.Tasks
	if err := s.Instances.Err(); err != nil {
		r.skipUnread(err, "cannot read the instances")
	}
}

// concernsService reports whether a finding or one of its effects is one of the service, or is about calls that it makes.
func concernsService(s *facts.OneService, item *finding.Finding) bool {
	isService := func(other configentry.Service) bool { return other.Folded() == s.ID }
	if view.Concerns(item, s.ID) || slices.ContainsFunc(servicesIn(item), isService) {
		return true
	}
	// Without a registered task, the servers cannot know the namespace of the service that a family is named for.
	if len(s.Instances.Value()) == 0 && tenancy.SameName(item.Family, s.ID.Name) {
		return true
	}
	cause := finding.Effect{Code: item.Code, Subject: item.Subject, Source: item.Source, LoadBalancer: item.LoadBalancer}
	return isNearService(s, cause) || slices.ContainsFunc(item.Effects, func(e finding.Effect) bool { return isNearService(s, e) })
}

// isNearService reports whether a finding is about a node or a config entry of the service, or about all calls to one of its upstreams.
func isNearService(s *facts.OneService, e finding.Effect) bool {
	switch e.About {
	case finding.AboutNode:
		return slices.ContainsFunc(s.Instances.Value(), func(i *api.CatalogService) bool { return tenancy.SameName(i.Node, e.Name) })
	case finding.AboutEntry:
		_, name, _ := strings.Cut(e.Name, "/")
		return e.Scope == s.ID.Scope && tenancy.SameName(name, s.ID.Name)
	case finding.AboutService:
		ofAllCallers := e.Source.Name == "" && !e.LoadBalancer
		return ofAllCallers && e.Code.Definition().Group == attentionapi.Calls && s.Calls(e.Service())
	}
	return false
}
