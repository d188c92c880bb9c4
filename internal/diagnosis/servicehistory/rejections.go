package servicehistory

import (
	"cmp"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
)

const (
	// A rise of the client errors is a minute with minRejected of them, and with a share of at least minRejectedShare and rejectedFactor
	// times the usual one.
	minRejected      = 10
	minRejectedShare = 0.1
	rejectedFactor   = 4

	rejectionMemory = 30 * time.Minute // the time constant of the usual share
	rejectionTime   = time.Hour        // after which a higher share is the usual one
)

// rejections follows the share of a caller's requests that get client errors, such as status 400. A proxy reports them only if most do.
type rejections struct {
	Usual    float64   `json:",omitempty"`
	Measured bool      `json:",omitempty"` // Usual is known
	Rose     time.Time `json:",omitzero"`
}

func (r *rejections) update(now time.Time, elapsed time.Duration, minute *callstats.Traffic) {
	if minute.Requests < minLatencyCalls {
		r.Rose = time.Time{}
		return
	}
	rejected := minute.Rejected()
	share := float64(rejected) / float64(minute.Requests)
	isHigh := rejected >= minRejected && share >= max(minRejectedShare, rejectedFactor*r.Usual)
	switch {
	case !r.Measured, isHigh && now.Sub(cmp.Or(r.Rose, now)) > rejectionTime:
		*r = rejections{Usual: share, Measured: true}
	case isHigh:
		r.Rose = cmp.Or(r.Rose, now)
	default:
		r.Usual += (share - r.Usual) * min(1, float64(elapsed)/float64(rejectionMemory))
		r.Rose = time.Time{}
	}
}
