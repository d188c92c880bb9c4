// Package ecsstatus has what a controller and the servers exchange about its ECS cluster.
package ecsstatus

import (
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
)

// Limits of a report.
const (
	MaxFailures = 400
	maxText     = 500 // bytes
)

// Report is the result of a controller's round. Each replaces the previous one of its cluster and command.
type Report struct {
	Cluster  string    // ARN of the ECS cluster
	Command  string    // controller or acl-controller
	Error    string    `json:",omitempty"` // why the round failed
	Failures []Failure `json:",omitempty"` // the tasks that have failed in about the last hour, the oldest first
}

// Validate returns errs.Invalid for a report that no controller sends.
func (r *Report) Validate() error {
	switch {
	case !strings.HasPrefix(r.Cluster, "arn:") || !strings.Contains(r.Cluster, ":cluster/") || len(r.Cluster) > maxText:
		return errs.Errorf(errs.Invalid, "Cluster: %q is not the ARN of an ECS cluster", Shorten(r.Cluster))
	case r.Command != "controller" && r.Command != "acl-controller":
		return errs.Errorf(errs.Invalid, "Command: %q is neither controller nor acl-controller", Shorten(r.Command))
	case len(r.Error) > maxText:
		return errs.Errorf(errs.Invalid, "Error is longer than %d bytes", maxText)
	case len(r.Failures) > MaxFailures:
		return errs.Errorf(errs.Invalid, "Failures has more than %d entries", MaxFailures)
	}
	for i, f := range r.Failures {
		if f.Family == "" || max(len(f.Family), len(f.Revision), len(f.Task), len(f.Cause), len(f.Reason)) > maxText {
			return errs.Errorf(errs.Invalid, "Failures[%d]: Family is required, and no text may be longer than %d bytes", i, maxText)
		}
	}
	return nil
}

// Shorten returns text as one line that fits into a report.
func Shorten(text string) string {
	if text = strings.ToValidUTF8(strings.ReplaceAll(text, "\n", "; "), ""); len(text) > maxText {
		return strings.ToValidUTF8(text[:maxText-len("…")], "") + "…"
	}
	return text
}
