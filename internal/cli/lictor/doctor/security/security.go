// Package security judges the facts of lictor doctor -security. It adds auth methods and what only AWS knows to the servers' review.
package security

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
)

// shownFindings is the number of findings of a line that are printed without -all.
const shownFindings = 3

// Config selects what is accepted and printed.
type Config struct {
	Env      *command.Env
	Accepted review.Acceptances
	All      bool // print all findings and entries
	JSON     bool
}

// Show prints the review. The error is the exit code 1 if a requirement is not met, else 2 if one was not checked.
func Show(f *facts.Facts, c Config) error {
	report, err := complete(f)
	if err != nil {
		return err
	}

	outcomes, err := c.Accepted.Apply(report.Lines)
	for _, o := range outcomes {
		if message := o.Message(); message != "" { // the value matches nothing, or lacks a digest
			command.Fprintf(c.Env.Err, "%s\n", message)
		}
	}
	if err != nil {
		return err
	}
	worst := report.Lines.Conclude()
	if c.JSON {
		out := json.NewEncoder(c.Env.Out)
		out.SetIndent("", "  ")
		out.SetEscapeHTML(false)
		err = out.Encode(map[string]any{
			"Status": worst, "Datacenter": report.Datacenter, "Time": report.Time, "Partitions": append([]string{}, report.Partitions...),
			"Lines": report.Lines, "Manual": review.Manual(), "Access": report.Access, "Callers": append([]review.Caller{}, report.Callers...),
			"RevokedPeople": append([]string{}, report.RevokedPeople...), "Advice": report.Advice,
		})
	} else {
		c.showReview(report)
	}
	switch {
	case err != nil, worst == review.Met, worst == review.Accepted:
		return err
	case worst == review.NotChecked:
		return command.ExitCode(2)
	}
	return command.ExitCode(1)
}

// complete returns a completed copy of the servers' report, with a line for each requirement that they or this program know.
func complete(f *facts.Facts) (*review.Report, error) {
	report := f.Review.Report.Value()
	switch err := cmp.Or(f.Servers.Invalid, f.Review.Report.Err()); {
	case inspect.Denied(err):
		return nil, fmt.Errorf("nothing was reviewed: log in as a viewer, or use a token with operator:read: %w", err)
	case err != nil:
		failure := inspect.Failure("nothing was reviewed", err)
		return nil, fmt.Errorf("%s; %s", failure.What, failure.Remedy)
	case len(report.Lines) == 0 || slices.Contains(report.Lines, nil):
		return nil, fmt.Errorf("nothing was reviewed: the response of %s is not a review", f.Servers.URL.Redacted())
	}

	report.Lines = slices.Clone(report.Lines)
	for i, l := range report.Lines {
		report.Lines[i] = new(*l)
		report.Lines[i].Findings = slices.Clone(l.Findings)
	}
	for _, l := range review.Requirements() {
		if sent := report.Lines.Find(l.ID); sent == nil {
			report.Lines = append(report.Lines, l)
		} else if sent.Evidence == "" { // this program checks it, and so knows what the result means
			sent.Requirement = l.Requirement
		}
	}

	reviewMethods(f, &report)
	reviewTasks(f, &report)
	for _, l := range report.Lines {
		if l.Evidence == "" && len(l.Findings) == 0 {
			report.Lines.Report(finding.LineOfOtherRelease, "release", nil, l.ID)
		}
	}
	return &report, nil
}

// showAdvice prints the rules about paths that a request can bypass.
func (c Config) showAdvice(advice []review.Advice) {
	out := c.Env.Out
	if len(advice) > 0 {
		command.Fprintf(out, "\nRules about paths that a request can bypass; these change no exit code:\n")
	}
	for i, a := range advice {
		command.Fprintf(out, "    %s: %s\n", a.Subject, a.What)
		if i+1 == len(advice) || advice[i+1].Code != a.Code {
			command.Fprintf(out, "      → %s\n        see %s\n", a.Fix, a.Code.Reference())
		}
	}
}

func (c Config) showReview(report *review.Report) {
	out, count := c.Env.Out, map[review.Status]int{}
	command.Fprintf(out, "Security review of %s at %s; all namespaces of the partitions: %s\n\n", report.Datacenter,
		report.Time.Format(time.RFC3339), cmp.Or(strings.Join(report.Partitions, ", "), "none"))
	c.showAccess(report)
	for _, l := range report.Lines {
		count[l.Status]++
		command.Fprintf(out, "%-12s %-20s %s (%s)\n", l.Status, l.ID, l.Requirement, cmp.Or(l.Evidence, "nothing examined"))
		shown := l.Findings
		if !c.All {
			shown = shown[:min(len(shown), shownFindings)]
		}
		for i, f := range shown {
			command.Fprintf(out, "    %s %q: %s\n", f.Status, f.Subject, f.What)
			if f.Status != review.Accepted {
				command.Fprintf(out, "      if it is intended: %s\n", l.AcceptFlag(f))
			}
			repeated := f.Command == "" && i+1 < len(shown) &&
				shown[i+1].Code == f.Code && shown[i+1].Fix == f.Fix && shown[i+1].Status == f.Status
			if f.Status == review.Accepted || repeated {
				continue
			}
			command.Fprintf(out, "      → %s\n", f.Fix)
			if f.Command != "" {
				command.Fprintf(out, "        %s\n", f.Command)
			}
			if f.Code != "" {
				command.Fprintf(out, "        see %s\n", f.Code.Reference())
			}
		}
		if more := len(l.Findings) - len(shown); more > 0 {
			command.Fprintf(out, "    %s, which -all prints\n", plural.More(more))
		}
	}
	c.showAdvice(report.Advice)
	command.Fprintf(out, "\nNo line covers these; review them yourself:\n")
	for _, text := range review.Manual() {
		command.Fprintf(out, "  - %s\n", text)
	}
	command.Fprintf(out, "\n%d met, %d not met, %d not checked, %d accepted\n",
		count[review.Met], count[review.NotMet], count[review.NotChecked], count[review.Accepted])
}
