package proxyapi

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// adviseAddress returns what gives a source an address for some targets, and its text. A name applies to all callers, and a name port to
// all names. If the advice would thereby cut a call that was observed, it is nil, and the text names that call.
func (s *survey) adviseAddress(source *sourceTasks, targets []tasknames.Target) (*tasknames.Advice, string, error) {
	targets = slices.DeleteFunc(slices.Clone(targets), func(t tasknames.Target) bool {
		return t.Service.Folded() == source.Service && source.CallsPeers()
	})
	if len(targets) == 0 {
		return nil, "its tasks call each other on the old path; in the mesh they would find only one peer at a time", nil
	}
	advice := source.advise(targets)
	moved, err := s.movedByNames(source.Service.Partition, advice.Names)
	if err != nil {
		return nil, "", err
	}
	if advice.Settings != nil {
		if risk, err := s.riskAtOtherPorts(source, advice.Settings.NamePorts); risk != "" || err != nil {
			return nil, risk, err
		}
		moved = append(moved, source.movedByPorts(advice.Settings.NamePorts)...)
	}

	cut := map[string]bool{}
	for _, p := range moved {
		isTarget := func(t tasknames.Target) bool { return p == pair{source.Service, t.Service.Folded()} }
		if !p.isExact() || slices.ContainsFunc(targets, isTarget) || !s.mayReadPair(p) {
			continue
		}
		reason, err := s.whyFailsInMesh(p)
		if err != nil {
			return nil, "", err
		}
		if reason != "" {
			cut[fmt.Sprintf("%s => %s (%s)", p.source, p.destination, reason)] = true
		}
	}
	if len(cut) > 0 {
		const text = "the missing name or name port would also take other observed calls into the mesh, where they would fail: "
		return nil, text + listOf(slices.Sorted(maps.Keys(cut))), nil
	}
	return &advice, source.Describe(advice), nil
}

// riskAtOtherPorts describes a call at a port outside the table that some name ports could cut, or returns "".
func (s *survey) riskAtOtherPorts(source *sourceTasks, namePorts []int) (string, error) {
	if len(source.Sockets.Calls) == 0 {
		return "", nil
	}
	uses, err := s.directUses(&source.Sockets)
	for _, to := range slices.SortedFunc(maps.Keys(uses), configentry.Service.Compare) {
		if risk := source.RiskAtOtherPorts(to, uses[to].Unlisted, namePorts); risk != "" && s.mayReadPair(pair{source.Service, to}) {
			return risk, err
		}
	}
	return "", err
}

// movedByPorts returns the source's calls past the mesh that some name ports would take into it.
func (s *sourceTasks) movedByPorts(ports []int) (moved []pair) {
	for _, n := range s.Sockets.CalledNames(s.names) {
		if slices.Contains(ports, n.Port) && !s.serves(&n) {
			moved = append(moved, pair{s.Service, n.Destination(s.Service.Partition)})
		}
	}
	return moved
}

// serves reports whether any task sends the calls of an entry to its proxy.
func (s *sourceTasks) serves(n *configentry.Name) bool {
	return slices.ContainsFunc(s.Tasks, func(t tasknames.Task) bool { return t.Use(n) == proxycfg.ToMesh })
}

// movedByNames returns the calls past the mesh that new entries in the table of a partition would take into it.
func (s *survey) movedByNames(partition string, entries []configentry.Name) (moved []pair, err error) {
	for _, n := range entries {
		to := n.Destination(partition)
		callers, err := s.directCallers(n.Name, to)
		if err != nil {
			return nil, err
		}
		for _, from := range callers {
			source, err := s.source(from)
			if err != nil {
				return nil, err
			}
			if from.Partition == partition && source.serves(&n) {
				moved = append(moved, pair{from, to})
			}
		}
	}
	return moved, nil
}

// directCallers returns the services that have called a host name or a service past the mesh, if the token may read their reports.
func (s *survey) directCallers(host string, to configentry.Service) ([]configentry.Service, error) {
	reports, err := s.reports()
	if s.callers == nil {
		s.callers = map[observed.DirectCall][]configentry.Service{}
		for from, report := range reports {
			if !s.caller.Allowed(from.Scope, acl.IntentionRead, from.Name) {
				continue
			}
			for _, call := range report.Calls {
				call.Port = 0
				s.callers[call] = append(s.callers[call], from)
			}
		}
	}
	return slices.Concat(s.callers[observed.DirectCall{Host: host}], s.callers[observed.DirectCall{Service: to}]), err
}

// whyFailsInMesh returns why no call of a pair would arrive through the mesh, or "".
func (s *survey) whyFailsInMesh(p pair) (string, error) {
	rules, err := s.rulesOf(p.destination)
	if err != nil {
		return "", err
	}
	if d := rules.Decide(p.source); !rules.Audit && !d.Allowed && !d.ByRequest() {
		return "denied", nil
	}
	names, err := s.namesOf(p.source.Scope)
	if err != nil {
		return "", err
	}
	entries := names.Entries(names.Hosts(p.destination)...)
	if rules.Audit && slices.ContainsFunc(entries, func(n configentry.Name) bool { return n.Fallback }) {
		return "", nil
	}
	v, _, err := s.judgeRoute(s.explainer(p))
	if v.problem != nil {
		return v.problem.What, err
	}
	return "", err
}
