package catalogapi

import (
	"cmp"
	"math"
	"slices"

	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// sortByDistance sorts rows by the distance of their nodes to f.Near: first rows of f.Near itself, then nodes with a known
// distance. Rows at equal or unknown distance keep their order.
func sortByDistance[R any](e *Catalog, f *Find, rows []R, node func(R) string) {
	if f.Near == "" || len(rows) < 2 || f.IsImported() { // coordinates of other clusters cannot be compared
		return
	}
	var here, elsewhere *gossip.Coordinate // coordinate of f.Near, in this partition and in others
	at := map[string]*gossip.Coordinate{}
	var measured []gossip.NodeCoordinate
	if e.Coordinates != nil {
		measured = e.Coordinates()
	}
	if stored, err := coordinatesByNode(e.Store.Read(), nil, f.Partition, nil); err == nil {
		measured = append(stored, measured...) // measured coordinates come last, so they replace stored ones
	}
	for _, c := range measured {
		isNear := tenancy.SameName(c.Node, f.Near) && f.mayNear(c.Partition)
		if c.Partition == f.Partition {
			at[tenancy.Fold(c.Node)] = c.Coord
			if isNear {
				here = c.Coord
			}
		} else if isNear {
			elsewhere = c.Coord
		}
	}
	from := cmp.Or(here, elsewhere)
	own := f.mayNear(f.Partition)
	distance := func(row R) float64 {
		if own && tenancy.SameName(node(row), f.Near) {
			return -1
		}
		return roundTrip(from, at[tenancy.Fold(node(row))])
	}
	slices.SortStableFunc(rows, func(a, b R) int { return cmp.Compare(distance(a), distance(b)) })
}

// roundTrip returns the estimated round-trip time in seconds between two coordinates. It is infinite if a coordinate is
// unknown.
func roundTrip(a, b *gossip.Coordinate) float64 {
	if a == nil || b == nil || len(a.Vec) != len(b.Vec) {
		return math.Inf(1)
	}
	if a == b {
		return 0
	}
	sum := 0.0
	for i := range a.Vec {
		d := a.Vec[i] - b.Vec[i]
		sum += d * d
	}
	distance := math.Sqrt(sum) + a.Height + b.Height
	if adjusted := distance + a.Adjustment + b.Adjustment; adjusted > 0 {
		return adjusted
	}
	return distance
}
