package catalogapi

import (
	"context"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
)

// ServiceSummaries returns the services of a namespace, or of all namespaces of a partition ("*"), by name. It leaves out
// instances that the caller may not read.
func (e *Catalog) ServiceSummaries(ctx context.Context, caller acl.Caller, f Find) ([]*catalog.ServiceSummary, operation.Meta, error) {
	var out []*catalog.ServiceSummary
	meta, err := e.query(ctx, caller, &f, nil, func(v *view, ws memdb.WatchSet) (index uint64, err error) {
		out, index = []*catalog.ServiceSummary{}, v.tx.LastIndex(state.TableInstances, state.TableChecks, state.TableNodes)
		if v.noPermissions() {
			return index, nil
		}
		instances, err := v.tx.Instances(ws, v.Scope)
		if err != nil {
			return 0, err
		}
		for _, s := range state.CheckScopes(v.Scope) {
			if _, err := v.tx.ChecksInState(ws, s, catalog.Any); err != nil {
				return 0, err
			}
		}
		if ws != nil && index <= v.MinIndex {
			return index, nil
		}
		failing, err := v.tx.FailingChecks(v.Scope)
		if err != nil {
			return 0, err
		}
		out = catalog.SummarizeServices(instances, failing, v.readsNode, v.readsService)
		for _, s := range out {
			s.PeerName, s.Scope = s.Peer(), s.Importing()
		}
		return index, nil
	})
	return out, meta, err
}
