// Package traffic formats rates, errors and latencies of calls, and draws them over time.
package traffic

import (
	"math"
	"strconv"
)

// FormatRate formats a number of calls a second with two significant digits, and whole numbers above ten completely.
func FormatRate(n float64) string {
	switch {
	case n >= 9.95:
		return groupThousands(strconv.FormatFloat(math.Round(n), 'f', 0, 64))
	case n > 0 && n < 0.01:
		return "<0.01"
	}
	return strconv.FormatFloat(n, 'g', 2, 64)
}

// groupThousands adds separators, as in 1,234,567.
func groupThousands(digits string) string {
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// FormatErrors formats the fraction of calls that failed. Only no errors are 0%, and only errors of all calls 100%.
func FormatErrors(errors, calls uint64) string {
	return FormatShare(float64(errors) / float64(max(calls, 1)))
}

// FormatShare formats a fraction like FormatErrors.
func FormatShare(part float64) string {
	switch {
	case part == 0:
		return "0%"
	case part < 0.001:
		return "<0.1%"
	case part >= 1:
		return "100%"
	case part > 0.99:
		return ">99%"
	}
	return strconv.FormatFloat(100*part, 'g', 2, 64) + "%"
}

// FormatLatency formats milliseconds with two significant digits from a second on.
func FormatLatency(ms float64) string {
	if ms >= 999.5 {
		return strconv.FormatFloat(ms/1000, 'g', 2, 64) + " s"
	}
	return strconv.FormatFloat(math.Round(max(ms, 1)), 'f', 0, 64) + " ms"
}
