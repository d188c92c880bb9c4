package judge

import (
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func serviceIn(namespace, name string) configentry.Service {
	return configentry.Service{Name: name, Scope: tenancy.Scope{Partition: tenancy.DefaultName, Namespace: namespace}}
}

func TestDeclaration_HasWhatProxiesCount(t *testing.T) {
	var all callstats.CodeSet
	for _, status := range configentry.AlarmStatuses {
		if callstats.CodesOf(status) == 0 {
			t.Errorf("no code has the status %q", status)
		}
		all |= callstats.CodesOf(status)
	}
	var counted callstats.Traffic
	for status := range 600 {
		counted.AddHTTPStatus(status, 1)
		counted.AddGRPCStatus(status, 1)
	}
	counted.OmitAbandoned()
	if rest := counted.Codes.Only(^all); rest.Sum() > 0 {
		t.Errorf("the codes %v cannot be declared", rest)
	}

	for i, ms := range callstats.LatencyBounds {
		if want := (time.Duration(ms) * time.Millisecond).String(); configentry.SlowLimits[i] != want {
			t.Errorf("SlowLimits[%d] = %s, want %s", i, configentry.SlowLimits[i], want)
		}
	}
}

func TestDeclarations_NearestEntryWins(t *testing.T) {
	all := Declarations{
		serviceIn("default", "*"): {ExpectedStatuses: []string{"4xx", "503"}, FailedStatuses: []string{"429"}, FailedPercent: new(10.0)},
		serviceIn("shop", "*"):    {FailedPercent: new(20.0), LearnedFindings: "warning"},
		serviceIn("shop", "api"):  {FailedStatuses: []string{"401", "5xx"}, LearnedFindings: "error"},
	}
	codes := callstats.CodesOf
	ofMesh := callstats.Declared{Expected: codes("4xx")&^codes("429") | codes("503"), Failed: codes("429")}
	ofAPI := callstats.Declared{Expected: codes("4xx") &^ codes("429") &^ codes("401"), Failed: codes("429") | codes("401")}
	for _, c := range []struct {
		service   configentry.Service
		statuses  callstats.Declared
		percent   float64
		plainOnly bool
	}{
		{service: serviceIn("bank", "api"), statuses: ofMesh, percent: 10},
		{service: serviceIn("shop", "web"), statuses: ofMesh, percent: 20, plainOnly: true},
		{service: serviceIn("shop", "API"), statuses: ofAPI, percent: 20},
		{service: configentry.Service{Name: "api", Scope: tenancy.Scope{Partition: "east", Namespace: "shop"}}, percent: 5},
		{service: configentry.Service{Name: "api", Scope: tenancy.Default, Peer: "west"}, percent: 5},
	} {
		if d := all.Of(c.service); d.Declared != c.statuses || d.LimitPercent() != c.percent || d.PlainOnly != c.plainOnly {
			t.Errorf("Of(%v) = %+v with %v percent, want %+v", c.service, d, d.LimitPercent(), c)
		}
	}
}

// Envoy responds with 503 itself if it has no instance, or if the application does not listen.
func TestDeclarations_NeverExpectAProxysStatus(t *testing.T) {
	web, api := serviceIn("default", "web"), serviceIn("default", "api")
	calls := callstats.Traffic{Seconds: 60, Requests: 100}
	calls.AddHTTPStatus(503, 100)
	failure := func(cause callstats.Cause, upstream configentry.Service) callstats.Failure {
		return callstats.Failure{Cause: cause, Upstream: upstream, Failed: 100, Calls: 100, All: true}
	}
	for _, c := range []struct {
		atCaller, atCalled callstats.Cause
		wantErrors         uint64
	}{
		{atCalled: callstats.AppErrors},
		{atCalled: callstats.AppRefused, wantErrors: 100},
		{atCaller: callstats.NoInstance, wantErrors: 100},
	} {
		caller := callstats.KnownStatus{Service: web}
		caller.Failures = []callstats.Failure{failure(callstats.Errors, api)}
		called := callstats.KnownStatus{Service: api}
		if c.atCaller != "" {
			caller.Failures = append(caller.Failures, failure(c.atCaller, api))
		} else {
			called.Inbound = calls
			called.Failures = []callstats.Failure{failure(c.atCalled, configentry.Service{})}
		}
		reports := []callstats.AgentCounts{{
			Figures: []callstats.Counts{{Pair: callstats.Pair{Source: web, Destination: api}, Traffic: calls}},
			Proxies: []callstats.KnownStatus{caller, called},
		}}

		got := Declarations{api: {ExpectedStatuses: []string{"503"}}}.Apply(reports, nil)[0]
		AddStatuses(got.Figures, Statuses{web: {{}: &got.Proxies[0]}, api: {{}: &got.Proxies[1]}})
		failures := len(got.Proxies[0].Failures) + len(got.Proxies[1].Failures)
		if errors := got.Figures[0].Traffic.Errors; errors != c.wantErrors || (failures > 0) != (c.wantErrors > 0) {
			t.Errorf("%+v: %d errors and the statuses %+v", c, errors, got.Proxies)
		}
		if reports[0].Figures[0].Traffic != calls || reports[0].Proxies[0].Failures[0].Failed != 100 {
			t.Errorf("%+v: Apply has changed the reports", c)
		}
	}
}
