package aclsetup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// MaxNamedTasks is the number of tasks that an error names.
const MaxNamedTasks = 10

// FormerPaths ends the trust in the paths that an owner has recorded, and that no controller has any more.
//
// The record first changes such a path to the kind FormerPath, and forgets it only once the auth method has lost it. So after a crash
// at any step, the removal continues, and a controller whose settings have the path does not take its absence for an admin's decision.
type FormerPaths struct {
	Partition, Owner string
	// Delay is the number of further calls of Remove in which no controller and no task may have needed a path. During a deployment,
	// the other revision records its path again in that time, and after an outage the tasks log in again.
	Delay int
	Log   *slog.Logger

	unusedCalls map[grant]int
}

// Remove makes the next step for each path of the owner that is not among keep. Its error names the running tasks that it waits for.
func (f *FormerPaths) Remove(ctx context.Context, client *api.Client, keep []grant) error {
	unusedCalls := f.unusedCalls
	f.unusedCalls = map[grant]int{}
	record, err := UpdateRecord(ctx, client, f.Partition, func(record setuprecord.Record) error {
		for _, g := range record.Sorted() {
			if g.Kind == setuprecord.Path && g.Owner == f.Owner && !slices.Contains(keep, g) {
				delete(record, g)
				g.Kind = setuprecord.FormerPath
				record.Add(g)
				delete(unusedCalls, g)
			}
		}
		record.Forget(func(g grant) bool { return f.isFormer(g) && record.Contains(isPath(g)) })
		return nil
	})
	if err != nil {
		return err
	}

	var failed []error
	for _, g := range filter(record.Sorted(), f.isFormer) {
		if !slices.ContainsFunc(keep, isPath(g)) {
			failed = append(failed, f.remove(WithRecord(ctx, f.Partition, record, isPath(g)), client, record, g, unusedCalls[g]))
		}
	}
	return errors.Join(failed...)
}

func (f *FormerPaths) isFormer(g grant) bool {
	return g.Kind == setuprecord.FormerPath && g.Owner == f.Owner
}

// isPath matches the grants of any owner that trust the path of former.
func isPath(former grant) func(grant) bool {
	return func(g grant) bool {
		return g.Kind == setuprecord.Path && g.Name == former.Name && g.Value == former.Value
	}
}

// remove handles a path that earlier calls have found unused.
func (f *FormerPaths) remove(ctx context.Context, client *api.Client, record setuprecord.Record, former grant, unusedCalls int) error {
	want := api.ACLAuthMethod{Name: former.Name, Partition: f.Partition}
	have, err := ReadMethod(ctx, client, want)
	if err != nil {
		return err
	}
	if !trusts(have, former.Value) {
		return f.forget(ctx, client, former, false)
	}

	// lictor setup and Consul's guide record no path, but give it to the auth method of client agents too.
	clients, err := ReadMethod(ctx, client, api.ACLAuthMethod{Name: DefaultClientMethod, Partition: f.Partition})
	isAdmins := trusts(clients, former.Value) && !record.HasPath(DefaultClientMethod, former.Value)
	if err != nil || isAdmins || isKeptByOthers(*have, f.Owner, former.Value) {
		return err
	}

	edit := func(m api.ACLAuthMethod) api.ACLAuthMethod {
		_, trusted := configList(m.Config, boundARNs)
		if trusted = filter(trusted, func(entry string) bool { return entry != former.Value }); len(trusted) == 0 {
			trusted = []string{PlaceholderRole}
		}
		return withTrusted(m, trusted)
	}
	tasks, err := tasksThatLoseTrust(ctx, client, *have, edit(*have))
	switch {
	case err != nil:
		return fmt.Errorf("the former path %s is still trusted: %w; or remove it from %s of %s", former.Value, err, boundARNs, former.Name)
	case len(tasks) > 0:
		return fmt.Errorf("the former path %s is still trusted, since running tasks might need it (%s): deploy them with a trusted role, "+
			"or remove it from %s of %s", former.Value, plural.List(tasks, MaxNamedTasks), boundARNs, former.Name)
	case unusedCalls < f.Delay:
		f.unusedCalls[former] = unusedCalls + 1
		return nil
	}

	err = (&planner{client: client}).rewriteMethod(ctx, want, have, edit)
	if errors.Is(err, ErrRecordChanged) {
		return nil // A controller has the path again.
	}
	if err != nil {
		return fmt.Errorf("failed to remove the former path %s: %w", former.Value, err)
	}
	f.Log.Info("a former path of roles is no longer trusted; jobs that still use it cannot log in",
		"path", former.Value, "method", former.Name)
	return f.forget(ctx, client, former, true)
}

// forget takes a path out of the record, unless a restore has brought it back. If the caller has just removed it, a controller that
// has recorded it at the same time has to add it again.
func (f *FormerPaths) forget(ctx context.Context, client *api.Client, former grant, removed bool) error {
	_, err := UpdateRecord(ctx, client, f.Partition, func(record setuprecord.Record) error {
		have, err := ReadMethod(ctx, client, api.ACLAuthMethod{Name: former.Name, Partition: f.Partition})
		if err == nil && !trusts(have, former.Value) {
			record.Forget(func(g grant) bool { return g == former || removed && isPath(former)(g) })
		}
		return err
	})
	return err
}

// trusts reports whether an auth method, which may be nil, has an entry of BoundIAMPrincipalARNs.
func trusts(m *api.ACLAuthMethod, entry string) bool {
	if m == nil {
		return false
	}
	_, trusted := configList(m.Config, boundARNs)
	return slices.Contains(trusted, entry)
}

// tasksThatLoseTrust describes the running tasks whose roles an auth method trusts, and might not trust after a change. The servers name
// only one of the auth methods of a task with a client agent, so the tasks of all count.
func tasksThatLoseTrust(ctx context.Context, client *api.Client, have, next api.ACLAuthMethod) (lines []string, err error) {
	before, errBefore := policyOf(have)
	after, errAfter := policyOf(next)
	tasks, err := runningTasks(ctx, client, have.Partition)
	if err := errors.Join(errBefore, errAfter, err); err != nil {
		return nil, err
	}
	for _, t := range tasks {
		if before.LostTrust(after, t) != "" {
			lines = append(lines, fmt.Sprintf("%s in task %s", taskrole.NewService(t.Service, t.Namespace, ""), t.Task))
		}
	}
	slices.Sort(lines)
	return lines, nil
}
