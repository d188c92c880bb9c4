package deploymentapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/deploymentapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/diagnosis/canary"
	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const prod = "arn:aws:ecs:us-west-2:111122223333:cluster/prod"

var apiService = configentry.Service{Name: "api", Scope: tenancy.Default}

// world is a leader with the tasks 1 and 2 of api:1, and the task 3 of api:2, which has rollback. A task's ID is also its port.
type world struct {
	*apitest.CatalogWorld
	api  *deploymentapi.API
	refs *refcache.Refs // keeps lists of endpoints cached
}

func newWorld(t *testing.T) *world {
	w := &world{CatalogWorld: apitest.NewCatalogWorld(t), refs: &refcache.Refs{}}
	w.elect()
	for id := 1; id <= 3; id++ {
		w.register(prod, sidecar(apiService), id)
	}
	return w
}

// elect replaces the leader by one without memory.
func (w *world) elect() {
	w.api = &deploymentapi.API{Backend: w.Backend, History: &callstats.History{Now: w.Now}}
}

func sidecar(s configentry.Service) catalog.Service {
	return catalog.Service{
		Kind: catalog.KindConnectProxy, Service: s.Name + "-proxy", Scope: s.Scope, Proxy: catalog.Proxy{DestinationServiceName: s.Name},
	}
}

func (w *world) register(cluster string, s catalog.Service, task int) {
	id := fmt.Sprint(task)
	s.ID, s.Port, s.Address = id, task, "127.0.0.1"
	s.Meta = map[string]string{"task-id": id, "task-arn": strings.Replace(cluster, "cluster/", "task/", 1) + "/" + id}
	if task == 3 {
		s.Meta[deployment.MetaRollback] = "true"
	}
	w.Register(catalogapi.Registration{Scope: s.Scope, Node: catalog.Node{Node: cluster, Address: "127.0.0.1"}, Service: &s})
}

func (w *world) deregister(id string) {
	w.Propose(fsm.Deregister{Scope: tenancy.Default, Node: prod, ServiceID: id})
}

// shifting returns a canary whose target has a weight.
func shifting(weight float64) deployment.Observation {
	return deployment.Observation{
		ECSService: "api", ID: "d1", Strategy: deployment.Canary, Status: deployment.InProgress, Desired: 2, Target: "new", Weighted: true,
		Started: time.Date(2030, 1, 2, 3, 0, 0, 0, time.FixedZone("", 3600)),
		Revisions: []deployment.Revision{
			{ID: "new", TaskDefinition: "api:2", Tasks: []string{"3"}, Weight: weight},
			{ID: "old", TaskDefinition: "api:1", Tasks: []string{"1", "2"}, Weight: 100 - weight},
		},
	}
}

func withStatus(status deployment.Status) deployment.Observation {
	seen := shifting(10)
	seen.Status = status
	return seen
}

func (w *world) report(seen ...deployment.Observation) []deployment.Order {
	w.T.Helper()
	return apitest.Must(w.api.Record(apitest.Ctx, tenancy.DefaultName, prod, &deployment.Report{Deployments: seen}))(w.T).Open
}

// pass runs the rounds of a period. each may be nil.
func (w *world) pass(period time.Duration, each func()) {
	w.T.Helper()
	for end := w.Clock.Add(period); w.Clock.Before(end); {
		w.Clock = w.Clock.Add(canary.Interval)
		if each != nil {
			each()
		}
		if err := w.api.Round(apitest.Ctx, true); err != nil {
			w.T.Fatal(err)
		}
	}
}

// calling returns a step in which the old tasks respond to all calls, and the new one has a status.
func (w *world) calling(target callstats.Status) func() {
	return func() {
		good := callstats.Status{Inbound: callstats.Traffic{Requests: 900}}
		for id, status := range map[string]callstats.Status{"1": good, "2": good, "3": target} {
			status.ID, status.Node = id, prod
			w.api.History.SetStatus(apiService, &status)
		}
	}
}

var failing = callstats.Status{Inbound: callstats.Traffic{Requests: 200, Errors: 200}}

func (w *world) view() deployment.View {
	w.T.Helper()
	views, _, err := w.api.OfService(apitest.Ctx, w.Root, tenancy.Default, "API", operation.Read{})
	if err != nil || len(views) != 1 {
		w.T.Fatalf("OfService() = %+v, %v, want one deployment", views, err)
	}
	return views[0]
}

func (w *world) endpoints(s configentry.Service, filter string) []proxycfg.Endpoint {
	w.T.Helper()
	return apitest.Must(w.Catalog.Endpoints(w.Root, w.State.Read(), nil, w.refs, s, configentry.ResolverSubset{Filter: filter}))(w.T).List
}

// shares returns the percentage of the calls for each endpoint.
func shares(list []proxycfg.Endpoint) string {
	total := 0.0
	for _, e := range list {
		total += float64(e.Weight)
	}
	var all []string
	for _, e := range list {
		text := fmt.Sprintf("%.0f", 100*float64(e.Weight)/total)
		if e.Standby > 0 {
			text += " standby"
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

func (w *world) wantShares(when, want string) {
	w.T.Helper()
	if got := shares(w.endpoints(apiService, "")); got != want {
		w.T.Errorf("%s: the shares of the tasks are %s, want %s", when, got, want)
	}
}
