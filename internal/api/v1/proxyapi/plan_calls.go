package proxyapi

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// Limits of the warnings of a plan.
const (
	maxCallWarnings  = 50
	maxNamedServices = 10 // in one warning
)

// outcome is how a change affects a pair whose calls do not arrive afterwards.
type outcome int

const (
	unchanged    outcome = iota
	lost                 // they arrived before
	keepsOldPath         // the change names the service that they call past the mesh
	opened               // the change allows them, or names their service
)

// losesName reports whether the change removes the pair's last name. That gets no advice, since a suggested entry need not have the host
// name and the port that the application calls.
func (o outcome) losesName(problem *finding.Finding) bool {
	return o == lost && problem.Code == finding.ExplainNoAddress
}

// callPlan compares the calls before and after a change of config entries. Its maps have the index of the responsible operation.
type callPlan struct {
	before, after *survey
	entries       []configapi.EntryName

	changed    map[configentry.Service]int // services whose names, routes or defaults change
	named      map[configentry.Service]int // services with a new entry in a name table
	intentions map[configentry.Service]int // destinations whose intentions change
	anyPair    int                         // a change that can affect every pair, or -1
}

// CallWarnings implements configapi.CallWarnings.
func (a *API) CallWarnings(caller acl.Caller, run configapi.DryRun) ([]configentry.TxnMessage, error) {
	plan := &callPlan{
		entries: run.Entries, anyPair: -1,
		changed: map[configentry.Service]int{}, named: map[configentry.Service]int{}, intentions: map[configentry.Service]int{},
	}
	var err error
	if plan.before, err = a.newSurvey(caller, run.Before, run.Observed); err != nil {
		return nil, err
	}
	if plan.after, err = a.newSurvey(caller, run.After, run.Observed); err != nil {
		return nil, err
	}
	// A plan needs no node:read, and names no task or node.
	plan.before.anyNode = true
	plan.after.anyNode = true

	for op, e := range run.Entries {
		if err := plan.addOperation(op, e); err != nil {
			return nil, err
		}
	}
	pairs, err := plan.after.expectedPairs()
	if err != nil {
		return nil, err
	}
	calls, err := plan.callWarnings(pairs)
	if err != nil {
		return nil, err
	}
	sources, err := plan.localSourceWarnings(pairs, a.LoadBalancers)
	return slices.Concat(calls, sources), err
}

// addOperation records the services whose calls an operation can affect.
func (plan *callPlan) addOperation(op int, e configapi.EntryName) error {
	service := e.Service.Folded()
	switch e.Kind {
	case configentry.KindProxyDefaults:
		return plan.addProxyDefaults(op, service.Partition)
	case configentry.KindServiceIntentions:
		plan.intentions[service] = op
	case configentry.KindSamenessGroup:
		plan.anyPair = op
	case configentry.KindServiceDefaults, configentry.KindServiceRouter, configentry.KindServiceSplitter, configentry.KindServiceResolver:
		entrances, err := plan.after.entrances(service)
		for _, s := range entrances {
			plan.changed[s] = op
		}
		return err
	}
	return nil
}

func (plan *callPlan) addProxyDefaults(op int, partition string) error {
	old, err := plan.before.nameTable(partition)
	if err != nil {
		return err
	}
	next, err := plan.after.nameTable(partition)
	if err != nil {
		return err
	}
	if old.Mode != next.Mode || !reflect.DeepEqual(old.MeshGateway, next.MeshGateway) {
		plan.anyPair = op
	}

	hosts := map[string]bool{}
	for _, n := range tasknames.NewEntries(next.Names, old.Names) {
		hosts[n.Name] = true
	}
	for _, n := range tasknames.NewEntries(old.Names, next.Names) {
		hosts[n.Name] = true
		plan.named[n.Destination(partition)] = op
	}
	for _, n := range slices.Concat(old.Names, next.Names) {
		if hosts[n.Name] {
			plan.changed[n.Destination(partition)] = op
		}
	}
	return nil
}

// effect is what a change does to a pair.
type effect struct {
	outcome outcome
	op      int
	after   verdict
}

// effectOn explains a pair only if the change can affect it.
func (plan *callPlan) effectOn(p pair, e evidence, wasAllowed bool) (effect, error) {
	entrances, err := plan.before.entrances(p.destination)
	if err != nil {
		return effect{}, err
	}
	op, changed := firstOp(plan.changed, append(slices.Clone(entrances), p.source))
	if !changed && plan.anyPair >= 0 {
		op, changed = plan.anyPair, true
	}
	newlyAllowed := e.allowed && !wasAllowed
	if !changed && !newlyAllowed {
		return effect{}, nil
	}

	after, err := plan.after.judge(p)
	if err != nil || after.problem == nil {
		return effect{op: op, after: after}, err
	}
	namingOp, named := firstOp(plan.named, entrances)
	if changed && !newlyAllowed {
		before, err := plan.before.judge(p)
		if err != nil {
			return effect{}, err
		}
		if after.missing != nil && after.isWorseThan(before) {
			after, err = plan.followAddresses(p, before.called)
			if err != nil || after.problem == nil {
				return effect{op: op, after: after}, err
			}
		}
		if after.isWorseThan(before) {
			return effect{lost, op, after}, nil
		}
	}
	switch {
	case after.absent: // intentions and routes are often written before the first deployment
	case named && e.oldPath && after.missing != nil:
		return effect{keepsOldPath, namingOp, after}, nil
	case named:
		return effect{opened, namingOp, after}, nil
	case newlyAllowed:
		intentionOp, written := plan.intentions[p.destination]
		if written {
			op = intentionOp
		}
		return effect{opened, op, after}, nil
	}
	return effect{}, nil
}

