// Package jsontype contains JSON types that several resources share.
package jsontype

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ParseDuration is time.ParseDuration for text from users: its error ends with DurationHint.
func ParseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("%w: %s", err, DurationHint(text))
	}
	return d, nil
}

// DurationHint describes how to write a duration that is invalid. Days are not accepted, since some durations are stored as
// text, which older servers and Consul's clients parse.
func DurationHint(text string) string {
	unit := strings.TrimLeft(text, "0123456789.")
	hours := map[string]float64{"d": 24, "day": 24, "w": 7 * 24, "week": 7 * 24, "mo": 30 * 24, "month": 30 * 24, "y": 365 * 24,
		"year": 365 * 24}[strings.TrimSuffix(strings.ToLower(strings.TrimSpace(unit)), "s")]
	if n, err := strconv.ParseFloat(strings.TrimSuffix(text, unit), 64); err == nil && hours > 0 {
		return fmt.Sprintf("the largest unit is h, so write %.10gh", n*hours)
	}
	return "use the units ms, s, m and h, such as 10s or 1h30m"
}

// FromNumber converts a number without a unit to a duration. The Go client sends nanoseconds, and users write seconds: a
// number of less than a millisecond in nanoseconds is taken as seconds.
func FromNumber(n int64) time.Duration {
	if -int64(time.Millisecond) < n && n < int64(time.Millisecond) {
		return time.Duration(n) * time.Second
	}
	return time.Duration(n)
}

// Duration is a time.Duration that is text in JSON, such as "1m30s". Numbers are accepted as in Bare.
type Duration time.Duration

// UnmarshalJSON accepts text and numbers. null leaves d unchanged.
func (d *Duration) UnmarshalJSON(data []byte) error {
	if len(data) == 0 || data[0] != '"' {
		var n *int64
		if err := json.Unmarshal(data, &n); err != nil || n == nil {
			return err
		}
		*d = Duration(FromNumber(*n))
		return nil
	}
	var text string
	if err := json.Unmarshal(data, &text); err != nil {
		return err
	}
	parsed, err := ParseDuration(text)
	if err == nil {
		*d = Duration(parsed)
	}
	return err
}

// MarshalJSON encodes text.
func (d Duration) MarshalJSON() ([]byte, error) { return json.Marshal(time.Duration(d).String()) }

// OptionalDuration is a Duration for which empty text is no value.
type OptionalDuration Duration

// UnmarshalJSON decodes like Duration. Empty text and null leave d unchanged.
func (d *OptionalDuration) UnmarshalJSON(data []byte) error {
	if string(data) == `""` {
		return nil
	}
	return (*Duration)(d).UnmarshalJSON(data)
}
