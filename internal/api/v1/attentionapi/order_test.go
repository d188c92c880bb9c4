package attentionapi_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestAttention_CauseFirst(t *testing.T) {
	service := func(name string) configentry.Service { return configentry.Service{Name: name, Scope: tenancy.Default} }
	call := func(code finding.Code, from, to string) []finding.Finding {
		f := finding.New(code, finding.OfService(service(to)), nil)
		f.Source, f.Blocks = service(from), true
		return []finding.Finding{f}
	}
	tokenDeleted := func(l *leader) {
		end := proxycfg.StreamEnd{Scope: tenancy.Default, Node: clusterARN, ID: "p", Service: "web", Denial: proxycfg.TokenInvalid}
		l.streams = nil
		l.watcher.API.StreamEnds = func() []proxycfg.StreamEnd { return []proxycfg.StreamEnd{end} }
	}
	hangs := func(l *leader) { l.task(catalog.Critical, reason.CheckOutput(reason.ProxyHangs, "no response")) }
	oneOfTwoHangs := func(l *leader) {
		hangs(l)
		i := &catalog.Instance{Service: catalog.Service{ID: "q", Service: "web-proxy", Kind: catalog.KindConnectProxy, Scope: tenancy.Default}}
		i.Proxy.DestinationServiceName = "web"
		l.Propose(fsm.Register{Node: catalog.Node{Node: clusterARN, Scope: tenancy.Default}, Instance: i})
	}
	maintenance := func(l *leader) {
		for _, id := range []string{"web", "p"} {
			r := critical(id, "n1")
			r.Checks[0].CheckID = "_service_maintenance:" + id
			if id == "p" {
				r.Instance.Kind = catalog.KindConnectProxy
				r.Instance.Proxy = catalog.Proxy{DestinationServiceName: "web", DestinationServiceID: "web"}
			}
			l.Propose(r)
		}
		l.task(catalog.Critical, catalog.StoppingSince+l.Clock.Format(time.RFC3339))
	}
	checkCallsStore := append(call(finding.AppErrors, "", "store"), call(finding.CalledUnhealthy, "job", "api")...)
	checkCallsStore[1].Explains = finding.ChecksCallUpstream
	checkCallsStore[1] = checkCallsStore[1].Following(&checkCallsStore[0])

	for _, c := range []struct {
		name   string
		change func(*leader)
		calls  []finding.Finding
		want   string
	}{
		{"the called proxy has no token", tokenDeleted, call(finding.CallerGetsClientErrors, "job", "web"),
			"proxy-token-invalid web > caller-gets-client-errors web"},
		{"the calling proxy hangs", hangs, call(finding.CallsFail, "web", "api"), "proxy-hangs web > calls-fail api"},
		{"other services", hangs, call(finding.CallsFail, "job", "api"), "proxy-hangs web, calls-fail api"},
		{"another cause", hangs, call(finding.CallsDeniedByDefault, "job", "web"), "proxy-hangs web, calls-denied-by-default web"},
		{"one task explains no outage", oneOfTwoHangs, call(finding.ProxyUnreachable, "job", "web"), "proxy-unreachable web, proxy-hangs web"},
		{"maintenance", maintenance, call(finding.CalledUnhealthy, "job", "web"), "instance-in-maintenance web > called-unhealthy web"},
		{"maintenance beside another fault", maintenance,
			append(call(finding.ProxyUnreachable, "job", "api"), call(finding.CalledUnhealthy, "job", "web")...),
			"instance-in-maintenance web > called-unhealthy web, proxy-unreachable api"},
		{"a check calls an upstream", func(l *leader) { l.Propose(critical("api", "n1")) }, checkCallsStore,
			"app-errors store > instance-unhealthy api > called-unhealthy api"},
	} {
		l := newLeader(t)
		l.task(catalog.Passing, "")
		l.pass(10 * time.Second)
		c.change(l)
		l.watcher.API.Findings = func(context.Context, acl.Caller, *state.Tx, string) ([]finding.Finding, error) { return c.calls, nil }
		l.pass(20 * time.Second)

		current, _ := l.read(l.Root)
		if got := outline(current); got != c.want {
			t.Errorf("%s: Attention() = %q, want %q", c.name, got, c.want)
		}
	}
}

