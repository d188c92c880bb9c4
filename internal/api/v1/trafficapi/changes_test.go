package trafficapi_test

import (
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestChanges_Permissions(t *testing.T) {
	f := newFleet(t)
	f.api.Calls.Recorded = &callstats.Series{}
	rounds := func(n int, requests uint64) {
		f.api.Calls.Others = heard(traffic("web", "api", requests)).Others
		for range n {
			f.Clock = f.Clock.Add(10 * time.Second)
			f.record()
		}
	}
	f.report("api", "6", "a", 50)
	f.report("web", "1", "a", 50)
	rounds(20, 60)
	f.report("api", "7", "a", 50)
	f.report("web", "2", "a", 50)
	f.Propose(fsm.ConfigEntrySet{Entry: configentry.Entry{
		Kind: configentry.KindServiceRouter, Name: "web", Scope: tenancy.Default, ServiceRouter: &configentry.ServiceRouter{},
	}})
	rounds(1, 600)

	const (
		ofAPI  = "api: revision 7 began to replace revision 6"
		rate   = "web: calls to api rose from 1 to 10 a second"
		ofWeb  = "web: revision 2 began"
		router = "web: the service-router web was created"
	)
	for rules, readable := range map[string]string{
		`service_prefix "" { policy = "read" }`:                                                   ofAPI + rate + ofWeb + router,
		`service "api" { policy = "read" }`:                                                       ofAPI,
		`service "api" { policy = "read" intentions = "deny" } service "web" { policy = "read" }`: ofAPI + ofWeb + router,
		`key "a" { policy = "read" }`:                                                             "",
	} {
		reader := &servicehistory.Reader{Caller: f.Caller(tenancy.Default, rules), ReadsEntry: configapi.Reads}
		found := finding.New(finding.AppErrors, finding.OfService(named("api")), nil)
		f.api.Graph.Changes.Attach(f.Clock, reader, &found, f.Clock)
		for _, text := range []string{ofAPI, rate, ofWeb, router} {
			if got := describeChanges(found.Changes) + found.Remedy; strings.Contains(got, text) != strings.Contains(readable, text) {
				t.Errorf("with %s: Attach() = %s, which is wrong about %q", rules, got, text)
			}
		}
	}

	for service, want := range map[string]string{"api": ofAPI, "Web": ofWeb} {
		history, _, err := f.api.Graph.TrafficHistory(apitest.Ctx, f.Root, f.api.Calls, named(service), operation.Read{})
		if err != nil {
			t.Fatal(err)
		}
		got := describeChanges(history.Changes)
		if !strings.Contains(got, want) || !strings.Contains(got, rate) || history.ChangesSince.IsZero() {
			t.Errorf("TrafficHistory(%s) has %s since %v, want %q and %q", service, got, history.ChangesSince, want, rate)
		}
	}
}

func describeChanges(all []finding.Change) (text string) {
	for _, c := range all {
		text += c.String() + "\n"
	}
	return text
}
