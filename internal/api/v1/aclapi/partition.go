package aclapi

import (
	"context"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Partitions are the operations on admin partitions. The permission is operator, and only rules of the default
// partition can grant operator.
type Partitions struct{ *operation.Backend }

// Set creates or replaces a partition; a new one gets a default namespace. name is the name in the URL, or "". The
// permission is operator:write.
func (e *Partitions) Set(ctx context.Context, caller acl.Caller, name string, p tenancy.Partition, cas *uint64) (*tenancy.Partition, error) {
	if err := caller.Require(tenancy.Default, acl.OperatorWrite, ""); err != nil {
		return nil, err
	}
	if p.Name == "" {
		p.Name = name
	}
	p.Name, p.DeletedAt = strings.ToLower(p.Name), nil
	if name != "" && !strings.EqualFold(name, p.Name) {
		return nil, errs.New(errs.Invalid, "Partition name in URL and payload do not match")
	}
	if err := tenancy.ValidatePartition(p.Name); err != nil {
		return nil, err
	}
	s := tenancy.Scope{Partition: p.Name, Namespace: tenancy.DefaultName}
	stored := func(tx *state.Tx) (*tenancy.Partition, error) { return tx.Partition(nil, p.Name) }
	if err := operation.ProposeIf(ctx, e.Raft, fsm.PartitionSet{Partition: p, Management: managementPolicy(s)}, cas, stored); err != nil {
		return nil, err
	}
	return stored(e.Store.Read())
}

// Delete marks a partition and its namespaces for deletion, like Namespaces.Delete. The permission is operator:write.
func (e *Partitions) Delete(ctx context.Context, caller acl.Caller, name string, cas *uint64) error {
	if err := caller.Require(tenancy.Default, acl.OperatorWrite, ""); err != nil {
		return err
	}
	stored := func(tx *state.Tx) (*tenancy.Partition, error) { return tx.Partition(nil, strings.ToLower(name)) }
	return operation.ProposeIf(ctx, e.Raft, fsm.PartitionDelete{Name: strings.ToLower(name), Now: e.Time().UTC()}, cas, stored)
}

// Read returns a partition. The permission is operator:read; every token may read the own partition. An unknown
// partition is errs.NotFound.
func (e *Partitions) Read(ctx context.Context, caller acl.Caller, name string, r operation.Read) (*tenancy.Partition, operation.Meta, error) {
	name = strings.ToLower(name)
	var out *tenancy.Partition
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		err := caller.Require(tenancy.Default, acl.OperatorRead, "")
		own := caller.Token != nil && !caller.Anonymous() && caller.Token.Partition == name
		if err != nil && !own {
			return 0, err
		}
		out, err = tx.Partition(ws, name)
		if err == nil && out == nil {
			err = errs.New(errs.NotFound, "Partition not found")
		}
		return tx.LastIndex(state.TablePartitions), err
	})
	return out, meta, err
}

// List returns all partitions sorted by name. It needs operator:read.
func (e *Partitions) List(ctx context.Context, caller acl.Caller, r operation.Read) ([]*tenancy.Partition, operation.Meta, error) {
	var out []*tenancy.Partition
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		err := caller.Require(tenancy.Default, acl.OperatorRead, "")
		if err != nil {
			return 0, err
		}
		out, err = tx.Partitions(ws)
		return tx.LastIndex(state.TablePartitions), err
	})
	return out, meta, err
}