// outline returns the code and name of each finding, and after ">" those of each of its effects.
func outline(all []finding.Finding) string {
	var texts []string
	for _, f := range all {
		text := fmt.Sprint(f.Code, " ", f.Name)
		for _, e := range f.Effects {
			text += fmt.Sprint(" > ", e.Code, " ", e.Name)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ", ")
}

// apiTask registers a task of api with the checks that consul-ecs sidecar writes for the health of its application's container.
func (l *leader) apiTask(id, status string) {
	meta := map[string]string{"task-id": id, "task-arn": "arn:task/" + id, "task-family": "api", "task-revision": "7"}
	check := func(instance, container, name string) catalog.Check {
		return catalog.Check{CheckID: instance + "-" + container, ServiceID: instance, Name: name, Status: status, Scope: tenancy.Default}
	}
	application := &catalog.Instance{Service: catalog.Service{ID: id, Service: "api", Scope: tenancy.Default, Meta: meta}}
	proxy := &catalog.Instance{Service: catalog.Service{ID: id + "-p", Service: "api-proxy", Scope: tenancy.Default, Meta: meta}}
	proxy.Kind = catalog.KindConnectProxy
	proxy.Proxy = catalog.Proxy{DestinationServiceName: "api", DestinationServiceID: id}

	node := catalog.Node{Node: clusterARN, Scope: tenancy.Default}
	l.Propose(fsm.Register{Node: node, Instance: application, Checks: []catalog.Check{
		check(id, "app", "health of container app"), check(id, "consul-dataplane", "health of the task"),
	}})
	l.Propose(fsm.Register{Node: node, Instance: proxy, Checks: []catalog.Check{check(proxy.ID, "consul-dataplane", "health of the task")}})
	l.streams = append(l.streams, proxycfg.SyncStatus{Service: "api", Scope: tenancy.Default, ID: proxy.ID, Node: clusterARN})
}

// callersFind makes the callers web and job report a finding about api. The code "" ends that.
func (l *leader) callersFind(code finding.Code) {
	l.watcher.API.Findings = func(context.Context, acl.Caller, *state.Tx, string) (all []finding.Finding, _ error) {
		for _, caller := range []string{"web", "job"} {
			f := finding.New(code, finding.OfService(configentry.Service{Name: "api", Scope: tenancy.Default}), nil)
			f.Source = configentry.Service{Name: caller, Scope: tenancy.Default}
			if code != "" {
				all = append(all, f)
			}
		}
		return all, nil
	}
}

// only returns the one current problem, after it has compared the metric with it.
func (l *leader) only(code finding.Code) finding.Finding {
	l.t.Helper()
	current, _ := l.read(l.Root)
	if len(current) != 1 || current[0].Code != code {
		l.t.Fatalf("Attention() = %q, want only %s", outline(current), code)
	}
	if counts := l.watcher.API.Gauges().Findings; len(counts) != 1 || counts[code][finding.Error] != 1 {
		l.t.Errorf("Counts() = %v, want one error %s", counts, code)
	}
	return current[0]
}

func TestAttention_FailingCheckIsOneProblem(t *testing.T) {
	l := newLeader(t)
	for _, id := range []string{"t1", "t2", "t3"} {
		l.apiTask(id, catalog.Critical)
	}
	l.callersFind(finding.CalledUnhealthy)
	l.pass(time.Minute)
	f := l.only(finding.InstanceUnhealthy)
	if !strings.Contains(f.What, "health of container app") || !strings.Contains(f.What, "task t1, task t2, task t3") {
		t.Errorf("What = %q, want the application's check and its three tasks", f.What)
	}
	if got := f.Affected(); got != "job, web" {
		t.Errorf("Affected() = %q, want job and web", got)
	}

	withoutNodes := l.Caller(tenancy.Default, `service_prefix "" { policy = "read" }`)
	if got, _ := l.read(withoutNodes); outline(got) != "called-unhealthy api > called-unhealthy api" || strings.Contains(got[0].What, "t1") {
		t.Errorf("without node:read Attention() = %v, want the callers' finding without its cause", got)
	}

	for _, id := range []string{"t1", "t2", "t3"} {
		l.apiTask(id, catalog.Passing)
	}
	l.pass(40 * time.Second)
	if got := l.only(finding.CalledUnhealthy); got.Since.After(f.Since.Add(10 * time.Second)) {
		t.Errorf("after its cause the effect lasts since %v, want %v", got.Since, f.Since)
	}

	l.callersFind("")
	l.pass(40 * time.Second)
	if _, resolved := l.read(l.Root); outline(resolved) != "instance-unhealthy api" {
		t.Errorf("the resolved problems are %q, want only the cause", outline(resolved))
	}
	if _, resolved := l.read(withoutNodes); len(resolved) == 0 || resolved[0].Code != finding.CalledUnhealthy {
		t.Errorf("without node:read the resolved problems are %q, want the effects", outline(resolved))
	}
}

func TestAttention_StartSurvivesOtherTasks(t *testing.T) {
	l := newLeader(t)
	l.apiTask("t0", catalog.Critical)
	l.pass(time.Minute)
	since := l.only(finding.InstanceUnhealthy).Since
	for n := range 3 {
		l.apiTask(fmt.Sprint("t", n), catalog.Passing)
		l.apiTask(fmt.Sprint("t", n+1), catalog.Critical)
		l.pass(5 * time.Minute)
		if got := l.only(finding.InstanceUnhealthy).Since; !got.Equal(since) {
			t.Errorf("with task %d the problem lasts since %v, want %v", n+1, got, since)
		}
	}
}

func TestAttention_DelayIsForEachTask(t *testing.T) {
	l := newLeader(t)
	for n := range 6 {
		l.apiTask(fmt.Sprint("t", n), catalog.Passing)
		l.apiTask(fmt.Sprint("t", n+1), catalog.Critical)
		l.pass(10 * time.Second)
		l.want(0)
	}
}

func TestAttention_CrashLoopExplainsCallers(t *testing.T) {
	l := newLeader(t)
	l.callersFind(finding.CalledStopped)
	l.pass(20 * time.Second)
	if f := l.only(finding.CalledStopped); f.Headline != "Several services find no instance of api" {
		t.Errorf("Headline = %q, want one for both callers", f.Headline)
	}

	report := ecsstatus.Report{Cluster: clusterARN, Command: "controller"}
	report.Failures = crashes("API", l.Clock)
	if err := l.watcher.API.SetControllerStatus(l.Root, tenancy.DefaultName, &report); err != nil {
		t.Fatal(err)
	}
	l.pass(20 * time.Second)
	if got := l.only(finding.CrashLoop); got.Affected() != "api, job, web" {
		t.Errorf("Affected() = %q, want api and its callers", got.Affected())
	}
}

// crashes returns the failures of a crash loop in revision 7.
func crashes(family string, stopped time.Time) []ecsstatus.Failure {
	failure := ecsstatus.Failure{Family: family, Revision: "7", Created: stopped, Stopped: stopped, Cause: ecsstatus.NotStarted}
	return slices.Repeat([]ecsstatus.Failure{failure}, 3)
}
