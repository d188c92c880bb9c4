package proxyapi_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/diagnosis/calldiag"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// allowedOrders returns a mesh in which web has a sidecar and may call orders.
func allowedOrders(t *testing.T) *proxied {
	w := withOrders(t, "http", `{"PathPrefix":"/admin"}`)
	w.catalog.Sidecar("n2", "127.0.0.1", "web", catalog.Passing)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"orders","Sources":[{"Name":"web","Action":"allow"}]}`)
	return w
}

func (w *proxied) observe(evidence calldiag.Evidence, calls, tasks []finding.Finding) {
	w.api.Observed = func(context.Context, acl.Caller, configentry.Service, []configentry.Service, []configentry.Service,
	) ([]finding.Finding, calldiag.Evidence, error) {
		return slices.Clone(calls), evidence, nil
	}
	w.api.OnPath = func(context.Context, acl.Caller, []configentry.Service) ([]finding.Finding, error) {
		return slices.Clone(tasks), nil
	}
}

func TestExplain_Measured(t *testing.T) {
	type traffic = callstats.Traffic
	var notFound callstats.Codes
	if err := notFound.UnmarshalJSON([]byte(`{"404":9}`)); err != nil {
		t.Fatal(err)
	}
	w := allowedOrders(t)
	for _, c := range []struct {
		name, protocol string
		evidence       calldiag.Evidence
		want, what     string // want has Result, Arrives and Succeeded
	}{
		{name: "no call yet", protocol: "http", want: "good true 0", what: "no new call"},
		{name: "no call yet with tcp", protocol: "tcp", want: "good true 0", what: "no new call in the last minute; if web has Envoy"},
		{name: "successful calls", protocol: "http", evidence: calldiag.Evidence{Traffic: traffic{Requests: 900, Errors: 1}},
			want: "good true 899", what: "899 of 900 requests"},
		{name: "only 404", protocol: "http", evidence: calldiag.Evidence{Traffic: traffic{Requests: 9, Codes: notFound}},
			want: "good true 0", what: "0 of 9 requests"},
		{name: "only failures", protocol: "http", evidence: calldiag.Evidence{Traffic: traffic{Requests: 2, Errors: 2}},
			want: "unknown false 0", what: "0 of 2 requests"},
		{name: "just allowed", protocol: "http", evidence: calldiag.Evidence{Traffic: traffic{Requests: 2, Errors: 2}, Denied: true},
			want: "good true 0", what: "0 of 2 requests"},
		{name: "only connections", protocol: "tcp", evidence: calldiag.Evidence{Traffic: traffic{Connections: 7}},
			want: "good true 0", what: `orders speaks HTTP, set the protocol "http"`},
	} {
		w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"orders","Protocol":"`+c.protocol+`"}`)
		w.observe(c.evidence, nil, nil)
		x := w.explainOrders("web", configentry.Request{Path: "/"})
		if got := fmt.Sprint(x.Result, " ", x.Arrives, " ", x.Measured.Succeeded); got != c.want || !strings.Contains(x.Measured.What, c.what) {
			t.Errorf("%s: got %q and %q, want %q and %q", c.name, got, x.Measured.What, c.want, c.what)
		}
	}
}

func TestExplain_Statuses(t *testing.T) {
	w := allowedOrders(t)
	for _, err := range []error{nil, context.DeadlineExceeded} {
		w.api.Requests = func(_ context.Context, _ acl.Caller, s configentry.Service, _ operation.Read) (*requesttable.Tables, error) {
			return &requesttable.Tables{Statuses: []requesttable.StatusRow{{Name: s.Name}}}, err
		}
		x := w.explainOrders("web", configentry.Request{Path: "/"})
		hasRow := len(x.Statuses) == 1 && x.Statuses[0].Name == "orders"
		if !x.Arrives || hasRow != (err == nil) {
			t.Errorf("with the error %v, Arrives is %v and Statuses %v, want true, and a row unless it fails", err, x.Arrives, x.Statuses)
		}
	}
}

