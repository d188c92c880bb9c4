package catalogapi

import (
	"context"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Usage is the number of nodes and services, in total and by partition and namespace. Its JSON is the API's.
type Usage struct {
	Nodes                    int
	Services                 int // names
	ServiceInstances         int
	ConnectServiceInstances  map[string]int // by kind
	BillableServiceInstances int            // of applications

	PartitionNamespaceServices                 byScope[int]
	PartitionNamespaceServiceInstances         byScope[int]
	PartitionNamespaceBillableServiceInstances byScope[int]
	PartitionNamespaceConnectServiceInstances  byScope[map[string]int]
}

// byScope is something of each namespace, by partition.
type byScope[V any] map[string]map[string]V

// Usage returns the number of objects in the catalog. It needs operator:read.
func (e *Catalog) Usage(ctx context.Context, caller acl.Caller, r operation.Read) (*Usage, operation.Meta, error) {
	r.MinIndex = 0
	var out *Usage
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, _ memdb.WatchSet) (uint64, error) {
		if err := caller.Require(tenancy.Default, acl.OperatorRead, ""); err != nil {
			return 0, err
		}
		rows, err := tx.Usage()
		out = sumUsage(rows)
		return tx.LastIndex(state.TableNodes, state.TableInstances), err
	})
	return out, meta, err
}

func sumUsage(rows []*catalog.Usage) *Usage {
	u := &Usage{
		ConnectServiceInstances:                    map[string]int{},
		PartitionNamespaceServices:                 byScope[int]{},
		PartitionNamespaceServiceInstances:         byScope[int]{},
		PartitionNamespaceBillableServiceInstances: byScope[int]{},
		PartitionNamespaceConnectServiceInstances:  byScope[map[string]int]{},
	}
	for _, kind := range catalog.MeshKinds() {
		u.ConnectServiceInstances[kind] = 0
	}
	for _, row := range rows {
		u.Nodes += row.Nodes
		u.Services += row.Services
		u.ServiceInstances += row.Instances
		u.BillableServiceInstances += row.Billable
		kinds := map[string]int{}
		for _, kind := range catalog.MeshKinds() {
			kinds[kind] = row.Connect[kind]
			u.ConnectServiceInstances[kind] += row.Connect[kind]
		}
		u.PartitionNamespaceServices.set(row.Scope, row.Services)
		u.PartitionNamespaceServiceInstances.set(row.Scope, row.Instances)
		u.PartitionNamespaceBillableServiceInstances.set(row.Scope, row.Billable)
		u.PartitionNamespaceConnectServiceInstances.set(row.Scope, kinds)
	}
	return u
}

func (m byScope[V]) set(s tenancy.Scope, v V) {
	if m[s.Partition] == nil {
		m[s.Partition] = map[string]V{}
	}
	m[s.Partition][s.Namespace] = v
}
