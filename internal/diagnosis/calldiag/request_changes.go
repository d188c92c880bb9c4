package calldiag

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
)

// requestChange is a change of the path or of a header that a config entry makes on the way to a service.
type requestChange struct {
	entry  *configentry.Entry
	owner  configentry.Service // the service or gateway in whose Routing the entry is
	to     configentry.Service // may have wildcards
	header string              // "" for the path
	text   string              // without the header's value, which may be a secret
}

// ChangesRequests reports whether an entry rewrites the path of requests or changes their headers.
func ChangesRequests(e *configentry.Entry) bool { return len(requestChanges(e)) > 0 }

func requestChanges(e *configentry.Entry) (all []requestChange) {
	own := configentry.Service{Name: e.Name, Scope: e.Scope}
	add := func(to configentry.Service, changes []requestChange) {
		for _, c := range changes {
			c.entry, c.to = e, to
			all = append(all, c)
		}
	}
	switch {
	case e.ServiceRouter != nil:
		for _, route := range e.ServiceRouter.Routes {
			if d := route.Destination; d != nil {
				add(own.Referenced(d.Service, d.Namespace, d.Partition), routeChanges(route))
			}
		}
	case e.ServiceSplitter != nil:
		for _, s := range e.ServiceSplitter.Splits {
			if s.Weight > 0 {
				add(own.Referenced(s.Service, s.Namespace, s.Partition), headerChanges(s.RequestHeaders))
			}
		}
	case e.IngressGateway != nil:
		for _, listener := range e.IngressGateway.Listeners {
			for _, s := range listener.Services {
				add(own.Referenced(s.Name, s.Namespace, s.Partition), headerChanges(s.RequestHeaders))
			}
		}
	case e.HTTPRoute != nil:
		for _, rule := range e.HTTPRoute.Rules {
			for _, s := range rule.Services {
				to := own.Referenced(s.Name, s.Namespace, s.Partition)
				add(to, headerChanges(s.RequestHeaders()))
				for _, route := range rule.ServiceRoutes() {
					add(to, routeChanges(route))
				}
			}
		}
	}
	return all
}

func routeChanges(route configentry.ServiceRoute) []requestChange {
	all := headerChanges(route.Destination.RequestHeaders)
	if rewrite := route.Destination.PrefixRewrite; rewrite != "" {
		from := "/"
		if m := route.Match; m != nil && m.HTTP != nil {
			from = cmp.Or(m.HTTP.PathExact, m.HTTP.PathPrefix, m.HTTP.PathRegex, from)
		}
		all = append(all, requestChange{text: fmt.Sprintf("rewrites the path %q to %q", from, rewrite)})
	}
	return all
}

func headerChanges(m *configentry.HeaderModifier) (all []requestChange) {
	if m == nil {
		return nil
	}
	add := func(verb string, names []string) {
		for _, name := range names {
			all = append(all, requestChange{header: strings.ToLower(name), text: verb + " the header " + name})
		}
	}
	add("removes", m.Remove)
	add("sets", slices.Sorted(maps.Keys(m.Set)))
	add("adds", slices.Sorted(maps.Keys(m.Add)))
	return all
}
