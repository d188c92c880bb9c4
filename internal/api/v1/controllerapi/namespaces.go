package controllerapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const maxNamespaces = 256 // that one controller has created

// readyNamespaces returns the namespaces for which CreateNamespace has nothing to do.
func (c Cluster) readyNamespaces(tx *state.Tx) ([]string, error) {
	_, record, err := c.record(tx)
	if err != nil {
		return nil, err
	}
	all, err := tx.Namespaces(nil, c.Partition)
	names := []string{}
	for _, n := range all {
		namespace, role := setuprecord.OfNamespace(n.Name)
		if record[namespace] && record[role] && n.DeletedAt == nil {
			names = append(names, n.Name)
		}
	}
	return names, err
}

// CreateNamespace creates a namespace with the default policy ecsstatus.CrossNamespacePolicy, and in it the empty role for
// terminating gateways. What exists is not changed, and what an admin has deleted since an earlier call stays deleted.
func (a *API) CreateNamespace(ctx context.Context, caller acl.Caller, c Cluster, name string) error {
	if err := a.authorize(caller, c); err != nil {
		return err
	}
	name = strings.ToLower(name)
	if err := tenancy.ValidateNamespace(name); err != nil {
		return err
	}
	a.creating.Lock()
	defer a.creating.Unlock()
	tx, server := a.Store.Read(), acl.Caller{Authorizer: acl.AllowAll()}
	_, record, err := c.record(tx)
	if err != nil {
		return err
	}
	namespaceGrant, roleGrant := setuprecord.OfNamespace(name)
	if record[namespaceGrant] && tx.CheckScope(c.in(name)) != nil {
		return errs.New(errs.Invalid, setuprecord.NamespaceDeleted(c.Partition, name))
	}

	n, err := c.newNamespace(tx, name)
	if n != nil {
		_, err = a.Namespaces.Set(ctx, server, "", *n, new(uint64))
	}
	if err != nil {
		return err
	}
	role, err := tx.RoleByName(nil, c.in(name), ecsstatus.TerminatingGatewayRole)
	if err == nil && role == nil && !record[roleGrant] {
		_, err = a.Roles.Create(ctx, server, acl.Role{
			Name: ecsstatus.TerminatingGatewayRole, Description: "Tasks on ECS that are Terminating gateways", Scope: c.in(name),
		})
	}
	if err != nil {
		return err
	}
	return a.addToRecord(ctx, c, namespaceGrant, roleGrant)
}

// record returns what controllers have granted in the partition, and the policy for it, which may not be stored yet.
func (c Cluster) record(tx *state.Tx) (acl.Policy, setuprecord.Record, error) {
	name := setuprecord.PolicyName(c.Partition)
	stored, err := tx.PolicyByName(nil, tenancy.Default, name)
	if stored == nil {
		return acl.Policy{Name: name, Description: setuprecord.Description, Scope: tenancy.Default}, setuprecord.Record{}, err
	}
	return *stored, setuprecord.Parse(stored.Rules), err
}

func (a *API) addToRecord(ctx context.Context, c Cluster, grants ...setuprecord.Grant) error {
	_, err := operation.RetryOnConflict(func() (*acl.Policy, error) {
		policy, record, err := c.record(a.Store.Read())
		if err != nil {
			return nil, err
		}
		recorded := len(record)
		record.Add(grants...)
		if len(record) == recorded {
			return &policy, nil
		}

		policy.ID = cmp.Or(policy.ID, uuid.New())
		policy.Rules = record.Rules()
		if _, err := policy.Validate(); err != nil {
			return nil, fmt.Errorf("policy %s: %w", policy.Name, err)
		}
		policy.SetHash()
		_, err = a.Raft.Propose(ctx, fsm.PolicySet{Policy: policy, IfIndex: policy.ModifyIndex})
		return &policy, err
	})
	return err
}

// newNamespace returns the namespace to create, or nil if it exists.
func (c Cluster) newNamespace(tx *state.Tx, name string) (*tenancy.Namespace, error) {
	policy, err := tx.PolicyByName(nil, c.in(tenancy.DefaultName), ecsstatus.CrossNamespacePolicy)
	if err != nil {
		return nil, err
	}
	if policy == nil {
		return nil, errs.Errorf(errs.Invalid, "the partition is not set up for namespaces, since it lacks the policy %s: "+
			"add partition = %q to the entry of this ECS cluster in controllers", ecsstatus.CrossNamespacePolicy, c.Partition)
	}
	all, err := tx.Namespaces(nil, c.Partition)
	if err != nil || slices.ContainsFunc(all, func(n *tenancy.Namespace) bool { return n.Name == name }) {
		return nil, err
	}
	description, created := "Created by the controller of "+c.ARN, 0
	for _, n := range all {
		if n.Description == description {
			created++
		}
	}
	if created >= maxNamespaces {
		return nil, errs.Errorf(errs.Invalid, "this controller has created %d namespaces, the maximum: an admin can create more", created)
	}
	return &tenancy.Namespace{
		Name: name, Partition: c.Partition, Description: description,
		ACLs: &tenancy.NamespaceACLs{PolicyDefaults: []tenancy.Link{{ID: policy.ID}}},
	}, nil
}
