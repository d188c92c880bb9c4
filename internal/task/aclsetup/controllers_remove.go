package aclsetup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// TokenOwner returns the owner of what consul-ecs controller stores for an ECS cluster when it has a management token.
func TokenOwner(clusterARN string) string { return "controller of " + clusterARN }

// planRemovals plans the removal of the owner's controllers that are no longer listed.
func (c Controllers) planRemovals(ctx context.Context, p *planner) error {
	partitions, _, err := p.client.Partitions().List(ctx, consistentRead(ctx))
	if err != nil {
		return fmt.Errorf("failed to list partitions: %w", err)
	}
	for _, partition := range partitions {
		if partition.DeletedAt != nil || c.OnlyPartition != "" && partition.Name != c.OnlyPartition {
			continue
		}
		methods, _, err := p.client.ACL().AuthMethodList(queryOptions(ctx, partition.Name, ""))
		if err != nil {
			return fmt.Errorf("failed to list the auth methods of partition %q: %w", partition.Name, err)
		}
		for _, m := range methods {
			cluster, own := strings.CutSuffix(strings.TrimPrefix(m.Description, controllerOf), controllerOwner+c.Owner)
			entry := Controller{ClusterARN: cluster, Partition: partition.Name}
			if !own || m.Name != ControllerMethod(cluster) || slices.ContainsFunc(c.List, entry.sameCluster) {
				continue
			}
			if err := c.planRemoval(ctx, p, entry); err != nil {
				return err
			}
		}
	}
	return nil
}

// planRemoval deletes the auth method last, so that the next plan completes an interrupted removal.
func (c Controllers) planRemoval(ctx context.Context, p *planner, entry Controller) error {
	services, _, err := p.client.ACL().AuthMethodRead(DefaultServiceMethod, queryOptions(ctx, entry.Partition, ""))
	if err != nil && !IsMissing(err) {
		return fmt.Errorf("failed to read auth method %q: %w", DefaultServiceMethod, err)
	}
	edit := func(m api.ACLAuthMethod) api.ACLAuthMethod { return c.withoutTrust(m, entry) }
	if services != nil && asJSON(normalizeConfig(edit(*services).Config)) != asJSON(normalizeConfig(services.Config)) {
		p.add(Update, "auth method", services.Name, []string{"ends the trust in task roles that came with " + entry.ClusterARN},
			func(ctx context.Context) error {
				// No admin has removed this trust, so settings that have it may grant it again.
				grants := withdrawn(*services, edit(*services), c.Owner, TokenOwner(entry.ClusterARN))
				if err := Forget(ctx, p.client, entry.Partition, grants); err != nil {
					return err
				}
				return p.rewriteMethod(ctx, *services, nil, edit)
			})
	}
	deletions, err := c.resources(entry).PlanDestroy(ctx, p.client)
	for _, change := range slices.Backward(deletions) {
		if change.Kind == "auth method" {
			change.Details = []string{"deletes the tokens of the controller of " + entry.ClusterARN}
		}
		p.list = append(p.list, change)
	}
	return err
}

// withoutTrust returns the auth method of tasks without what was stored for a removed controller: by itself while it had a
// management token, and by the owner.
func (c Controllers) withoutTrust(m api.ACLAuthMethod, removed Controller) api.ACLAuthMethod {
	m = TaskRoles{Owner: TokenOwner(removed.ClusterARN)}.store(m)
	cluster, _ := ecsstatus.ParseCluster(removed.ClusterARN)
	if c.RolePath == "" || cluster.Account == c.OwnAccount || slices.ContainsFunc(c.List, func(entry Controller) bool {
		other, _ := ecsstatus.ParseCluster(entry.ClusterARN)
		return other.Account == cluster.Account && entry.partition() == removed.partition()
	}) {
		return m
	}
	without := func(list []string, text string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(element string) bool { return element == text })
	}
	path := fmt.Sprintf("arn:%s:iam::%s:role%s*", cluster.AWSPartition, cluster.Account, c.RolePath)
	owners, _ := ownersOf(m.Config) // the servers have validated it
	own := owners[c.Owner]
	// Nothing updates the list of a partition that has no ECS cluster left. In the others, the owner restores what it still lists.
	maps.DeleteFunc(own.Roles, func(arn string, _ []string) bool {
		role, _ := taskrole.ParseRole(arn)
		return role.Account == cluster.Account
	})
	own.KeepBound = without(own.KeepBound, path)
	if own.Accounts = without(own.Accounts, taskrole.AccountARN(cluster.AWSPartition, cluster.Account)); len(own.Accounts) == 0 {
		own.Cluster = ""
	}
	m = TaskRoles{Owner: c.Owner, Trust: own}.store(m)
	_, trusted := configList(m.Config, boundARNs)
	if trusted = keepTrusted(m, withTrusted(m, without(trusted, path))); len(trusted) == 0 {
		trusted = []string{PlaceholderRole}
	}
	return withTrusted(m, trusted)
}
