package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws/arn"

	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// pathARN returns the entry of BoundIAMPrincipalARNs for a path without outer slashes, in the account of an ECS cluster.
func pathARN(clusterARN, path string) string {
	cluster, _ := arn.Parse(clusterARN) // a controller does not start with an invalid one
	return fmt.Sprintf("arn:%s:iam::%s:role/%s", cluster.Partition, cluster.AccountID, strings.TrimPrefix(path+"/*", "/"))
}

// withCluster returns t with the account and the trusted path of an ECS cluster.
func withCluster(t taskrole.Trust, clusterARN, path string) taskrole.Trust {
	cluster, err := arn.Parse(clusterARN)
	if err != nil {
		return t
	}
	add := func(list []string, text string) []string {
		return slices.Compact(slices.Sorted(slices.Values(append([]string{text}, list...))))
	}
	if t.Cluster != "" {
		t.Accounts = add(t.Accounts, taskrole.AccountARN(cluster.Partition, cluster.AccountID))
	}
	t.KeepBound = add(t.KeepBound, pathARN(clusterARN, path))
	return t
}

// syncTaskRoles stores the controller's trust by tags and by list. It adds each entry once, but removes in every round, so that a
// removed role does not return with a restored snapshot or the late write of a former controller. It is not part of setUp: servers
// reject it during an upgrade, which must not delay the cleanup.
func (c *controller) syncTaskRoles(ctx context.Context) error {
	if err := c.withRecord(ctx, c.storeTaskRoles); err != nil {
		return fmt.Errorf("failed to apply %s and %s: %w", taskrole.ClusterVariable, taskrole.RolesVariable, err)
	}
	return nil
}

func (c *controller) storeTaskRoles(ctx context.Context, record setuprecord.Record) error {
	roles := c.taskRoles
	roles.Record = record
	plan, err := roles.Plan(ctx, c.consul, c.resources().Methods)
	if err != nil {
		return err
	}
	err = c.apply(ctx, plan)
	return errors.Join(err, c.recordInPlace(ctx, roles.Record, c.taskRoleGrants(), setuprecord.Tagged, setuprecord.Listed))
}

// formerPathDelay is the number of rounds for which an unused path stays trusted; see aclsetup.FormerPaths.
const formerPathDelay = 3

// removeFormerPaths ends the trust in the paths that the controller's settings have lost.
func (c *controller) removeFormerPaths(ctx context.Context) error {
	if c.formerPaths == nil {
		c.formerPaths = &aclsetup.FormerPaths{Partition: c.partition, Owner: c.taskRoles.Owner, Delay: formerPathDelay, Log: c.Log}
	}
	return c.formerPaths.Remove(ctx, c.consul, c.resources().Grants(c.taskRoles.Owner))
}

func (c *controller) taskRoleGrants() (grants []setuprecord.Grant) {
	for _, method := range c.resources().Methods {
		grants = append(grants, c.taskRoles.Grants(method.Name)...)
	}
	return grants
}
