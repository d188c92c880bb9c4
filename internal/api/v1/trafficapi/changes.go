package trafficapi

import (
	"context"

	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/calldiag"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// RecordChanges adds the present state of all services to Graph.Changes. The leader calls it every few seconds.
func (a *API) RecordChanges(ctx context.Context) error {
	responses := a.Calls.reported(ctx, nil)
	tx, statuses := a.Graph.Store.Read(), latestStatuses(responses)
	tasks, err := readTasks(tx, statuses)
	if err != nil {
		return err
	}

	calls := mergeFigures(responses)
	o := &servicehistory.Observation{Now: a.Graph.Time(), Tasks: tasks, Calls: append(calls, judge.LoadBalancerCounts(statuses)...)}
	o.Writes, o.WritesSince = a.Writes(a.Graph.Changes.Index())
	a.Graph.Changes.Record(o)
	return nil
}

// Usual returns what RecordChanges has found to be usual for the calls to each service.
func (a *API) Usual() judge.Usual { return a.Graph.Changes.Usual(a.Graph.Time()) }

// Judge implements Calls.Judge.
func (a *API) Judge(reports []callstats.AgentCounts) []callstats.AgentCounts {
	declared, _ := configapi.Declarations(a.Graph.Store.Read()) // Without them, the default rule still finds an outage.
	return declared.Apply(reports, a.Usual())
}

// readTasks returns the proxies of each service, or its instances if it has none.
func readTasks(tx *state.Tx, statuses judge.Statuses) (map[configentry.Service][]servicehistory.Task, error) {
	partitions, err := tx.Partitions(nil)
	if err != nil {
		return nil, err
	}
	r := &factReader{tx: tx, statuses: statuses}
	proxies, others := map[configentry.Service][]*catalog.Instance{}, map[configentry.Service][]*catalog.Instance{}
	for _, p := range partitions {
		instances, err := tx.Instances(nil, allNamespaces(p.Name))
		r.check(err)
		for _, i := range instances {
			byService, name := proxies, i.Identity()
			if name == "" {
				byService, name = others, i.Service.Service
			}
			service := configentry.Service{Name: name, Scope: i.Scope}.Folded()
			byService[service] = append(byService[service], i)
		}
	}
	for service, instances := range others {
		if proxies[service] == nil {
			proxies[service] = instances
		}
	}

	tasks := make(map[configentry.Service][]servicehistory.Task, len(proxies))
	for service, instances := range proxies {
		for _, i := range instances {
			tasks[service] = append(tasks[service], taskOf(r.proxy(service, i, nil)))
		}
	}
	return tasks, r.err
}

func taskOf(p *calldiag.Proxy) servicehistory.Task {
	task := servicehistory.Task{
		ID: p.Node + "/" + p.ID, Family: p.Meta["task-family"], Revision: p.Revision(), Stopping: p.Stopping || p.Draining,
		Entrance: p.Kind == catalog.KindIngressGateway || p.Kind == catalog.KindAPIGateway, Responses: judge.ResponsesOf(p.Status.Inbound),
	}
	if p.Stopping { // the calls that fail while an application exits are no outage of its revision
		return task
	}
	task.Inbound = judge.SampleOf(new(judge.WithUnanswered(p.Status.Inbound, p.Status.Failures)))
	if balanced := p.Status.LoadBalancer; balanced != nil {
		task.LoadBalancer = judge.SampleOf(new(judge.WithUnanswered(balanced.Traffic, balanced.Failures)))
		task.BalancedResponses = judge.ResponsesOf(balanced.Traffic)
	}
	return task
}
