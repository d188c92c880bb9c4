package frame

import (
	"time"

	"github.com/lictor/lictor/internal/model/finding"
)

// FormatPeriod formats the start and the duration of a finding's cause, and the start of its outage if that has begun with another cause.
// It returns "" if the start is unknown.
func FormatPeriod(f *finding.Finding, now time.Time) string {
	if f.Since.IsZero() {
		return ""
	}
	start := f.CauseStart()
	period := "since " + formatStart(start, now) + " (" + FormatDuration(now.Sub(start)) + ")"
	if !f.Resolved.IsZero() {
		period = "lasted " + FormatDuration(f.Resolved.Sub(start)) + " from " + formatStart(start, now)
	}
	if !f.CauseSince.IsZero() {
		period += ", in an outage since " + formatStart(f.Since, now)
	}
	return period
}

func formatStart(start, now time.Time) string {
	if now.Sub(start) >= 24*time.Hour {
		return start.UTC().Format("2006-01-02 15:04 UTC")
	}
	return start.UTC().Format("15:04 UTC")
}
