package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

var defaultPolicyGrant = setuprecord.Grant{Kind: setuprecord.DefaultPolicy, Name: ecsstatus.CrossNamespacePolicy}

// linksDefaultPolicy reports whether c makes defaultPolicyGrant. The embedded controller has a binding rule instead.
func (c *controller) linksDefaultPolicy() bool { return c.partition != "" && c.logins == nil }

// ensureNamespaces creates the namespaces in the tags of running tasks, once each. Tags are used only with partitions.
func (c *controller) ensureNamespaces(ctx context.Context, have []string) error {
	if c.partition == "" {
		return nil
	}
	record, err := c.openRecord(ctx)
	if err != nil {
		return err
	}

	var failed []error
	var recorded []string
	for _, name := range have {
		failed = append(failed, c.ensureGatewayRole(ctx, name, record))
		if grant, _ := setuprecord.OfNamespace(name); record[grant] {
			recorded = append(recorded, name)
		}
	}
	failed = append(failed, c.createNamespaces(ctx, recorded, func(name string) error {
		return c.withRecord(ctx, func(ctx context.Context, record setuprecord.Record) error {
			grant, _ := setuprecord.OfNamespace(name)
			if !slices.Contains(have, name) {
				if record[grant] {
					return errors.New(setuprecord.NamespaceDeleted(c.partition, name))
				}
				if err := c.createNamespace(ctx, name, record); err != nil {
					return err
				}
			}
			return c.record(ctx, record, nil, []setuprecord.Grant{grant})
		})
	}))

	if c.linksDefaultPolicy() && !record[defaultPolicyGrant] {
		failed = append(failed, c.withRecord(ctx, c.linkDefaultPolicy))
	}
	return errors.Join(failed...)
}

func (c *controller) linkDefaultPolicy(ctx context.Context, record setuprecord.Record) error {
	if record[defaultPolicyGrant] {
		return nil
	}
	if err := aclsetup.LinkCrossNamespacePolicy(ctx, c.consul, c.partition); err != nil {
		return err
	}
	return c.record(ctx, record, nil, []setuprecord.Grant{defaultPolicyGrant})
}

// createNamespace creates a namespace with a policy for reading the services of other namespaces, unless an admin has deleted that.
func (c *controller) createNamespace(ctx context.Context, name string, record setuprecord.Record) error {
	policy := setuprecord.Grant{Kind: setuprecord.Policy, Name: ecsstatus.CrossNamespacePolicy}
	inPlace, err := aclsetup.InPlace(ctx, c.consul, c.partition, []setuprecord.Grant{policy})
	if err != nil {
		return err
	}
	ns := &api.Namespace{Name: name, Partition: c.partition}
	if inPlace[policy] || !record[policy] {
		ns.ACLs = &api.NamespaceACLConfig{PolicyDefaults: []api.ACLLink{{Name: policy.Name}}}
	}
	if _, _, err := c.consul.Namespaces().Create(ns, (&api.WriteOptions{Partition: c.partition}).WithContext(ctx)); err != nil {
		return err
	}
	return c.ensureGatewayRole(ctx, name, record)
}

// ensureGatewayRole creates the role for terminating gateways in a namespace. A login grants only roles in the
// namespace of the token, and a terminating gateway needs service:write and intentions:read for its linked services.
// Operators add these permissions to the role. Other gateways only read services, which the policy
// cross-namespace-read permits.
func (c *controller) ensureGatewayRole(ctx context.Context, namespace string, record setuprecord.Record) error {
	_, grant := setuprecord.OfNamespace(namespace)
	if c.Config == nil || namespace == tenancy.DefaultName || record[grant] {
		return nil
	}
	role := c.gatewayRoles()[slices.IndexFunc(c.gateways(), func(g gatewayKind) bool { return g.kind == terminatingGateway })]
	role.Namespace = namespace
	plan, err := aclsetup.Resources{Roles: []api.ACLRole{role}, KeepPolicies: true}.Plan(ctx, c.consul)
	if err == nil {
		err = c.apply(ctx, plan)
	}
	if err != nil {
		return fmt.Errorf("failed to set up the ACL role for terminating gateways in namespace %q: %w", namespace, err)
	}
	return c.record(ctx, record, nil, []setuprecord.Grant{grant})
}
