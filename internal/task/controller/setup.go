package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

const (
	// recordTimeout bounds the write that records a change.
	recordTimeout = 3 * time.Second
	// maxPlans bounds the attempts in one round while other controllers change the record.
	maxPlans = 8
)

// setUp creates the objects for logins that the record of the partition lacks. That is all of them at the first start and after the
// servers have lost their data, those of a changed setting, and otherwise none.
func (c *controller) setUp(ctx context.Context) error {
	if err := c.announcePaths(ctx); err != nil {
		return err
	}
	return c.withRecord(ctx, c.setUpRemaining)
}

// announcePaths notes the paths that the setup is about to add. If the controller crashes before it has recorded them, and its
// successor has other settings, they are then removed like any former path.
func (c *controller) announcePaths(ctx context.Context) error {
	record, err := c.openRecord(ctx)
	if err != nil {
		return err
	}
	var paths []setuprecord.Grant
	for _, g := range c.resources().Grants(c.taskRoles.Owner) {
		if g.Kind == setuprecord.Path && !record.HasPath(g.Name, g.Value) {
			g.Kind = setuprecord.FormerPath
			paths = append(paths, g)
		}
	}
	return c.record(ctx, record, nil, paths)
}

// withRecord calls work with the record of the partition. It begins anew if the record changes before one of the writes of work.
func (c *controller) withRecord(ctx context.Context, work func(context.Context, setuprecord.Record) error) error {
	matters := func(g setuprecord.Grant) bool {
		return g.Owner == "" || g.Owner == c.taskRoles.Owner || g.Kind == setuprecord.Path
	}
	for attempt := 1; ; attempt++ {
		record, err := c.openRecord(ctx)
		if err != nil {
			return err
		}
		err = work(aclsetup.WithRecord(ctx, c.partition, record, matters), record)
		if !errors.Is(err, aclsetup.ErrRecordChanged) || attempt == maxPlans {
			return err
		}
	}
}

func (c *controller) setUpRemaining(ctx context.Context, record setuprecord.Record) error {
	want := c.resources()
	remaining, settled, err := want.Remaining(ctx, c.consul, c.partition, c.taskRoles.Owner, record)
	if err != nil {
		return err
	}

	err = c.create(ctx, remaining)
	if err == nil {
		settled, err = c.enableNamespaces(ctx, settled)
	}
	if err != nil {
		return errors.Join(err, c.recordInPlace(ctx, record, want.Grants(c.taskRoles.Owner)))
	}
	return c.record(ctx, record, nil, settled)
}

func (c *controller) create(ctx context.Context, want aclsetup.Resources) error {
	if want.AnonymousReads != nil {
		var self map[string]map[string]any
		if _, err := c.consul.Raw().Query("/v1/agent/self", &self, (&api.QueryOptions{}).WithContext(ctx)); err != nil {
			return fmt.Errorf("failed to read the configuration of the servers: %w", err)
		}
		if !isPrimary(self) {
			want.AnonymousReads = nil
		}
	}
	plan, err := want.Plan(ctx, c.consul)
	if err != nil {
		return err
	}
	if err := c.apply(ctx, plan); err != nil {
		return err
	}

	duplicates, err := want.Duplicates(ctx, c.consul) // Another controller may have created the same rules.
	if err != nil {
		return err
	}
	return c.apply(ctx, duplicates)
}

// isPrimary reports whether the servers belong to the primary datacenter, where ACLs are written.
func isPrimary(self map[string]map[string]any) bool {
	own := self["Config"]["Datacenter"]
	primary := self["Config"]["PrimaryDatacenter"]
	if primary == nil {
		primary = self["DebugConfig"]["PrimaryDatacenter"]
	}
	return primary == nil || primary == "" || own == primary
}

// recordInPlace is record for those of wanted that the servers have now.
func (c *controller) recordInPlace(
	ctx context.Context, before setuprecord.Record, wanted []setuprecord.Grant, kinds ...setuprecord.Kind,
) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	pending := slices.DeleteFunc(slices.Clone(wanted), func(g setuprecord.Grant) bool { return before[g] })
	inPlace, err := aclsetup.InPlace(ctx, c.consul, c.partition, pending)
	if err != nil {
		return err
	}
	return c.record(ctx, before, wanted, inPlace.Sorted(), kinds...)
}

// record adds settled to the record, which was before when the caller made its plan. It also forgets the controller's own grants of
// some kinds that are no longer wanted, so that a setting can grant them again.
//
// It outlasts ctx. Otherwise a controller that is stopped after it has removed a role would leave the role in the record, and its
// successor, whose settings list the role, would take the removal for an admin's.
func (c *controller) record(
	ctx context.Context, before setuprecord.Record, wanted, settled []setuprecord.Grant, kinds ...setuprecord.Kind,
) error {
	isWanted := setuprecord.Record{}
	isWanted.Add(wanted...)
	isObsolete := func(g setuprecord.Grant) bool {
		return g.Owner == c.taskRoles.Owner && slices.Contains(kinds, g.Kind) && !isWanted[g]
	}
	if len(settled) == 0 && !before.Contains(isObsolete) {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	_, err := aclsetup.UpdateRecord(ctx, c.consul, c.partition, func(record setuprecord.Record) error {
		if !c.isKnown(record) {
			return nil // The servers have lost their data since the plan, so the next round begins anew.
		}
		record.Forget(isObsolete)
		for _, g := range settled {
			// The plan has relied on a path that another controller has since removed, so the next round has to add it.
			isLost := g.Kind == setuprecord.Path && before.HasPath(g.Name, g.Value) && !record.HasPath(g.Name, g.Value)
			if !isLost {
				record.Add(g)
			}
		}
		return nil
	})
	return err
}
