package attentionapi

import (
	"context"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/view"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// lastingErrors handles GET /v1/operator/lasting-errors.
func (a *API) lastingErrors(r *httpserver.Request) (any, error) {
	return r.Answer(a.LastingErrors(r.Context(), r.Caller))
}

// LastingErrors returns the lasting errors of all partitions that the caller may read. It needs operator:read.
func (a *API) LastingErrors(ctx context.Context, caller acl.Caller) (lasting.Report, operation.Meta, error) {
	var report lasting.Report
	meta, err := a.Block(ctx, caller, operation.Read{}, func(caller acl.Caller, tx *state.Tx, _ memdb.WatchSet) (uint64, error) {
		if err := caller.Require(tenancy.Default, acl.OperatorRead, ""); err != nil {
			return 0, err
		}
		report = a.viewOf(caller, tx).Alarms()
		return 1, nil
	})
	return report, meta, err
}

// Lasting returns all lasting errors, for the metrics.
func (h *History) Lasting(now time.Time) lasting.Report {
	return view.Unrestricted(h.state(), now).Alarms()
}

// Counts returns the number of current problems of all partitions, by the code and severity of their causes.
func (h *History) Counts() map[finding.Code]map[finding.Severity]int {
	tracked := h.state()
	return view.Unrestricted(tracked, tracked.Time).Counts()
}
