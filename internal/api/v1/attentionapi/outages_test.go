package attentionapi_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestOutage_CauseOfCallsChanges(t *testing.T) {
	for _, c := range []struct {
		name          string
		steps         string // of 40 s, each with findings as cause@caller
		during, after int    // resolved problems in the last step, and after it
	}{
		{"one after another", "a@web, b@web, c@web", 2, 3},
		{"from both sides", "a@web a@batch, b, b, b, b, c@web", 3, 4},
		{"overlapping", "a, a b, a b c, a c", 1, 3},
		{"after a pause", "a, , b", 1, 2},
		{"one cause after a pause", "a, , a", 0, 1},
		{"a warning remains", "a, a, a, a, warning", 1, 1},
		{"two outages", "a, , , b", 1, 2},
		{"two callers", "a@web, a@batch", 1, 2},
		{"beside an old problem", "a@batch, a@batch, a@batch, a@batch b, a@batch", 1, 2},
		{"beside a denial", "a, " + string(callstats.Denied) + "@web", 1, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLeader(t)
			var found []finding.Finding
			l.watcher.API.Findings = func(context.Context, acl.Caller, *state.Tx, string) ([]finding.Finding, error) { return found, nil }
			began := l.Clock.Add(20 * time.Second)
			for step := range strings.SplitSeq(c.steps, ",") {
				found = nil
				for text := range strings.FieldsSeq(step) {
					cause, caller, _ := strings.Cut(text, "@")
					severity := finding.Error
					if cause == "warning" {
						severity = finding.Warning
					}
					found = append(found, finding.Finding{
						Subject: finding.OfService(configentry.Service{Name: "api", Scope: tenancy.Default}),
						Source:  configentry.Service{Name: caller, Scope: tenancy.Default},
						Code:    finding.Code(cause), Cause: cause, Headline: text, Severity: severity,
					})
				}
				l.pass(40 * time.Second)
			}
			l.want(c.during, make([]string, len(found))...)
			found = nil
			l.pass(20 * time.Second)
			if got := l.want(c.after)[0]; c.after == 1 && (!got.Since.Equal(began) || !got.Resolved.Equal(l.Clock) || got.Cause == "warning") {
				t.Errorf("resolved problem = %+v, want an error from %v to %v", got, began, l.Clock)
			}
		})
	}
}

func TestOutage_CauseOfProxyChanges(t *testing.T) {
	l := newLeader(t)
	l.task(catalog.Passing, "")
	l.streams = nil
	l.pass(time.Minute)
	l.task(catalog.Critical, "closed")
	l.pass(20 * time.Second)
	l.want(0, "closed")
}

func TestOutage_KeepsCauseAfterRepair(t *testing.T) {
	for _, cause := range []callstats.Cause{callstats.NoService, callstats.NoInstance} {
		for lasts, want := range map[time.Duration]string{time.Minute: "missing", 2 * time.Minute: "ejected"} {
			l, api := newLeader(t), configentry.Service{Name: "api", Scope: tenancy.Default}
			found := []finding.Finding{{Code: finding.CalledStopped, Subject: finding.OfService(api), Cause: string(cause), What: "missing"}}
			l.watcher.API.Findings = func(context.Context, acl.Caller, *state.Tx, string) ([]finding.Finding, error) { return found, nil }
			l.pass(40 * time.Second)
			found[0].Cause, found[0].What, found[0].Code = string(callstats.NoInstance), "ejected", finding.ProxyHasNoInstance
			l.pass(lasts)
			earlierCauses := 0
			if want == "ejected" && cause == callstats.NoService {
				earlierCauses = 1
			}
			l.want(earlierCauses, want)
			found = nil
			l.pass(20 * time.Second)
			if got := l.want(earlierCauses + 1)[0]; got.What != want {
				t.Errorf("resolved problem = %+v, want %q", got, want)
			}
		}
	}
}

