package attentionapi_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var causeCodes = map[string]finding.Code{
	"errors": finding.AppErrors, "hang": finding.AppTooLate, "closed": finding.AppNotListening, "unknown": finding.CallsFailWithResult,
}

// playCauses gives api a finding for each step of a minute, and returns the start of the first. "-" is none, and "?" marks a warning.
func (l *leader) playCauses(steps string) (start time.Time) {
	start = l.Clock.Add(20 * time.Second)
	for step := range strings.FieldsSeq(steps) {
		var found []finding.Finding
		if name, isWarning := strings.CutSuffix(step, "?"); name != "-" {
			f := finding.New(causeCodes[name], finding.OfService(configentry.Service{Name: "api", Scope: tenancy.Default}), nil)
			f.Headline = name
			f.Severity = map[bool]finding.Severity{true: finding.Warning, false: finding.Error}[isWarning]
			found = append(found, f)
		}
		l.watcher.API.Findings = func(context.Context, acl.Caller, *state.Tx, string) ([]finding.Finding, error) {
			return slices.Clone(found), nil
		}
		l.pass(time.Minute)
	}
	return start
}

// causePeriods returns the causes from the newest, with their starts and ends in minutes.
func (l *leader) causePeriods(start time.Time) string {
	var periods []string
	current, resolved := l.read(l.Root)
	for _, f := range slices.Concat(current, resolved) {
		period := fmt.Sprintf("%s %v-", f.Headline, cmp.Or(f.CauseSince, f.Since).Sub(start).Minutes())
		if !f.Resolved.IsZero() {
			period += fmt.Sprint(f.Resolved.Sub(start).Minutes())
		}
		periods = append(periods, period)
	}
	return strings.Join(periods, ", ")
}

func TestCauses_EachHasItsOwnPeriod(t *testing.T) {
	for steps, want := range map[string]string{
		"errors errors - - hang":              "hang 4-, errors 0-2",
		"errors errors - - hang - - - - - -":  "hang 4-5, errors 0-2",
		"errors hang closed -":                "closed 2-3, hang 1-2, errors 0-1",
		"errors hang hang errors":             "errors 3-, hang 1-3, errors 0-1",
		"errors - errors -":                   "errors 0-3",
		"unknown errors -":                    "errors 0-2",
		"errors unknown -":                    "errors 0-2",
		"errors unknown hang -":               "hang 2-3, errors 0-2",
		"errors unknown unknown - hang":       "hang 4-, errors 0-3",
		"errors unknown? - hang":              "hang 3-, errors 0-2",
		"errors - - unknown hang - - - - - -": "hang 3-5, errors 0-1",
		"errors hang? -":                      "errors 0-2",
		"errors hang? hang? hang? -":          "hang 1-4, errors 0-1",
		"errors - closed? hang - - - - - -":   "hang 3-4, errors 0-1",
		"closed? closed? closed? errors - -":  "errors 3-4, closed 0-3",
	} {
		l := newLeader(t)
		if got := l.causePeriods(l.playCauses(steps)); got != want {
			t.Errorf("after %q the causes are %q, want %q", steps, got, want)
		}
	}
}

func TestCauses_AlarmCountsAcross(t *testing.T) {
	l := newLeader(t)
	start := l.playCauses("errors errors - hang")
	if got := l.wantLasting(l.Root, 1)[0]; !got.Since.Equal(start) {
		t.Errorf("the alarm has begun at %v, want %v", got.Since, start)
	}
	l.elect()
	for _, f := range l.want(1, "") {
		if !f.Since.Equal(start) {
			t.Errorf("%s has Since = %v, want the start of the outage, %v", f.Headline, f.Since, start)
		}
	}
}

func TestCauses_AlternationDoesNotFillHistory(t *testing.T) {
	l := newLeader(t)
	l.playCauses(strings.Repeat("errors errors hang hang ", 10) + strings.Repeat("- ", 6))
	l.want(10)
}
