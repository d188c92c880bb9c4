package rules

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// Report is what the rules have found. It never contains secrets.
type Report struct {
	Results  []Result          // in the order of the checks
	Advice   []Result          // see attentionapi.Concern.Advice
	Resolved []finding.Finding // the problems of the last day
}

// Result is a finding, as a rule or the servers have made it, with what it means for this run.
type Result struct {
	Finding   finding.Finding
	Check     facts.Check
	Partition string          // of the check, if it ran in several
	Subject   finding.Subject // that of the finding, or for one without any that of the check

	// Level is the severity that counts for the exit code. It is below that of the finding for an error that may not concern the user.
	Level  finding.Severity
	Caveat string        // why the finding may be wrong
	Idle   time.Duration // for how long a denied login has not been retried, if a running task would have
	Remedy string        // with its command; a more exact one than that of the finding, if the rule has one
	Detail string        // original text of AWS

	kind, origin string // of a finding that can be reported twice; see withoutRepeats
	fromServers  bool
	repeat       *finding.Finding // the same from another origin, or nil. That of the servers has changes and effects
}

// OfServers returns the finding as the servers have reported it, or nil if only the doctor has found it.
func (r *Result) OfServers() *finding.Finding {
	if r.fromServers {
		return &r.Finding
	}
	return r.repeat
}

// withCommand returns a remedy with its command, which may apply the remedy or only show details.
func withCommand(remedy, command string) string {
	if remedy == "" || command == "" {
		return remedy + command
	}
	return strings.TrimSuffix(remedy, ".") + ". Command: " + command
}

type values = finding.Values

var (
	thisCluster = finding.Subject{About: finding.AboutCluster}
	thisMachine = finding.Subject{About: finding.AboutMachine}
)

func ofPartition(name string) finding.Subject {
	return finding.Subject{About: finding.AboutPartition, Name: name}
}

// report appends to a Report. It is a value, so that a rule passes on a copy with another subject.
type report struct {
	out       *Report
	start     int // see isEmpty
	check     facts.Check
	partition string
	subject   finding.Subject
	affects   []configentry.Service // see finding.Finding.Affects
	listing   error                 // why it is unknown whether the role is listed; see unlessListed
}

func (r report) about(subject finding.Subject) report {
	r.subject = subject
	return r
}

func (r report) aboutThe(kind, name string) report {
	return r.about(finding.Subject{About: kind, Name: name})
}

// aboutService also makes the findings about other subjects possible causes of the service's problems. d may be nil.
func (r report) aboutService(d *facts.Deployment) report {
	if d == nil {
		return r
	}
	r.affects = []configentry.Service{d.Subject()}
	return r.about(finding.OfService(d.Subject()))
}

func (r report) aboutDefinition(d *facts.Deployment) report {
	return r.aboutService(d).aboutThe(finding.AboutTaskDefinition, d.Name())
}

// fromHere returns a report that is empty.
func (r report) fromHere() report {
	r.start = len(r.out.Results)
	return r
}

// isEmpty reports whether nothing was added since the rule has begun, or since fromHere.
func (r report) isEmpty() bool { return len(r.out.Results) == r.start }

// result returns the result for a finding, with the defaults of the report.
func (r report) result(f finding.Finding) Result {
	subject := f.Subject
	if subject.About == "" {
		subject = r.subject
	}
	return Result{
		Finding: f, Check: r.check, Partition: r.partition, Subject: subject, Level: f.Severity, Remedy: withCommand(f.Remedy, f.Command),
	}
}

func (r report) addResult(result Result) { r.out.Results = append(r.out.Results, result) }

// finding makes a finding about the report's subject.
func (r report) finding(code finding.Code, v values) finding.Finding {
	f := finding.New(code, r.subject, v)
	f.Affects = r.affects
	return f
}

