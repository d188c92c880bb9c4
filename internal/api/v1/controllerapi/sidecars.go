package controllerapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/mesh/taskaddress"
	"github.com/lictor/lictor/internal/model/acl"
)

// ReportSidecars replaces the addresses at which the relay reaches the cluster's tasks. The leader keeps them in memory.
func (a *API) ReportSidecars(caller acl.Caller, c Cluster, report taskaddress.Report) error {
	if err := a.authorize(caller, c); err != nil {
		return err
	}
	if err := report.Validate(); err != nil {
		return err
	}
	return a.Sidecars.Set(taskaddress.Cluster{Partition: c.Partition, ARN: c.ARN}, report, a.Time())
}

// sidecars handles PUT /v1/controller/sidecars/:cluster.
func (a *API) sidecars(r *httpserver.Request) (any, error) {
	var report taskaddress.Report
	if err := r.DecodeReport(&report); err != nil {
		return nil, err
	}
	return true, a.ReportSidecars(r.Caller, clusterOf(r), report)
}
