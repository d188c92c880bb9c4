package deploymentapi_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// send returns the stopping tasks in the response to a report.
func (w *world) send(report deployment.Report) []string {
	w.T.Helper()
	return apitest.Must(w.api.Record(apitest.Ctx, tenancy.DefaultName, prod, &report))(w.T).Stopping
}

func (w *world) stop(tasks ...string) []string {
	w.T.Helper()
	return w.send(deployment.Report{Stopping: tasks})
}

func TestStopping_OnStandby(t *testing.T) {
	w := newWorld(t)
	w.wantShares("at first", "33, 33, 33")
	if got := w.stop("1", "unknown"); !slices.Equal(got, []string{"1"}) {
		t.Errorf("the stored tasks are %q, want the registered one", got)
	}
	w.wantShares("without a deployment", "0 standby, 50, 50")
	if got := shares(w.endpoints(apiService, `Service.Meta["task-id"] == "1"`)); got != "100" {
		t.Errorf("a subset with only the stopping task has the shares %s, want 100", got)
	}

	before := w.Raft.Index
	w.stop("1", "unknown")
	w.stop()
	w.pass(time.Minute, nil)
	if got := w.Raft.Index - before; got != 0 {
		t.Errorf("%d log entries without a change, want none", got)
	}
	w.Restore()
	w.elect()
	w.wantShares("with another leader", "0 standby, 50, 50")

	w.stop("2", "3")
	w.wantShares("when all are stopping", "33, 33, 33")
	w.send(deployment.Report{Running: []string{"2"}})
	w.wantShares("after a correction", "0 standby, 100, 0 standby")
	w.deregister("1")
	w.deregister("3")
	if got := w.stop("1", "3"); len(got) != 0 {
		t.Errorf("the stored tasks are %q after their deregistration, want none", got)
	}
}

func TestStopping_NoCapacity(t *testing.T) {
	w := newWorld(t)
	w.report(shifting(20))
	w.stop("1")
	w.wantShares("during a shift", "0 standby, 80, 20")
	if got := w.view().Traffic[1].Healthy; got != 1 {
		t.Errorf("the old revision has %d healthy tasks, want 1", got)
	}
	w.report(shifting(100))
	w.wantShares("in the probation, with half of the old tasks", "0 standby, 50, 50")
	w.stop("2")
	w.wantShares("without old tasks", "0 standby, 0 standby, 100")
	if got := w.view().Traffic; got[0].Share != 100 || got[1].Healthy != 0 {
		t.Errorf("the view has %+v, want all calls for the new revision", got)
	}
}

func TestStopping_AfterARollback(t *testing.T) {
	w := newWorld(t)
	w.report(shifting(10))
	w.pass(time.Minute, w.calling(failing))
	w.Raft.Before = func(fsm.Command) { w.wantShares("between the commands", "50, 50, 0 standby") }
	w.send(deployment.Report{Deployments: []deployment.Observation{withStatus(deployment.RolledBack)}, Stopping: []string{"3"}})
	w.wantShares("after the end", "50, 50, 0 standby")
}

func TestStopping_Gateways(t *testing.T) {
	w := newWorld(t)
	for id := 1; id <= 3; id++ {
		w.register(prod, catalog.Service{Kind: catalog.KindTerminatingGateway, Service: "Gate", Scope: tenancy.Default}, id)
	}
	apitest.WithEntries(w.World).Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"gate","Services":[{"Name":"db"}]}`)
	read := func() string {
		gate := configentry.Service{Name: "gate", Scope: tenancy.Default}
		direct := apitest.Must(w.Catalog.DirectEndpoints(w.Root, w.State.Read(), nil, w.refs, gate))(t).List
		return shares(direct) + "; " + shares(w.endpoints(configentry.Service{Name: "db", Scope: tenancy.Default}, ""))
	}
	read() // fills the cache
	w.stop("2")
	if got, want := read(), "50, 0 standby, 50; 50, 0 standby, 50"; got != want {
		t.Errorf("the shares of the gateway and of its service are %s, want %s", got, want)
	}
}

func TestStopping_OnlyOwnTasks(t *testing.T) {
	w := newWorld(t)
	w.In("east", "default")
	w.stop("1")
	for _, from := range [][2]string{
		{"default", prod + "2"}, {"default", strings.Replace(prod, "prod", "Prod", 1)},
		{"default", strings.Replace(prod, "1111", "9999", 1)}, {"east", prod},
	} {
		report := &deployment.Report{Stopping: []string{"2"}, Running: []string{"1"}}
		if got := apitest.Must(w.api.Record(t.Context(), from[0], from[1], report))(t).Stopping; len(got) > 0 {
			t.Errorf("SAFETY: the controller of %v learns of the tasks %q", from, got)
		}
		w.wantShares("SAFETY: after a report from "+from[0]+" "+from[1], "0 standby, 50, 50")
	}
}

func TestStopping_Limits(t *testing.T) {
	w := newWorld(t)
	for _, report := range []deployment.Report{
		{Stopping: make([]string, deployment.MaxStopping+1)}, {Running: []string{strings.Repeat("a", 65)}},
	} {
		if _, err := w.api.Record(t.Context(), tenancy.DefaultName, prod, &report); errs.KindOf(err) != errs.Invalid {
			t.Errorf("Record() = %v, want an invalid request", err)
		}
	}
}
