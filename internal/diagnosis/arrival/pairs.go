package arrival

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// defaultNamePort is the port of a suggested entry whose service has no known port. Any port works.
const defaultNamePort = 80

// Pair is a caller and a called service, with names in lower case.
type Pair struct{ Source, Destination configentry.Service }

func (p Pair) compare(o Pair) int {
	return cmp.Or(p.Source.Compare(o.Source), p.Destination.Compare(o.Destination))
}

// isExact reports whether both ends are single services of this cluster.
func (p Pair) isExact() bool {
	isSingle := func(s configentry.Service) bool {
		return s.Peer == "" && s.Name != tenancy.Wildcard && s.Namespace != tenancy.Wildcard
	}
	return isSingle(p.Source) && isSingle(p.Destination)
}

// evidence is what is known about the calls of a pair. A wildcard, the default policy and audit mode allow many pairs that never call,
// so they are none.
type evidence struct {
	allowed bool           // an intention names both services, and allows some requests; otherwise one may deny them by name
	call    *observed.Call // through the mesh
	oldPath bool           // it was seen to call past the mesh, at a port that the name table has
}

// allEvidence returns the exact pairs that an intention names, or whose calls were seen.
func (w *World) allEvidence() map[Pair]evidence {
	if w.evidence != nil {
		return w.evidence
	}
	w.evidence = map[Pair]evidence{}
	add := func(p Pair, set func(*evidence)) {
		if e := w.evidence[p]; p.isExact() {
			set(&e)
			w.evidence[p] = e
		}
	}
	for _, entry := range w.Entries {
		if entry.Kind != configentry.KindServiceIntentions {
			continue
		}
		for _, i := range intention.All(entry) {
			rules := configentry.Source{Action: i.Action, Permissions: i.Permissions}
			add(Pair{i.Source().Folded(), i.Destination().Folded()}, func(e *evidence) { e.allowed = e.allowed || rules.AllowsSome() })
		}
	}
	for i, c := range w.Calls {
		add(Pair{c.Source, c.Destination}, func(e *evidence) { e.call = &w.Calls[i] })
	}
	for source := range w.reports {
		for to, use := range w.Uses(source) {
			add(Pair{source, to}, func(e *evidence) { e.oldPath = use.Listed })
		}
	}
	return w.evidence
}

// isSeenOnOldPath is evidence.oldPath as far as the reader may know it.
func (w *World) isSeenOnOldPath(p Pair) bool {
	return w.allEvidence()[p].oldPath && w.readsAll(p.Source)
}

// isExpected reports whether two services are meant to have calls: an intention names both, or their calls were seen and still pass.
func (w *World) isExpected(p Pair) bool {
	e := w.allEvidence()[p]
	switch {
	case p.Source == p.Destination:
		return false
	case e.allowed:
		return true
	case e.call == nil && !w.isSeenOnOldPath(p):
		return false
	}
	rules := w.Rules(p.Destination)
	d := rules.Decide(p.Source)
	return d.Allowed || d.ByRequest() || rules.Audit && !rules.DeniesByName(p.Source)
}

// Expected returns the pairs that are meant to have calls, by name.
func (w *World) Expected() []Pair {
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(w.allEvidence()), Pair.compare), func(p Pair) bool { return !w.isExpected(p) })
}

// MissingAddress is why the application of a source cannot call a service.
type MissingAddress struct {
	Code  finding.Code
	Entry configentry.Name // that a task cannot serve; zero if the service has none
}

// Values returns those for the finding with Code.
func (m *MissingAddress) Values() finding.Values {
	return finding.Values{"host": m.Entry.Name, "port": m.Entry.Port}
}

// Missing returns why no task of a source has an address for a service, or nil. During a deployment, one task with an address is enough.
func (w *World) Missing(p Pair) (missing *MissingAddress) {
	s := w.Source(p.Source)
	if !s.hasKnownAddresses() || !w.readsTasks(p.Source) {
		return nil
	}
	for i := range s.Tasks {
		if missing = w.missingInTask(s, &s.Tasks[i], p.Destination); missing == nil {
			return nil
		}
	}
	return missing
}