// The doctor needs the severity and the cause to report an error.
func TestOutage_HangingProxy(t *testing.T) {
	l := newLeader(t)
	l.task(catalog.Passing, "")
	l.pass(time.Hour)
	l.task(catalog.Critical, reason.CheckOutput(reason.ProxyHangs, "the proxy is not ready: it hangs"))
	l.pass(time.Minute)
	if got := l.want(0, "it hangs")[0]; got.Severity != finding.Error || got.Cause != "hanging" {
		t.Errorf("problem = %+v, want an error with the cause hanging", got)
	}
}

func TestOutage_NamesStartOfItsCause(t *testing.T) {
	for first, isAnotherCause := range map[finding.Code]bool{finding.AppNotListening: true, finding.CallsBeginToFail: false} {
		l, api := newLeader(t), finding.OfService(configentry.Service{Name: "api", Scope: tenancy.Default})
		found := []finding.Finding{finding.New(first, api, nil)}
		l.watcher.API.Findings = func(context.Context, acl.Caller, *state.Tx, string) ([]finding.Finding, error) { return found, nil }
		l.pass(20 * time.Second)
		began := l.want(0, "")[0].Since
		l.pass(5 * time.Minute)
		found = nil
		l.pass(40 * time.Second)
		found = []finding.Finding{finding.New(finding.AppErrors, api, nil)}
		var want time.Time
		resolved := 0
		l.pass(20 * time.Second)
		if isAnotherCause {
			want = l.Clock
			resolved = 1
		}
		l.pass(time.Minute)
		if got := l.want(resolved, "responds with")[0]; !got.Since.Equal(began) || !got.CauseSince.Equal(want) {
			t.Errorf("after %s: Since = %v, CauseSince = %v, want %v and %v", first, got.Since, got.CauseSince, began, want)
		}
	}
}

// A server that has only copied the history may get the request.
func TestCompleteCalls_AgreesWithOverview(t *testing.T) {
	l, api := newLeader(t), finding.OfService(configentry.Service{Name: "api", Scope: tenancy.Default})
	missing := finding.New(finding.CalledUnknown, api, nil)
	missing.Blocks = true
	l.watcher.API.Findings = func(context.Context, acl.Caller, *state.Tx, string) ([]finding.Finding, error) {
		return []finding.Finding{missing}, nil
	}
	l.pass(40 * time.Second)
	l.elect()
	for _, want := range []finding.Code{finding.CalledUnknown, finding.ProxyHasNoInstance} {
		found := []finding.Finding{finding.New(finding.ProxyHasNoInstance, api, nil)}
		found = l.watcher.API.CompleteCalls(l.Root, l.watcher.API.Store.Latest(), found)
		if got := found[0]; got.Code != want || got.Blocks || strings.Contains(got.Remedy, "removed") != (want == finding.CalledUnknown) {
			t.Errorf("CompleteCalls() = %v with the remedy %q and Blocks %t, want %s, not blocking", got, got.Remedy, got.Blocks, want)
		}
		l.Clock = l.Clock.Add(2 * time.Minute)
	}
}

func TestHistory_DeniedLoginAfterElection(t *testing.T) {
	for _, elected := range []bool{true, false} {
		l := newLeader(t)
		denied := []attentionapi.DeniedLogin{{DeniedLogin: clusterdiag.DeniedLogin{ID: "id", Reason: "no rule", Scope: tenancy.Default}}}
		l.watcher.API.DeniedLogins = func(acl.Caller, tenancy.Scope) []attentionapi.DeniedLogin { return denied }
		l.pass(20 * time.Second)
		l.want(0, "no rule")
		denied = nil
		if elected {
			l.elect()
		}
		l.pass(20 * time.Second)
		if got := l.want(1)[0]; strings.Contains(got.What, "not known whether this has ended") != elected {
			t.Errorf("resolved problem = %v, want it to be in doubt: %t", got, elected)
		}
	}
}
