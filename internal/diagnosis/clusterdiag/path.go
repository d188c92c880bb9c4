package clusterdiag

import (
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Affecting returns the findings about a service and its nodes, or about its peering. The failed tasks of a revision do not count
// once only other revisions are registered.
func Affecting(s configentry.Service, facts *Facts, all []finding.Finding) []finding.Finding {
	nodes := map[string]bool{}
	for n := range facts.Instances {
		if i := &facts.Instances[n]; i.Scope == s.Scope && tenancy.SameName(i.name(), s.Name) {
			nodes[tenancy.Fold(i.Node)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(f finding.Finding) bool {
		switch {
		case s.Peer != "":
			return f.About != finding.AboutPeering || f.Name != s.Peer
		case f.About == finding.AboutNode:
			return !nodes[tenancy.Fold(f.Name)]
		case f.About == "" && f.Family != "":
			replaced := len(f.Tasks) == 0 && len(nodes) > 0
			return replaced || !slices.ContainsFunc(f.Affects, func(other configentry.Service) bool { return other.Folded() == s.Folded() })
		}
		return f.About != finding.AboutService || f.Scope != s.Scope || !tenancy.SameName(f.Name, s.Name)
	})
}

// Unverified reports a service that has proxies, of which none gives evidence that it works. A mirrored proxy has its stream in another
// cluster. This is no rule of Find, since it applies without a delay, and only to the path of a call.
func Unverified(s configentry.Service, facts *Facts) []finding.Finding {
	var code finding.Code
	for n := range facts.Instances {
		i := &facts.Instances[n]
		if s.Peer != "" || i.Scope != s.Scope || !tenancy.SameName(i.Identity(), s.Name) {
			continue
		}
		if (i.Stream != nil || i.IsMirror()) && !i.blocked() {
			return nil
		}
		if i.expectsStream() || i.StreamEnd != nil {
			code = finding.ProxiesUnverified
		} else if code == "" {
			code = finding.ProxiesNotStarted
		}
	}
	if code == "" {
		return nil
	}
	return []finding.Finding{finding.New(code, finding.OfService(s), nil)}
}