// missingInTask is Missing for one task. One name is enough, unless the tasks were seen to call another.
func (w *World) missingInTask(s *Source, task *tasknames.Task, to configentry.Service) *MissingAddress {
	if task.Upstream(to) != nil {
		return nil
	}
	missing := &MissingAddress{Code: finding.ExplainNoAddress}
	resolves := false
	for _, n := range s.EntriesTo(to) {
		o := w.lookUp(task, AddressOf(n))
		found := &MissingAddress{Code: finding.ExplainNamePortCollision, Entry: o.unusable}
		switch {
		case o.name == published:
			resolves = true
			continue
		case o.Cause == None:
			found.Code = finding.ExplainNameLacksPort
		case task.Use(&o.unusable) == proxycfg.PortMissing:
			found.Code = finding.ExplainNamePortMissing
		}
		if slices.ContainsFunc(s.Sockets.Calls, func(c observed.DirectCall) bool { return c.Host == n.Name }) {
			return found
		}
		if missing.Code != finding.ExplainNameLacksPort { // which may work
			missing = found
		}
	}
	if resolves {
		return nil
	}
	return missing
}

// PredatesName reports whether a source calls a service by name, and has a task that is older than the last change of the name table.
func (w *World) PredatesName(p Pair) bool {
	s, table := w.Source(p.Source), w.entries[tableKey(p.Source.Scope)]
	if len(s.Entries(p.Destination)) == 0 || s.HasUpstream(p.Destination) || !w.readsTasks(p.Source) {
		return false
	}
	return slices.ContainsFunc(w.proxies[p.Source], func(proxy Proxy) bool { return proxy.CreateIndex < table.ModifyIndex })
}

// verdict is what the configuration does with the calls of a pair.
type verdict struct {
	called  Pair             // has the entrance at which the source has an address, or comes closest to one
	missing *MissingAddress  // nil if it has one
	route   *Route           // of the entrance
	problem *finding.Finding // nil if the calls arrive, or if the reader may not know
	hidden  bool
}

func (w *World) judge(p Pair) verdict {
	s := w.Source(p.Source)
	if len(s.Tasks) == 0 {
		return verdict{}
	}
	v := verdict{called: p}
	for _, to := range w.entrances(p.Destination) {
		missing := w.Missing(Pair{p.Source, to})
		isCloser := missing != nil && missing.Code != finding.ExplainNoAddress && len(s.Entries(v.called.Destination)) == 0
		if missing == nil || isCloser || to == p.Destination {
			v.called.Destination = to
			v.missing = missing
		}
		if missing == nil {
			break
		}
	}

	if !w.ReadsPair(p) || !w.readsService(v.called.Destination) || s.hasKnownAddresses() && !w.readsTasks(p.Source) {
		return verdict{hidden: s.hasKnownAddresses()}
	}
	v.route = w.Route(&s.Tasks[0], v.called.Destination, "")
	v.problem = v.route.Problem
	if v.missing != nil {
		v.problem = newFinding(v.missing.Code, v.called, v.missing.Values())
	}
	return v
}

// lacksOnlyAddress reports whether an address would let the calls arrive.
func (v *verdict) lacksOnlyAddress() bool { return v.missing != nil && v.route.Problem == nil }

func newFinding(code finding.Code, p Pair, values finding.Values) *finding.Finding {
	values["source"] = p.Source
	values["service"] = p.Destination
	return new(finding.New(code, finding.OfService(p.Destination), values))
}

// Target returns a service with the port for its entry: that of its application, or of one that its routes lead to.
func (w *World) Target(p Pair) tasknames.Target {
	from := &w.Source(p.Source).callingTasks()[0]
	for _, s := range append([]configentry.Service{p.Destination}, w.Route(from, p.Destination, "").targets()...) {
		for _, proxy := range w.proxies[s] {
			if proxy.Proxy.LocalServicePort != 0 && w.readsService(s) && w.readsTask(proxy) {
				return tasknames.Target{Service: p.Destination, Port: proxy.ServicePort}
			}
		}
	}
	return tasknames.Target{Service: p.Destination, Port: defaultNamePort}
}
