package trafficapi

import (
	"context"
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

// TrafficHistory is the traffic of the last hour by minute, as this server has it in memory.
type TrafficHistory struct {
	Start   time.Time            // of the first minute
	Minutes []*callstats.Traffic // nil is an unknown minute
	Hidden  bool                 // there are calls that the caller may not read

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
		out.Start, out.Minutes = known.Recorded.Sum(e.Time(), include)
		return 1, nil
	})
	return out, meta, err
}

// recordDelay is the time after a full minute at which its traffic is recorded. Agents keep traffic by slots of ten seconds,
// and the middle of a slot tolerates the differences of their clocks.
const recordDelay = 5 * time.Second

// RecordTraffic records the traffic of all services every minute. Every server does, so that the history does not depend on
// the leader. The minutes before its start are copied from recorded, which returns those of another server; it is tried until
// it succeeds, or until they are too old.
func (e Graph) RecordTraffic(ctx context.Context, known *Calls, recorded func(context.Context) ([]callstats.Minute, bool)) {
	start, copied := e.Time(), false
	for {
		now := e.Time()
		if !backoff.For(ctx, now.Truncate(time.Minute).Add(time.Minute+recordDelay).Sub(now)) {
			return
		}
		now = e.Time()
		responses := known.OfAgents(ctx)
		figures, silent := known.merge(responses)
		if figures, err := withoutSubsets(e.Store.Read(), figures); err == nil { // otherwise the minute stays unknown
			figures = append(figures, judge.LoadBalancerCounts(latestStatuses(responses))...)
			known.Recorded.Add(now, figures, len(silent) == 0)
		}
		if !copied && now.Sub(start) < callstats.Retention {
			var minutes []callstats.Minute
			minutes, copied = recorded(ctx)
			known.Recorded.Fill(now, minutes)
		}
	}
}

// recordedTraffic handles GET /internal/connect/traffic, a request from a server that has started.
func (a *API) recordedTraffic(*httpserver.Request) (any, error) {
	return a.Calls.Recorded.Minutes(), nil
}

// trafficHistory handles GET /v1/connect/traffic/history.
func (a *API) trafficHistory(r *httpserver.Request) (any, error) {
	return r.Answer(a.Graph.TrafficHistory(r.Context(), r.Caller, a.Calls, configentry.Service{Name: r.PathValue("service"), Scope: r.Scope}, r.Read))
}
