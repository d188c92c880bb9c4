// Package security implements lictor doctor -security. It adds auth methods and what only AWS knows to the servers' review.
package security

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
)

// shownFindings is the number of findings of a line that are printed without -all.
const shownFindings = 3

// Config is what a review needs.
type Config struct {
	Env         *command.Env
	Connect     func(context.Context) (*inspect.Endpoint, error) // to the servers
	Credentials inspect.Credentials
	Region      string // of AWS; "" for that of a registered task
	Accepted    review.Acceptances
	All         bool // print all findings and entries
	JSON        bool
}

// reviewer is a review in progress.
type reviewer struct {
	Config
	servers *inspect.Endpoint
	aws     *inspect.Account // nil without credentials or tasks
	ecs     inspect.ECSCache
}

// Run prints the review. The error is the exit code 1 if a requirement is not met, else 2 if one was not checked.
func Run(ctx context.Context, c Config) error {
	r := &reviewer{Config: c}
	report, err := r.readReview(ctx)
	if err != nil {
		return err
	}
	r.reviewMethods(ctx, report)
	r.reviewTasks(ctx, report)
	for _, l := range report.Lines {
		if l.Evidence == "" && len(l.Findings) == 0 {
			report.Lines.Report(finding.LineOfOtherRelease, "release", nil, l.ID)
		}
	}
	if err := r.accept(report.Lines); err != nil {
		return err
	}
	worst := report.Lines.Conclude()
	if r.JSON {
		out := json.NewEncoder(r.Env.Out)
		out.SetIndent("", "  ")
		out.SetEscapeHTML(false)
		err = out.Encode(map[string]any{
			"Status": worst, "Datacenter": report.Datacenter, "Time": report.Time, "Partitions": append([]string{}, report.Partitions...),
			"Lines": report.Lines, "Manual": review.Manual(), "Access": report.Access,
			"RevokedPeople": append([]string{}, report.RevokedPeople...), "Advice": report.Advice,
		})
	} else {
		r.showReview(report)
	}
	switch {
	case err != nil, worst == review.Met, worst == review.Accepted:
		return err
	case worst == review.NotChecked:
		return command.ExitCode(2)
	}
	return command.ExitCode(1)
}

// readReview returns the servers' report, with a line for each requirement that they or this program know.
func (r *reviewer) readReview(ctx context.Context) (*review.Report, error) {
	var report review.Report
	var err error
	if r.servers, err = r.Connect(ctx); err == nil {
		_, err = r.servers.Call(ctx, http.MethodGet, review.Path, nil, nil, &report)
	}
	switch status, _ := errors.AsType[api.StatusError](err); {
	case status.Code == http.StatusNotFound:
		return nil, errors.New("nothing was reviewed: this agent or the leader is too old for -security; upgrade it")
	case inspect.Denied(err):
		return nil, fmt.Errorf("nothing was reviewed: log in as a viewer, or use a token with operator:read: %w", err)
	case err != nil:
		failure := inspect.Failure("nothing was reviewed", err)
		return nil, fmt.Errorf("%s; %s", failure.What, failure.Remedy)
	case len(report.Lines) == 0 || slices.Contains(report.Lines, nil):
		return nil, fmt.Errorf("nothing was reviewed: the response of %s is not a review", r.servers.URL.Redacted())
	}
	for _, l := range review.Requirements() {
		if sent := report.Lines.Find(l.ID); sent == nil {
			report.Lines = append(report.Lines, l)
		} else if sent.Evidence == "" { // this program checks it, and so knows what the result means
			sent.Requirement = l.Requirement
		}
	}
	return &report, nil
}

// accept applies -accept, and reports the values that match nothing or lack a digest.
func (r *reviewer) accept(lines review.Lines) error {
	outcomes, err := r.Accepted.Apply(lines)
	for _, o := range outcomes {
		if message := o.Message(); message != "" {
			command.Fprintf(r.Env.Err, "%s\n", message)
		}
	}
	return err
}

// showAdvice prints the rules about paths that a request can bypass. Servers that have found none send an empty list.
func (r *reviewer) showAdvice(advice []review.Advice) {
	out := r.Env.Out
	if advice == nil {
		command.Fprintf(out, "\nRules about paths were not reviewed, since the servers are of an earlier release.\n")
	}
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

func (r *reviewer) showReview(report *review.Report) {
	out, count := r.Env.Out, map[review.Status]int{}
	command.Fprintf(out, "Security review of %s at %s; all namespaces of the partitions: %s\n\n", report.Datacenter,
		report.Time.Format(time.RFC3339), cmp.Or(strings.Join(report.Partitions, ", "), "none"))
	r.showAccess(report)
	for _, l := range report.Lines {
		count[l.Status]++
		command.Fprintf(out, "%-12s %-20s %s (%s)\n", l.Status, l.ID, l.Requirement, cmp.Or(l.Evidence, "nothing examined"))
		shown := l.Findings
		if !r.All {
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
			command.Fprintf(out, "    and %d more, which -all prints\n", more)
		}
	}
	r.showAdvice(report.Advice)
	command.Fprintf(out, "\nNo line covers these; review them yourself:\n")
	for _, text := range review.Manual() {
		command.Fprintf(out, "  - %s\n", text)
	}
	command.Fprintf(out, "\n%d met, %d not met, %d not checked, %d accepted\n",
		count[review.Met], count[review.NotMet], count[review.NotChecked], count[review.Accepted])
}
