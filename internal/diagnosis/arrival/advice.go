package arrival

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Move is a call that was seen on the old path, with its outcome after some advice.
type Move struct {
	Pair
	Outcome
	Address Address
}

// Moves returns the observed calls that advice for a source would take from their old path. A name applies to all callers, and a name
// port to all names, so these need not be the calls that the advice is for.
func (w *World) Moves(source configentry.Service, a tasknames.Advice) (moves []Move) {
	after := w.withNames(source.Scope, a.Names)
	callers := []configentry.Service{source}
	for _, n := range a.Names {
		callers = append(callers, w.directCallers(n.Name, n.Destination(source.Partition))...)
	}
	for _, caller := range sorted(callers) {
		s := after.Source(caller)
		for at, to := range after.directAddresses(s) {
			for _, task := range s.Tasks {
				next := task
				if caller == source {
					next = task.With(a.Settings)
				}
				if o := after.Resolve(&next, at); to != caller && o.name > w.lookUp(&task, at).name && o.Cause != UnusableName {
					moves = append(moves, Move{Pair: Pair{caller, to}, Outcome: o, Address: at})
				}
			}
		}
	}
	slices.SortFunc(moves, func(a, b Move) int {
		return strings.Compare(fmt.Sprint(a.Pair, a.Address), fmt.Sprint(b.Pair, b.Address))
	})
	return moves
}

// Enter returns the outcome of the calls of a pair once they reach the source's proxy, at whichever address.
func (w *World) Enter(p Pair) Move {
	from := &w.Source(p.Source).callingTasks()[0]
	return Move{Pair: p, Outcome: w.follow(from, Outcome{Called: p.Destination}, "")}
}

// withNames returns the world with more entries in a name table. Routes and rules do not depend on it, so both worlds share them.
func (w *World) withNames(scope tenancy.Scope, names []configentry.Name) *World {
	if len(names) == 0 {
		return w
	}
	defaults := *w.defaults(scope)
	defaults.Names = slices.Concat(defaults.Names, names)
	after := *w
	after.entries = maps.Clone(w.entries)
	after.entries[tableKey(scope)] = TableEntry(scope.Partition, &defaults)
	after.tables = map[tenancy.Scope]*configentry.NameIndex{}
	after.sources = map[configentry.Service]*Source{}
	after.evidence = nil
	return &after
}

// directCallers returns the services that have called a host name or a service past the mesh.
func (w *World) directCallers(host string, to configentry.Service) []configentry.Service {
	if w.callers == nil {
		w.callers = map[observed.DirectCall][]configentry.Service{}
		for _, report := range w.Sockets {
			for _, call := range report.Calls {
				call.Port = 0
				w.callers[call] = append(w.callers[call], report.Service)
			}
		}
	}
	return slices.Concat(w.callers[observed.DirectCall{Host: host}], w.callers[observed.DirectCall{Service: to}])
}

// directAddresses returns the addresses that a source may have used for its observed calls past the mesh, with their services.
func (w *World) directAddresses(s *Source) map[Address]configentry.Service {
	all := map[Address]configentry.Service{}
	for _, n := range s.Sockets.CalledNames(s.Names) {
		to := n.Destination(s.Service.Partition)
		all[AddressOf(n)] = to

		// All calls to a name of /etc/hosts are reported with that name. Those to a name of DNS look like calls by address.
		isInDNS := !slices.ContainsFunc(s.Sockets.Calls, func(c observed.DirectCall) bool { return c.Host == n.Name })
		for _, port := range w.Uses(s.Service)[to].Unlisted {
			if isInDNS || slices.Contains(s.Sockets.Calls, observed.DirectCall{Host: n.Name, Port: port}) {
				all[Address{Host: n.Name, Port: port}] = to
			}
		}
	}
	return all
}

// DescribeRisk returns the text for a move with the cause UnlistedPort.
func (m *Move) DescribeRisk(a tasknames.Advice) string {
	change := "the new name"
	if a.Settings != nil && len(a.Names) == 0 {
		change = "name_ports = [" + tasknames.JoinPorts(a.Settings.NamePorts) + "]"
	}
	return fmt.Sprintf("%s also calls %s at port %d, which the name table lacks: if it uses a name for that, %s would cut those calls",
		m.Source, m.Destination, m.Address.Port, change)
}

