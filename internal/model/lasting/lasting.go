// Package lasting has the report of the errors that have lasted long enough to wake somebody. The alarms in CloudWatch and the alert in
// Prometheus only repeat it. See decision 136.
package lasting

import (
	"strings"
	"time"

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

// Report lists the lasting errors of all partitions.
type Report struct {
	Count   int     // of all lasting errors
	Another int     // those that have begun to last in the last 3 minutes, at least 2 minutes after another one
	Errors  []Error // the 20 newest; the most urgent first, and causes before their symptoms
}

// Error is the most urgent problem of a subject whose errors last.
type Error struct {
	Headline string       // the problem in a few words
	Code     finding.Code // empty if the leader cannot compute the findings
	Subject  string       // what has the problem, such as `service api`
	Since    time.Time    // when the subject had the first error of this outage
	What     string       `json:",omitempty"` // the problem with its details; needs `service:read` and `node:read` everywhere
}

// NewError returns the error for a finding, with texts that fit into labels and log lines.
func NewError(f *finding.Finding, subject string, since time.Time) Error {
	return Error{
		Headline: truncate(f.Headline, maxLabel), Code: f.Code, Subject: truncate(subject, maxLabel), Since: since.UTC(),
		What: truncate(f.What, maxWhat),
	}
}

// truncate also removes invalid UTF-8, which Prometheus rejects in a label.
func truncate(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}
