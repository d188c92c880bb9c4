package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// checkRemoved logs the controller's grants that an admin has removed, whenever they change. It returns an error with the repair if
// no task can log in.
func (c *controller) checkRemoved(ctx context.Context) error {
	record, err := aclsetup.ReadRecord(ctx, c.consul, c.partition)
	if err != nil {
		return err
	}
	want := c.resources()
	grants := slices.Concat(want.Grants(c.taskRoles.Owner), c.taskRoleGrants(), c.loginGrants(nil))
	grants = slices.DeleteFunc(grants, func(g setuprecord.Grant) bool { return !record[g] })
	removed, err := aclsetup.Removed(ctx, c.consul, c.partition, grants)
	if err != nil {
		return err
	}

	if texts := removed.Describe(); !slices.Equal(texts, c.removed) {
		c.removed = texts
		if len(texts) > 0 {
			c.Log.Warn("somebody has removed grants of the controller; they stay removed",
				"removed", strings.Join(texts, "; "), "undo", setuprecord.RepairCommand(c.partition, ""))
		}
	}

	// The repair is limited to the auth method, unless the policies are gone too, as after the deletion of the partition.
	hasPolicy := slices.ContainsFunc(grants, func(g setuprecord.Grant) bool { return g.Kind == setuprecord.Policy && !removed[g] })
	var failed []error
	for _, method := range want.Methods {
		command := setuprecord.RepairCommand(c.partition, "")
		if hasPolicy {
			command = setuprecord.RepairCommand(c.partition, method.Name)
		}
		switch {
		case removed[setuprecord.Grant{Kind: setuprecord.Method, Name: method.Name}]:
			failed = append(failed, fmt.Errorf("auth method %s was deleted, so tasks cannot log in; run %s", method.Name, command))
		case removed[setuprecord.Grant{Kind: setuprecord.MainRule, Name: method.Name}]:
			failed = append(failed, fmt.Errorf("the binding rule that gives tasks their identity was deleted from auth method %s; "+
				"create yours again, or run %s", method.Name, command))
		}
	}
	return errors.Join(failed...)
}

// recordEdits notes an admin's restrictions, so that a repair does not lose them.
func (c *controller) recordEdits(ctx context.Context) error {
	if err := c.resources().RecordEdits(ctx, c.consul, c.partition); err != nil {
		return fmt.Errorf("failed to record the edits of the auth method: %w", err)
	}
	return nil
}
