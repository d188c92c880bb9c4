package catalog

import (
	"math"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// dimensions is how many numbers the vector of a coordinate has.
const dimensions = 8

// Coordinate is a stored network coordinate, in seconds, for nodes outside gossip. For gossip members, agents use
// measured coordinates.
type Coordinate struct {
	Node    string
	Segment string
	Vec     []float64
	tenancy.Scope

	Error, Adjustment, Height float64

	CreateIndex, ModifyIndex uint64
}

// Validate returns errs.Invalid for a coordinate without a valid distance to others.
func (c *Coordinate) Validate() error {
	wrong := len(c.Vec) != dimensions
	for _, x := range append([]float64{c.Error, c.Adjustment, c.Height}, c.Vec...) {
		wrong = wrong || math.IsNaN(x) || math.IsInf(x, 0)
	}
	if wrong {
		return errs.New(errs.Invalid, "incompatible coordinate")
	}
	return nil
}
