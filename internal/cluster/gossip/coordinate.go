package gossip

import (
	"github.com/hashicorp/serf/coordinate"
)

// Coordinate is a network coordinate for estimating round trip times, in seconds.
type Coordinate struct {
	Vec        []float64
	Error      float64
	Adjustment float64
	Height     float64
}

// NodeCoordinate is the coordinate of a member.
type NodeCoordinate struct {
	Node      string
	Segment   string
	Partition string
	Coord     *Coordinate
}

// Coordinates returns the coordinates of all alive members measured by this agent, sorted by name.
func (g *Gossip) Coordinates() []NodeCoordinate {
	members := g.Members()
	out := make([]NodeCoordinate, 0, len(members))
	for _, m := range members {
		if m.Status != Alive {
			continue
		}
		if c, ok := g.Coordinate(m.Name); ok {
			out = append(out, NodeCoordinate{Node: m.Name, Segment: m.Segment, Partition: m.Partition, Coord: c})
		}
	}
	return out
}

// Coordinate returns the coordinate of a member, if measured by this agent.
func (g *Gossip) Coordinate(name string) (*Coordinate, bool) {
	if g.cfg.NoCoordinates {
		return nil, false
	}
	if name == g.cfg.NodeName {
		c, err := g.serf.GetCoordinate()
		return newCoordinate(c), err == nil
	}
	c, ok := g.serf.GetCachedCoordinate(name)
	return newCoordinate(c), ok
}

func newCoordinate(c *coordinate.Coordinate) *Coordinate {
	if c == nil {
		return nil
	}
	return &Coordinate{Vec: c.Vec, Error: c.Error, Adjustment: c.Adjustment, Height: c.Height}
}
