// Package jsontype contains JSON types that several resources share.
package jsontype

import (
	"encoding/json"
	"time"
)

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
	parsed, err := time.ParseDuration(text)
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
