package limit

import "sync"

// Quota is a quota for resources in use, per source and in total. Zero means unlimited. The methods are safe for
// concurrent use.
type Quota struct {
	PerSource, Total int64

	// PerSource applies only while all sources together use more than Shared: many clients can share an address, and
	// may use the capacity not needed by others.
	Shared int64

	mu           sync.Mutex // guards the fields below
	used         int64
	usedBySource map[string]int64 // without zero values
}

// SetLimits replaces PerSource and Shared. Resources in use are not affected.
func (p *Quota) SetLimits(perSource, shared int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.PerSource, p.Shared = perSource, shared
}

// Acquire acquires n units for source, and reports whether the quota allowed it.
func (p *Quota) Acquire(source string, n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Total > 0 && p.used+n > p.Total || p.PerSource > 0 && p.usedBySource[source]+n > p.PerSource && p.used+n > p.Shared {
		return false
	}
	if p.usedBySource == nil {
		p.usedBySource = map[string]int64{}
	}
	p.used += n
	p.usedBySource[source] += n
	return true
}

// Release releases n units of source.
func (p *Quota) Release(source string, n int64) {
	if n == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used -= n
	if p.usedBySource[source] -= n; p.usedBySource[source] == 0 {
		delete(p.usedBySource, source)
	}
}

// InUse returns the number of units in use.
func (p *Quota) InUse() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}
