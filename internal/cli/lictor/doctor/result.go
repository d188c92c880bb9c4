package doctor

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/rules"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
	"github.com/lictor/lictor/internal/model/silence"
)

// output is what a run prints. Scripts know its fields.
type output struct {
	Advice     []result
	Errors     int // among Findings
	Findings   []result
	Incomplete []string // the checks of which a part has an unknown result
	Partitions []string
	Problems   []result // the errors and warnings, each cause with its effects
	Resolved   []finding.Finding
	Warnings   int

	partitions *facts.Partitions
}

// result is a rules.Result as it is printed.
type result struct {
	Check      string
	Code       finding.Code `json:",omitempty"`
	Severity   finding.Severity
	What       string
	Remedy     string    `json:",omitempty"`
	Detail     string    `json:",omitempty"`
	Headline   string    `json:",omitempty"`
	Since      time.Time `json:",omitzero"`
	CauseSince time.Time `json:",omitzero"`
	Partition  string    `json:",omitempty"`

	Subject     finding.Subject
	Source      configentry.Service `json:",omitzero"`
	Origin      finding.Subject     `json:",omitzero"`
	Changes     []finding.Change    `json:",omitempty"`
	Effects     []finding.Effect    `json:",omitempty"`
	MoreEffects int                 `json:",omitempty"`

	Rule       string                `json:",omitempty"`
	Alarm      bool                  `json:",omitempty"`
	Silence    *silence.Silence      `json:",omitempty"`
	RoutedFrom []configentry.Service `json:",omitempty"`
}

var oneLine = strings.NewReplacer("\n", " ", "\r", " ", "\t", " ")

func newResult(r *rules.Result, now time.Time) result {
	f := &r.Finding
	headline, what := f.Headline, f.What
	if r.Idle > 0 && headline != "" {
		headline += " (no attempt for " + r.Idle.Round(time.Second).String() + ")"
	}
	if f.About == finding.AboutLogin {
		what += ", last " + rules.At(f.Last, now)
	}
	if r.Caveat != "" {
		what += ". " + r.Caveat
	}
	return result{
		Check: string(r.Check), Code: f.Code, Severity: r.Level, What: oneLine.Replace(what), Remedy: oneLine.Replace(r.Remedy),
		Detail: r.Detail, Headline: headline, Since: f.Since, CauseSince: f.CauseSince, Partition: r.Partition,
		Subject: r.Subject, Source: f.Source, Origin: f.Origin, Changes: f.Changes, Effects: f.Effects, MoreEffects: f.MoreEffects,
	}.withAlarm(f)
}

// withAlarm adds whether a finding of the servers raises an alarm, and by which rule.
func (r result) withAlarm(f *finding.Finding) result {
	r.Alarm = f.Alarm
	r.Silence = f.Silence
	r.RoutedFrom = f.RoutedFrom
	if f.Alarm || f.Rule != "" {
		r.Rule = lasting.RuleOf(f)
	}
	return r
}

func newOutput(f *facts.Facts, report *rules.Report) *output {
	out := &output{
		Advice: []result{}, Partitions: []string{}, Problems: []result{}, Resolved: append([]finding.Finding{}, report.Resolved...),
		partitions: &f.Partitions,
	}
	for i := range report.Results {
		out.Findings = append(out.Findings, newResult(&report.Results[i], f.Now))
	}
	for i := range report.Advice {
		out.Advice = append(out.Advice, newResult(&report.Advice[i], f.Now))
	}
	for _, p := range report.Problems() {
		problem := newResult(&p.Result, f.Now)
		if reported := p.OfServers(); reported != nil {
			problem = problem.withAlarm(reported)
		}
		problem.Changes = p.Changes
		problem.Effects = p.Effects
		problem.MoreEffects = p.More
		out.Problems = append(out.Problems, problem)
	}
	for _, p := range f.Partitions.Checked {
		out.Partitions = append(out.Partitions, p.Name)
	}
	out.Errors = len(withSeverity(out.Findings, finding.Error))
	out.Warnings = len(withSeverity(out.Findings, finding.Warning))
	out.Incomplete = incomplete(out.Findings)
	return out
}

func withSeverity(all []result, s finding.Severity) []result {
	return slices.DeleteFunc(slices.Clone(all), func(r result) bool { return r.Severity.Compare(s) != 0 })
}

func incomplete(all []result) []string {
	checks := []string{}
	for _, r := range withSeverity(all, finding.Skipped) {
		if r.Code != finding.SkippedAsUnneeded && !slices.Contains(checks, r.Check) {
			checks = append(checks, r.Check)
		}
	}
	return checks
}

func writeJSON(w io.Writer, out any) error {
	text, err := json.MarshalIndent(out, "", "  ")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%s\n", text)
	return err
}
