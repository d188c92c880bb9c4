package frame

import (
	"strings"
	"testing"
	"time"
)

func TestParseDuration_AsTyped(t *testing.T) {
	for want, texts := range map[time.Duration][]string{
		0:                {"0", "0 min"},
		10 * time.Minute: {"10 min", "10min", "10m", " 10  Minutes ", "10\u00a0mins", "600 s", "10m0s", FormatDuration(10 * time.Minute)},
		time.Hour:        {"an hour", "1 hr", "1H"},
		90 * time.Minute: {"1h 30m", "1.5 hours", "1 hour and 30 minutes", "1 h, 30 min", "1h30min"},
		5 * time.Hour:    {FormatDuration(5 * time.Hour)},
		36 * time.Hour:   {"1d12h", "1.5d"},
		14 * day:         {"2w", "2 weeks"},
		30 * day:         {"30d", "30 D", "1 month", FormatDuration(30 * day)},
		365 * day:        {"1y", "a year"},
	} {
		for _, text := range texts {
			if got, err := ParseDuration("", text); got != want || err != nil {
				t.Errorf("ParseDuration(%q) = %v, %v, want %v", text, got, err, want)
			}
		}
	}
	for _, text := range []string{"", "10", "d", "-1h", "-1d", "1,5h", "1M", "1h 30", "300y", "1e3s", "soon", strings.Repeat("9", 400) + "d"} {
		if got, err := ParseDuration("", text); err == nil {
			t.Errorf("ParseDuration(%q) = %v, want an error", text, got)
		}
	}
}
