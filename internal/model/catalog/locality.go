package catalog

// Locality is where an instance runs. It is empty if unknown.
type Locality struct{ Region, Zone string }

// Distances between localities.
const (
	SameZone = iota
	SameRegion
	Remote // in another region, or unknown
	Distances
)

// Distance returns how far to is from l.
func (l Locality) Distance(to Locality) int {
	switch {
	case l.Zone != "" && l == to:
		return SameZone
	case l.Region != "" && l.Region == to.Region:
		return SameRegion
	}
	return Remote
}
