package aclsetup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ReadRecord returns what controllers have granted in a partition. It is empty if none has started.
func ReadRecord(ctx context.Context, client *api.Client, partition string) (setuprecord.Record, error) {
	policy, err := readRecordPolicy(ctx, client, partition)
	if err != nil {
		return nil, err
	}
	return setuprecord.Parse(policy.Rules), nil
}

// readRecord lets lictor setup see what an admin has removed of a controller's setup. The admin of a partition may not read the record.
func (p *planner) readRecord(ctx context.Context) (err error) {
	if p.want.ServiceMethod == "" {
		return nil
	}
	p.want.record, err = ReadRecord(ctx, p.client, p.want.Methods[0].Partition)
	if hasStatus(err, http.StatusForbidden) {
		return nil
	}
	return err
}

// ErrRecordChanged means that a plan is outdated, since a snapshot was restored or another controller was faster.
var ErrRecordChanged = errors.New("the record of the setup has changed since the plan")

type recordKey struct{}

type plannedRecord struct {
	partition string
	record    setuprecord.Record
	matters   func(grant) bool
}

// WithRecord makes the changes of a plan fail with ErrRecordChanged unless the grants that matter are still those of a record.
//
// A change reads its object, then checks the record, and then writes with check-and-set. So a restore fails either the check or the
// write, and nothing that the snapshot records as granted, and that an admin has since removed, is granted again.
func WithRecord(ctx context.Context, partition string, record setuprecord.Record, matters func(grant) bool) context.Context {
	return context.WithValue(ctx, recordKey{}, plannedRecord{partition, record, matters})
}

func checkRecord(ctx context.Context, client *api.Client) error {
	planned, ok := ctx.Value(recordKey{}).(plannedRecord)
	if !ok {
		return nil
	}
	now, err := ReadRecord(ctx, client, planned.partition)
	if err == nil && !slices.Equal(filter(now.Sorted(), planned.matters), filter(planned.record.Sorted(), planned.matters)) {
		return ErrRecordChanged
	}
	return err
}

// readRecordPolicy returns the policy with a partition's record. It has no ID if it is not stored yet.
func readRecordPolicy(ctx context.Context, client *api.Client, partition string) (*api.ACLPolicy, error) {
	policy := &api.ACLPolicy{Name: setuprecord.PolicyName(partition), Description: setuprecord.Description}
	if partition != "" { // Servers without partitions reject the parameter.
		policy.Partition = tenancy.DefaultName
	}
	stored, _, err := client.ACL().PolicyReadByName(policy.Name, queryOptions(ctx, policy.Partition, ""))
	if err != nil && !IsMissing(err) {
		return nil, fmt.Errorf("failed to read policy %q: %w", policy.Name, err)
	}
	if stored != nil {
		policy.ID = stored.ID
		policy.Rules = stored.Rules
		policy.ModifyIndex = stored.ModifyIndex
	}
	return policy, nil
}

// UpdateRecord edits the record of a partition with check-and-set, and returns the result. It calls edit again if another process was
// first, and writes nothing if edit changes nothing.
func UpdateRecord(
	ctx context.Context, client *api.Client, partition string, edit func(setuprecord.Record) error,
) (setuprecord.Record, error) {
	for attempt := 1; ; attempt++ {
		policy, err := readRecordPolicy(ctx, client, partition)
		if err != nil {
			return nil, err
		}
		before := setuprecord.Parse(policy.Rules)
		record := maps.Clone(before)
		if err := edit(record); err != nil {
			return nil, err
		}
		if maps.Equal(record, before) {
			return record, nil
		}

		policy.Rules = record.Rules()
		conflict, err := writeRecordPolicy(ctx, client, policy)
		if err == nil {
			return record, nil
		}
		if !conflict || attempt == maxRewrites {
			return nil, fmt.Errorf("failed to write policy %q: %w", policy.Name, err)
		}
	}
}

func writeRecordPolicy(ctx context.Context, client *api.Client, policy *api.ACLPolicy) (conflict bool, err error) {
	var status api.StatusError
	if policy.ID == "" {
		_, _, err = client.ACL().PolicyCreate(policy, writeOptions(ctx, policy.Partition, ""))
		// A name that is taken has no status of its own.
		return errors.As(err, &status) && status.Code != http.StatusForbidden, err
	}
	_, _, err = client.ACL().PolicyUpdate(policy, writeOptions(apiclient.WithCAS(ctx, policy.ModifyIndex), policy.Partition, ""))
	return isConflict(err), err
}

// withdrawn returns the grants of some owners that an edit takes out of an auth method. What an admin has removed is not among them.
func withdrawn(before, after api.ACLAuthMethod, owners ...string) setuprecord.Record {
	grants := setuprecord.Record{}
	for _, owner := range owners {
		kept := GrantsIn(after, owner)
		for g := range GrantsIn(before, owner) {
			if g.Owner == owner && !kept[g] {
				grants.Add(g)
			}
		}
	}
	return grants
}

// Forget removes grants from the record of a partition, so that a controller whose settings have them makes them again.
func Forget(ctx context.Context, client *api.Client, partition string, grants setuprecord.Record) error {
	_, err := UpdateRecord(ctx, client, partition, func(record setuprecord.Record) error {
		record.Forget(func(g grant) bool { return grants[g] })
		return nil
	})
	return err
}

// AnyRecordHas reports whether the record of some partition has a grant.
func AnyRecordHas(ctx context.Context, client *api.Client, g grant) (bool, error) {
	policies, _, err := client.ACL().PolicyList(consistentRead(ctx))
	if err != nil {
		return false, fmt.Errorf("failed to list policies: %w", err)
	}
	for _, policy := range policies {
		if !setuprecord.IsPolicy(policy.Name) {
			continue
		}
		stored, _, err := client.ACL().PolicyRead(policy.ID, consistentRead(ctx))
		if err != nil {
			return false, fmt.Errorf("failed to read policy %q: %w", policy.Name, err)
		}
		if stored != nil && setuprecord.Parse(stored.Rules)[g] {
			return true, nil
		}
	}
	return false, nil
}
