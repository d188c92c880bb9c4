package clusterdiag

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxNamedTasks is the number of tasks that a finding names.
const maxNamedTasks = 10

// DeniedLogin is a denied login.
type DeniedLogin struct {
	ID, AuthMethod, Principal, Reason string
	Change, Command                   string // what would admit it, as text and as a command; may be empty
	Unreachable                       string // the service whose outage failed the login, if any
	tenancy.Scope
	Time time.Time
}

// deniedLogins reports the last of equal attempts.
func deniedLogins(facts *Facts) []finding.Finding {
	var attempts loginAttempts
	for _, l := range facts.Logins {
		if l.Unreachable != "" || attempts.repeats(l.Namespace, l.AuthMethod, l.Principal, l.Reason) {
			continue
		}
		f := l.finding(finding.LoginDenied, finding.Values{
			"identity":  cmp.Or(taskmeta.ResourceName(l.Principal), "An unknown identity"),
			"principal": cmp.Or(l.Principal, "A login with an unknown identity"),
		})
		f.Remedy = cmp.Or(l.Change, f.Remedy)
		if deniesGetRole(l.Change) {
			f.Remedy = getRoleRemedy
		}
		f.Command = cmp.Or(l.Command, f.Command)
		f.Key = l.AuthMethod + " " + l.Principal
		attempts.found = append(attempts.found, f)
	}
	return attempts.found
}

// unreachableIssuers reports auth methods whose logins fail because the servers cannot reach what verifies them.
func unreachableIssuers(facts *Facts) []finding.Finding {
	var attempts loginAttempts
	for _, l := range facts.Logins {
		if l.Unreachable == "" || attempts.repeats(l.Namespace, l.AuthMethod, l.Unreachable) {
			continue
		}
		f := l.finding(finding.IssuerUnreachable, finding.Values{"issuer": l.Unreachable})
		f.Key = l.AuthMethod + " " + l.Unreachable
		attempts.found = append(attempts.found, f)
	}
	return attempts.found
}

func (l *DeniedLogin) finding(code finding.Code, values finding.Values) finding.Finding {
	values["method"] = l.AuthMethod
	values["reason"] = firstLine(awsapi.ErrorMessage(l.Reason))
	f := finding.New(code, finding.Subject{About: finding.AboutLogin, Name: l.ID, Scope: l.Scope}, values)
	f.Times = 1
	f.Last = l.Time
	return f
}

// loginAttempts has one finding for equal attempts.
type loginAttempts struct {
	found []finding.Finding
	index map[string]int
}

// repeats counts an attempt that has a finding. If it returns false, the caller has to append one.
func (a *loginAttempts) repeats(attributes ...string) bool {
	key := fmt.Sprintf("%q", attributes)
	if n, known := a.index[key]; known {
		a.found[n].Times++
		return true
	}
	if a.index == nil {
		a.index = map[string]int{}
	}
	a.index[key] = len(a.found)
	return false
}

// iamFallback reports an outage of IAM that stored responses hide.
func iamFallback(facts *Facts) []finding.Finding {
	if facts.IAMFallback.IsZero() {
		return nil
	}
	f := finding.New(finding.IAMFallback, ofPartition(facts.Partition), finding.Values{"days": int(authmethod.IAMFallbackTime.Hours() / 24)})
	f.Last = facts.IAMFallback.UTC()
	return []finding.Finding{f}
}

// untrustedRoles reports running tasks whose next login is expected to fail, once for each service and role.
func untrustedRoles(facts *Facts) (found []finding.Finding) {
	groups := map[string][]taskrole.RunningTask{}
	for _, t := range facts.RunningTasks {
		if t.Problem != "" {
			key := t.Namespace + "/" + t.Service + " " + t.Role
			groups[key] = append(groups[key], t)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(groups)) {
		tasks := groups[key]
		t := tasks[0]
		f := finding.New(finding.TaskRoleUntrusted, finding.Subject{About: finding.AboutService, Name: t.Service, Scope: t.Scope},
			finding.Values{"role": t.Role, "tasks": nameTasks(tasks), "reason": t.Problem, "effect": describeExpiry(tasks)})
		f.Key = t.Role
		if deniesGetRole(t.Problem) {
			f.Remedy = getRoleRemedy
		}
		found = append(found, f)
	}
	return found
}

func nameTasks(tasks []taskrole.RunningTask) string {
	var names []string
	for _, t := range tasks {
		names = append(names, "task "+catalog.ShortID(t.Task))
	}
	return plural.List(names, maxNamedTasks)
}

func describeExpiry(tasks []taskrole.RunningTask) string {
	var expiries []time.Time
	for _, t := range tasks {
		if !t.TokenExpiry.IsZero() {
			expiries = append(expiries, t.TokenExpiry)
		}
	}
	if len(expiries) == 0 {
		return "The tokens do not expire, but a replacement would not start"
	}
	return "A denied task gets no calls once its token expires, the first by " + timestamp(slices.MinFunc(expiries, time.Time.Compare))
}
