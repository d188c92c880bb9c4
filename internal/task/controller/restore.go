package controller

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/consul/api"
)

// restoreNode registers the node of the ECS cluster if it is missing. Tasks lack the permission to do so.
func (c *controller) restoreNode(ctx context.Context) error {
	if c.Config == nil {
		return nil
	}
	withoutServices := &api.QueryOptions{Partition: c.partition, Filter: `ID == ""`}
	found, _, err := c.consul.Catalog().NodeServiceList(c.clusterARN, withoutServices.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("failed to read the catalog node of the ECS cluster: %w", err)
	}
	if found != nil && found.Node != nil {
		return nil
	}
	c.Log.Warn("the catalog node of the ECS cluster is missing; registering it again")
	return c.registerNode(ctx)
}

// restoreACLs creates the deleted objects of setUp again. Unlike setUp, it keeps all changes of an operator.
func (c *controller) restoreACLs(ctx context.Context) error {
	want := c.resources()
	plan, err := want.PlanMissing(ctx, c.consul)
	if err != nil {
		return err
	}
	if len(plan) > 0 {
		c.Log.Warn("ACL objects that tasks need are missing; creating them again")
		if err := c.apply(ctx, plan); err != nil {
			return err
		}
		duplicates, err := want.Duplicates(ctx, c.consul) // another controller may have done the same
		if err := errors.Join(err, c.apply(ctx, duplicates)); err != nil {
			return err
		}
	}

	if err := c.detectNewMethods(ctx); err != nil {
		return err
	}
	return c.repairConflicts(ctx)
}

// detectNewMethods resumes repairConflicts if a controller has created an auth method again, since that trusts only its own account.
func (c *controller) detectNewMethods(ctx context.Context) error {
	var newest uint64
	for _, want := range c.resources().Methods {
		have, _, err := c.consul.ACL().AuthMethodRead(want.Name, (&api.QueryOptions{Partition: c.partition}).WithContext(ctx))
		if err != nil {
			return fmt.Errorf("failed to read auth method %q: %w", want.Name, err)
		}
		if have != nil && have.Description == want.Description {
			newest = max(newest, have.CreateIndex)
		}
	}
	if newest > c.methodsCreated {
		c.repaired = false
		c.methodsCreated = newest
	}
	return nil
}
