package arrival

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// Bypassing returns the services that call the selected destinations past the mesh, or would do so. oldPaths are those of an
// unfiltered list. The destinations need intention:read.
func (w *World) Bypassing(oldPaths []observed.OldPath, selected func(configentry.Service) bool) (found observed.Bypassing) {
	wanted := func(to configentry.Service) bool { return selected(to) && w.readsIntentions(to) }
	for _, service := range w.services() {
		s := *w.Source(service)
		if report := w.reports[service]; report != nil {
			s.Sockets = *report // what the reader may not see is listed without its source
		}
		bypasses := w.bypassesOf(&s, oldPaths, wanted)
		if !w.readsAll(service) {
			for _, b := range bypasses {
				found.Bypasses = append(found.Bypasses, observed.Bypass{Destination: b.Destination, Last: b.Last})
			}
			continue
		}
		found.Bypasses = append(found.Bypasses, w.withChange(&s, bypasses)...)
		if len(bypasses) == 0 && s.lacksMovingName(wanted) {
			found.WithoutNames = append(found.WithoutNames, service)
		}
	}

	slices.SortFunc(found.Bypasses, func(a, b observed.Bypass) int {
		return cmp.Or(a.Destination.Compare(b.Destination), a.Source.Compare(b.Source), b.Last.Compare(a.Last))
	})
	found.Bypasses = slices.CompactFunc(found.Bypasses, func(a, b observed.Bypass) bool {
		return a.Destination == b.Destination && a.Source == b.Source
	})
	return found
}

// lacksMovingName reports whether a source has neither the name nor an upstream for another service that is in a move.
func (s *Source) lacksMovingName(wanted func(configentry.Service) bool) bool {
	return slices.ContainsFunc(s.Names.Table, func(n configentry.Name) bool {
		to := n.Destination(s.Service.Partition)
		lacks := func(t tasknames.Task) bool { return t.Use(&n) != proxycfg.ToMesh && t.Upstream(to) == nil }
		return n.Fallback && to != s.Service && slices.ContainsFunc(s.Tasks, lacks) && wanted(to)
	})
}

func (w *World) bypassesOf(s *Source, oldPaths []observed.OldPath, wanted func(configentry.Service) bool) (all []observed.Bypass) {
	last := s.lastDirectCalls()
	for _, to := range slices.SortedFunc(maps.Keys(last), configentry.Service.Compare) {
		b := observed.Bypass{Source: s.Service, Destination: to, Last: last[to]}
		if wanted(to) && w.stillBypasses(s, b, oldPaths) {
			all = append(all, b)
		}
	}
	return all
}

// withChange adds the advice to the bypasses of one source. They share it, since the source has one name_ports.
func (w *World) withChange(s *Source, all []observed.Bypass) []observed.Bypass {
	var lacking []tasknames.Target
	for _, b := range all {
		if b.Destination != s.Service && s.LacksName(b.Destination) {
			lacking = append(lacking, tasknames.Target{Service: b.Destination})
		}
	}
	if len(lacking) == 0 {
		return all
	}
	_, change := w.Advise(s.Service, lacking)
	for i := range all {
		if slices.Contains(lacking, tasknames.Target{Service: all[i].Destination}) {
			all[i].Change = change
		}
	}
	return all
}

// lastDirectCalls returns when a source was last reported to call each service past the mesh, by its address or by a name of the table.
func (s *Source) lastDirectCalls() map[configentry.Service]time.Time {
	last := map[configentry.Service]time.Time{}
	for _, call := range s.Sockets.CallTimes {
		to := call.Service
		for i, n := range s.Names.Entries(call.Host) {
			if i == 0 || n.Port == call.Port {
				to = n.Destination(s.Service.Partition)
			}
		}
		if to.Name != "" && call.Last.After(last[to]) {
			last[to] = call.Last
		}
	}
	return last
}

// stillBypasses reports whether a source has not moved its calls into the mesh since they were reported, which may be weeks ago.
func (w *World) stillBypasses(s *Source, b observed.Bypass, oldPaths []observed.OldPath) bool {
	to := b.Destination
	isOldPath := func(p observed.OldPath) bool { return p.Source == b.Source && p.Destination == to && p.Connections > 0 }
	isRecent := func(c observed.DirectCall) bool { return c.Service == to }
	switch {
	case s.LacksName(to) && !s.HasUpstream(to):
		return true
	case slices.ContainsFunc(oldPaths, isOldPath): // it has a warning of its own
		return false
	case slices.ContainsFunc(s.Sockets.Recent, isRecent):
		return true
	case s.HasUpstream(to), len(s.Tasks) > 0 && len(s.Entries(to)) > 0:
		return false
	}
	inMesh := w.allEvidence()[Pair{b.Source, to}].call
	return inMesh == nil || !inMesh.Last.After(b.Last)
}

// FallingBack returns the services whose names fall back in registered tasks, for lack of an instance with a proxy.
func (w *World) FallingBack() (all []configentry.Service) {
	for scope, classes := range w.classes() {
		for _, n := range w.table(scope).Table {
			to := n.Destination(scope.Partition)
			if !n.Fallback || w.hasProxy(to, n.ServicePort) {
				continue
			}
			for _, tasks := range classes {
				if o := w.Resolve(tasks[0], AddressOf(n)); o.Cause == FallsBack && o.name == published {
					all = append(all, to)
				}
			}
		}
	}
	return sorted(all)
}
