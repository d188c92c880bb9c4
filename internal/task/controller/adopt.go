package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// Controllers up to 0.6.0 kept no record. This file tells an upgrade, after which a missing grant was removed by an admin, from a
// first start, after which it is due.

// openRecord returns the record of the partition. If that does not know this controller, it first adds what an earlier release has
// granted. It does so before any other write, so that the next start does not take an interrupted setup for a complete one.
func (c *controller) openRecord(ctx context.Context) (setuprecord.Record, error) {
	return aclsetup.UpdateRecord(ctx, c.consul, c.partition, func(record setuprecord.Record) error {
		if c.isKnown(record) {
			return nil
		}
		t, err := c.readTraces(ctx, record)
		if err != nil {
			return fmt.Errorf("failed to find what other controllers have set up: %w", err)
		}
		earlier, err := c.earlierGrants(ctx, t)
		if err != nil {
			return fmt.Errorf("failed to find what an earlier release has set up: %w", err)
		}
		if err := c.adoptAnonymousGrant(ctx, t, record); err != nil {
			return err
		}

		if len(earlier) == 0 {
			record.Add(c.started(""))
			return nil
		}
		c.Log.Info("an earlier controller has set up this partition; its auth methods, rules, roles and policies stay as they are")
		record.Add(c.started(setuprecord.Adopted))
		record.Add(earlier...)
		return nil
	})
}

func (c *controller) isKnown(record setuprecord.Record) bool {
	return record[c.started("")] || record[c.started(setuprecord.Adopted)]
}

func (c *controller) started(value string) setuprecord.Grant {
	return setuprecord.Grant{Owner: c.taskRoles.Owner, Kind: setuprecord.Started, Name: c.command(), Value: value}
}

// earlierGrants returns the grants of the settings that a controller without a record has made.
func (c *controller) earlierGrants(ctx context.Context, t traces) ([]setuprecord.Grant, error) {
	if !t.hasObjects {
		return nil, nil
	}
	ranBefore, err := c.ranBefore(ctx, t)
	if err != nil {
		return nil, err
	}
	anotherRan := t.finished() && !t.recorded
	if !ranBefore && !anotherRan {
		return nil, nil
	}

	// The setting partition can come with the upgrade, and its grants are then new.
	settings := c
	if !t.hasNamespaces() {
		settings = c.withoutPartition()
	}
	grants := settings.resources().Grants(c.taskRoles.Owner)
	if settings.linksDefaultPolicy() {
		grants = append(grants, defaultPolicyGrant)
	}

	if !ranBefore {
		// The paths are this controller's own, and a controller with a token has not written the control plane's rule.
		return slices.DeleteFunc(grants, func(g setuprecord.Grant) bool {
			return g.Owner != "" || g.Kind == setuprecord.Rule && strings.HasSuffix(g.Value, ecsstatus.CrossNamespacePolicy)
		}), nil
	}
	if t.method == nil {
		return slices.Concat(grants, c.taskRoleGrants(), c.loginGrants(nil)), nil
	}
	// Those releases stored their lists in every round, so an entry that is missing there is new. So is a path that they have not noted.
	noted := aclsetup.TrustOf(*t.method, c.taskRoles.Owner).KeepBound
	return slices.DeleteFunc(grants, func(g setuprecord.Grant) bool {
		return g.Kind == setuprecord.Path && len(noted) > 0 && !slices.Contains(noted, g.Value)
	}), nil
}

// adoptAnonymousGrant records the policy of the anonymous token if it was granted for another partition. All partitions share that token.
func (c *controller) adoptAnonymousGrant(ctx context.Context, t traces, record setuprecord.Record) error {
	policy := c.resources().AnonymousReads
	if policy == nil {
		return nil
	}
	grant := setuprecord.Grant{Kind: setuprecord.AnonymousPolicy, Name: policy.Name}
	isRecorded, err := aclsetup.AnyRecordHas(ctx, c.consul, grant)
	// A controller that has started in this partition may have created the policy, and not yet attached it.
	if isRecorded || t.hasAnonymousPolicy && !t.recorded {
		record.Add(grant)
	}
	return err
}

