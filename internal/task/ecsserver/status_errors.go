package ecsserver

import (
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
)

// headline is the log line of a lasting error. The command in the alarms' descriptions searches for the name of its first field.
type headline struct {
	ErrorHeadline string
	Code          finding.Code `json:",omitempty"`
	Subject       string
	Since         time.Time
	What          string
	Rule          string `json:",omitempty"`
}

// relapseTime is how long the status line keeps the count of errors that have ended. One that returns within that time lasts again at once,
// and must not notify twice. The alert in Prometheus has a range for that.
const relapseTime = 100 * time.Second

// lastingErrorLog turns the leader's reports of lasting errors into log lines.
type lastingErrorLog struct {
	// firstFailure and lastFailure are the times of the consecutive requests that have failed.
	firstFailure, lastFailure time.Time

	// latest is the last report with errors, and latestAt its time.
	latest   lasting.Report
	latestAt time.Time
	// bridging is set while the status line has the count of latest, although its errors have ended.
	bridging bool
}

// add puts the counts of a report into line, and returns its headlines. err is that of the request for the report. The alarms treat a
// missing value as good, so requests that keep failing are a lasting error too.
func (l *lastingErrorLog) add(line *status, report lasting.Report, err error, now time.Time) (headlines []headline) {
	if err == nil {
		l.lastFailure = time.Time{}
	} else {
		if now.Sub(l.lastFailure) > lasting.After { // another server may have led in between
			l.firstFailure = now
		}
		l.lastFailure = now
		if now.Sub(l.firstFailure) < lasting.After {
			return nil
		}
		unknown := lasting.Error{Headline: "The leader does not report its errors", Subject: "findings", Since: l.firstFailure, What: err.Error()}
		report = lasting.Report{Count: 1, Errors: []lasting.Error{unknown}}
	}

	report = l.bridge(report, now)
	line.LastingErrors = new(report.Count)
	line.AnotherError = new(report.Another)
	for _, e := range report.Errors {
		since := e.Since.UTC().Truncate(time.Second)
		headlines = append(headlines, headline{
			ErrorHeadline: e.Headline, Code: e.Code, Subject: e.Subject, Since: since, What: e.What, Rule: e.Rule,
		})
	}
	return headlines
}

// bridge returns a report with the counts for the alarms. The first alarm still fires during relapseTime, so an error of another subject
// needs the second one.
func (l *lastingErrorLog) bridge(report lasting.Report, now time.Time) lasting.Report {
	if report.Count == 0 {
		l.bridging = now.Sub(l.latestAt) <= relapseTime
		if l.bridging {
			report.Count = l.latest.Count
		}
		return report
	}

	for _, e := range report.Errors {
		returned := slices.ContainsFunc(l.latest.Errors, func(earlier lasting.Error) bool { return earlier.Subject == e.Subject })
		if l.bridging && !returned {
			report.Another = max(report.Another, 1)
		}
	}
	l.latest = report
	l.latestAt = now
	l.bridging = false
	return report
}
