package view

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// TestAlarms_LastingErrors in test/support/controlplane has the timing of failing calls.

var start = time.Unix(1e9, 0)

func service(name string) configentry.Service {
	return configentry.Service{Name: name, Scope: tenancy.Default}
}

func errorOf(code finding.Code, name string) finding.Finding {
	f := finding.New(code, finding.OfService(service(name)), nil)
	f.Severity = finding.Error
	return f
}

// listsOf sorts findings into the lists that these tests use.
func listsOf(all ...finding.Finding) tracker.Findings {
	found := tracker.Findings{tracker.Calls: nil}
	for _, kind := range []string{"logins", "deployments", "checks", "proxies"} {
		found[tracker.List{Kind: kind, Partition: tenancy.DefaultName}] = nil
	}
	for _, f := range all {
		list := tracker.List{Kind: f.Code.Definition().Group}
		if list != tracker.Calls {
			list.Partition = tenancy.DefaultName
		}
		found[list] = append(found[list], f)
	}
	return found
}

// step runs a round. succeeds is whether calls to api, web and db do.
func step(state tracker.State, now time.Time, succeeds bool, found ...finding.Finding) tracker.State {
	succeeding := map[configentry.Service]bool{service("api"): succeeds, service("web"): succeeds, service("db"): succeeds}
	return tracker.Step(state, tracker.Round{Now: now, Found: listsOf(found...), Succeeding: succeeding})
}

// reportAfter runs a round every 20 s, while calls to all services succeed.
func reportAfter(length time.Duration, found func(now time.Time) []finding.Finding) (last lasting.Report, everLasted bool) {
	var state tracker.State
	for now := start; now.Sub(start) <= length; now = now.Add(20 * time.Second) {
		state = step(state, now, true, found(now)...)
		last = Unrestricted(state, now).Alarms()
		everLasted = everLasted || last.Count > 0
	}
	return last, everLasted
}

func TestAlarms_RecordsOfThePast(t *testing.T) {
	login := finding.New(finding.LoginDenied, finding.Subject{About: finding.AboutLogin, Scope: tenancy.Default}, nil)
	crashLoop := finding.New(finding.CrashLoop, finding.Subject{Scope: tenancy.Default}, nil)
	for _, c := range []struct {
		name    string
		finding finding.Finding
		every   time.Duration // between its events; 0 if it has no time
		want    bool
	}{
		{name: "one denied login", finding: login, every: 24 * time.Hour},
		{name: "a person's mistakes", finding: login, every: 4 * time.Minute},
		{name: "a task's retries", finding: login, every: 30 * time.Second, want: true},
		{name: "a crash loop that has ended", finding: crashLoop, every: 24 * time.Hour},
		{name: "a crash loop", finding: crashLoop, every: 4 * time.Minute, want: true},
		{name: "a rollback", finding: errorOf(finding.RevisionWithdrawn, "api")},
		{name: "no rollback", finding: errorOf(finding.RollbackFails, "api"), want: true},
		{name: "a warning", finding: finding.New(finding.ProxyStale, finding.OfService(service("api")), nil)},
	} {
		_, got := reportAfter(time.Hour, func(now time.Time) []finding.Finding {
			f := c.finding
			if c.every > 0 {
				f.Last = start.Add(now.Sub(start).Truncate(c.every))
			}
			if f.About == finding.AboutLogin {
				f.Name = f.Last.String() // the ID of the attempt
			}
			return []finding.Finding{f}
		})
		if got != c.want {
			t.Errorf("%s has lasted: %t, want %t", c.name, got, c.want)
		}
	}
}

// The cause changes in each round, and no cause lasts by itself.
func TestAlarms_EffectsLast(t *testing.T) {
	effect := errorOf(finding.CallsFail, "api")
	withdrawn := errorOf(finding.RevisionWithdrawn, "db")
	rollback := []finding.Finding{withdrawn}
	for _, name := range []string{"api", "web"} {
		follower := errorOf(effect.Code, name)
		follower.Follows = []finding.ID{withdrawn.ID()}
		rollback = append(rollback, follower)
	}
	zone := finding.New(finding.ZoneFails, finding.Subject{About: finding.AboutZone, Name: "a"}, nil)
	zone.Services = []configentry.Service{service("API")}

	got, _ := reportAfter(4*time.Minute, func(now time.Time) []finding.Finding {
		switch age := now.Sub(start); {
		case age < time.Minute:
			return []finding.Finding{effect}
		case age < 3*time.Minute:
			return []finding.Finding{zone}
		}
		return rollback
	})
	if got.Count != 1 || got.Errors[0].Subject != "service db" || !got.Errors[0].Since.Equal(start) {
		t.Errorf("Alarms() = %+v, want one error of db since %v", got, start)
	}
}

func TestAlarms_Bounded(t *testing.T) {
	const maxLabel = 200
	got, _ := reportAfter(10*time.Minute, func(now time.Time) (found []finding.Finding) {
		for n := range 100 {
			f := errorOf(finding.InstanceUnhealthy, fmt.Sprint("standing-", n))
			f.Headline = "x" + strings.Repeat("ä", maxLabel)
			found = append(found, f)
		}
		if now.Sub(start) > 5*time.Minute {
			found = append(found, errorOf(finding.AppErrors, "new"))
		}
		return found
	})
	if got.Count != 101 || got.Another != 1 || len(got.Errors) != lasting.MaxErrors {
		t.Fatalf("Alarms() has Count %d, Another %d and %d errors; want 101, 1 and %d",
			got.Count, got.Another, len(got.Errors), lasting.MaxErrors)
	}
	if first, last := got.Errors[0], got.Errors[lasting.MaxErrors-1]; first.Subject != "service standing-0" || last.Subject != "service new" {
		t.Errorf("Alarms() lists %s to %s, want the most urgent one to the new one", first.Subject, last.Subject)
	}
	if headline := got.Errors[0].Headline; len(headline) > maxLabel || !utf8.ValidString(headline) {
		t.Errorf("the headline is %q, want at most %d bytes of UTF-8", headline, maxLabel)
	}
}
