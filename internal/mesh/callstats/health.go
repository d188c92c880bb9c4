package callstats

import "slices"

// Health is the state of some calls. Package judge derives it.
type Health string

// The values of Health.
const (
	NotMeasured Health = "not measured" // the result of no call is known, apart from isolated failures
	Healthy     Health = "healthy"
	Degraded    Health = "degraded"
	Failing     Health = "failing"
)

// Worse returns the worse of two values.
func (h Health) Worse(other Health) Health {
	order := []Health{NotMeasured, Healthy, Degraded, Failing}
	return order[max(0, slices.Index(order, h), slices.Index(order, other))]
}

// Rejected returns the number of the application's client errors, such as 404, without the declared ones.
func (t *Traffic) Rejected() (n uint64) {
	for _, code := range t.Undeclared().ClientErrors() {
		n += uint64(code.Count)
	}
	return n
}
