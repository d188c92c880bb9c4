package ca

import "slices"

// Revocations are the revoked leaves of a cluster in the form for proxies, without names. They are immutable; nil has none.
type Revocations struct {
	Index uint64   `json:",omitempty"` // of the last change
	Tasks []uint64 `json:",omitempty"` // by TaskKey, sorted
	// Services has the lowest valid generation by ServiceKey.
	Services map[uint64]uint64 `json:",omitempty"`
	// Renewals has the generation below which leaves have to be replaced, by ServiceKey. It rises before that of Services.
	Renewals map[uint64]uint64 `json:",omitempty"`
}

// Covers reports whether a leaf is revoked.
func (r *Revocations) Covers(id ServiceID, m Mark) bool {
	return r.CoversTask(m) || r != nil && len(r.Services) > 0 && m.Generation < r.Services[ServiceKey(id)]
}

// CoversTask reports whether a leaf belongs to a revoked task.
func (r *Revocations) CoversTask(m Mark) bool {
	if r == nil {
		return false
	}
	_, found := slices.BinarySearch(r.Tasks, m.Task)
	return found
}

// Generation returns the generation that the leaves of a service need, now or after their renewal. It is 0 unless the service is
// revoked.
func (r *Revocations) Generation(id ServiceID) uint64 {
	if r == nil || len(r.Renewals) == 0 {
		return 0
	}
	return r.Renewals[ServiceKey(id)]
}
