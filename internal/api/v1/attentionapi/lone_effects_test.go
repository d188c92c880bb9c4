package attentionapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var reportedCodes = map[string]finding.Code{
	"late": finding.AppTooLate, "stalled": finding.AppStalled, "drops": finding.AppDropsCalls, "errors": finding.AppErrors,
	"gives-up": finding.CallerGivesUp, "truncated": finding.ResponsesTruncated, "unknown": finding.CallsFailWithResult,
	"tls": finding.HandshakeFails,
}

// reportedFinding parses a finding about api, such as "late+gives-up@web": effects follow "+", a caller "@", and "?" marks a warning.
func reportedFinding(text string) finding.Finding {
	var all []finding.Finding
	for part := range strings.SplitSeq(text, "+") {
		part, isWarning := strings.CutSuffix(part, "?")
		name, caller, hasCaller := strings.Cut(part, "@")
		f := finding.New(reportedCodes[name], finding.OfService(configentry.Service{Name: "api", Scope: tenancy.Default}), nil)
		f.Headline = part
		if hasCaller {
			f.Source = configentry.Service{Name: caller, Scope: tenancy.Default}
		}
		if isWarning {
			f.Severity = finding.Warning
		}
		all = append(all, f)
	}
	problem := finding.Problem{Cause: all[0], Effects: all[1:]}
	return problem.Summary()
}

// playReports takes steps such as "3 late": a number of rounds of 20 s, and their findings. It returns the time of the first round.
func (c *trio) playReports(steps string) (start time.Time) {
	start = c.Clock.Add(10 * time.Second)
	for step := range strings.SplitSeq(steps, ", ") {
		if step == "election" {
			c.restart("a", "b")
			c.choose("b")
			continue
		}
		var rounds time.Duration
		if _, err := fmt.Sscan(step, &rounds); err != nil {
			c.t.Fatal(err)
		}
		c.found = nil
		for _, text := range strings.Fields(step)[1:] {
			c.found = append(c.found, reportedFinding(text))
		}
		c.run(rounds * 20 * time.Second)
	}
	return start
}

// resolvedRounds returns the resolved findings from the oldest, with their first round and the one that has ended them.
func (c *trio) resolvedRounds(start time.Time) string {
	var all []string
	_, resolved := c.read(c.Root)
	for _, f := range slices.Backward(resolved) {
		text := f.Headline
		if f.Severity == finding.Warning {
			text += "?"
		}
		if affected := f.Affected(); affected != "" {
			text += " (" + affected + ")"
		}
		all = append(all, fmt.Sprintf("%s %d-%d", text, f.CauseStart().Sub(start)/(20*time.Second), f.Resolved.Sub(start)/(20*time.Second)))
	}
	return strings.Join(all, ", ")
}

// Each proxy reports at its own time, so a caller's finding can stand alone before, within and after that of the called service.
func TestLoneEffects_HistoryKeepsCause(t *testing.T) {
	expand := strings.NewReplacer("LATE", "late+gives-up@shop+gives-up@web", "DROPS", "drops+truncated@web")
	for steps, want := range map[string]string{
		"5 LATE, 1 gives-up@web":                                "late (shop, web) 0-6",
		"20 LATE, election, 5 LATE, 1 gives-up@web":             "late (shop, web) 0-26",
		"5 LATE, 1 gives-up@web gives-up@shop, 2 gives-up@web":  "late (shop, web) 0-8",
		"5 LATE, 3 gives-up@web, 1 gives-up@shop":               "late (shop, web) 0-9",
		"5 LATE, 1 gives-up@web, 1 unknown@web?":                "late (shop, web) 0-7",
		"5 LATE, 1, 1 gives-up@web":                             "late (shop, web) 0-7",
		"5 LATE, 1 late+gives-up@web, 1 late?":                  "late (shop, web) 0-7",
		"5 LATE, 1 late? gives-up@web":                          "late (shop, web) 0-6",
		"5 LATE, 1 late? gives-up@web, 1 gives-up@web":          "late (shop, web) 0-7",
		"5 LATE, 1 late? gives-up@web, 1 late?":                 "late (shop, web) 0-7",
		"5 DROPS, 2 truncated@web":                              "drops (web) 0-7",
		"5 DROPS, 1 drops? truncated@web, 1 truncated@web":      "drops (web) 0-7",
		"2 gives-up@web, 5 LATE":                                "late (shop, web) 0-7",
		"3 truncated@web, 5 DROPS":                              "drops (web) 0-8",
		"20 LATE, election, 1, 1 gives-up@web, 5 LATE":          "late (shop, web) 0-27",
		"20 LATE, election, 4 gives-up@web, 5 LATE":             "late (shop, web) 0-29",
		"20 LATE, election, 2 gives-up@web":                     "late (shop, web) 0-22",
		"20 LATE, election, 1 late? gives-up@web, 5 LATE":       "late (shop, web) 0-26",
		"20 DROPS, election, 1, 1 truncated@web, 5 DROPS":       "drops (web) 0-27",
		"20 errors, election, 1, 1 unknown@web, 5 errors":       "errors 0-27",
		"5 LATE, 10 gives-up@web":                               "late (shop, web) 0-5, gives-up@web 5-15",
		"10 truncated@web, 5 DROPS":                             "truncated@web 0-10, drops (web) 10-15",
		"5 LATE, 2 tls@web":                                     "late (shop, web) 0-5, tls@web 5-7",
		"5 LATE, 2 gives-up@web, 5 stalled":                     "late (shop, web) 0-7, stalled 7-12",
		"5 LATE, 10 late?":                                      "late? 0-15",
		"10 drops?, 2 drops? truncated@web, 10 drops?":          "truncated@web 10-12, drops? 0-22",
		"5 LATE, 1 gives-up@web, 20, 2 gives-up@web":            "late (shop, web) 0-6, gives-up@web 26-28",
		"5 LATE, 1 late+gives-up@web, election, 1 gives-up@web": "late (shop, web) 0-7",
	} {
		c := newTrio(t)
		c.answers = true
		if got := c.resolvedRounds(c.playReports(expand.Replace(steps) + ", 20")); got != want {
			t.Errorf("after %q the history is %q, want %q", steps, got, want)
		}
	}
}
