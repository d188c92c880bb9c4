package trafficapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// pathRules returns intentions of api that allow one path to web, and another to jobs.
func pathRules(mode, web, jobs string) string {
	const source = `{"Name": %q, "Permissions": [{"Action": "allow", "HTTP": {"PathPrefix": %q}}]}`
	return fmt.Sprintf(`{"Kind": "service-intentions", "Name": "api", "Mode": %q, "Sources": [`+source+`,`+source+`]}`,
		mode, "web", web, "jobs", jobs)
}

func TestObserver_CountsRequestsByVersionOfRules(t *testing.T) {
	w := newObserving(t)
	w.Set(tenancy.Default, `{"Kind": "service-defaults", "Name": "api", "Protocol": "http"}`)
	w.Propose(registered("n1", "api"))
	set := func(web, jobs string) uint64 {
		w.Set(tenancy.Default, pathRules("audit", web, jobs))
		rules, err := w.Intentions.RulesOf(w.State.Read(), named("api"))
		if err != nil {
			t.Fatal(err)
		}
		return rules.ID()
	}
	check := func(rules, requests, denied uint64) {
		w.call("web", "api", callstats.Counts{Checks: callstats.Checks{{Rules: rules, Requests: requests, Denied: denied}}})
	}
	want := func(step string, denies observed.Extent, checked uint64, text string) {
		t.Helper()
		c := w.calls()[0]
		if f := c.Forecast; f.Denies != denies || f.Checked != checked || c.WouldDenyText() != text || c.AtRisk() != (text != "0") {
			t.Errorf("SAFETY: %s: %+v, %q would be denied; want %s, %d checked, %q", step, f, c.WouldDenyText(), denies, checked, text)
		}
	}
	first := set("/v1", "/jobs")
	w.call("web", "api", callstats.Counts{Made: 5})
	want("only the caller has reported", observed.Unknown, 0, "unknown")
	check(first, 5, 0)
	want("all are allowed", observed.None, 5, "0")
	w.elect()
	check(first, 1, 1)
	want("the first denial is made while the leader changes", observed.Some, 11, "1")
	second := set("/v1", "/other")
	check(first, 1, 1)
	check(second, 1, 0)
	want("the rules of another caller change", observed.Some, 13, "2")
	third := set("/v2", "/other")
	want("its own rules change", observed.Unknown, 0, "unknown")
	check(second, 4, 4)
	check(third, 2, 0)
	want("earlier calls were not checked", observed.Unknown, 2, "unknown")
	check(third, 3, 3)
	want("some are denied", observed.Some, 5, "3")
	w.Set(tenancy.Default, `{"Kind": "service-defaults", "Name": "api", "Protocol": "grpc"}`)
	want("the protocol changes", observed.Unknown, 0, "unknown")
	w.Set(tenancy.Default, `{"Kind": "service-defaults", "Name": "api", "Protocol": "http"}`)
	w.call("web", "api", callstats.Counts{Allowed: 1})
	want("the built-in proxy", observed.All, 0, "23")

	w.Clock = w.Clock.Add(2 * observed.DefaultRetention)
	w.want("")
	w.call("web", "api", callstats.Counts{Made: 5})
	want("an older Envoy", observed.Unknown, 0, "unknown")
	w.Clock = w.Clock.Add(10 * time.Minute)
	check(third, 1, 0)
	want("it is replaced", observed.Unknown, 1, "unknown")
}

func TestDryRun_AnnouncesWhatItCannotKnow(t *testing.T) {
	const provider = `{"Kind": "jwt-provider", "Name": "okta", "Issuer": %q, "JSONWebKeySet": {"Remote": {"URI": "https://127.0.0.1/keys"}}}`
	const withJWT = `{"Kind": "service-intentions", "Name": "api", "JWT": {"Providers": [{"Name": "okta"}]},
		"Sources": [{"Name": "web", "Action": "allow"}]}`
	for _, c := range []struct{ name, before, change, want string }{
		{"a path changes", pathRules("enforce", "/v1", "/a"), pathRules("enforce", "/v2", "/a"), "unknown"},
		{"that of another caller", pathRules("enforce", "/v1", "/a"), pathRules("enforce", "/v1", "/b"), ""},
		{"audit mode ends without counts", pathRules("audit", "/v1", "/a"), pathRules("enforce", "/v1", "/a"), "unknown"},
		{"a JWT is required", pathRules("enforce", "/", "/a"), withJWT, "unknown"},
		{"its provider changes", withJWT, fmt.Sprintf(provider, "other"), "unknown"},
		{"the protocol changes", pathRules("enforce", "/v1", "/a"), `{"Kind": "service-defaults", "Name": "api", "Protocol": "grpc"}`, "unknown"},
		{"paths are normalized differently", pathRules("enforce", "/v1", "/a"),
			`{"Kind": "mesh", "HTTP": {"Incoming": {"RequestNormalization": {"MergeSlashes": true}}}}`, "unknown"},
		{"an unused provider changes", pathRules("enforce", "/v1", "/a"), fmt.Sprintf(provider, "other"), ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := collectingWorld(t)
			w.Must("PUT", "/v1/config", fmt.Sprintf(provider, "first"), nil)
			w.Must("PUT", "/v1/config", c.before, nil)
			w.API.Traffic.Calls.History.Add(
				callstats.Counts{Pair: callstats.Pair{Source: named("web"), Destination: named("api")}, Made: 5, Last: time.Now()},
				callstats.Counts{Pair: callstats.Pair{Source: callstats.Unidentified, Destination: named("api")}, Allowed: 1},
				callstats.Counts{Pair: callstats.Pair{Source: callstats.Unidentified, Destination: named("db")}, Allowed: 1})
			var result configentry.TxnResult
			w.Must("PUT", "/v1/config-txn?dry-run", `[{"Verb": "set", "Entry": `+c.change+`}]`, &result)
			got := ""
			for _, d := range result.Denied {
				got += map[bool]string{true: "unknown", false: "known"}[d.Unknown]
			}
			if got != c.want || !strings.Contains(fmt.Sprint(result.Warnings), "calls to api may be missing") {
				t.Errorf("SAFETY: dry run = %+v, want %q and a warning about api", result, c.want)
			}
		})
	}
}