// unreportedMoves is Moves for a source with a task that has not reported its calls, which may be to any name of a move.
func (w *World) unreportedMoves(s *Source, settings *tasknames.Settings) (moves []Move) {
	if report := w.reports[s.Service]; report != nil && report.Unreported == 0 {
		return nil
	}
	for _, n := range s.Names.Table {
		if !n.Fallback || s.LeadsTo(&n, s.Service) {
			continue
		}
		at := AddressOf(n)
		for _, task := range s.Tasks {
			next := task.With(settings)
			if o := w.Resolve(&next, at); o.name > w.lookUp(&task, at).name {
				moves = append(moves, Move{Pair: Pair{s.Service, o.Called}, Outcome: o, Address: at})
			}
		}
	}
	return moves
}

// Advise returns what gives a source an address for some targets, and its text. If that would cut another observed call, or one that
// is yet to be reported, the advice is nil, and the text names the call.
func (w *World) Advise(source configentry.Service, targets []tasknames.Target) (*tasknames.Advice, string) {
	s := w.Source(source)
	targets = slices.DeleteFunc(slices.Clone(targets), func(t tasknames.Target) bool { return t.Service == source && s.CallsPeers() })
	if len(targets) == 0 {
		return nil, "its tasks call each other on the old path; in the mesh they would find only one peer at a time"
	}
	advice := s.Advise(targets)

	moves := w.failing(w.Moves(source, advice))
	if i := slices.IndexFunc(moves, func(m Move) bool { return m.Cause == UnlistedPort }); i >= 0 {
		return nil, moves[i].DescribeRisk(advice)
	}
	if cut := describeCuts(moves, source, targets); cut != "" {
		return nil, "the missing name or name port would also take other observed calls into the mesh, where they would fail: " + cut
	}
	if cut := describeCuts(w.failing(w.unreportedMoves(s, advice.Settings)), source, targets); cut != "" {
		return nil, fmt.Sprintf("a task of %s has not reported its calls yet, and the missing name port would make these fail: %s; "+
			"ask again in a minute", source, cut)
	}
	return &advice, s.Describe(advice)
}

// failing returns the moves that fail, as far as the reader may know.
func (w *World) failing(moves []Move) []Move {
	return slices.DeleteFunc(moves, func(m Move) bool { return m.Path() != Fails || !w.ReadsPair(m.Pair) })
}

// describeCuts lists failing moves with their causes, apart from those of a source to its targets.
func describeCuts(moves []Move, source configentry.Service, targets []tasknames.Target) string {
	var cut []string
	for _, m := range moves {
		switch {
		case slices.ContainsFunc(targets, func(t tasknames.Target) bool { return m.Pair == Pair{source, t.Service} }):
		case m.Cause == Denied:
			cut = append(cut, fmt.Sprintf("%s => %s (denied)", m.Source, m.Destination))
		default:
			cut = append(cut, fmt.Sprintf("%s => %s (%s)", m.Source, m.Destination, m.Route.Problem.What))
		}
	}
	slices.Sort(cut)
	return plural.List(slices.Compact(cut), maxNamedServices)
}

// remedy is what lets the calls of a pair arrive.
type remedy struct {
	text   string
	advice *tasknames.Advice // if text describes that
}

// remedies returns one for each failing pair. The pairs of a source without an address share theirs, since it has one name_ports. No
// address is advised for calls that would fail with it, since they may work on their old path.
func (w *World) remedies(failing map[Pair]verdict) map[Pair]remedy {
	targets := map[configentry.Service][]tasknames.Target{}
	for _, p := range slices.SortedFunc(maps.Keys(failing), Pair.compare) {
		if v := failing[p]; v.lacksOnlyAddress() && !slices.Contains(targets[p.Source], w.Target(v.called)) {
			targets[p.Source] = append(targets[p.Source], w.Target(v.called))
		}
	}
	bySource := map[configentry.Service]remedy{}
	for source, all := range targets {
		advice, text := w.Advise(source, all)
		bySource[source] = remedy{text: text, advice: advice}
	}

	all := map[Pair]remedy{}
	for p, v := range failing {
		if v.lacksOnlyAddress() {
			all[p] = bySource[p.Source]
		} else {
			all[p] = remedy{text: v.route.Problem.Remedy}
		}
	}
	return all
}
