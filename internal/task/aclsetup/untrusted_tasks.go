package aclsetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/taskrole"
)

// UntrustedTasks describes the running tasks whose roles might not be trusted after the plan of r, one line each. With destroy it is
// the plan of PlanDestroy.
func (r Resources) UntrustedTasks(ctx context.Context, client *api.Client, destroy bool) ([]string, error) {
	if len(r.Methods) == 0 {
		return nil, nil
	}
	p := &planner{client: client, want: r}
	partition := r.Methods[0].Partition
	if err := p.partition(ctx); err != nil || p.partitionIsNew(partition) {
		return nil, err
	}
	tasks, err := runningTasks(ctx, client, partition)
	if err == nil {
		err = p.readRecord(ctx)
	}
	if err != nil {
		return nil, err
	}

	var plan []Change
	if !destroy && slices.ContainsFunc(tasks, func(t taskrole.RunningTask) bool { return t.Problem != "" }) {
		if plan, err = r.Plan(ctx, client); err != nil {
			return nil, err
		}
	}

	var lines []string
	for _, want := range r.Methods {
		own := slices.DeleteFunc(slices.Clone(tasks), func(t taskrole.RunningTask) bool { return !strings.EqualFold(t.AuthMethod, want.Name) })
		if len(own) == 0 {
			continue
		}
		before, after, err := p.trustChange(ctx, want)
		if err != nil {
			return nil, fmt.Errorf("auth method %q: %w", want.Name, err)
		}
		restored := slices.ContainsFunc(plan, func(c Change) bool { return c.restoresBinding(want.Name) })
		for _, t := range own {
			if restored && admitsAsItsService(after, t) {
				t.Problem = ""
			}
			why := "its token is deleted with the auth method"
			if !destroy {
				why = trustProblem(before, after, t)
			}
			if why != "" {
				lines = append(lines, fmt.Sprintf("%s, task %s, %s: %s", taskrole.NewService(t.Service, t.Namespace, ""), t.Task, t.Role, why))
			}
		}
	}
	slices.Sort(lines)
	return lines, nil
}

func runningTasks(ctx context.Context, client *api.Client, partition string) (tasks []taskrole.RunningTask, err error) {
	_, err = client.Raw().Query("/v1/acl/login-tasks", &tasks, queryOptions(ctx, partition, "*"))
	if err == nil && tasks == nil {
		err = errors.New("the response is not a list")
	}
	if err != nil {
		return nil, fmt.Errorf("failed to list the running tasks: %w", err)
	}
	return tasks, nil
}

// restoresBinding reports whether c writes what turns a trusted role into a service at an auth method.
func (c Change) restoresBinding(method string) bool {
	changes := func(field string) bool {
		return slices.ContainsFunc(c.Details, func(line string) bool { return strings.HasPrefix(line, field+":") })
	}
	if c.Kind == "auth method" {
		return c.Name == method && (changes("namespace rules") || changes("config iamentitytags"))
	}
	return c.Name == ruleName(Tasks{Names: Names{ServiceMethod: method}}.ServiceRule()) && c.Action == Create && !changes("selector")
}

// admitsAsItsService reports whether a task is known to log in under p, given the rules of setup.
func admitsAsItsService(p *taskrole.Policy, t taskrole.RunningTask) bool {
	if entry, listed := p.Listed(t.Role); listed {
		isOwn := func(s taskrole.Service) bool { return s == taskrole.NewService(t.Service, t.Namespace, s.Gateway) }
		return slices.ContainsFunc(entry.Services, isOwn)
	}
	return t.TagsKnown && p.Admits(t.Role, t.Tags) != taskrole.Denied && strings.EqualFold(t.Tags[taskrole.TagServiceName], t.Service)
}

// trustProblem returns what a change does to a task, or else its present problem unless the change concerns its role.
func trustProblem(before, after *taskrole.Policy, t taskrole.RunningTask) string {
	why := before.LostTrust(after, t)
	if why == "" && after.LostTrust(before, t) == "" {
		why = t.Problem
	}
	if why != "" && !t.TokenExpiry.IsZero() {
		why += "; its token expires by " + t.TokenExpiry.UTC().Format(time.RFC3339)
	}
	return why
}

// trustChange returns what an auth method trusts before and after the plan.
func (p *planner) trustChange(ctx context.Context, want api.ACLAuthMethod) (before, after *taskrole.Policy, err error) {
	have, err := p.readMethod(ctx, want)
	if err != nil {
		return nil, nil, err
	}
	have = cmp.Or(have, &want)
	next := *have
	if !p.want.OnlyLogins && !p.want.KeepTrusted {
		next = withTrusted(next, keepTrusted(*have, p.withinRestrictions(*have, want)))
	}
	if t := p.want.TaskRoles; t != nil {
		next = t.remaining(next).store(next)
	}
	if before, err = policyOf(*have); err != nil {
		return nil, nil, err
	}
	after, err = policyOf(next)
	return before, after, err
}

func policyOf(m api.ACLAuthMethod) (*taskrole.Policy, error) {
	_, bound := configList(m.Config, boundARNs)
	owners, err := ownersOf(normalizeConfig(m.Config))
	if err != nil {
		return nil, err
	}
	return taskrole.NewPolicy(bound, owners)
}
