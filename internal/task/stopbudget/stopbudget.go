// Package stopbudget divides the time between a container's SIGTERM and its SIGKILL. Every timeout that has to fit into it is here.
package stopbudget

import (
	"context"
	"time"
)

// Total is the default stopTimeout of ECS. A container cannot read its own.
const Total = 30 * time.Second

// Step is the share of one phase of the life cycle. The zero Step has no limit.
type Step struct {
	// Max is the longest duration of the phase, or 0.
	Max time.Duration
	// Reserve is the part of Total that the phase has to leave for those after it.
	Reserve time.Duration
}

// The steps of a stop, in their order.
var (
	// Abort is for the step of a start that SIGTERM has interrupted.
	Abort = Step{Reserve: 10 * time.Second}
	// Handover covers a successor's pause between two reads of its metadata, 2 s, and its report.
	Handover = Step{Max: 3 * time.Second, Reserve: 27 * time.Second}
	// Withdrawal covers an Update that is under way, and the one that makes the checks critical.
	Withdrawal = Step{Reserve: 15 * time.Second}
	// MoveCallers is for a request to the task's own proxy.
	MoveCallers = Step{Max: 2 * time.Second, Reserve: 13 * time.Second}
	// Containers is for containers that do not depend on the sidecar. ECS may stop them only after it.
	Containers = Step{Max: 10 * time.Second, Reserve: 10 * time.Second}
	// Connections is for the proxy's last connections. They continue during the steps below.
	Connections = Step{Max: 10 * time.Second, Reserve: 10 * time.Second}
	// Deregistration has time for a second attempt, however late it begins.
	Deregistration = Step{Reserve: 4 * time.Second}
	// Logout leaves the time to log its failure.
	Logout = Step{Reserve: LastLines}
)

// LastLines is how long a process waits for its log before it exits.
const LastLines = time.Second

// Timeouts of requests within the steps.
const (
	// Update is for one write to the servers. A server that hangs must leave time for another.
	Update = 5 * time.Second
	// Removal is for all attempts of a deregistration, or of a logout.
	Removal = 2 * Update

	// MetadataOutage ends a wait for containers that the task cannot see. It covers one read that hangs, and the pauses around it.
	MetadataOutage = 15 * time.Second

	gracePeriod = 8 * time.Second // see WithGrace
)

// Timeouts of the proxy and of consul-ecs drain, which run beside the life cycle.
const (
	// Flush is the time in which Envoy and the relays deliver their last data.
	Flush = Total - Removal
	// DesiredStatus is for the read of the metadata after Flush, which decides whether the names are withdrawn.
	DesiredStatus = time.Second
	// DataplaneLogout follows Flush in a dataplane with a token of its own.
	DataplaneLogout = Update
	// Drain limits the wait of consul-ecs drain for the servers. It is longer than a leader election.
	Drain = Total - 5*time.Second
)

// Deadline returns the end of a step, or the zero time if it has none. terminated is zero before SIGTERM.
func (s Step) Deadline(began, terminated time.Time) time.Time {
	var deadline time.Time
	if s.Max > 0 {
		deadline = began.Add(s.Max)
	}
	if s.Reserve == 0 || terminated.IsZero() {
		return deadline
	}

	latest := terminated.Add(Total - s.Reserve)
	if deadline.IsZero() || latest.Before(deadline) {
		return latest
	}
	return deadline
}

// WithGrace returns a context that is canceled some seconds after ctx. It is for writes that the cleanup has to know of:
// servers also complete a login or a registration that the client has canceled.
func WithGrace(ctx context.Context) (context.Context, func()) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(gracePeriod, cancel) })
	return longer, func() {
		stop()
		cancel()
	}
}
