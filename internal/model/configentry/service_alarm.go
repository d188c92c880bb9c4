package configentry

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ServiceAlarm declares which calls to a service have failed, and how many of them raise an alarm. `Name` is the service, or `*`
// for all services of the namespace. In the namespace `default`, `*` applies to the whole partition.
//
// For each field and each status, the service's own entry wins over `*`. An entry changes findings and alarms, and never a rollback.
type ServiceAlarm struct {
	// Statuses that are no failures: `3xx`, `4xx`, `400`, `401`, `403`, `404`, `429`, `other 4xx`, `5xx`, `500` to `504`, `other 5xx`,
	// `other gRPC`, or `gRPC` followed by `Unknown`, `Unimplemented`, `Internal`, `Unavailable`, `DataLoss`, `PermissionDenied`,
	// `Unauthenticated`, `NotFound` or `ResourceExhausted`. A response that a proxy has made up still counts as failed.
	ExpectedStatuses []string `json:",omitempty"`
	// Statuses that are failures, with the same names. Between the two lists, a single status wins over `4xx` or `5xx`.
	FailedStatuses []string `json:",omitempty"`
	// How calls count that their caller gives up, or that miss their gRPC deadline: `expected` or `failed`. Expected ones still count
	// as failed while a minute has five of them and no response. Default: failed, except for long polls.
	AbandonedCalls string `json:",omitempty"`
	// A request that takes longer has failed: `1ms`, `5ms`, `10ms`, `25ms`, `50ms`, `100ms`, `250ms`, `500ms`, `1s`, `2.5s`, `5s` or
	// `10s`. Default: `0s`, which is no limit.
	SlowAfter *jsontype.Duration `json:",omitempty"`
	// The share of a caller's calls in the last minute whose failure is an error, from 0 to 100. With 0, only `FailedCalls` decides.
	// Default: 5.
	FailedPercent *float64 `json:",omitempty"`
	// The number of them that has to fail too, at least 1. Default: 3, or fewer if they are a quarter of the calls.
	FailedCalls *int `json:",omitempty"`
	// How long errors about the calls have to last until the alarm fires, from `20s` to `24h`. Default: `3m30s`.
	For *jsontype.Duration `json:",omitempty"`
	// With `warning`, what Lictor has only learned about the service is never an error and excuses no call, so that the plain rule
	// decides alone. Default: `error`.
	LearnedFindings string `json:",omitempty"`
}

// The values of ServiceAlarm.AbandonedCalls.
const (
	AbandonedExpected = "expected"
	AbandonedFailed   = "failed"
)

// The values of ServiceAlarm.LearnedFindings.
const (
	LearnedAsError   = "error"
	LearnedAsWarning = "warning"
)

// AlarmStatuses are the statuses that proxies count, and the two classes. A class comes before its statuses.
var AlarmStatuses = []string{
	"3xx", "4xx", "400", "401", "403", "404", "429", "other 4xx", "5xx", "500", "501", "502", "503", "504", "other 5xx",
	"gRPC Unknown", "gRPC Unimplemented", "gRPC Internal", "gRPC Unavailable", "gRPC DataLoss", "gRPC PermissionDenied",
	"gRPC Unauthenticated", "gRPC NotFound", "gRPC ResourceExhausted", "other gRPC",
}

// SlowLimits are the bounds by which proxies count latencies.
var SlowLimits = []string{"1ms", "5ms", "10ms", "25ms", "50ms", "100ms", "250ms", "500ms", "1s", "2.5s", "5s", "10s"}

const (
	minAlarmTime   = 20 * time.Second // the leader looks at calls no more often
	maxAlarmTime   = 24 * time.Hour
	maxFailedCalls = 1_000_000_000
)

func (a *ServiceAlarm) normalize(*Entry) {
	for _, list := range [][]string{a.ExpectedStatuses, a.FailedStatuses} {
		for i, status := range list {
			list[i] = canonicalStatus(status)
		}
	}
	a.AbandonedCalls = strings.ToLower(strings.TrimSpace(a.AbandonedCalls))
	a.LearnedFindings = strings.ToLower(strings.TrimSpace(a.LearnedFindings))
}

// canonicalStatus returns the element of AlarmStatuses for a spelling such as "5XX" or "NOT_FOUND", or else the text itself.
func canonicalStatus(text string) string {
	for _, status := range AlarmStatuses {
		if foldStatus(status) == foldStatus(text) {
			return status
		}
	}
	return text
}

var statusSeparators = strings.NewReplacer(" ", "", "_", "", "-", "")

func foldStatus(text string) string {
	return strings.TrimPrefix(statusSeparators.Replace(strings.ToLower(text)), "grpc")
}

func (a *ServiceAlarm) check(e *Entry, wrong *problems) {
	if e.Name == "" {
		wrong.add("Name is required: a service, or %q for all", tenancy.Wildcard)
	}
	checkWildcards("Name", e.Name, wrong)

	listed := map[string]bool{}
	checkStatuses("ExpectedStatuses", a.ExpectedStatuses, listed, wrong)
	checkStatuses("FailedStatuses", a.FailedStatuses, listed, wrong)
	wrong.oneOf("AbandonedCalls", a.AbandonedCalls, "", AbandonedExpected, AbandonedFailed)
	wrong.oneOf("LearnedFindings", a.LearnedFindings, "", LearnedAsError, LearnedAsWarning)

	if d := a.SlowAfter; d != nil && *d != 0 && !slices.Contains(SlowLimits, time.Duration(*d).String()) {
		wrong.add("SlowAfter: proxies do not count requests by %v: use one of %s", time.Duration(*d), strings.Join(SlowLimits, ", "))
	}
	if p := a.FailedPercent; p != nil && !(*p >= 0 && *p <= 100) {
		wrong.add("FailedPercent must be from 0 to 100, not %v", *p)
	}
	wrong.optionalInRange("FailedCalls", a.FailedCalls, 1, maxFailedCalls)
	if d := a.For; d != nil && (time.Duration(*d) < minAlarmTime || time.Duration(*d) > maxAlarmTime) {
		wrong.add("For must be from 20s to 24h, not %v", time.Duration(*d))
	}
}

func checkStatuses(field string, statuses []string, listed map[string]bool, wrong *problems) {
	for i, status := range statuses {
		switch {
		case !slices.Contains(AlarmStatuses, status):
			wrong.add("%s[%d]: proxies do not count the status %.40q: %s", field, i, status, statusHint(status))
		case listed[status]:
			wrong.add("%s[%d]: the status %q is already in ExpectedStatuses or FailedStatuses", field, i, status)
		}
		listed[status] = true
	}
}

// statusHint returns what to write in place of a status that is not in AlarmStatuses.
func statusHint(status string) string {
	number, _ := strconv.Atoi(strings.TrimSpace(status))
	switch class := number / 100; {
	case foldStatus(status) == "deadlineexceeded":
		return "set AbandonedCalls"
	case class == 1, class == 2, number == 304, foldStatus(status) == "2xx":
		return "it is always a success"
	case class == 3:
		return `use "3xx", which has all redirects`
	case class == 4, class == 5:
		return fmt.Sprintf(`use "other %dxx", which has all that have no name of their own`, class)
	}
	return "use one of " + strings.Join(AlarmStatuses, ", ")
}

// AlarmScope returns the scope of the services to which a service-alarm applies. It can have the wildcard namespace.
func AlarmScope(s tenancy.Scope, name string) tenancy.Scope {
	if name == tenancy.Wildcard && s.Namespace == tenancy.DefaultName {
		s.Namespace = tenancy.Wildcard
	}
	return s
}
