package trafficapi

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// TrafficHistory is the traffic of the last hour by minute, or of the last day, as this server has it in memory.
type TrafficHistory struct {
	Start   time.Time            // of the first minute
	Minutes []*callstats.Traffic // nil is an unknown minute
	Hidden  bool                 // there are calls that the caller may not read

	// Step is 10 with `?day`: each element of Minutes is the sum of that many minutes, and its Seconds are those that are known.
	Step int `json:",omitempty"`

	Changes      []finding.Change `json:",omitempty"` // of a single service in the last day that the caller may read, the newest first
	ChangesSince time.Time        `json:",omitzero"`  // Changes is complete from this time on; missing if the server has no current history
}

// mayReadCalls reports whether the caller may read the calls to a service, as on the map.
func mayReadCalls(caller acl.Caller, to configentry.Service) bool {
	return caller.Allowed(to.Scope, acl.ServiceRead, to.Name) && caller.Allowed(to.Scope, acl.IntentionRead, to.Name)
}

// TrafficHistory returns the traffic of the last hour to a service, or without a name to all services of its partition that
// the caller may read. A service needs service:read and intention:read.
func (e Graph) TrafficHistory(ctx context.Context, caller acl.Caller, known *Calls, to configentry.Service, r operation.Read) (*TrafficHistory, operation.Meta, error) {
	return e.sumHistory(ctx, caller, known.Recorded.Sum, to, r)
}

// TrafficOfDay is TrafficHistory for the last day.
func (e Graph) TrafficOfDay(
	ctx context.Context, caller acl.Caller, known *Calls, to configentry.Service, r operation.Read,
) (*TrafficHistory, operation.Meta, error) {
	out, meta, err := e.sumHistory(ctx, caller, known.Recorded.SumDay, to, r)
	if err == nil {
		out.Step = callstats.PeriodMinutes
	}
	return out, meta, err
}

// seriesSum is Sum or SumDay of a callstats.Series.
type seriesSum func(now time.Time, include func(configentry.Service) bool) (time.Time, []*callstats.Traffic)

func (e Graph) sumHistory(
	ctx context.Context, caller acl.Caller, sum seriesSum, to configentry.Service, r operation.Read,
) (*TrafficHistory, operation.Meta, error) {
	r.MinIndex = 0
	var out *TrafficHistory
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, _ *state.Tx, _ memdb.WatchSet) (uint64, error) {
		include := func(s configentry.Service) bool { return s == to.Folded() }
		if out = (&TrafficHistory{}); to.Name == "" {
			caller.SkipCheck() // the sum of nothing needs no permission
			include = func(s configentry.Service) bool {
				if s.Partition != to.Partition {
					return false
				}
				readable := mayReadCalls(caller, s)
				out.Hidden = out.Hidden || !readable
				return readable
			}
		} else {
			for _, p := range []acl.Permission{acl.ServiceRead, acl.IntentionRead} {
				if err := caller.Require(to.Scope, p, to.Name); err != nil {
					return 0, err
				}
			}
			out.Changes, out.ChangesSince = e.Changes.Changes(e.Time(), &servicehistory.Reader{Caller: caller, ReadsEntry: configapi.Reads}, to)
		}
		out.Start, out.Minutes = sum(e.Time(), include)
		return 1, nil
	})
	return out, meta, err
}

// recordDelay is the time after a full minute at which its traffic is recorded. Agents keep traffic by slots of ten seconds,
// and the middle of a slot tolerates the differences of their clocks.
const recordDelay = 5 * time.Second

// RecordTraffic records the traffic of all services every minute. Every server does, so that the history does not depend on
// the leader. copyOthers adds the history of the other servers to known.Recorded, and reports whether any has responded.
func (e Graph) RecordTraffic(ctx context.Context, known *Calls, copyOthers func(context.Context) bool) {
	var copying sync.WaitGroup
	defer copying.Wait()
	copying.Go(func() {
		// The first copy is made at once, since a rollout may stop the other servers within a minute. The second has the minute that
		// they were about to record.
		if retryCopy(ctx, copyOthers) && backoff.For(ctx, time.Minute) {
			retryCopy(ctx, copyOthers)
		}
	})

	started := e.Time()
	var earlier serverCounts
	for {
		now := e.Time()
		if !backoff.For(ctx, now.Truncate(time.Minute).Add(time.Minute+recordDelay).Sub(now)) {
			return
		}
		now = e.Time()
		e.deleteUnwantedPaths(known)
		responses := known.OfAgents(ctx)
		// Proxies report to one server each. Without its counts a minute would show a dip, so it stays unknown.
		lost := now.Sub(started) < time.Minute || earlier.areLost(responses)
		earlier = countsOfServers(known.Members(), responses)
		if lost {
			continue
		}
		figures, silent := known.merge(responses)
		figures = append(figures, judge.LoadBalancerCounts(latestStatuses(responses))...)
		known.Recorded.Add(now, figures, len(silent) == 0)
	}
}

// retryCopy calls copyOthers until it succeeds, for at most an hour. A single server never succeeds.
func retryCopy(ctx context.Context, copyOthers func(context.Context) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	for pause := time.Second; backoff.For(ctx, pause); pause = min(pause+time.Second, time.Minute) {
		if copyOthers(ctx) {
			return true
		}
	}
	return false
}

// recordedTraffic handles GET /internal/connect/traffic, a request from a server that has started.
func (a *API) recordedTraffic(*httpserver.Request) (any, error) {
	return a.Calls.Recorded.Minutes(), nil
}

// recordedDay handles GET /internal/connect/traffic/day, a request from a server that has started.
func (a *API) recordedDay(*httpserver.Request) (any, error) {
	return a.Calls.Recorded.Day(), nil
}

// trafficHistory handles GET /v1/connect/traffic/history.
func (a *API) trafficHistory(r *httpserver.Request) (any, error) {
	day, err := r.Flag("day")
	if err != nil {
		return nil, err
	}
	read := a.Graph.TrafficHistory
	if day {
		read = a.Graph.TrafficOfDay
	}
	return r.Answer(read(r.Context(), r.Caller, a.Calls, configentry.Service{Name: r.PathValue("service"), Scope: r.Scope}, r.Read))
}
