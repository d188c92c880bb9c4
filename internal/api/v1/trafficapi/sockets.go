package trafficapi

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func uniqueCalls(calls []observed.DirectCall) []observed.DirectCall {
	slices.SortFunc(calls, observed.DirectCall.Compare)
	return slices.Compact(calls)
}

func keyOfReport(r *callstats.KnownSockets) taskKey {
	return taskKey{r.Service, judge.ProxyKey{Node: tenancy.Fold(r.Node), ID: r.ID}}
}

// runningTasks returns the latest report of each registered task that is still reporting.
func runningTasks(tx *state.Tx, reports []callstats.KnownSockets) (map[taskKey]*callstats.KnownSockets, error) {
	latest := map[taskKey]*callstats.KnownSockets{}
	for i := range reports {
		r := &reports[i]
		registration, err := tx.Instance(nil, r.Service.Scope, r.Node, r.ID)
		if err != nil {
			return nil, err
		}
		other := latest[keyOfReport(r)]
		if registration != nil && r.Current() && (other == nil || r.Age < other.Age) {
			latest[keyOfReport(r)] = r
		}
	}
	return latest, nil
}

// Sockets returns the stored links of all services, with the listeners of their running tasks. Unlike Observer.Record it works on
// every server. It checks no permission.
func (a *API) Sockets(ctx context.Context) ([]observed.Sockets, error) {
	var reports []callstats.KnownSockets
	for _, agent := range a.Calls.OfAgents(ctx) {
		reports = append(reports, agent.Sockets...)
	}
	tx := a.Graph.Store.Read()
	running, err := runningTasks(tx, reports)
	if err != nil {
		return nil, err
	}
	stored, err := tx.ObservedLinks()
	if err != nil {
		return nil, err
	}
	links := observed.Links{}
	for _, l := range stored {
		links.Add(*l)
	}
	return socketsByService(tx, running, links)
}

// serviceSockets has the sockets of each service.
type serviceSockets map[configentry.Service]*observed.Sockets

func (all serviceSockets) of(service configentry.Service) *observed.Sockets {
	if all[service] == nil {
		all[service] = &observed.Sockets{Service: service}
	}
	return all[service]
}

// socketsByService joins the links and the reports of running tasks. It leaves out the services that have neither.
func socketsByService(tx *state.Tx, running map[taskKey]*callstats.KnownSockets, links observed.Links) ([]observed.Sockets, error) {
	services := serviceSockets{}
	for _, l := range links {
		services.addLink(&l)
	}
	for _, r := range running {
		s := services.of(r.Service)
		s.Listeners = append(s.Listeners, r.Listeners...)
		s.Recent = append(s.Recent, r.RecentCalls...)
		for _, c := range r.RecentCallers {
			source := services.of(c.Service)
			source.Recent = append(source.Recent, observed.DirectCall{Service: r.Service, Port: c.Port})
		}
	}

	var all []observed.Sockets
	for _, service := range slices.SortedFunc(maps.Keys(services), configentry.Service.Compare) {
		s := services[service]
		sidecars, err := tx.ConnectInstances(nil, service.Scope, service.Name)
		if err != nil {
			return nil, err
		}
		for _, i := range sidecars {
			if running[taskKey{service, keyOf(i)}] == nil {
				s.Unreported++
			}
		}
		sortSockets(s)
		all = append(all, *s)
	}
	return all, nil
}

func (all serviceSockets) addLink(l *observed.Link) {
	s := all.of(l.Service)
	outsider := observed.Outsider{
		Address: l.Addr(), Owner: l.Owner, Port: l.Port, First: l.First, Last: l.Last, Open: l.Open, Undirected: l.Kind == observed.Undirected,
	}
	switch l.Class() {
	case observed.DroppedClass:
		s.Full = true
		s.LastDropped = l.Last
	case observed.CallerClass:
		s.Callers = append(s.Callers, outsider)
	case observed.DestinationClass:
		s.Destinations = append(s.Destinations, outsider)
	case observed.CallClass:
		call := observed.DirectCall{Host: l.Host, Service: l.Peer, Port: l.Port}
		if l.Kind == observed.Inbound {
			s = all.of(l.Peer)
			call.Service = l.Service
		}
		s.CallTimes = append(s.CallTimes, observed.CallTime{DirectCall: call, Last: l.Last})
	}
}

// sortSockets orders the lists of s, removes their duplicates, and derives Calls.
func sortSockets(s *observed.Sockets) {
	slices.SortFunc(s.Listeners, func(a, b netip.AddrPort) int { return cmp.Or(cmp.Compare(a.Port(), b.Port()), a.Compare(b)) })
	s.Listeners = slices.Compact(s.Listeners)
	s.Recent = uniqueCalls(s.Recent)
	slices.SortFunc(s.Callers, observed.Outsider.Compare)
	slices.SortFunc(s.Destinations, observed.Outsider.Compare)

	// Both ends may have reported a call. The later time is kept.
	slices.SortFunc(s.CallTimes, func(a, b observed.CallTime) int { return cmp.Or(a.Compare(b.DirectCall), b.Last.Compare(a.Last)) })
	s.CallTimes = slices.CompactFunc(s.CallTimes, func(a, b observed.CallTime) bool { return a.DirectCall == b.DirectCall })
	for _, t := range s.CallTimes {
		s.Calls = append(s.Calls, t.DirectCall)
	}
}

// keepSockets removes the sockets of the services that to does not cover, and what the caller may not read. It reports whether
// the remaining services have lost calls.
func keepSockets(list *observed.List, caller acl.Caller, to configentry.Service) (hidden bool) {
	readable := func(s configentry.Service) bool {
		return caller.Allowed(s.Scope, acl.IntentionRead, s.Name) && caller.Allowed(s.Scope, acl.ServiceRead, s.Name)
	}
	unreadable := func(c observed.DirectCall) bool { return c.Service.Name != "" && !readable(c.Service) }
	list.Sockets = slices.DeleteFunc(list.Sockets, func(s observed.Sockets) bool { return !to.Covers(s.Service) || !readable(s.Service) })
	for i := range list.Sockets {
		s := &list.Sockets[i]
		before := len(s.Calls)
		s.Calls = slices.DeleteFunc(s.Calls, unreadable)
		s.CallTimes = slices.DeleteFunc(s.CallTimes, func(t observed.CallTime) bool { return unreadable(t.DirectCall) })
		s.Recent = slices.DeleteFunc(s.Recent, unreadable)
		hidden = hidden || len(s.Calls) < before
	}
	return hidden
}
