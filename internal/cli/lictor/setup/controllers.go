package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/controller"
)

// controllers returns the file's controllers. Files for different partitions do not remove each other's.
func (f *SetupFile) controllers() aclsetup.Controllers {
	c := aclsetup.Controllers{
		Owner: owner, OnlyPartition: cmp.Or(f.Partition, tenancy.DefaultName), ServerID: f.ServerID,
	}
	for _, entry := range valueOf(f.Controllers) {
		entry.Partition = cmp.Or(entry.Partition, f.Partition)
		c.List = append(c.List, entry)
	}
	return c
}

// controllerPartition returns the partition of the controllers that create namespaces, "" if none does.
func (f *SetupFile) controllerPartition() (partition string) {
	for _, entry := range f.controllers().List {
		partition = cmp.Or(partition, entry.Partition)
	}
	return partition
}

func (f *SetupFile) checkControllers() error {
	c := f.controllers()
	if len(c.List) > 0 && c.ServerID == "" {
		return errors.New("server_id: required with controllers: it binds their logins to this cluster, so no other may have the same")
	}
	if err := c.Validate(); err != nil {
		return err
	}
	accounts := slices.Clone(f.accounts())
	for arn := range f.trust().Roles {
		role, _ := taskrole.ParseRole(arn)
		accounts = append(accounts, role.Account)
	}
	for i, entry := range c.List {
		if entry.Partition != "" && entry.Partition != c.OnlyPartition {
			return fmt.Errorf("controllers[%d].partition: %q is not the file's partition %q: use a file for each partition",
				i, entry.Partition, c.OnlyPartition)
		}
		if cluster, _ := ecsstatus.ParseCluster(entry.ClusterARN); !slices.Contains(accounts, cluster.Account) {
			return fmt.Errorf("controllers[%d].cluster: the file admits no task of account %s: add it to accounts, or its task roles to roles",
				i, cluster.Account)
		}
	}
	return nil
}

// addControllerTags lets the auth method of services read the tags that a controller with a management token would add.
func (f *SetupFile) addControllerTags(services *api.ACLAuthMethod) {
	if len(f.controllers().List) > 0 {
		services.Config["IAMEntityTags"] = []string{aclsetup.TagServiceName, aclsetup.TagNamespace, aclsetup.TagGatewayKind}
	}
	if f.controllerPartition() != "" {
		services.NamespaceRules = aclsetup.NamespaceRules()
	}
}

// controllerRules returns the binding rules that a controller with a management token would add.
func (f *SetupFile) controllerRules() []api.ACLBindingRule {
	if len(f.controllers().List) == 0 {
		return nil
	}
	partition := f.controllerPartition()
	rules := controller.Gateways(partition, f.Names.ServiceMethod).MoreRules
	if partition != "" {
		rules = append(rules, aclsetup.CrossNamespaceRule(partition, f.Names.ServiceMethod))
	}
	return rules
}

// withControllers adds the changes for controllers to the plan for tasks.
func (f *SetupFile) withControllers(
	ctx context.Context, client *api.Client, plan []aclsetup.Change, destroy bool,
) ([]aclsetup.Change, error) {
	if f.Controllers == nil {
		return plan, nil
	}
	c := f.controllers()
	if destroy {
		c.List = nil
	}
	changes, err := c.Plan(ctx, client)
	if err != nil || len(c.List) == 0 {
		return append(changes, plan...), err // removals edit an auth method that plan may delete
	}
	want := controller.Gateways(f.controllerPartition(), f.Names.ServiceMethod)
	want.MoreRules = nil // see controllerRules
	grants, err := want.Plan(ctx, client)
	isPlanned := func(change aclsetup.Change) bool { return change.Kind == "partition" }
	return append(plan, slices.DeleteFunc(append(grants, changes...), isPlanned)...), err
}
