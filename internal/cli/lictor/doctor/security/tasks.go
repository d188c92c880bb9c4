package security

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// taskLines need the definitions of the registered tasks.
var taskLines = []review.ID{review.TaskLogins, review.TaskTLS, review.TaskSecrets, review.AssumeRole, review.SharedRoles}

// reviewedTask is a registered proxy with its running task.
type reviewedTask struct {
	review.Proxy
	task       *inspect.Task
	definition inspect.Definition // with the task's overrides
	config     *ecsconfig.Config  // nil if invalid or unknown
}

// reviewTasks completes the lines that need AWS, and reports each task that was not read.
func reviewTasks(f *facts.Facts, report *review.Report) {
	lines := report.Lines
	for _, p := range f.Review.OutsideECS {
		lines.Report(finding.ProxyOutsideECS, p.Service, nil, proxyLines(p)...)
	}
	var all []reviewedTask
	for c := range f.Review.Proxies {
		all = append(all, reviewCluster(f, lines, c)...)
	}
	for i := range all {
		all[i].reviewDefinition(lines)
	}
	reviewRoles(f, lines, all)
	reviewPrivileges(f, report, all)
	lines.Examined(plural.Count(len(all), "task"), review.TaskLogins, review.TaskTLS)
	lines.Examined(plural.Count(len(all), "task")+", without the values of secrets and environmentFiles", review.TaskSecrets)
	lines.Examined("the security groups of "+plural.Count(len(all), "task"), review.ApplicationPorts, review.MetricsPorts)
}

// proxyLines returns the lines that depend on the task of a proxy.
func proxyLines(p review.Proxy) []review.ID { return append(portLines(p), taskLines...) }

// reviewCluster returns the running tasks of a cluster's proxies, and reviews their ports.
func reviewCluster(f *facts.Facts, lines review.Lines, c facts.ECSCluster) (tasks []reviewedTask) {
	registered, err := f.Review.Tasks[c].Get()
	for _, r := range registered {
		t := reviewedTask{Proxy: r.Proxy, task: r.Task, definition: r.Definition, config: r.Definition.MeshConfig()}
		if t.task == nil {
			lines.Report(finding.RegisteredTaskUnknown, t.Service, finding.Values{"arn": t.TaskARN}, proxyLines(t.Proxy)...)
			continue
		}
		if len(t.Ports) == 0 && t.task.HasServiceConnect() { // its ports are open, whatever the task has registered
			t.Ports = inspect.ApplicationPorts(t.task, nil, t.config)
		}
		tasks = append(tasks, t)
	}
	if err == nil {
		reviewPorts(lines, f.Review.EC2[c], tasks)
		return tasks
	}

	values := finding.Values{"cluster": c.Name, "error": describeAccountError(err), review.Extent: c.Name}
	for _, p := range f.Review.Proxies[c] {
		lines.Report(finding.ClusterTasksNotReviewed, c.Account, values, proxyLines(p)...)
	}
	return nil
}

func reviewRoles(f *facts.Facts, lines review.Lines, tasks []reviewedTask) {
	services := map[string][]string{} // by the name of the role; all are in one account
	for i := range tasks {
		if role := taskmeta.ResourceName(tasks[i].definition.TaskRoleARN); role != "" {
			services[role] = append(services[role], tasks[i].Service)
		}
	}
	shared := lines.Find(review.SharedRoles)
	for _, role := range slices.Sorted(maps.Keys(services)) {
		listed := slices.ContainsFunc(shared.Findings, func(r review.Result) bool { return r.Status == review.NotMet && r.Subject == role })
		if names := inspect.Unique(services[role]); len(names) > 1 && !listed {
			lines.Report(finding.RoleUsedBySeveral, role, finding.Values{"services": fmt.Sprintf("%q", names)}, review.SharedRoles)
		}
		reviewTrustPolicy(f, lines, role)
	}
	examined := len(services) + reviewRolesWithoutTasks(f, lines, slices.Collect(maps.Keys(services)))
	lines.Examined(plural.Count(examined, "role"), review.AssumeRole)
	lines.Examined("the lists of auth methods, and "+plural.Count(len(services), "role")+" of tasks", review.SharedRoles)
}

// reviewRolesWithoutTasks reviews the known roles that are not among those of tasks, and returns their number in this account.
func reviewRolesWithoutTasks(f *facts.Facts, lines review.Lines, ofTasks []string) (examined int) {
	for _, role := range f.Review.TaskRoles {
		if err := f.AWS.CheckAccount(role.Account); err != nil {
			values := finding.Values{"error": describeAccountError(err)}
			lines.Report(finding.AccountRolesNotReviewed, role.Account, values, review.AssumeRole) // Conclude removes the repeated ones
			continue
		}
		if slices.ContainsFunc(ofTasks, func(name string) bool { return strings.EqualFold(name, role.Name) }) {
			continue
		}
		examined++
		if !lictor.IsErrorCode(f.Roles.IAM[role.Name].Err(), "NoSuchEntity") {
			reviewTrustPolicy(f, lines, role.Name)
		} else if role.Listed {
			lines.Report(finding.ListedRoleMissing, role.Name, nil, review.AssumeRole)
		}
	}
	return examined
}

func reviewTrustPolicy(f *facts.Facts, lines review.Lines, role string) {
	var principals []string
	stored, err := f.Roles.IAM[role].Get()
	if err == nil {
		_, principals, err = inspect.TrustedPrincipals(stored.TrustPolicy)
	}
	if err != nil {
		lines.Report(finding.TrustPolicyNotReviewed, role, finding.Values{"error": inspect.Describe(err)}, review.AssumeRole)
	} else if len(principals) > 0 {
		lines.Report(finding.RoleNotOnlyForTasks, role, finding.Values{"principals": fmt.Sprintf("%q", principals)}, review.AssumeRole)
	}
}

// describeAccountError returns why an account was not read, in few words, since several findings repeat it.
func describeAccountError(err error) string {
	if errors.Is(err, awscreds.ErrNoCredentials) {
		err = inspect.WhyNoCredentials(err)
	}
	return inspect.Describe(err)
}

// reviewPrivileges adds the task roles that only AWS knows: those of tasks that do not log in, and those that are tagged as a service.
func reviewPrivileges(f *facts.Facts, report *review.Report, tasks []reviewedTask) {
	var roles []string
	for i := range tasks {
		roles = append(roles, tasks[i].definition.TaskRoleARN)
	}
	for _, p := range report.Privileges {
		if hasServiceTag(f, p.Who) {
			roles = append(roles, p.Who)
		}
	}
	for _, role := range inspect.Unique(roles) {
		for _, p := range report.Privileges {
			if result, applies := p.Finding(role); applies {
				report.Lines.Add(result, review.TaskTokens) // Conclude removes it if the servers have it too
			}
		}
	}
}

// hasServiceTag reports whether a role is known to have the tag of a service. The credentials need not read other roles than tasks'.
func hasServiceTag(f *facts.Facts, arn string) bool {
	role, isRole := taskrole.ParseRole(arn)
	return isRole && f.AWS.IsOf(role.Account) && f.Roles.IAM[role.Name].Value().Tags[taskrole.TagServiceName] != ""
}
