package view

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
)

// The simulation in test/diagnosis has the real rules and all readers.

const roundTime = 20 * time.Second

func withCaller(f finding.Finding, name string) finding.Finding {
	f.Source = service(name)
	return f
}

func copyOf(t *testing.T, state tracker.State) tracker.State {
	t.Helper()
	text, err := json.Marshal(state.Copy())
	if err != nil {
		t.Fatal(err)
	}
	var copied tracker.Copy
	if err := json.Unmarshal(text, &copied); err != nil {
		t.Fatal(err)
	}
	return copied.State()
}

// Each character is a round: x has an error, a digit has one with that many failed calls from outside, + has a success, - has no calls,
// and E has a success and a new leader. A stands for a round with an alarm.
func TestAlarms_Phases(t *testing.T) {
	for _, c := range []struct{ name, rounds, want string }{
		{
			name:   "a repair",
			rounds: "xxxxxxxxxxxxx++++++xxx",
			want:   "...........AA.........",
		}, {
			name:   "a relapse notifies once",
			rounds: "xxxxxxxxxxxx+x++x+++x++++++",
			want:   "...........A.AAAAAAAAAAAA..",
		}, {
			name:   "an intermittent error",
			rounds: "xxx++xxx++xxx++xxx++++++",
			want:   "...........AAAAAAAAAAA..",
		}, {
			name:   "a client backs off, and gives up",
			rounds: "xxxxxx---xxx---xxx-----------------",
			want:   "...........AAAAAAAAAAAAAAAAAAAAAA..",
		}, {
			name:   "a new leader lacks a report",
			rounds: "xxxxxxxxxxxxE+xx",
			want:   "...........AAAAA",
		}, {
			name:   "a bot every two minutes",
			rounds: strings.Repeat("1111--", 20),
		}, {
			name:   "a bot every minute, for four minutes",
			rounds: strings.Repeat("111112111112---", 8),
		}, {
			name:   "a bot with two requests",
			rounds: strings.Repeat("222---", 20),
		}, {
			name:   "a burst beside a bot",
			rounds: "111---111---111---99999999-111---111---",
		}, {
			name:   "two customers a minute",
			rounds: "12222222222222",
			want:   "............AA",
		}, {
			name:   "an uptime check fails every minute",
			rounds: "1111111111111111111111111111",
			want:   "..........................AA",
		}, {
			name:   "a bot after a repair",
			rounds: "999999999999+111---111---",
			want:   "...........A.............",
		},
	} {
		var state tracker.State
		got := ""
		for n, event := range c.rounds {
			now := start.Add(time.Duration(n) * roundTime)
			var found []finding.Finding
			if event == 'x' || unicode.IsDigit(event) {
				found = append(found, errorOf(finding.AppErrors, "api"))
			}
			if unicode.IsDigit(event) {
				found[0].FailedOutside = uint64(event - '0')
			}
			if event == 'E' {
				state = copyOf(t, state)
			}
			state = step(state, now, event == '+' || event == 'E', found...)

			alarms := Unrestricted(state, now).Alarms().Count
			got += string(".A"[alarms])
			if listed := Unrestricted(copyOf(t, state), now).Calls(found); len(listed) != max(alarms, len(found)) {
				t.Errorf("%s: in round %d a follower lists %v, with %d alarms", c.name, n, listed, alarms)
			}
		}
		if want := cmp.Or(c.want, strings.Repeat(".", len(c.rounds))); got != want {
			t.Errorf("%s:\nrounds %s\nalarms %s\nwant   %s", c.name, c.rounds, got, want)
		}
	}
}

// lasted returns the state after ten minutes of some errors, and that time.
func lasted(found ...finding.Finding) (state tracker.State, now time.Time) {
	for n := range 31 {
		now = start.Add(time.Duration(n) * roundTime)
		state = step(state, now, false, found...)
	}
	return state, now
}

func TestCurrent_StartOfNewError(t *testing.T) {
	for _, c := range []struct {
		name          string
		earlier, next finding.Finding
		continues     bool
	}{
		{name: "another cause", earlier: errorOf(finding.AppNotListening, "api"), next: errorOf(finding.AppErrors, "api"), continues: true},
		{name: "another kind", earlier: errorOf(finding.InstanceUnhealthy, "API"), next: errorOf(finding.AppErrors, "api"), continues: true},
		{name: "another service", earlier: errorOf(finding.AppErrors, "db"), next: errorOf(finding.AppErrors, "api")},
		{name: "after a rollback", earlier: errorOf(finding.RevisionWithdrawn, "api"), next: errorOf(finding.AppErrors, "api")},
		{
			name:    "beside a denial",
			earlier: withCaller(errorOf(finding.CallsDeniedByDefault, "api"), "job"), next: errorOf(finding.AppErrors, "api"),
		},
		{
			name:    "beside another caller",
			earlier: withCaller(errorOf(finding.HandshakeFails, "api"), "job"), next: withCaller(errorOf(finding.CallsFail, "api"), "web"),
		},
	} {
		state, last := lasted(c.earlier)
		want := last.Add(roundTime)
		if c.continues {
			want = start
		}
		for elapsed := 5 * time.Second; elapsed < 3*time.Minute; elapsed += 5 * time.Second {
			now, found := last.Add(elapsed), []finding.Finding{c.next}
			if elapsed < time.Minute {
				found = append(found, c.earlier)
			}
			if elapsed%roundTime == 0 {
				state = step(copyOf(t, state), now, false, found...)
			}
			got := Unrestricted(state, now).Current(listsOf(found...))[tracker.Calls][0]
			if !got.Since.Equal(slices.MinFunc([]time.Time{want, now}, time.Time.Compare)) {
				t.Fatalf("%s: after %v, %s has begun at %v, want %v", c.name, elapsed, got.Code, got.Since, want)
			}
		}
	}
}

