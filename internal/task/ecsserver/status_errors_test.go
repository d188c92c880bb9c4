package ecsserver

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/lasting"
)

func TestLastingErrorLog_FailingRequests(t *testing.T) {
	var log lastingErrorLog
	start, failure := time.Unix(1e9, 0), errors.New("403")
	for age := time.Duration(0); age < 5*time.Minute; age += statusInterval {
		var line status
		headlines := log.add(&line, lasting.Report{}, failure, start.Add(age))
		if want := age >= lasting.After; (line.LastingErrors != nil) != want || (len(headlines) == 1) != want {
			t.Errorf("after %v of failures the line is %+v with the headlines %v; want an error: %t", age, line, headlines, want)
		}
	}

	var line status
	if headlines := log.add(&line, lasting.Report{}, failure, start.Add(time.Hour)); len(headlines) > 0 {
		t.Errorf("one failure in a later term gives the headlines %v, want none", headlines)
	}
}

// The modules' metric filters and the command in their alarms match these names.
func TestLastingErrorLog_Names(t *testing.T) {
	since := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	report := lasting.Report{Count: 2, Another: 1, Errors: []lasting.Error{
		{Headline: "api fails", Code: "app-errors", Subject: "service api", Since: since, What: "two\nlines"},
	}}
	var out strings.Builder
	var line status
	a := &agent{out: &out}
	headlines := new(lastingErrorLog).add(&line, report, nil, since)
	a.printJSON(line)
	a.printJSON(headlines[0])

	const want = `"LastingErrors":2,"AnotherError":1}
{"ErrorHeadline":"api fails","Code":"app-errors","Subject":"service api","Since":"2026-01-02T03:04:05Z","What":"two\nlines"}
`
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("the log is %s, want it to end with %s", &out, want)
	}
}

// Each character is a status line, with the subject of the leader's error or with a count.
func TestLastingErrorLog_Relapse(t *testing.T) {
	const (
		subjects    = "-aa---a--bb-----c"
		wantLasting = "01111111111111001"
		wantAnother = "00000000010000000"
	)
	var log lastingErrorLog
	var gotLasting, gotAnother string
	for n, subject := range subjects {
		var report lasting.Report
		if subject != '-' {
			report = lasting.Report{Count: 1, Errors: []lasting.Error{{Subject: string(subject)}}}
		}
		var line status
		log.add(&line, report, nil, time.Unix(1e9, 0).Add(time.Duration(n)*statusInterval))
		gotLasting += strconv.Itoa(*line.LastingErrors)
		gotAnother += strconv.Itoa(*line.AnotherError)
	}
	if gotLasting != wantLasting || gotAnother != wantAnother {
		t.Errorf("the counts are %s and %s, want %s and %s", gotLasting, gotAnother, wantLasting, wantAnother)
	}
}
