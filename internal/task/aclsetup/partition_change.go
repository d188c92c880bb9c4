package aclsetup

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// PlanNamespaces returns the changes that turn the objects of before, which are for the default partition without namespaces, into
// those of r. Policies and namespace rules that an operator has written stay.
//
// It plans nothing once a controller with a management token has run with the partition. Those never add the namespace rule, so the
// setting is not new, and the rule would change the identity of tasks at a move to the control plane.
func (r Resources) PlanNamespaces(ctx context.Context, client *api.Client, before Resources) ([]Change, error) {
	p := &planner{client: client}
	opts := queryOptions(ctx, tenancy.DefaultName, "")
	ns, _, err := client.Namespaces().Read(tenancy.DefaultName, opts)
	if err != nil {
		return nil, fmt.Errorf("failed to read the default namespace: %w", err)
	}
	if ns == nil || readsAcross(ns) {
		return nil, nil
	}
	for _, want := range r.Policies {
		have, _, err := client.ACL().PolicyReadByName(want.Name, opts)
		if err != nil && !IsMissing(err) {
			return nil, fmt.Errorf("failed to read policy %q: %w", want.Name, err)
		}
		unedited := func(old api.ACLPolicy) bool { return old.Name == have.Name && old.Rules == have.Rules }
		if have != nil && slices.ContainsFunc(before.Policies, unedited) {
			if err := p.policy(ctx, want); err != nil {
				return nil, err
			}
		}
	}
	for _, want := range r.Methods {
		have, err := p.readMethod(ctx, want)
		if err != nil {
			return nil, err
		}
		if have == nil {
			continue
		}
		p.updateMethod(want, have, func(m api.ACLAuthMethod) api.ACLAuthMethod {
			if len(m.NamespaceRules) == 0 {
				m.NamespaceRules = want.NamespaceRules
			}
			return m
		})
	}
	return p.list, nil
}

// PlanePartitions are the admin partitions in which the control plane admits tasks.
type PlanePartitions []string

// Plan returns the changes that remove its trust by tags and by list, its weaker roles and its paths from all other partitions.
func (names PlanePartitions) Plan(ctx context.Context, client *api.Client) ([]Change, error) {
	p := &planner{client: client}
	partitions, _, err := client.Partitions().List(ctx, consistentRead(ctx))
	if err != nil {
		return nil, fmt.Errorf("failed to list partitions: %w", err)
	}
	var last []Change // which fail while they wait for tasks
	for _, partition := range partitions {
		if partition.DeletedAt != nil || slices.Contains(names, partition.Name) {
			continue
		}
		want := api.ACLAuthMethod{Name: DefaultServiceMethod, Partition: partition.Name}
		have, err := p.readMethod(ctx, want)
		if err != nil {
			return nil, err
		}
		if have == nil {
			continue
		}
		edit := func(m api.ACLAuthMethod) api.ACLAuthMethod {
			return Logins{Owner: moduleOwner}.withWeakerRoles(strictnessOf(m).WeakerRoles, TaskRoles{Owner: moduleOwner}.store(m))
		}
		// The record changes first. After the edit, a plan could not tell these grants from those that an admin has removed.
		if grants := withdrawn(*have, edit(*have), moduleOwner); len(grants) > 0 {
			p.add(Update, "policy", setuprecord.PolicyName(partition.Name), nil, func(ctx context.Context) error {
				return Forget(ctx, client, partition.Name, grants)
			})
		}
		p.updateMethod(want, have, edit)

		removal, err := planPathRemoval(ctx, client, partition.Name, have)
		if err != nil {
			return nil, err
		}
		last = append(last, removal...)
	}
	return append(p.list, last...), nil
}

// planPathRemoval plans the end of the control plane's paths in a partition. Those that an admin has removed stay in the record.
func planPathRemoval(ctx context.Context, client *api.Client, partition string, have *api.ACLAuthMethod) ([]Change, error) {
	record, err := ReadRecord(ctx, client, partition)
	if err != nil {
		return nil, err
	}
	paths := &FormerPaths{Partition: partition, Owner: moduleOwner, Log: slog.New(slog.DiscardHandler)} // the caller logs the change
	own := filter(record.Sorted(), func(g grant) bool { return g.Kind == setuprecord.Path && g.Owner == moduleOwner })
	removed := filter(own, func(g grant) bool { return !trusts(have, g.Value) })
	if len(removed) == len(own) && !record.Contains(paths.isFormer) {
		return nil, nil
	}
	return []Change{{
		Action: Update, Kind: "auth method", Name: have.Name, Details: []string{"ends the trust in the paths of the partition " + partition},
		do: func(ctx context.Context) error { return paths.Remove(ctx, client, removed) },
	}}, nil
}
