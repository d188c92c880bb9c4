package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/catalog"
)

func init() {
	register(commands{62: CoordinateSet{}})
}

// CoordinateSet stores the network coordinate of a node, if the node exists.
type CoordinateSet struct{ Coordinate catalog.Coordinate }

// Apply implements Command.
func (c CoordinateSet) Apply(tx *state.Tx) error { return tx.PutCoordinate(c.Coordinate) }
