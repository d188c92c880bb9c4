package fsm

import (
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/revocation"
)

func init() { register(commands{state.VersionRevocations: Revoke{}}) }

// Revoke removes the records that have expired at Now, and merges Records into the others. It deletes the tokens and instances of
// their tasks.
type Revoke struct {
	Records []revocation.Record
	Now     time.Time // zero removes nothing
}

// Apply implements Command.
func (c Revoke) Apply(tx *state.Tx) error {
	stored, err := tx.Revocations(nil)
	for _, r := range stored {
		if err == nil && r.Expires.Before(c.Now) {
			err = tx.DeleteRevocation(r)
		}
	}
	var tasks []string
	for _, r := range c.Records {
		if err == nil {
			err = tx.MergeRevocation(r)
		}
		if r.Task != "" {
			tasks = append(tasks, r.Task)
		}
	}
	if err != nil || len(tasks) == 0 {
		return err
	}
	return deleteTasks(tx, tasks)
}

func deleteTasks(tx *state.Tx, tasks []string) error {
	tokens, err := tx.TokensWhere(func(t *acl.Token) bool { return slices.Contains(tasks, t.Task()) })
	for _, t := range tokens {
		if err == nil {
			err = tx.DeleteToken(t.Scope, t.AccessorID)
		}
	}
	if err != nil {
		return err
	}
	instances, err := tx.InstancesWhere(func(i *catalog.Instance) bool { return slices.Contains(tasks, i.Task()) })
	for _, i := range instances {
		if err == nil {
			err = tx.DeleteInstance(i.Scope, i.Node, i.ID)
		}
	}
	return err
}

// CheckTask returns errs.Denied if a task is revoked.
func CheckTask(tx *state.Tx, task string) error {
	r, err := tx.TaskRevocation(task)
	if r != nil {
		return errs.Errorf(errs.Denied, "Permission denied: task %s was revoked at %s", task, r.Time.UTC().Format(time.RFC3339))
	}
	return err
}