func TestServiceMap_RequestsThatWouldBeDenied(t *testing.T) {
	w := collectingWorld(t)
	w.Must("PUT", "/v1/config", pathRules("audit", "/v1", "/a"), nil)
	calls := figures("web", "api", 0, 0)
	calls.Made, calls.Checks = 7, callstats.Checks{{Rules: 1, Requests: 7, Denied: 2}}
	w.API.Traffic.Calls.History.Add(calls)
	var m trafficapi.ServiceMap
	w.Must("GET", "/v1/connect/map?service=web", "", &m)
	if len(m.Calls) != 1 || m.Calls[0].Allowed != 7 || m.Calls[0].WouldDeny != 2 || m.Calls[0].State != "audited" {
		t.Errorf("map = %+v, want 2 of 7 requests that would be denied", m.Calls)
	}
}

func TestPreview_EnforceCountsRequests(t *testing.T) {
	w := collectingWorld(t)
	w.Must("PUT", "/v1/config", pathRules("audit", "/v1", "/a"), nil)
	intentions := w.API.Mesh.Intentions
	rules, err := intentions.RulesOf(intentions.Store.Read(), named("api"))
	if err != nil {
		t.Fatal(err)
	}
	for source, denied := range map[string]uint64{"web": 2, "jobs": 0} {
		calls := figures(source, "api", 0, 0)
		calls.Last, calls.Checks = time.Now(), callstats.Checks{{Rules: rules.ID(), Requests: 7, Denied: denied}}
		w.API.Traffic.Calls.History.Add(calls)
	}
	w.Must("GET", "/v1/connect/intentions/observed", "", nil)
	var p trafficapi.Preview
	w.Must("GET", "/v1/connect/intentions/preview?action=enforce&destination=api", "", &p)
	if len(p.Calls) != 1 || p.Calls[0].Source.Name != "web" || p.Calls[0].Denied != 2 || p.Calls[0].Checked != 7 {
		t.Errorf("preview = %+v, want only web, with 2 of 7 requests", p.Calls)
	}
}

// collectingWorld returns an API that observes the calls in its History, with the HTTP service api.
func collectingWorld(t *testing.T) *routestest.World {
	w := routestest.NewWorld(t)
	w.API.Traffic.Observer.Collect = w.API.Traffic.Calls.Local
	w.Must("PUT", "/v1/config", `{"Kind": "service-defaults", "Name": "api", "Protocol": "http"}`, nil)
	w.Must("PUT", "/v1/catalog/register", `{"Node": "n2", "Address": "127.0.0.1", "Service": {"Service": "api"}}`, nil)
	return w
}

func TestPreview_ExactDenialInAuditMode(t *testing.T) {
	w := collectingWorld(t)
	w.Must("PUT", "/v1/config", `{"Kind":"service-intentions","Name":"api","Mode":"audit","Sources":[{"Name":"*","Action":"deny"}]}`, nil)
	w.API.Traffic.Calls.History.Add(figures("web", "api", 7, 0))
	preview := func(query string) []trafficapi.DeniedCall {
		var p trafficapi.Preview
		w.Must("GET", "/v1/connect/intentions/preview?destination=api&"+query, "", &p)
		return p.Calls
	}
	if calls := preview("action=deny&source=web"); len(calls) != 1 || calls[0].Audit {
		t.Errorf("SAFETY: the preview of a denial = %+v, want web, at once", calls)
	}

	w.Must("PUT", "/v1/connect/intentions/exact?source=web&destination=api", `{"Action":"deny"}`, nil)
	if calls := preview("action=enforce"); len(calls) != 0 {
		t.Errorf("the preview of enforcing = %+v, want no call that is denied already", calls)
	}
	calls := figures("web", "api", 0, 0)
	calls.Made = 10
	w.API.Traffic.Calls.History.Add(calls)
	var m trafficapi.ServiceMap
	w.Must("GET", "/v1/connect/map?service=web", "", &m)
	i := slices.IndexFunc(m.Calls, func(c trafficapi.MapCall) bool { return c.Source.Name == "web" })
	if c := m.Calls[i]; c.State != "denied" || c.WouldDeny != 0 || !c.Otherwise {
		t.Errorf("map = %+v, want denied calls, which would pass without the intention", c)
	}
}
