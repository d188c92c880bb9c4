package deploymentapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestRecord_WeightsEndpoints(t *testing.T) {
	w := newWorld(t)
	w.wantShares("without a deployment", "33, 33, 33")
	w.report(shifting(0))
	w.wantShares("before the shift", "50, 50, 0 standby")
	if got := shares(w.endpoints(apiService, `Service.Meta["task-id"] == "3"`)); got != "100" {
		t.Errorf("a subset of the new tasks has the shares %s, want 100", got)
	}
	w.report(shifting(20))
	w.wantShares("during the shift", "40, 40, 20")
	if list := w.endpoints(apiService, ""); list[0].Part != "old" || list[2].Part != "new" {
		t.Errorf("Endpoints() = %+v, want the revisions as parts", list)
	}
	w.Restore()
	w.wantShares("after a restore", "40, 40, 20")

	entries := apitest.WithEntries(w.World)
	entries.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"follow_deployments":false}}`)
	w.pass(time.Second, nil)
	w.wantShares("with only the probation", "45, 45, 10")
	entries.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global"}`)
	w.report(shifting(20))
	w.wantShares("with the shift again", "40, 40, 20")

	if open := w.report(withStatus(deployment.Successful)); len(open) != 0 {
		t.Errorf("the orders after the end are %+v, want none", open)
	}
	w.wantShares("after the end", "33, 33, 33")
}

func TestRecord_SettingOfTheService(t *testing.T) {
	const following, ignoring = "50, 50, 0 standby", "45, 45, 10" // the new task is on probation
	for _, c := range []struct{ partition, service, value, want string }{
		{partition: "true", service: "api", value: "false", want: ignoring},
		{partition: "true", service: "web", value: "false", want: following},
		{partition: "true", service: "api", value: "", want: following},
		{partition: "false", service: "api", value: "true", want: following},
		{partition: "false", service: "api", value: "yes", want: ignoring},
	} {
		w := newWorld(t)
		entries := apitest.WithEntries(w.World)
		entries.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"follow_deployments":`+c.partition+`}}`)
		entries.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"`+c.service+`","Meta":{"follow_deployments":"`+c.value+`"}}`)
		w.report(shifting(0))
		w.wantShares(fmt.Sprintf("%+v, after the first report", c), c.want)
		w.pass(time.Second, nil)
		w.wantShares(fmt.Sprintf("%+v, after a round", c), c.want)
	}
}

func TestRecord_Gateways(t *testing.T) {
	for _, kind := range []catalog.Kind{catalog.KindMeshGateway, catalog.KindTerminatingGateway} {
		w := newWorld(t)
		for id := 1; id <= 3; id++ {
			w.register(prod, catalog.Service{Kind: kind, Service: "Gate", Scope: tenancy.Default}, id)
		}
		apitest.WithEntries(w.World).Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"gate","Services":[{"Name":"db"}]}`)
		read := func() string {
			if kind == catalog.KindTerminatingGateway {
				return shares(w.endpoints(configentry.Service{Name: "db", Scope: tenancy.Default}, ""))
			}
			gate := configentry.Service{Name: "gate", Scope: tenancy.Default}
			return shares(apitest.Must(w.Catalog.DirectEndpoints(w.Root, w.State.Read(), nil, w.refs, gate))(t).List)
		}
		before := read()
		w.report(shifting(20))
		if got := before + "; " + read(); got != "33, 33, 33; 40, 40, 20" {
			t.Errorf("the shares of a %s are %s, want equal ones and then 40, 40, 20", kind, got)
		}
	}
}

func TestRecord_WritesOnlyChanges(t *testing.T) {
	w := newWorld(t)
	other, unknown := shifting(5), withStatus(deployment.Successful)
	other.ECSService, unknown.ECSService = "other", "unknown"
	for _, step := range []struct {
		name    string
		report  []deployment.Observation
		entries uint64
	}{
		{"an empty report", nil, 0},
		{"two deployments", []deployment.Observation{shifting(5), other}, 1},
		{"the same", []deployment.Observation{shifting(5), other}, 0},
		{"the end of one that was never stored", []deployment.Observation{unknown}, 0},
		{"another weight", []deployment.Observation{shifting(6)}, 1},
	} {
		before := w.Raft.Index
		w.report(step.report...)
		if got := w.Raft.Index - before; got != step.entries {
			t.Errorf("%s: %d log entries, want %d", step.name, got, step.entries)
		}
	}
	if open := w.report(); len(open) != 2 {
		t.Errorf("the orders for an empty report are %+v, want both deployments", open)
	}
}

func TestRecord_OnlyOwnTasks(t *testing.T) {
	w := newWorld(t)
	w.In("east", "default")
	for _, from := range [][2]string{{"default", prod + "2"}, {"default", strings.Replace(prod, "1111", "9999", 1)}, {"east", prod}} {
		report := &deployment.Report{Deployments: []deployment.Observation{shifting(0)}}
		apitest.Must(w.api.Record(t.Context(), from[0], from[1], report))(t)
		w.wantShares("SAFETY: after a report from "+from[0]+" "+from[1], "33, 33, 33")
	}
}

func TestRecord_Limits(t *testing.T) {
	w := newWorld(t)
	late := shifting(0)
	late.Started = time.Date(9999, 12, 31, 23, 0, 0, 0, time.FixedZone("", -7200))
	for _, seen := range []deployment.Observation{late, shifting(101)} {
		_, err := w.api.Record(t.Context(), "default", prod, &deployment.Report{Deployments: []deployment.Observation{seen}})
		if errs.KindOf(err) != errs.Invalid {
			t.Errorf("Record(%+v) = %v, want an invalid request", seen, err)
		}
	}

	w.report(shifting(0))
	large := shifting(0)
	large.Revisions[0].Tasks = slices.Repeat([]string{strings.Repeat("a", 64)}, 6000)
	var open []deployment.Order
	for n := range 15 {
		large.ECSService = fmt.Sprint("large-", n)
		open = w.report(large)
	}
	if problems := w.api.Problems("default")[prod]; len(open) != 14 || len(problems) != 1 {
		t.Errorf("%d deployments are stored with the problems %+v, want 14 and one problem", len(open), problems)
	}
	w.report(shifting(20))
	w.wantShares("when no further deployment fits", "40, 40, 20")
	if problems := w.api.Problems("default"); len(problems) != 0 {
		t.Errorf("Problems() = %+v after a report without any", problems)
	}
}

func TestList_Permissions(t *testing.T) {
	w := newWorld(t)
	team := w.In("default", "team")
	w.register(prod, sidecar(configentry.Service{Name: "api", Scope: team}), 4)
	later := shifting(0)
	later.ECSService, later.Started, later.Revisions[1].Tasks = "team", w.Clock, []string{"4"}
	w.report(shifting(0), later)

	all := tenancy.Scope{Partition: "default", Namespace: tenancy.Wildcard}
	reader := w.Caller(tenancy.Default, `namespace "team" { service "api" { policy = "read" } }`)
	for _, c := range []struct {
		caller acl.Caller
		scope  tenancy.Scope
		want   string
	}{
		{w.Root, all, "team:2 api:1 "}, {w.Root, team, "team:2 "}, {reader, all, "team:1 "}, {reader, tenancy.Default, ""},
	} {
		views, _, err := w.api.List(t.Context(), c.caller, c.scope, operation.Read{})
		got := ""
		for _, v := range views {
			got += fmt.Sprintf("%s:%d ", v.ECSService, len(v.Services))
		}
		if got != c.want || views == nil || err != nil {
			t.Errorf("List(%v) = %q, %v, want %q", c.scope, got, err, c.want)
		}
	}
}