// ranBefore reports whether the traces are those of this controller, and not only of another ECS cluster's.
func (c *controller) ranBefore(ctx context.Context, t traces) (bool, error) {
	if t.method != nil && !aclsetup.TrustOf(*t.method, c.taskRoles.Owner).IsEmpty() {
		return true, nil
	}
	if c.logins != nil && c.logins.ServerID != "" && t.method != nil {
		// The node can be from a separate controller, which the control plane now replaces.
		return t.finished() && t.methodHas(setuprecord.ServerID, c.logins.ServerID), nil
	}
	if c.Config != nil {
		return c.hasNode(ctx)
	}

	// acl-controller has no node. A partition that was set up with a record has had no earlier one.
	if !t.finished() || t.recorded && !t.adopted {
		return false, nil
	}
	if t.method == nil || t.trustsUnrecordedPathIn(c.clusterARN) {
		return true, nil
	}
	tokens, _, err := c.consul.ACL().TokenList((&api.QueryOptions{Partition: c.partition}).WithContext(ctx))
	isOfCluster := func(token *api.ACLTokenListEntry) bool {
		return ecsstatus.LoginTask(token.AuthMethod, token.Description, c.clusterARN) != ""
	}
	return slices.ContainsFunc(tokens, isOfCluster), err
}

// traces are what controllers of one command have left in a partition.
type traces struct {
	record setuprecord.Record
	// recorded reports whether a controller with a record has started, and adopted whether it has found an earlier setup.
	recorded, adopted bool

	// method is the auth method of services, or nil.
	method *api.ACLAuthMethod
	// hasObjects reports whether any of the command's roles and policies exists.
	hasObjects                                  bool
	hasAnonymousPolicy, hasCrossNamespacePolicy bool
}

func (c *controller) readTraces(ctx context.Context, record setuprecord.Record) (t traces, err error) {
	t.record = record
	for g := range record {
		if g.Kind == setuprecord.Started && g.Name == c.command() {
			t.recorded = true
			t.adopted = t.adopted || g.Value == setuprecord.Adopted
		}
	}
	t.method, err = aclsetup.ReadMethod(ctx, c.consul, api.ACLAuthMethod{Name: aclsetup.DefaultServiceMethod, Partition: c.partition})
	if err != nil {
		return t, err
	}

	want := c.withoutPartition().resources()
	var errs [3]error
	t.hasObjects, errs[0] = aclsetup.AnyExists(ctx, c.consul, c.partition, want.Policies, want.Roles)
	t.hasAnonymousPolicy, errs[1] = aclsetup.AnyExists(ctx, c.consul, "", []api.ACLPolicy{c.anonymousPolicy()}, nil)
	t.hasCrossNamespacePolicy, errs[2] = aclsetup.AnyExists(ctx, c.consul, c.partition,
		[]api.ACLPolicy{aclsetup.CrossNamespacePolicy(c.partition)}, nil)
	return t, errors.Join(errs[:]...)
}

func (t traces) methodHas(kind setuprecord.Kind, value string) bool {
	return t.method != nil && aclsetup.GrantsIn(*t.method, "")[setuprecord.Grant{Kind: kind, Name: t.method.Name, Value: value}]
}

// finished reports whether a controller's setup has reached its last steps.
func (t traces) finished() bool {
	switch {
	case t.methodHas(setuprecord.Path, aclsetup.PlaceholderRole):
		return false
	case t.hasAnonymousPolicy:
		return true
	}
	// lictor setup reads this tag too, but with a namespace rule and without the policy.
	return t.methodHas(setuprecord.Tag, aclsetup.TagNamespace) && (len(t.method.NamespaceRules) == 0 || t.hasCrossNamespacePolicy)
}

// hasNamespaces reports whether the setup was made with a partition.
func (t traces) hasNamespaces() bool {
	return t.hasCrossNamespacePolicy || t.methodHas(setuprecord.NamespaceRule, "")
}

// trustsUnrecordedPathIn reports whether the auth method trusts roles in an ECS cluster's account that no recorded controller has added.
func (t traces) trustsUnrecordedPathIn(clusterARN string) bool {
	account := strings.TrimSuffix(pathARN(clusterARN, ""), "*")
	return aclsetup.GrantsIn(*t.method, "").Contains(func(stored setuprecord.Grant) bool {
		isSame := func(g setuprecord.Grant) bool { return g.Kind == stored.Kind && g.Value == stored.Value }
		return stored.Kind == setuprecord.Path && strings.HasPrefix(stored.Value, account) && !t.record.Contains(isSame)
	})
}
