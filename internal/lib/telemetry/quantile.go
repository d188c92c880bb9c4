package telemetry

import (
	"math/rand/v2"
	"slices"
)

// reservoirSize is the number of recent values for computing quantiles.
const reservoirSize = 128

// quantiles are the quantiles used by dashboards.
var quantiles = []float64{0.5, 0.9, 0.99}

// reservoir keeps recent values of a sample: a new value replaces a random one, so old values become rare. The zero
// value is empty.
type reservoir struct{ values []float32 }

func (r *reservoir) add(v float64) {
	if len(r.values) < reservoirSize {
		r.values = append(r.values, float32(v))
		return
	}
	r.values[rand.IntN(reservoirSize)] = float32(v)
}

// quantile returns the q-quantile of sorted.
func quantile(sorted []float32, q float64) float64 {
	return float64(sorted[min(len(sorted)-1, int(q*float64(len(sorted))))])
}

// copy returns an independent copy of s.
func (s *series) copy() series {
	out := *s
	out.recent.values = slices.Clone(s.recent.values)
	return out
}
