package proxyfeed

import (
	"context"
	"slices"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// NotEnforcing returns the proxies of all partitions that are not known to enforce the current revocations: those that are not
// synced, and those that lack the support.
func (e *Proxies) NotEnforcing(ctx context.Context) ([]proxycfg.SyncStatus, error) {
	streams, err := e.Streams(ctx)
	if err != nil {
		return nil, err
	}
	if e.OtherStreams != nil {
		streams = append(streams, e.OtherStreams(ctx)...)
	}
	for i := range streams {
		if streams[i].OldLeaf { // its own certificate has no effect on whom it refuses
			streams[i].State = proxycfg.Synced
		}
	}
	unsupported := slices.DeleteFunc(slices.Clone(streams), func(s proxycfg.SyncStatus) bool {
		return s.Revocations || s.State != proxycfg.Synced
	})
	behind, err := unsynced(e.Store.Read(), streams)
	return append(behind, unsupported...), err
}
