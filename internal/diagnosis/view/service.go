package view

import (
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// AddRoutes lets the view follow some routers, splitters and resolvers.
func (v *View) AddRoutes(entries []*configentry.Entry) {
	if v.routes == nil {
		v.routes = map[configentry.Service][]*configentry.Entry{}
	}
	for _, e := range entries {
		for _, to := range targets(e) {
			v.routes[to] = append(v.routes[to], e)
		}
	}
}

// targets returns the services to which an entry sends calls. A failover and a split without weight normally get none.
func targets(e *configentry.Entry) (all []configentry.Service) {
	own := e.Destination()
	switch {
	case e.ServiceRouter != nil:
		for _, route := range e.ServiceRouter.Routes {
			if d := route.Destination; d != nil {
				all = append(all, own.Referenced(d.Service, d.Namespace, d.Partition))
			}
		}
	case e.ServiceSplitter != nil:
		for _, s := range e.ServiceSplitter.Splits {
			if s.Weight > 0 {
				all = append(all, own.Referenced(s.Service, s.Namespace, s.Partition))
			}
		}
	case e.ServiceResolver != nil:
		if r := e.ServiceResolver.Redirect; r != nil && r.Peer == "" && r.SamenessGroup == "" {
			all = append(all, own.Referenced(r.Service, r.Namespace, r.Partition))
		}
	}
	return all
}

// routedFrom returns the services whose routes lead to the subject of a finding, by entries that the reader may read.
func (v *View) routedFrom(f *finding.Finding) []configentry.Service {
	found := servicesOf(f)
	own := len(found)
	for n := 0; n < len(found); n++ {
		for _, e := range v.routes[found[n]] {
			if from := e.Destination().Folded(); !slices.Contains(found, from) && v.Reader.ReadsEntry(v.Reader.Caller, e) {
				found = append(found, from)
			}
		}
	}
	if len(found) == own {
		return nil
	}
	return found[own:]
}

// servicesOf returns the services that a finding is about, in lower case.
func servicesOf(f *finding.Finding) (all []configentry.Service) {
	switch {
	case f.About == finding.AboutService:
		all = append(all, f.Service().Folded())
	case f.About == finding.AboutZone:
		all = append(all, f.Services...)
	default:
		all = append(all, f.TasksOf...)
	}
	return all
}

// Concerns reports whether a problem from the overview is one of a service: the finding or one of its effects is about the service or its
// tasks, or about a service to which its routes send calls. The doctor and the web UI select by it, so they agree.
func Concerns(f *finding.Finding, s configentry.Service) bool {
	id := s.Folded()
	isService := func(other configentry.Service) bool { return other.Folded() == id }
	isAbout := func(subject finding.Subject) bool {
		return subject.About == finding.AboutService && isService(subject.Service())
	}
	return isAbout(f.Subject) || slices.ContainsFunc(slices.Concat(f.Services, f.TasksOf, f.RoutedFrom), isService) ||
		slices.ContainsFunc(f.Effects, func(e finding.Effect) bool { return isAbout(e.Subject) })
}
