package trafficapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/calldiag"
	"github.com/lictor/lictor/internal/mesh/proxysupport"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// partitionAdvice returns the advice for the overview. That has no doubts about proxies that have not reported their kind.
func partitionAdvice(facts *calldiag.Facts, partition string, reported []finding.Finding) []finding.Finding {
	ignored := slices.DeleteFunc(calldiag.IgnoredSettings(facts), func(i calldiag.Ignored) bool {
		return i.Code == finding.SettingMayNeedEnvoy || i.Owner.Partition != partition && i.Runs.Partition != partition
	})
	rollback := calldiag.RollbackAdvice(facts, func(c calldiag.Call) bool { return c.Destination.Partition == partition })
	return append(calldiag.Advice(facts, ignored, reported), rollback...)
}

// callAdvice returns the advice for the calls from source to the last of the targets, which the others serve.
func callAdvice(facts *calldiag.Facts, source configentry.Service, targets []configentry.Service, reported []finding.Finding,
) []finding.Finding {
	call := calldiag.Call{Source: source, Destination: targets[len(targets)-1].Folded()}
	isTarget := concerning(targets...)
	onPath := func(i calldiag.Ignored) bool {
		switch {
		case i.Side == proxysupport.Callee || i.Runs.Name == "":
			return isTarget(cmp.Or(i.To, i.Runs))
		case i.To.Name != "":
			return i.Runs == source && i.To == call.Destination
		}
		return i.Runs == source || i.Side != proxysupport.Caller && isTarget(i.Runs)
	}
	ignored := slices.DeleteFunc(calldiag.IgnoredSettings(facts, call), func(i calldiag.Ignored) bool { return !onPath(i) })
	rollback := calldiag.RollbackAdvice(facts, func(c calldiag.Call) bool { return c.Source == source && isTarget(c.Destination) })
	return append(calldiag.Advice(facts, ignored, reported), rollback...)
}

// ProxyWarnings returns warnings for the settings of some entries that the running proxies do not apply, and for the settings elsewhere
// that lose their effect between two states.
func (a *API) ProxyWarnings(ctx context.Context, caller acl.Caller, before, after *state.Tx, entries []configapi.EntryName,
) (warnings []string, err error) {
	listed := map[configapi.EntryName]bool{}
	named := map[configentry.Service]bool{}
	var services []configentry.Service
	for _, e := range entries {
		e.Service = e.Service.Folded()
		listed[e] = true
		if configentry.NamedAfterService(e.Kind) {
			named[e.Service] = true
			if e.Kind != configentry.KindServiceIntentions { // which may have wildcards
				services = append(services, e.Service)
			}
		}
	}
	responses := a.Calls.Current(ctx)
	old, err := a.Graph.readFacts(before, caller, responses, services...)
	if err != nil {
		return nil, err
	}
	facts, err := a.Graph.readFacts(after, caller, responses, services...)
	if err != nil {
		return nil, err
	}

	known := map[calldiag.Ignored]bool{}
	for _, i := range calldiag.IgnoredSettings(old) {
		known[i.Identity()] = true
	}
	ignored := slices.DeleteFunc(calldiag.IgnoredSettings(facts), func(i calldiag.Ignored) bool {
		lacksProtocol := i.Code == finding.EnvoyWithoutProtocol && (named[i.To] || named[i.Runs])
		return known[i.Identity()] && !lacksProtocol && !listed[configapi.EntryName{Kind: i.Kind, Service: i.Owner}]
	})
	for _, f := range slices.Concat(intentionsThatNeedEnvoy(facts, entries), calldiag.Advice(facts, ignored, nil)) {
		warnings = append(warnings, f.What+": "+f.Remedy)
	}
	return warnings, nil
}

func intentionsThatNeedEnvoy(facts *calldiag.Facts, entries []configapi.EntryName) (found []finding.Finding) {
	for _, p := range finding.CallProblems(calldiag.Findings(facts)) {
		covers := func(e configapi.EntryName) bool { return e.Kind == p.Entry && e.Service.Covers(p.Service) }
		if p.Entry == configentry.KindServiceIntentions && slices.ContainsFunc(entries, covers) {
			found = append(found, p.Finding)
		}
	}
	return found
}