func (r report) addFinding(f finding.Finding) {
	result := r.result(f)
	switch {
	case r.listing == nil, f.Severity.Compare(finding.Warning) < 0:
	case inspect.Denied(r.listing):
		result.Level = finding.Warning
		result.Caveat = `Ignore this if the role is listed under "roles", which the token cannot read without acl:read`
	default:
		r.skip(finding.SkippedWithoutServers,
			`%s. That is a problem unless the role is listed under "roles", which the servers have not returned`, f.What)
		return
	}
	r.addResult(result)
}

func (r report) add(code finding.Code, v values) { r.addFinding(r.finding(code, v)) }

// addWithRemedy is add with a remedy that is more exact than that of the code.
func (r report) addWithRemedy(code finding.Code, v values, remedy string) {
	result := r.result(r.finding(code, v))
	result.Remedy = remedy
	r.addResult(result)
}

// fail adds the error of a request, after a text that says what has failed.
func (r report) fail(err error, format string, args ...any) {
	code, v := inspect.Classify(err)
	v["request"] = fmt.Sprintf(format, args...)
	r.add(code, v)
}

// ok adds evidence. The text must claim no more than the check has examined.
func (r report) ok(format string, args ...any) {
	r.addFinding(finding.Finding{Severity: finding.OK, Subject: r.subject, What: fmt.Sprintf(format, args...)})
}

// skip adds a part that was not checked. The code is the kind of reason, and the text names the part.
func (r report) skip(code finding.Code, format string, args ...any) {
	r.addFinding(finding.Finding{Code: code, Severity: finding.Skipped, Subject: r.subject, What: fmt.Sprintf(format, args...)})
}

// skipUnread adds a part that was not checked because a request has failed.
func (r report) skipUnread(err error, format string, args ...any) {
	code := finding.SkippedAfterFailure
	switch {
	case inspect.ACLsOff(err):
		code = finding.SkippedAsUnneeded
	case inspect.Denied(err), errors.Is(err, facts.ErrFiltered):
		code = finding.SkippedForToken
	case inspect.AccessDenied(err):
		code = finding.SkippedForAWSAccess
	}
	r.skip(code, "%s: %s", fmt.Sprintf(format, args...), inspect.Describe(err))
}

// skipWithoutServers skips a check for the error of the check servers.
func (r report) skipWithoutServers(f *facts.Facts) {
	if f.Servers.Responds() || f.Servers.LostQuorum() {
		r.skip(finding.SkippedWithoutServers, "there is no leader")
	} else {
		r.skip(finding.SkippedWithoutServers, "the servers do not respond")
	}
}

// skipWithoutTasks skips a check that has no task. Its result is unknown unless ECS has listed all tasks.
func (r report) skipWithoutTasks(f *facts.Facts, what string) {
	code := finding.SkippedForAWSAccess
	if f.ECS.Known() {
		code = finding.SkippedAsUnneeded
	}
	r.skip(code, "%s", what)
}

func (r report) skipUnreached(f *facts.Facts) {
	if left := f.Left[r.check]; left > 0 {
		r.skip(finding.SkippedAtLimit, "timed out with %s left to check; select one service with -role, or increase -timeout",
			plural.Count(left, "task definition"))
	}
}

// addMissing adds a finding about a partition or auth method that does not exist. If a task that needs it has started, it has probably
// existed, and creating it again would not bring back the rest of the data.
func (r report) addMissing(code finding.Code, taskHasStarted bool, v values) {
	missing := r.finding(code, v)
	r.addFinding(missing)
	isReported := slices.ContainsFunc(r.out.Results, func(other Result) bool { return other.Finding.Code == finding.DataMayBeLost })
	if taskHasStarted && !isReported {
		r.about(thisCluster).add(finding.DataMayBeLost, values{"missing": missing.What, "remedy": missing.Remedy})
	}
}

// At formats a time for messages.
func At(t, now time.Time) string {
	return fmt.Sprintf("at %s, %s ago", t.UTC().Format(time.RFC3339), max(0, now.Sub(t)).Round(time.Second))
}
