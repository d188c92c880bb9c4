// Package timerslack lets Linux combine the wake-ups of the process (decision 83).
package timerslack

import "time"

// Slack is how late a sleeping thread may wake. Go's timers have the same resolution.
const Slack = time.Millisecond
