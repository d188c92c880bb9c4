package controllerapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/mesh/taskowner"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ecsstatus"
)

// ReportAddresses replaces the addresses of the cluster's tasks. The leader keeps them in memory.
func (a *API) ReportAddresses(caller acl.Caller, c Cluster, report *taskowner.Report) (taskowner.Result, error) {
	if err := a.authorize(caller, c); err != nil {
		return taskowner.Result{}, err
	}
	if err := report.Validate(); err != nil {
		return taskowner.Result{}, err
	}
	parsed, err := ecsstatus.ParseCluster(c.ARN)
	if err != nil {
		return taskowner.Result{}, err
	}
	return a.Owners.Set(taskowner.Cluster{Partition: c.Partition, ARN: c.ARN, Name: parsed.Name}, report, a.Time())
}

// addresses handles PUT /v1/controller/addresses/:cluster.
func (a *API) addresses(r *httpserver.Request) (any, error) {
	var report taskowner.Report
	if err := r.DecodeReport(&report); err != nil {
		return nil, err
	}
	return a.ReportAddresses(r.Caller, clusterOf(r), &report)
}
