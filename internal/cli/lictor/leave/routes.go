package leave

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
)

// target is a service of the mesh, as a file names it.
type target struct{ name, namespace string }

// with returns the target of a route, whose empty fields keep their value.
func (t target) with(name, namespace string) target {
	return target{cmp.Or(name, t.name), cmp.Or(namespace, t.namespace)}
}

// destination is where the mesh sends the calls to a name or an upstream.
type destination struct {
	target
	port     string     // is the name of the service's port, "" for the default one
	routes   [][]target // has for each route the services that share its calls
	rewrites bool       // a route changes the path
}

func (all *entries) destinationOf(t target, port string) destination {
	d := destination{target: t, port: port}
	if port != "" { // routes apply only to the default port
		d.routes = [][]target{{t}}
		return d
	}
	for _, e := range all.routingOf(t) {
		for _, route := range cmp.Or(e.ServiceRouter, &configentry.ServiceRouter{}).Routes {
			to := cmp.Or(route.Destination, &configentry.RouteDestination{})
			d.routes = append(d.routes, all.follow(t.with(to.Service, to.Namespace), map[target]bool{}))
			d.rewrites = d.rewrites || to.PrefixRewrite != ""
			if matchesAll(route.Match) {
				return d
			}
		}
	}
	d.routes = append(d.routes, all.follow(t, map[target]bool{}))
	return d
}

func matchesAll(match *configentry.RouteMatch) bool {
	if match == nil || match.HTTP == nil {
		return true
	}
	conditions := *match.HTTP
	conditions.PathPrefix = strings.TrimPrefix(conditions.PathPrefix, "/")
	return reflect.ValueOf(conditions).IsZero()
}

func (all *entries) routingOf(t target) []*configentry.Entry {
	return filter(all.routing, func(e *configentry.Entry) bool {
		inNamespace := e.Namespace == "" || strings.EqualFold(e.Namespace, cmp.Or(t.namespace, "default"))
		return inNamespace && strings.EqualFold(e.Name, t.name)
	})
}

// follow returns the services behind the splitter and the redirect of a target.
func (all *entries) follow(t target, visited map[target]bool) (targets []target) {
	if visited[t] {
		return nil
	}
	visited[t] = true

	next := []target{t}
	redirected := t
	for _, e := range all.routingOf(t) {
		if e.ServiceResolver != nil && e.ServiceResolver.Redirect != nil {
			redirected = t.with(e.ServiceResolver.Redirect.Service, e.ServiceResolver.Redirect.Namespace)
		}
		if e.ServiceSplitter != nil {
			next = nil
			for _, split := range filter(e.ServiceSplitter.Splits, func(s configentry.ServiceSplit) bool { return s.Weight > 0 }) {
				next = append(next, t.with(split.Service, split.Namespace))
			}
		}
	}
	for _, to := range next {
		switch {
		case to != t:
			targets = append(targets, all.follow(to, visited)...)
		case redirected != t:
			targets = append(targets, all.follow(redirected, visited)...)
		default:
			targets = append(targets, t)
		}
	}
	return targets
}

func (s *service) isAmong(targets []target) bool {
	return s.mesh != nil && slices.ContainsFunc(targets, func(t target) bool { return s.isNamed(t.name, t.namespace) })
}

// servedBy reports whether a service gets calls of every route.
func (d destination) servedBy(s *service) bool {
	return !slices.ContainsFunc(d.routes, func(targets []target) bool { return !s.isAmong(targets) })
}

func (d destination) String() string {
	var names []string
	for _, t := range slices.Concat(d.routes...) {
		names = append(names, t.name)
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " and ")
}
