// Package lasting has the report of the errors that have lasted long enough to wake somebody. The alarms in CloudWatch and the alert in
// Prometheus only repeat it. See decision 136.
package lasting

import (
	"cmp"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

const (
	// After is the time from a subject's first error to the one with which it lasts. A failed call stays in the findings for up to
	// 90 s, so failures of 100 s remain below it. It leaves 90 s of five minutes for the reports, the rounds and the status line.
	After = 210 * time.Second

	// MaxErrors is the maximum length of Report.Errors.
	MaxErrors = 20
	// The maximum lengths of texts, in bytes.
	maxLabel = 200
	maxWhat  = 1000
)

// HistoryFile is the file in a server's data directory that keeps its history of problems from a stop to the next start.
const HistoryFile = "problems.json"

// Report lists the lasting errors of all partitions.
type Report struct {
	Count   int     // of all lasting errors
	Another int     // those that have begun to last in the last 3 minutes, at least 2 minutes after another one
	Errors  []Error // the 20 newest; the most urgent first, and causes before their symptoms

	Exempt []Exemption `json:",omitempty"` // the services whose calls an alarm on a fixed share of failures has to skip
}

// Exemption is a service for whose calls the team has replaced the default rule.
type Exemption struct {
	configentry.Service
	Reason Reason // `silenced`, `limit` or `expected`
}

// Reason is why a service is exempt.
type Reason string

// The reasons, of which a service has the first that applies.
const (
	Silenced Reason = "silenced" // it has a silence, or all its errors follow from a service with one
	Limit    Reason = "limit"    // its service-alarm has the share, count or time that raises an alarm
	Expected Reason = "expected" // its service-alarm expects calls that fail by default; the servers' own counts omit those
)

// Error is the most urgent problem of a subject whose errors last.
type Error struct {
	Headline string       // the problem in a few words
	Code     finding.Code // empty if the leader cannot compute the findings
	Subject  string       // what has the problem, such as `service api`
	Since    time.Time    // when the subject had the first error of this outage
	What     string       `json:",omitempty"` // the problem with its details; needs `service:read` and `node:read` everywhere
	Rule     string       `json:",omitempty"` // which rule has raised the alarm, and how to change it
}

// NewError returns the error for a finding, with texts that fit into labels and log lines.
func NewError(f *finding.Finding, subject string, since time.Time) Error {
	return Error{
		Headline: truncate(f.Headline, maxLabel), Code: f.Code, Subject: truncate(subject, maxLabel), Since: since.UTC(),
		What: truncate(f.What, maxWhat), Rule: truncate(RuleOf(f), maxWhat),
	}
}

// RuleOf returns by which rule an error raises an alarm, and how to change that.
func RuleOf(f *finding.Finding) string {
	rule := cmp.Or(f.Rule, "default: any error that lasts for "+After.String())
	if f.About == finding.AboutService && f.Peer == "" {
		rule += ". To pause the alarm, run " + shellquote.Command("lictor", "silence", "-for", "1h", "-reason", "TEXT", f.Service().String())
	}
	return rule
}

// truncate also removes invalid UTF-8, which Prometheus rejects in a label.
func truncate(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}
