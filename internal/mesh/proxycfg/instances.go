package proxycfg

import "time"

// retentionTime is how long lost instances are kept after servers were rebuilt. In large clusters, agents synchronize
// only every few minutes.
const retentionTime = 10 * time.Minute

// RetainedInstances keeps the instances of an upstream when servers are rebuilt. The zero value is empty.
type RetainedInstances[E any] struct {
	Now func() time.Time // nil means time.Now

	known        []E
	index        uint64    // index of the response with known
	missingSince time.Time // when a lower index without instances was first seen; otherwise zero
}

// Update returns the current instances after a response with an index. hidden means that the proxy's token may not read
// all instances. Rebuilt servers have a lower index, and no instances until the agents have registered them again:
// until then, and at most for retentionTime, the known instances stay. Instances hidden from the token also lower the
// index, but are reported by hidden.
func (i *RetainedInstances[E]) Update(found []E, index uint64, hidden bool) []E {
	now := time.Now
	if i.Now != nil {
		now = i.Now
	}
	rebuilt := len(found) == 0 && index < i.index && !hidden
	switch {
	case rebuilt && i.missingSince.IsZero():
		i.missingSince = now()
	case !rebuilt || now().Sub(i.missingSince) > retentionTime:
		i.known, i.index, i.missingSince = found, index, time.Time{}
	}
	return i.known
}
