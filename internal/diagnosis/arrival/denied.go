package arrival

import (
	"reflect"
	"slices"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// DeniedCalls returns the observed calls that pass before a change and are denied after it, at each service that they then reach. hidden
// reports whether the reader may not see some.
func DeniedCalls(before, after *World) (all []configentry.DeniedCall, hidden bool) {
	d := differ{before: before, after: after}
	for i := range before.Calls {
		c := &before.Calls[i]
		for _, to := range d.destinations(Pair{c.Source, c.Destination}) {
			denied, changed := d.deniedAt(c, to)
			if !before.readsIntentions(c.Destination) || !before.readsIntentions(to) {
				hidden = hidden || changed || to != c.Destination // or else a redirect would probe the intentions of its target
			} else if changed {
				all = append(all, denied)
			}
		}
	}
	return all, hidden
}

// destinations returns the services that the observed calls of a pair may reach after the change. A pair has the service that was
// reached, not the address that was called, so every address of the source that leads there counts.
func (d *differ) destinations(p Pair) (all []configentry.Service) {
	s, was := d.before.Source(p.Source), p.Destination
	addresses := d.before.addresses(s, was)
	for _, task := range s.callingTasks() {
		followed := false
		for _, at := range addresses {
			old, next := d.before.Resolve(&task, at), d.after.Resolve(&task, at)
			if old.Route == nil || next.Route == nil || !old.Route.reaches(was) && old.Called != was {
				continue
			}
			followed = true
			// Open connections stay where they are if a name gets another service.
			if next.Route.reaches(was) || old.Called != next.Called && old.Route.reaches(was) {
				all = append(all, was)
			}
			for _, to := range next.Route.Services {
				if takesCalls(old.Route, next.Route, was, to) {
					all = append(all, to)
				}
			}
		}
		if !followed || len(s.Tasks) == 0 { // it may not use the routes
			all = append(all, was)
		}
	}
	return sorted(all)
}

// takesCalls reports whether a service of the next route can get calls that the old route has sent to was.
func takesCalls(old, next *Route, was, to configentry.Service) bool {
	return !slices.Contains(old.Services, to) || old.reaches(was) && !next.reaches(was)
}

// deniedAt is newlyDenied for the calls of a pair that reach a service after the change.
func (d *differ) deniedAt(c *observed.Call, to configentry.Service) (configentry.DeniedCall, bool) {
	call, rules := *c, *d.after.Rules(to)
	if to != c.Destination {
		call.Destination = to
		call.ByDestination = 0
	}
	if rules.Decide(c.Source).ByRequest() {
		if to != c.Destination && slices.Contains(d.after.proxyKinds(to), callstats.BuiltInProxy) {
			rules.Unparsed = true
		}
		if d.changesRequests(c) { // like other parsing, it outdates the counted requests
			rules.parsing = append(slices.Clip(rules.parsing), "rewritten")
		}
	}
	return newlyDenied(&call, d.before.Rules(c.Destination), &rules)
}

// changesRequests reports whether routers or splitters may give the requests of a pair other paths or headers after the change.
func (d *differ) changesRequests(c *observed.Call) bool {
	differs := func(s configentry.Service) bool { return !reflect.DeepEqual(d.before.rewrites(s), d.after.rewrites(s)) }
	return slices.ContainsFunc(d.before.entrances(c.Destination), differs) &&
		!slices.Equal(d.before.proxyKinds(c.Source), []string{callstats.BuiltInProxy})
}

// rewrites returns the settings of a service's router and splitter that modify requests.
func (w *World) rewrites(s configentry.Service) (all []any) {
	if e := w.Entry(configentry.KindServiceRouter, s); e != nil {
		for i, route := range e.ServiceRouter.Routes { // an earlier route can take its requests
			if d := route.Destination; d != nil && (d.PrefixRewrite != "" || d.RequestHeaders != nil) {
				all = append(all, i, route.Match, d.PrefixRewrite, d.RequestHeaders)
			}
		}
	}
	if e := w.Entry(configentry.KindServiceSplitter, s); e != nil {
		for _, split := range e.ServiceSplitter.Splits {
			if split.Weight > 0 && split.RequestHeaders != nil {
				all = append(all, split.RequestHeaders)
			}
		}
	}
	return all
}

// newlyDenied reports whether next denies calls of a pair that old lets through, or may do so.
func newlyDenied(c *observed.Call, old, next *Rules) (configentry.DeniedCall, bool) {
	f := next.Forecast(c)
	if f.Lifted() || f.Denies == observed.None {
		return configentry.DeniedCall{}, false
	}
	if was := old.Decide(c.Source); !old.Lifts(c.Source) && !was.Allowed {
		allDenied := !was.ByRequest() || old.Unparsed || c.ToBuiltInProxy() && c.Decision == observed.Denied
		if allDenied || !next.Unparsed && old.RequestRules(was) == next.RequestRules(next.Decide(c.Source)) {
			return configentry.DeniedCall{}, false
		}
	}
	return configentry.DeniedCall{
		Source: c.Source, Destination: c.Destination, Count: c.Count, Last: c.Last,
		Partly: f.Denies != observed.All, Unknown: f.Denies == observed.Unknown, Checked: f.Checked, Denied: f.Denied,
	}, true
}
