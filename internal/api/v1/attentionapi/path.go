package attentionapi

import (
	"context"
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

const (
	// maxOnPath is the number of problems of one service that OnPath returns, beside those of failed tasks.
	maxOnPath = 3
	// causeOnPath is the Cause that explanations have for all of them.
	causeOnPath = "unhealthy"
)

// Of the deployments only failed tasks concern a call, and the reports of controllers have those.
var pathKinds = append(slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool {
	return k.name != Tasks && k.name != Proxies && k.name != Checks && k.name != Peerings
}), kind{name: Deployments, collect: (*request).controllers})

// OnPath returns the problems of the tasks, proxies and peerings of the services that a call passes, each with that service as its
// subject. A problem blocks if no proxy of its service passes calls. A service with proxies, of which none is known to work,
// has a finding that blocks or else one of clusterdiag.Unverified.
func (a *API) OnPath(ctx context.Context, caller acl.Caller, services []configentry.Service) (found []finding.Finding, err error) {
	tx, open := a.Store.Latest(), a.newStreams(ctx)
	requests, concerns := map[string]*request{}, map[string][]*Concern{}
	for _, s := range services {
		if requests[s.Partition] == nil {
			requests[s.Partition] = a.newRequest(ctx, caller, tx, s.Partition, open)
			if concerns[s.Partition], err = requests[s.Partition].find(pathKinds); err != nil {
				return nil, err
			}
			requests[s.Partition].complete(concerns[s.Partition])
		}
		found = append(found, requests[s.Partition].ofService(s, concerns[s.Partition])...)
	}
	return found, nil
}

func (l *request) ofService(s configentry.Service, concerns []*Concern) (found []finding.Finding) {
	var failedTasks []finding.Finding // apart, since a summary would not show that one of their effects blocks
	for _, c := range concerns {
		current := clusterdiag.Affecting(s, &l.facts, c.Items)
		if c.Kind == Deployments {
			failedTasks = current
		} else {
			found = append(found, current...)
		}
	}
	found = finding.Summaries(finding.Group(found))
	found = found[:min(len(found), maxOnPath)]
	found = append(found, failedTasks...)
	if !slices.ContainsFunc(found, func(f finding.Finding) bool { return f.Blocks }) {
		for _, f := range clusterdiag.Unverified(s, &l.facts) {
			if l.view.Allowed(f.Required()...) {
				found = append(found, l.view.WithChanges(f))
			}
		}
	}

	for n := range found {
		f := &found[n]
		f.Subject = finding.OfService(s)
		f.Cause = causeOnPath
	}
	return found
}
