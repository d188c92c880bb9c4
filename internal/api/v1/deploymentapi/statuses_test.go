package deploymentapi_test

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/diagnosis/canary"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestRound_CallsOfLoadBalancer(t *testing.T) {
	good := callstats.LoadBalancerCalls{Traffic: callstats.Traffic{Requests: 900}}
	for _, c := range []struct {
		name  string
		calls callstats.LoadBalancerCalls
		want  deployment.Result
	}{
		{"successes", good, deployment.NoWorse},
		{"errors", callstats.LoadBalancerCalls{Traffic: failing.Inbound}, deployment.Worse},
		{"a hang", callstats.LoadBalancerCalls{Failures: []callstats.Failure{{Cause: callstats.Stalled, Failed: 80}}}, deployment.Worse},
	} {
		w := newWorld(t)
		w.report(shifting(10))
		w.pass(30*time.Second, func() {
			for id, calls := range map[string]*callstats.LoadBalancerCalls{"1": &good, "2": &good, "3": &c.calls} {
				w.api.History.SetStatus(apiService, &callstats.Status{ID: id, Node: prod, LoadBalancer: calls})
			}
		})
		stop := w.report(shifting(10))[0].Stop
		if got := w.view().Verdict; got.Result != c.want || !got.OfLoadBalancer || stop != (c.want == deployment.Worse) {
			t.Errorf("%s: the verdict is %+v, and Stop is %t; want %s", c.name, got, stop, c.want)
		}
	}
}

func TestRound_KeepsFailuresAfterTheOldTasks(t *testing.T) {
	w := newWorld(t)
	w.report(shifting(10))
	w.pass(10*time.Second, nil)
	w.deregister("1")
	w.deregister("2")
	w.pass(10*time.Second, w.calling(callstats.Status{Inbound: callstats.Traffic{Requests: 3, Errors: 3}}))
	w.pass(100*time.Second, nil)
	w.report(withStatus(deployment.Successful))
	if got := w.view().Verdict; !canary.ShowsFailure(got) || got.Target.Failed != 3 {
		t.Errorf("the verdict at the end is %+v, want the failed calls", got)
	}
}

func TestRound_SuccessesNotRestored(t *testing.T) {
	w := newWorld(t)
	vanished := judge.Vanished{Mesh: &judge.Replacement{Usual: judge.Responses{Accepted: 120, Confirmed: 120}}}
	w.api.Usual = func() judge.Usual { return judge.Usual{apiService: {Vanished: vanished}} }
	notFound := callstats.Traffic{Requests: 1}
	notFound.AddGRPCStatus(5, 1)

	w.report(shifting(10))
	w.pass(10*time.Second, w.calling(callstats.Status{Inbound: notFound}))
	if rows := w.view().Traffic; !slices.ContainsFunc(rows, func(row deployment.Traffic) bool { return row.Failed == 1 }) {
		t.Errorf("the rows are %+v, want a failed call", rows)
	}
	w.report(withStatus(deployment.Successful))
	if got := w.view().Verdict; !canary.ShowsFailure(got) || got.ReasonCode != canary.ReasonNotRestored {
		t.Errorf("the verdict at the end is %+v, want a failure with the reason %q", got, canary.ReasonNotRestored)
	}
}

func TestView_LoadBalancerNotMeasured(t *testing.T) {
	for measuredPort, want := range map[string]bool{"": true, "20080": true, "8080": false} {
		w := newWorld(t)
		s := sidecar(apiService)
		s.ID, s.Port, s.Address = "3", 3, "127.0.0.1"
		s.Meta = map[string]string{
			"task-id": "3", "task-arn": "arn:aws:ecs:us-west-2:111122223333:task/prod/3", "task-family": "api", "task-revision": "2",
			deployment.MetaLoadBalancerPort: measuredPort,
		}
		w.Register(catalogapi.Registration{Scope: s.Scope, Node: catalog.Node{Node: prod, Address: "127.0.0.1"}, Service: &s})
		report := loadbalancer.Report{Partition: tenancy.DefaultName, Cluster: prod}
		report.Targets = []ecsstatus.Targets{{Ports: []int{8080}, Tasks: []string{"1", "2", "3"}}}
		w.api.LoadBalancers = &loadbalancer.Targets{}
		if err := w.api.LoadBalancers.Set(report); err != nil {
			t.Fatal(err)
		}
		for _, status := range []deployment.Status{deployment.InProgress, deployment.Successful} {
			w.report(withStatus(status))
			if got := w.view().LoadBalancerNotMeasured; got != want {
				t.Errorf("%s, with the setting %q: LoadBalancerNotMeasured = %t, want %t", status, measuredPort, got, want)
			}
		}
	}
}

func TestRound_BrokenOldRevisionIsWithdrawn(t *testing.T) {
	w := newWorld(t)
	var log strings.Builder
	w.api.Log = slog.New(slog.NewTextHandler(&log, nil))
	seen := shifting(0)
	seen.Strategy, seen.Weighted = deployment.Rolling, false
	w.report(seen)
	w.pass(30*time.Second, func() {
		for id, status := range map[string]callstats.Status{"1": failing, "2": failing, "3": {Inbound: callstats.Traffic{Requests: 40}}} {
			status.ID, status.Node = id, prod
			w.api.History.SetStatus(apiService, &status)
		}
	})
	w.wantShares("after the comparison", "0 standby, 0 standby, 100")
	if stop := w.report(seen)[0].Stop; stop || w.view().Verdict.Result != deployment.NoWorse {
		t.Errorf("the verdict is %+v, and Stop is %t; want no worse", w.view().Verdict, stop)
	}
	if got := log.String(); strings.Count(got, "withdrew the old revision") != 1 || !strings.Contains(got, "earlier_failed=400") {
		t.Errorf("the log is %q, want one withdrawal with its counts", got)
	}
}