// The doctor and the web UI group and sort again what they get as JSON.
func TestCalls_LiveErrorComesFirst(t *testing.T) {
	state, now := lasted(errorOf(finding.AppNotListening, "api"))
	text, err := json.Marshal(Unrestricted(state, now).Calls([]finding.Finding{withCaller(errorOf(finding.CallsFail, "db"), "api")}))
	if err != nil {
		t.Fatal(err)
	}
	var listed []finding.Finding
	if err := json.Unmarshal(text, &listed); err != nil {
		t.Fatal(err)
	}
	got := finding.Summaries(finding.Group(append(listed, errorOf(finding.RevisionWithdrawn, "web"))))
	if len(got) != 3 || got[0].Name != "db" {
		t.Errorf("the problems are %v, want that of db before the two past ones", got)
	}
}

func TestCalls_PastErrorWithoutDetails(t *testing.T) {
	f := errorOf(finding.CalledUnknown, "api")
	f.What = "secret"
	f.Remedy = "secret"
	f.Instances = []string{"secret"}
	state, now := lasted(f)
	v := Unrestricted(state, now)
	v.ReadsCatalog = false
	for _, found := range [][]finding.Finding{nil, {errorOf(finding.ProxyHasNoInstance, "api")}} {
		text, err := json.Marshal(v.Calls(found))
		if err != nil || !strings.Contains(string(text), string(f.Code)) || strings.Contains(string(text), "secret") {
			t.Errorf("Calls(%v) = %s, %v; want the past error without its details", found, text, err)
		}
	}
}

func TestAlarms_MissingResultIsNoRecovery(t *testing.T) {
	state, last := lasted(errorOf(finding.InstanceUnhealthy, "api"))
	for now := last; now.Sub(last) <= lasting.After+roundTime; now = now.Add(roundTime) {
		state = tracker.Step(state, tracker.Round{Now: now})
		if got := Unrestricted(state, now).Alarms(); got.Count != 1 {
			t.Fatalf("after %v without results Alarms() = %+v, want one error", now.Sub(last), got)
		}
	}
}

func TestCalls_RepairIsNoCause(t *testing.T) {
	state, last := lasted(errorOf(finding.AppErrors, "api"))
	last = last.Add(roundTime)
	state = step(state, last, false, errorOf(finding.CalledUnhealthy, "api"))

	v := Unrestricted(state, last.Add(time.Minute))
	v.Changes = &servicehistory.History{}
	for now := start; !now.After(v.Now); now = now.Add(10 * time.Second) {
		task := servicehistory.Task{Family: "api", Revision: "1"}
		if now.After(last) {
			task.Revision = "2"
		}
		v.Changes.Record(&servicehistory.Observation{Now: now, Tasks: map[configentry.Service][]servicehistory.Task{service("api"): {task}}})
	}
	if got := v.Calls(nil)[0]; !strings.Contains(fmt.Sprint(got.Changes), "revision 2") || strings.Contains(got.Remedy, "revision 2") {
		t.Errorf("the past error has the changes %v and the remedy %q, want revision 2 only among the changes", got.Changes, got.Remedy)
	}
}

func TestResolved_CallsBetweenPartitions(t *testing.T) {
	f := withCaller(errorOf(finding.CallsFail, "api"), "web")
	f.Partition = "shop"
	state, now := lasted(f)
	now = now.Add(roundTime)
	state = copyOf(t, step(state, now, true))
	for partition, want := range map[string]int{"shop": 1, "default": 1, "other": 0} {
		if got := Unrestricted(state, now).Resolved(tracker.Calls, partition, nil, 10); len(got) != want {
			t.Errorf("Resolved() in %s = %v, want %d", partition, got, want)
		}
	}

	state = tracker.Step(state, tracker.Round{Now: now, Partitions: []string{"other"}})
	if got := Unrestricted(state, now).Resolved(tracker.Calls, "shop", nil, 10); len(got) > 0 {
		t.Errorf("after the deletion of its partitions Resolved() = %v, want nothing", got)
	}
}