// Each error that can concern a pair ends the exit code 0, even with successful calls, unless it is listed here with a reason.
func TestExplain_EveryError(t *testing.T) {
	// An instance with a critical check gets no calls. It still makes its own, unless its proxy has failed.
	outOfRotation := []finding.Code{
		finding.InstanceUnhealthy, finding.InstanceInMaintenance, finding.NodeUnhealthy, finding.NodeInMaintenance, finding.MirrorsStale,
		finding.ProxyUnhealthy, finding.ApplicationPortClosed,
	}
	proxyFails := []finding.Code{finding.ProxyHangs, finding.TaskLoginDenied}

	w, tried := allowedOrders(t), 0
	for _, d := range finding.Definitions() {
		ofCalls := d.Group == "calls"
		ofTasks := slices.Contains([]string{"proxies", "checks", "tasks", "peerings"}, d.Group)
		decidedByIntentions := d.Cause == string(callstats.Denied) // their stage knows whether this request is among the denied
		if d.Severity != finding.Error || !ofCalls && !ofTasks || decidedByIntentions {
			continue
		}
		for _, end := range []string{"web", "orders"} {
			found := []finding.Finding{finding.New(d.Code, finding.OfService(localService(end)), nil)}
			evidence := calldiag.Evidence{Traffic: callstats.Traffic{Requests: 100}}
			if ofCalls {
				w.observe(evidence, found, nil)
			} else {
				w.observe(evidence, nil, found)
			}
			harmless := slices.Contains(outOfRotation, d.Code) || end == "orders" && slices.Contains(proxyFails, d.Code)
			x := w.explainOrders("web", configentry.Request{Path: "/"})
			if x.Arrives != harmless || !harmless && x.Code != d.Code {
				t.Errorf("with %s of %s: Arrives = %v because of %q, want %v", d.Code, end, x.Arrives, x.Code, harmless)
			}
			tried++
		}
	}
	if tried < 100 {
		t.Errorf("%d cases, want the errors of calls and tasks at both ends", tried)
	}
}

func TestExplain_MissingTasksAreTheCause(t *testing.T) {
	w := allowedOrders(t)
	missing := finding.New(finding.TasksMissing, finding.OfService(localService("gone")), nil)
	missing.Blocks = true
	missing.AllTasks = true
	stopped := finding.New(finding.CalledStopped, missing.Subject, nil)
	stopped.Source = localService("web")
	stopped.Changes = []finding.Change{{Kind: finding.ChangeOfTasks, What: "2 tasks became 0"}}
	w.observe(calldiag.Evidence{}, []finding.Finding{stopped}, []finding.Finding{missing})

	x, err := w.explain(w.Root, "web", "gone", "/", false)
	if err != nil || x.Result != proxyapi.Bad || x.Code != finding.TasksMissing || len(x.Changes) != 1 {
		t.Fatalf("explain() = %+v, %v, want bad because of tasks-missing, with the change", x, err)
	}
	if len(x.Problems) != 1 || len(x.Problems[0].Effects) != 1 {
		t.Errorf("the problems are %+v, want the caller's as the only effect", x.Problems)
	}
}

func TestExplain_Bypass(t *testing.T) {
	w := allowedOrders(t)
	dropped := finding.New(finding.TasksWithoutSidecar, finding.OfService(localService("dropped")), nil)
	w.observe(calldiag.Evidence{}, nil, []finding.Finding{dropped})
	w.api.Sockets = func(context.Context) ([]observed.Sockets, error) {
		callers := []observed.Outsider{{Owner: observed.Owner{Cluster: "prod", Group: "service:legacy"}}}
		return []observed.Sockets{{Service: localService("orders"), Callers: callers}}, nil
	}
	for source, want := range map[string]string{"web": "none", "planned": "runs false", "legacy": "runs true", "dropped": "runs true"} {
		got := "none"
		if x := w.explainOrders(source, configentry.Request{Path: "/"}); x.Bypass != nil {
			got = fmt.Sprint("runs ", x.Bypass.Runs)
		}
		if got != want {
			t.Errorf("the bypass of %s is %q, want %q", source, got, want)
		}
	}
}

// Failures after a long run stay a finding for up to an hour, also after a repair.
func TestExplain_FailedTasks(t *testing.T) {
	w := allowedOrders(t)
	for _, code := range []finding.Code{finding.CrashLoop, finding.TasksOutOfMemory, finding.TasksKeepExiting, finding.TasksTurnUnhealthy} {
		found := []finding.Finding{finding.New(code, finding.OfService(localService("orders")), nil)}
		w.observe(calldiag.Evidence{Traffic: callstats.Traffic{Requests: 100}}, nil, found)
		x := w.explainOrders("web", configentry.Request{Path: "/"})
		if want := code != finding.CrashLoop; x.Arrives != want || len(x.Problems) != 1 {
			t.Errorf("with %s: Arrives = %v with %d problems, want %v with one", code, x.Arrives, len(x.Problems), want)
		}
	}
}
