package attentionapi

import (
	"context"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const streamsTimeout = 2 * time.Second

// streams has the configuration streams of all servers.
type streams struct {
	byProxy  map[streamKey]*proxycfg.SyncStatus
	complete bool
	ends     func() map[streamKey]*proxycfg.StreamEnd // requests them on its first call
}

// streamKey has the service too, since a client agent may open a stream with any ID.
type streamKey struct {
	instanceKey
	service string
}

func (a *API) newStreams(ctx context.Context) *streams {
	bounded, cancel := context.WithTimeout(ctx, streamsTimeout)
	defer cancel()
	all, complete := a.Streams(bounded)
	found := &streams{byProxy: make(map[streamKey]*proxycfg.SyncStatus, len(all)), complete: complete}
	for n := range all {
		s := &all[n]
		key := streamKey{instanceKey{s.Scope, tenancy.Fold(s.Node), s.ID}, tenancy.Fold(s.Service)}
		// After a reconnect the previous stream can stay open, without acknowledgements.
		other := found.byProxy[key]
		if other == nil || s.Rejection != "" || other.State == proxycfg.Stale && other.Rejection == "" {
			found.byProxy[key] = s
		}
	}
	found.ends = sync.OnceValue(func() map[streamKey]*proxycfg.StreamEnd { return a.readStreamEnds(ctx, complete) })
	return found
}

// readStreamEnds returns the latest end of each proxy. Unless all servers have responded, a proxy may have a later stream.
func (a *API) readStreamEnds(ctx context.Context, complete bool) map[streamKey]*proxycfg.StreamEnd {
	if !complete {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, streamsTimeout)
	defer cancel()
	all := a.StreamEnds()
	if a.OtherStreamEnds != nil {
		all = append(all, a.OtherStreamEnds(ctx)...)
	}
	latest := map[streamKey]*proxycfg.StreamEnd{}
	for n := range all {
		e := &all[n]
		key := streamKey{instanceKey{e.Scope, tenancy.Fold(e.Node), e.ID}, tenancy.Fold(e.Service)}
		if latest[key] == nil || e.Time.After(latest[key].Time) {
			latest[key] = e
		}
	}
	return latest
}

// of returns the stream of a proxy, or nil.
func (s *streams) of(i *catalog.Instance) *proxycfg.SyncStatus { return s.byProxy[streamKeyOf(i)] }

// endOf returns the end of a proxy's last stream, or nil.
func (s *streams) endOf(i *catalog.Instance) *proxycfg.StreamEnd { return s.ends()[streamKeyOf(i)] }

func streamKeyOf(i *catalog.Instance) streamKey {
	return streamKey{keyOf(i), tenancy.Fold(i.Identity())}
}

// localStreamEnds handles GET /internal/attention/streams, a request from another server.
func (a *API) localStreamEnds(*httpserver.Request) (any, error) { return a.StreamEnds(), nil }
