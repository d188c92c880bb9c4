package rules

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func aboutService(code finding.Code, name, caller string) finding.Finding {
	f := finding.New(code, finding.OfService(configentry.Service{Name: name, Scope: tenancy.Default}), nil)
	if caller != "" {
		f.Source = configentry.Service{Name: caller, Scope: tenancy.Default}
	}
	return f
}

func TestAttention_SeverityOfSelection(t *testing.T) {
	for _, c := range []struct {
		role, kind string
		item       finding.Finding
		want       finding.Severity
	}{
		{"", attentionapi.Proxies, aboutService(finding.ProxyHangs, "web", ""), finding.Error},
		{"", attentionapi.Checks, aboutService(finding.InstanceUnhealthy, "web", ""), finding.Error},
		{"another-task", attentionapi.Proxies, aboutService(finding.ProxyHangs, "web", ""), finding.Warning},
		{"web", attentionapi.Proxies, aboutService(finding.ProxyHangs, "web", ""), finding.Error},
		{"web", attentionapi.Calls, aboutService(finding.AppErrors, "api", "web"), finding.Error},
		{"web", attentionapi.Calls, aboutService(finding.AppErrors, "api", "job"), finding.Warning},
		{"web", attentionapi.Certificates, finding.New(finding.RootExpired, finding.Subject{}, nil), finding.Error},
	} {
		f := withConcerns(attentionapi.Concern{Kind: c.kind, Count: 1, Items: []finding.Finding{c.item}})
		f.Options.Role = c.role
		got := Find(f).Problems()
		if len(got) != 1 || got[0].Level != c.want || !reflect.DeepEqual(got[0].Finding, c.item) {
			t.Errorf("with -role %q, %s has the results %v, want it unchanged at the level %s", c.role, c.item.Code, got, c.want)
		}
	}
}

// withConcerns returns the facts for the check attention, with the same findings in two partitions.
func withConcerns(concerns ...attentionapi.Concern) *facts.Facts {
	f := &facts.Facts{Checks: []facts.Check{facts.CheckAttention}, Now: time.Unix(1e9, 0)}
	f.Servers.Leader = facts.Of("10.0.0.1:8300", nil)
	f.Partitions.Concerns = map[string]facts.Read[[]attentionapi.Concern]{}
	for _, name := range []string{"default", "shop"} {
		f.Partitions.Checked = append(f.Partitions.Checked, &facts.Partition{Name: name, Query: name})
		f.Partitions.Concerns[name] = facts.Of(concerns, nil)
	}
	return f
}

func TestAttention_EffectOnSelection(t *testing.T) {
	cause := aboutService(finding.ProxyHangs, "store", "")
	call := aboutService(finding.AppErrors, "api", "web")
	cause.Effects = []finding.Effect{{Code: call.Code, Subject: call.Subject, Source: call.Source}}
	f := withConcerns(attentionapi.Concern{Kind: attentionapi.Proxies, Items: []finding.Finding{cause}})
	f.Options.Role = "web"
	if got := Find(f).Problems(); len(got) != 1 || got[0].Level != finding.Error {
		t.Errorf("Problems() = %v, want an error, since calls of web fail", got)
	}
}

func TestAttention_CauseBeforeSymptom(t *testing.T) {
	var symptom finding.Code
	for _, row := range finding.Definitions() {
		if row.Symptom && row.Severity == finding.Error {
			symptom = row.Code
		}
	}
	f := withConcerns(
		attentionapi.Concern{Kind: attentionapi.Calls, Items: []finding.Finding{aboutService(symptom, "api", "web")}},
		attentionapi.Concern{Kind: attentionapi.Proxies, Items: []finding.Finding{aboutService(finding.ProxyHangs, "store", "")}},
	)
	if got := Find(f).Problems(); got[0].Finding.Code != finding.ProxyHangs {
		t.Errorf("Problems() = %v, want %s first", got, finding.ProxyHangs)
	}
}

func TestAttention_RepeatedProblem(t *testing.T) {
	instance := aboutService(finding.InstanceUnhealthy, "api", "")
	loop := finding.Finding{Severity: finding.Error, Last: time.Unix(1e9, 0)}
	found := Find(withConcerns(
		attentionapi.Concern{Kind: attentionapi.Checks, Items: []finding.Finding{instance, instance}},
		attentionapi.Concern{Kind: attentionapi.Deployments, Items: []finding.Finding{loop}},
		attentionapi.Concern{
			Kind: attentionapi.Calls, Items: []finding.Finding{aboutService(finding.AppErrors, "api", "web")},
			Advice: []finding.Finding{aboutService(finding.SettingNeedsEnvoy, "api", "web")},
		},
	))
	failures := slices.DeleteFunc(found.Results, func(r Result) bool { return r.Level != finding.Error })
	if len(failures) != 4 || len(found.Advice) != 1 {
		t.Errorf("Find() = %v with the advice %v, want two instances, and the rest once", failures, found.Advice)
	}

	ofECS := Result{Finding: finding.Finding{Code: finding.CrashLoop, Last: loop.Last}, kind: attentionapi.Deployments, origin: "ECS"}
	if got := withoutRepeats([]Result{ofECS, report{}.ofServers(attentionapi.Deployments, loop)}); len(got) != 1 {
		t.Errorf("withoutRepeats() = %v, want only the crash loop that ECS shows", got)
	}

	ofECS.Finding.Family, ofECS.Level = "api", finding.Error
	earlier := finding.Finding{Code: finding.CrashLoop, Family: "api", Last: loop.Last.Add(-time.Minute), Changes: make([]finding.Change, 1)}
	both := Report{Results: withoutRepeats([]Result{ofECS, report{}.ofServers(attentionapi.Deployments, earlier)})}
	if got := both.Problems(); len(both.Results) != 1 || len(got[0].Changes) != 1 {
		t.Errorf("Problems() = %v, want one crash loop with the changes that the servers know", got)
	}
}
