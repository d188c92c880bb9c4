package catalogapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Coordinates are the operations on network coordinates. Coordinates measured by gossip take precedence over stored
// coordinates.
type Coordinates struct {
	*operation.Backend
	FromGossip func() []gossip.NodeCoordinate // of all members, sorted by name
}

// List returns the coordinates of a partition's nodes, filtered by node:read, by name.
func (e *Coordinates) List(ctx context.Context, caller acl.Caller, s tenancy.Scope, r operation.Read) ([]gossip.NodeCoordinate, operation.Meta, error) {
	var out []gossip.NodeCoordinate
	hidden := false
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		all, err := coordinatesByNode(tx, ws, s.Partition, e.FromGossip())
		out, hidden = []gossip.NodeCoordinate{}, false
		for _, c := range all {
			if caller.Allowed(s.PartitionRoot(), acl.NodeRead, c.Node) {
				out = append(out, c)
			} else {
				hidden = true
			}
		}
		return tx.LastIndex(state.TableCoordinates), err
	})
	meta.FilteredByACLs = hidden && !caller.Anonymous()
	return out, meta, err
}

// Set stores the coordinate of a node, which may not exist yet. It needs node:write.
func (e *Coordinates) Set(ctx context.Context, caller acl.Caller, c catalog.Coordinate) error {
	if err := caller.Require(c.PartitionRoot(), acl.NodeWrite, c.Node); err != nil {
		return err
	}
	if c.Node == "" {
		return errs.New(errs.Invalid, "Missing node name")
	}
	if err := c.Validate(); err != nil {
		return err
	}
	_, err := e.Raft.Propose(ctx, fsm.CoordinateSet{Coordinate: c})
	return err
}

// coordinatesByNode returns the coordinates of a partition's nodes, by name: measured coordinates, and stored ones for all other
// nodes.
func coordinatesByNode(tx *state.Tx, ws memdb.WatchSet, partition string, measured []gossip.NodeCoordinate) ([]gossip.NodeCoordinate, error) {
	stored, err := tx.Coordinates(ws, partition)
	if err != nil {
		return nil, err
	}
	var out []gossip.NodeCoordinate
	known := map[string]bool{}
	for _, c := range measured {
		if c.Partition == partition {
			out = append(out, c)
			known[strings.ToLower(c.Node)] = true
		}
	}
	for _, c := range stored {
		if !known[strings.ToLower(c.Node)] {
			out = append(out, gossip.NodeCoordinate{Node: c.Node, Segment: c.Segment, Partition: c.Partition,
				Coord: &gossip.Coordinate{Vec: c.Vec, Error: c.Error, Adjustment: c.Adjustment, Height: c.Height}})
		}
	}
	slices.SortStableFunc(out, func(a, b gossip.NodeCoordinate) int { return cmp.Compare(a.Node, b.Node) })
	return out, nil
}
