package trafficapi_test

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// In each case web has sent 120 requests to api.
func TestFindings_BothProxies(t *testing.T) {
	type causes = map[callstats.Cause]uint64
	for _, c := range []struct {
		name         string
		web, api     causes // nil: the proxy has not reported
		unregistered bool   // api
		made, errors uint64 // of the pair
		want         string // in the only finding
		warning      bool
		success      float64
	}{
		{name: "gRPC over HTTP/1", web: causes{"errors": 1}, errors: 1, api: causes{"protocol": 120}, want: "wrong protocol"},
		{name: "some gRPC over HTTP/1", api: causes{"protocol": 30}, want: "wrong protocol", success: 0.75},
		{name: "only the called proxy sees errors", api: causes{"no-response": 120}, want: "closes connections"},
		{name: "retries", api: causes{"app-errors": 30}, want: "retries may have saved", warning: true, success: 1},
		{name: "the caller reports later", web: causes{"errors": 17}, api: causes{"timeout": 5}, want: "within the timeout", success: 1},
		{name: "the caller reports first", web: causes{"errors": 17}, api: causes{}, want: "have just begun", success: 1},
		{name: "truncated", web: causes{"errors": 30, "truncated": 30}, errors: 30, want: "responses end before", success: 0.75},
		{name: "not HTTP", web: causes{"errors": 120, "not-http": 120}, errors: 120, want: "not valid HTTP"},
		{name: "not HTTP at the called proxy", api: causes{"not-http": 120}, want: "not valid HTTP"},
		{name: "a crash", web: causes{"no-instance": 120}, errors: 120, api: causes{}, unregistered: true, want: "last task of api has stopped"},
		{name: "an earlier crash", web: causes{"no-instance": 120}, errors: 120, made: 9, unregistered: true, want: "last task of api"},
		{name: "a wrong name", web: causes{"no-instance": 120}, errors: 120, unregistered: true, want: "there is no service api"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := apitest.NewWorld(t)
			graph, pair := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend}}, traffic("web", "api", 120)
			pair.Last, pair.Made, pair.Traffic.Errors = graph.Time(), c.made, c.errors
			known := heard(pair)
			for service, failed := range map[string]causes{"web": c.web, "api": c.api} {
				proxy := registered("n1", service+"-proxy")
				proxy.Instance.Kind, proxy.Instance.Proxy = catalog.KindConnectProxy, catalog.Proxy{DestinationServiceName: service}
				if service == "web" || !c.unregistered {
					w.Propose(proxy)
				}
				if failed == nil {
					continue
				}
				status := &callstats.Status{ID: service + "-proxy", Node: "n1", Proxy: callstats.EnvoyProxy, Inbound: callstats.Traffic{Requests: 120}}
				for cause, n := range failed {
					f := callstats.Failure{Cause: cause, Failed: n, Calls: 120, All: n == 120}
					if service == "web" {
						f.Upstream = pair.Destination
					}
					status.Failures = append(status.Failures, f)
				}
				if err := known.Report(t.Context(), w.Root, callstats.Report{Service: service, Scope: tenancy.Default, Proxy: status}); err != nil {
					t.Fatal(err)
				}
			}
			got, _, err := graph.Instances(apitest.Ctx, w.Root, known, pair.Destination, false, operation.Read{})
			if err != nil {
				t.Fatal(err)
			}
			if p := got.Problems; len(p) != 1 || !strings.Contains(p[0].What, c.want) || p[0].Warning != c.warning {
				t.Errorf("the findings are %+v, want one with %q", p, c.want)
			}
			if success := *got.Callers[0].Success; success != c.success {
				t.Errorf("Success = %v, want %v", success, c.success)
			}
		})
	}
}