// followAddresses returns the verdict after the change for the addresses at which the source has called a service. The application
// keeps calling them, wherever they lead.
func (plan *callPlan) followAddresses(p pair, called configentry.Service) (verdict, error) {
	old, next := plan.before.sources[p.source], plan.after.sources[p.source]
	var successors []configentry.Service
	for _, n := range old.Entries(called) {
		if !old.serves(&n) || !old.LeadsTo(&n, called) {
			continue
		}
		to := called
		for _, kept := range next.names.Entries(n.Name) {
			if kept.Port == n.Port {
				to = kept.Destination(p.source.Partition)
			}
		}
		successors = append(successors, to)
	}
	if len(successors) == 0 { // It has an upstream.
		successors = append(successors, called)
	}

	hidden := false
	for _, to := range successors {
		v, err := plan.after.judgeEntrance(p, to)
		if err != nil || v.problem != nil {
			return v, err
		}
		hidden = hidden || v.hidden
	}
	return verdict{hidden: hidden}, nil
}

// firstOp returns the operation for the first of the services that has one.
func firstOp(ops map[configentry.Service]int, services []configentry.Service) (op int, found bool) {
	for _, s := range services {
		if op, found = ops[s]; found {
			return op, true
		}
	}
	return 0, false
}

// callWarnings returns the warnings about the pairs that do not arrive after the change.
func (plan *callPlan) callWarnings(pairs map[pair]evidence) ([]configentry.TxnMessage, error) {
	allowedBefore, err := plan.before.allowedPairs()
	if err != nil {
		return nil, err
	}
	effects, failing := map[pair]effect{}, map[pair]verdict{}
	hiddenOp, addressOp := -1, -1
	for p, e := range pairs {
		found, err := plan.effectOn(p, e, allowedBefore[p].allowed)
		if err != nil {
			return nil, err
		}
		if found.after.hidden {
			hiddenOp = max(hiddenOp, found.op)
		}
		if found.outcome == opened && found.after.lacksOnlyAddress() {
			addressOp = max(addressOp, found.op)
		}
		if found.outcome != unchanged {
			effects[p] = found
		}
		if found.outcome != unchanged && !found.outcome.losesName(found.after.problem) {
			failing[p] = found.after
		}
	}

	remedies, err := plan.after.remedies(failing)
	if err != nil {
		return nil, err
	}
	all := describeEffects(effects, remedies)
	if more := len(all) - maxCallWarnings; more > 0 {
		all = all[:maxCallWarnings+1]
		all[maxCallWarnings].What = fmt.Sprintf("%d more warnings are about calls that would not arrive", more)
	}
	if addressOp >= 0 {
		all = append(all, configentry.TxnMessage{OpIndex: addressOp, What: finding.AddressAffectsOthers})
	}
	if hiddenOp >= 0 {
		const text = "Some calls are not checked: the token cannot read their services or intentions."
		all = append(all, configentry.TxnMessage{OpIndex: hiddenOp, What: text})
	}
	return all, nil
}

// callGroup has the pairs of a source that share a warning.
type callGroup struct {
	source  configentry.Service
	outcome outcome
	remedy  string
}

// describeEffects returns one warning for each callGroup, by source.
func describeEffects(effects map[pair]effect, remedies map[pair]string) (all []configentry.TxnMessage) {
	var order []callGroup
	groups := map[callGroup][]pair{}
	for _, p := range slices.SortedFunc(maps.Keys(effects), pair.compare) {
		g := callGroup{p.source, effects[p].outcome, remedies[p]}
		if groups[g] == nil {
			order = append(order, g)
		}
		groups[g] = append(groups[g], p)
	}
	for _, g := range order {
		var destinations []string
		for _, p := range groups[g] {
			destinations = append(destinations, p.destination.String())
		}
		first := effects[groups[g][0]]
		all = append(all, configentry.TxnMessage{OpIndex: first.op, What: g.describe(listOf(destinations), first.after.problem)})
	}
	return all
}

// describe returns the warning. problem is that of the first destination.
func (g callGroup) describe(destinations string, problem *finding.Finding) string {
	verb := "will not arrive"
	switch {
	case g.outcome == keepsOldPath:
		return fmt.Sprintf("Names: observed calls to %s keep the old path (in the tasks of %s): %s", destinations, g.source, g.remedy)
	case g.outcome.losesName(problem):
		return fmt.Sprintf("calls from %s to %s would leave the mesh, and fail unless their earlier address still works: %s",
			g.source, destinations, problem.What)
	case problem.Code.Definition().Unknown:
		verb = "may not arrive"
	case g.outcome == lost:
		verb = "would no longer arrive"
	}
	return fmt.Sprintf("calls from %s to %s %s: %s. To change it: %s", g.source, destinations, verb, problem.What, g.remedy)
}

func listOf(names []string) string {
	if more := len(names) - maxNamedServices; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamedServices], ", "), more)
	}
	return strings.Join(names, ", ")
}
