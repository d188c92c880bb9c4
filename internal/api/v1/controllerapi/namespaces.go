package controllerapi

import (
	"context"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const maxNamespaces = 256 // that one controller has created

// readyNamespaces returns the namespaces for which CreateNamespace has nothing to do.
func (c Cluster) readyNamespaces(tx *state.Tx) ([]string, error) {
	all, err := tx.Namespaces(nil, c.Partition)
	names := []string{}
	for _, n := range all {
		role, err := tx.RoleByName(nil, n.Scope(), ecsstatus.TerminatingGatewayRole)
		if err != nil {
			return nil, err
		}
		if role != nil && n.DeletedAt == nil {
			names = append(names, n.Name)
		}
	}
	return names, err
}

// CreateNamespace creates a namespace with the default policy ecsstatus.CrossNamespacePolicy, and in it the empty role for
// terminating gateways. What exists is not changed.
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
	n, err := c.newNamespace(tx, name)
	if n != nil {
		_, err = a.Namespaces.Set(ctx, server, "", *n, new(uint64))
	}
	if err != nil {
		return err
	}
	if role, err := tx.RoleByName(nil, c.in(name), ecsstatus.TerminatingGatewayRole); role != nil || err != nil {
		return err
	}
	_, err = a.Roles.Create(ctx, server, acl.Role{
		Name: ecsstatus.TerminatingGatewayRole, Description: "Tasks on ECS that are Terminating gateways", Scope: c.in(name),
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
