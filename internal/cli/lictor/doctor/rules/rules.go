// Package rules judges the facts of lictor doctor. A rule is a function that adds results to a report. It has no context, client, clock
// or file, changes no fact, and no result that was added. See decision 122.
package rules

import (
	"slices"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

type rule func(report, *facts.Facts)

var rules = map[facts.Check]rule{
	facts.CheckTask:         ownTask,
	facts.CheckServers:      servers,
	facts.CheckAgent:        agent,
	facts.CheckCredentials:  credentials,
	facts.CheckClock:        clock,
	facts.CheckECS:          ecsTasks,
	facts.CheckRole:         roles,
	facts.CheckTags:         taskTags,
	facts.CheckSecrets:      secrets,
	facts.CheckNetwork:      network,
	facts.CheckSettings:     settings,
	facts.CheckCertificates: certificates,
	facts.CheckDataplanes:   ifServersUp(dataplanes),
	facts.CheckGossipKey:    gossipKey,
	facts.CheckMethods:      ifServersUp(authMethods),
	facts.CheckIssuers:      ifServersUp(issuers),
	facts.CheckLogin:        ifServersUp(testLogins),
	facts.CheckServices:     ifServersUp(services),
	facts.CheckTokens:       inEachPartition(tokens),
	facts.CheckAutopilot:    ifServersUp(autopilot),
	facts.CheckEntries:      all(inEachPartition(entries), agentProxies),
	facts.CheckNames:        inEachPartition(hostNames),
	facts.CheckAlarms:       alarms,
	facts.CheckAttention:    all(inEachPartition(attention), successfulCalls),
}

// Find returns the results of the checks whose facts were read.
func Find(f *facts.Facts) *Report {
	out := &Report{}
	for _, check := range f.Checks {
		r := report{out: out, check: check, subject: thisCluster}
		rules[check](r.fromHere(), f)
	}
	out.Results = withoutRepeats(out.Results)
	out.Advice = withoutRepeats(out.Advice)
	return out
}

func all(parts ...rule) rule {
	return func(r report, f *facts.Facts) {
		for _, part := range parts {
			part(r.fromHere(), f)
		}
	}
}

func ifServersUp(run rule) rule {
	return func(r report, f *facts.Facts) {
		if f.Servers.Up() {
			run(r, f)
		} else {
			r.skipWithoutServers(f)
		}
	}
}

func inEachPartition(run func(report, *facts.Facts, *facts.Partition)) rule {
	return ifServersUp(func(r report, f *facts.Facts) {
		for _, p := range f.Partitions.Checked {
			if len(f.Partitions.Checked) > 1 {
				r.partition = p.Name
			}
			run(r.about(ofPartition(p.Name)).fromHere(), f, p)
		}
	})
}

// eachDeployment runs a rule for the deployments that the check has read, about their services.
func eachDeployment(r report, f *facts.Facts, run func(report, *facts.Deployment)) {
	for _, d := range f.Reached(r.check) {
		run(r.aboutService(d), d)
	}
	r.skipUnreached(f)
}

// withoutRepeats drops the results that another origin has reported before: the partitions of a caller and of its upstream report the
// same problem, and so do ECS and a controller.
func withoutRepeats(results []Result) (kept []Result) {
	first := map[identity]int{} // the index in kept
	for _, r := range results {
		ids := r.identities()
		isRepeat := func(id identity) bool {
			i, known := first[id]
			return known && kept[i].origin != r.origin
		}
		if n := slices.IndexFunc(ids, isRepeat); n >= 0 {
			kept[first[ids[n]]].repeat = &r.Finding
			continue
		}
		for _, id := range ids {
			first[id] = len(kept)
		}
		kept = append(kept, r)
	}
	return kept
}

// identity is what a problem has in common wherever it is found.
type identity struct {
	finding.ID
	kind, cause string              // they tell apart findings whose ID.Key is not in the JSON
	firstCaller configentry.Service // of advice
	lastStop    int64
	family      string
}

// identities returns none for a result that cannot be reported twice.
func (r *Result) identities() []identity {
	f := &r.Finding
	switch {
	case r.origin == "":
		return nil
	case r.kind == attentionapi.Deployments && !f.Last.IsZero(): // an ECS service belongs to no partition
		ids := []identity{{kind: r.kind, lastStop: f.Last.UnixMilli()}}
		if f.Family != "" { // ECS may know of later stops than the controller's report
			ids = append(ids, identity{ID: finding.ID{Code: f.Code}, kind: r.kind, family: f.Family})
		}
		return ids
	}
	id := identity{ID: f.ID(), kind: r.kind, cause: f.Cause}
	if len(f.Services) > 0 {
		id.firstCaller = f.Services[0]
	}
	return []identity{id}
}
