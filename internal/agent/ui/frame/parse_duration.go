package frame

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// durationUnits are the units that people type, without the s of a plural.
var durationUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "ms": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
	"d": day, "day": day,
	"w": 7 * day, "wk": 7 * day, "week": 7 * day,
	"mo": 30 * day, "month": 30 * day,
	"y": 365 * day, "yr": 365 * day, "year": 365 * day,
}

// durationPart matches a number with its unit at the start of a text, and the separator from the next one.
var durationPart = regexp.MustCompile(`(?i)^(\d+\.?\d*|\.\d+|an? )\s*(\pL+)(?:,? and |, )?\s*`)

// ParseDuration parses the duration in the field of a form, as people type it: 1h30m, 10 min, 30d, 1 day 12 hours.
func ParseDuration(label, text string) (time.Duration, error) {
	invalid := Invalid("“" + label + "” has to be a duration such as 10 min, 8h or 30 days.")
	rest := strings.Join(strings.Fields(text), " ")
	if d, err := time.ParseDuration(rest); err == nil && d >= 0 {
		return d, nil
	}
	var sum float64
	for {
		part := durationPart.FindStringSubmatch(rest)
		if part == nil || part[2] == "M" { // minutes or months
			return 0, invalid
		}
		word := strings.ToLower(part[2])
		unit, known := durationUnits[word]
		if !known {
			unit, known = durationUnits[strings.TrimSuffix(word, "s")]
		}
		number := 1.0
		if !strings.HasSuffix(part[1], " ") {
			number, _ = strconv.ParseFloat(part[1], 64) // infinite if too long
		}
		sum += number * float64(unit)
		if !known || sum >= math.MaxInt64 {
			return 0, invalid
		}
		rest = rest[len(part[0]):]
		if rest == "" {
			return time.Duration(math.Round(sum)), nil
		}
	}
}
