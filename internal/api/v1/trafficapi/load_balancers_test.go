package trafficapi_test

import (
	"context"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// balanced is a mesh in which a load balancer calls the one task of Web at port 20080.
type balanced struct {
	*apitest.World
	*trafficapi.API
}

func newBalanced(t *testing.T, setting string, calls *callstats.LoadBalancerCalls) balanced {
	w := apitest.NewWorld(t)
	proxy := registered("n1", "web-proxy")
	proxy.Instance.Kind = catalog.KindConnectProxy
	proxy.Instance.Proxy.DestinationServiceName = "Web"
	proxy.Instance.Meta = map[string]string{
		"task-arn": "arn:aws:ecs:eu-west-1:111122223333:task/prod/a", deployment.MetaLoadBalancerPort: setting,
	}
	w.Propose(proxy)

	report := loadbalancer.Report{Partition: "default", Cluster: "arn:aws:ecs:eu-west-1:111122223333:cluster/prod"}
	report.Targets = []ecsstatus.Targets{{Ports: []int{20080}, Tasks: []string{"a"}}}
	graph := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend}, LoadBalancers: &loadbalancer.Targets{}}
	graph.LoadBalancers.Replace([]loadbalancer.Report{report})

	known := heard()
	known.Recorded = &callstats.Series{}
	known.Members = func() []gossip.Member { return nil }
	known.Others = func(context.Context, url.Values) []callstats.AgentCounts {
		status := callstats.KnownStatus{Service: named("web"), Status: callstats.Status{ID: "web-proxy", LoadBalancer: calls}}
		return []callstats.AgentCounts{{Node: "n1", Proxies: []callstats.KnownStatus{status}}}
	}
	return balanced{w, &trafficapi.API{Graph: graph, Calls: known}}
}

var customersFail = &callstats.LoadBalancerCalls{
	Traffic:  callstats.Traffic{Seconds: 60, Requests: 240, Errors: 240},
	Failures: []callstats.Failure{{Cause: callstats.AppErrors, Failed: 240, Calls: 240, All: true}},
}

func TestLoadBalancer_CountsAndIsNoService(t *testing.T) {
	w := newBalanced(t, "20080", customersFail)
	sum, _, err := w.Graph.Traffic(apitest.Ctx, w.Root, w.Calls, "default", operation.Read{})
	if err != nil || sum.Errors != 240 || sum.Requests != 240 || sum.Services[0].Health != callstats.Failing {
		t.Errorf("Traffic() = %+v, %v, want 240 failed requests, which the alarm counts", sum, err)
	}

	m, _, err := w.Graph.Map(apitest.Ctx, w.Root, w.Calls, trafficapi.MapRead{Scope: tenancy.Default})
	if err != nil || len(m.Calls) != 0 || len(m.Services) != 1 || len(m.LoadBalancers) != 1 {
		t.Fatalf("Map() = %+v, %v, want one service, its load balancer, and no call between services", m, err)
	}
	if got := m.LoadBalancers[0].Health; got != callstats.Failing {
		t.Errorf("the load balancer's calls are %s on the map, want failing", got)
	}

	f, _, err := w.Graph.Instances(apitest.Ctx, w.Root, w.Calls, named("web"), false, operation.Read{})
	if err != nil || len(f.Callers) != 0 || f.Traffic.Errors != 240 || f.Instances[0].Traffic.Errors != 240 || len(f.Problems) != 1 {
		t.Fatalf("Instances() = %+v, %v, want 240 errors of the service and its task, a problem, and no calling service", f, err)
	}
	if p := f.Problems[0]; !p.LoadBalancer || p.Source.Name != "" || p.Blocks || p.Severity != finding.Error {
		t.Errorf("the problem is %#v, want an error without a source that does not block the mesh", p)
	}

	found, _, err := w.Explain(apitest.Ctx, w.Root, named("batch"), []configentry.Service{named("web")}, nil)
	if err != nil || len(found) != 1 || !found[0].LoadBalancer {
		t.Errorf("Explain() = %v, %v, want the error of the called service", found, err)
	}

	observer := &trafficapi.Observer{Graph: w.Graph, Collect: w.Calls.OfAgents}
	if list, err := observer.Record(apitest.Ctx); err != nil || len(list.Calls) != 0 {
		t.Errorf("Record() = %+v, %v, want no call for which an intention is suggested", list, err)
	}
}

func TestLoadBalancer_SuccessesHaveNoCode(t *testing.T) {
	var monitor callstats.Monitor
	monitor.Inbound(callstats.Traffic{Requests: 50}, callstats.AppErrors)
	w := newBalanced(t, "20080", monitor.LoadBalancerCalls(time.Now()))
	f, _, err := w.Graph.Instances(apitest.Ctx, w.Root, w.Calls, named("web"), false, operation.Read{})
	if err != nil || f.Traffic.Requests != 50 || f.Traffic.Codes != (callstats.Codes{}) {
		t.Errorf("Instances() = %+v, %v, want 50 requests without codes", f, err)
	}
}

func TestLoadBalancer_History(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBalanced(t, "20080", customersFail)
		w.Now = time.Now
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		w.Graph.RecordTraffic(ctx, w.Calls, func(context.Context) bool { return true })

		history, _, err := w.Graph.TrafficHistory(apitest.Ctx, w.Root, w.Calls, named("web"), operation.Read{})
		if err != nil || history.Minutes[59] == nil || history.Minutes[59].Errors != 240 {
			t.Errorf("TrafficHistory() = %+v, %v, want 240 errors in the last minute", history, err)
		}
	})
}

func TestLoadBalancer_Advice(t *testing.T) {
	for setting, want := range map[string]finding.Code{"": finding.LoadBalancerWithoutSetting, "8081": finding.LoadBalancerAtOtherPort} {
		w := newBalanced(t, setting, nil)
		found, err := w.Findings(apitest.Ctx, w.Root, w.Backend.Store.Latest(), "default")
		if err != nil || len(found) != 1 || found[0].Code != want || !want.IsAdvice() {
			t.Errorf("with the setting %q: Findings() = %v, %v, want the advice %s", setting, found, err, want)
		}
		found, _, err = w.Explain(apitest.Ctx, w.Root, named("batch"), []configentry.Service{named("web")}, nil)
		if err != nil || len(found) != 1 || found[0].Code != want {
			t.Errorf("with the setting %q: Explain() = %v, %v, want %s", setting, found, err, want)
		}
	}
}

func TestLoadBalancer_Permissions(t *testing.T) {
	w := newBalanced(t, "8081", customersFail)
	for _, rules := range []string{`service "api" { policy = "read" }`, `service "web" { policy = "read" intentions = "deny" }`} {
		caller := w.Caller(tenancy.Default, rules)
		found, _ := w.Findings(apitest.Ctx, caller, w.Backend.Store.Latest(), "default")
		m, _, _ := w.Graph.Map(apitest.Ctx, caller, w.Calls, trafficapi.MapRead{Scope: tenancy.Default})
		sum, _, _ := w.Graph.Traffic(apitest.Ctx, caller, w.Calls, "default", operation.Read{})
		if len(found)+len(m.LoadBalancers)+len(sum.LoadBalancers) > 0 || sum.Requests > 0 || !sum.Hidden {
			t.Errorf("with %s: findings %v, map %+v, traffic %+v; want nothing of web", rules, found, m, sum)
		}
	}
}
