package controller

import (
	"context"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// enableNamespaces completes the objects that were created before the partition was set, if pending has the namespace rule. It returns
// the grants that are then settled. The commands only warn, so that an upgrade changes no task's identity.
func (c *controller) enableNamespaces(ctx context.Context, pending []setuprecord.Grant) ([]setuprecord.Grant, error) {
	rule := setuprecord.Grant{Kind: setuprecord.NamespaceRule, Name: aclsetup.DefaultServiceMethod}
	if !slices.Contains(pending, rule) {
		return pending, nil
	}
	addsRule := c.logins != nil && c.partition == tenancy.DefaultName
	if addsRule {
		plan, err := c.resources().PlanNamespaces(ctx, c.consul, c.withoutPartition().resources())
		if err == nil {
			err = c.apply(ctx, plan)
		}
		return pending, err
	}

	inPlace, err := aclsetup.InPlace(ctx, c.consul, c.partition, []setuprecord.Grant{rule})
	if inPlace[rule] {
		return pending, nil
	}
	return slices.DeleteFunc(pending, func(g setuprecord.Grant) bool { return g == rule }), err
}

// warnOfNamespaceRule logs that the auth method ignores the namespace tag although the controller has a partition.
func (c *controller) warnOfNamespaceRule(ctx context.Context) {
	if c.partition == "" {
		return
	}
	// The rounds report an error of this read.
	method, _ := aclsetup.ReadMethod(ctx, c.consul, api.ACLAuthMethod{Name: aclsetup.DefaultServiceMethod, Partition: c.partition})
	if method != nil && len(method.NamespaceRules) == 0 {
		c.Log.Warn("the auth method has no namespace rule, so tagged roles log in to the default namespace; see docs/access/logins.md",
			"auth_method", method.Name)
	}
}
